"""Makes a site of the Markdown pages and the C headers as they are: scripts/site.sh runs Sphinx with this."""

import functools
import re

from pygments.filter import simplefilter
from pygments.lexers import get_lexer_by_name
from pygments.lexers.special import TextLexer
from pygments.token import Comment

project = "Gossamer"
extensions = ["myst_parser"]
source_suffix = {".md": "markdown", ".h": "markdown"}
root_doc = "README"
include_patterns = ["README.md", "CHANGELOG.md", "docs/**", "examples/*/README.md"]
include_patterns += ["include/gossamer/*.h"]
exclude_patterns = [".git", "build", "out"]
myst_heading_anchors = 4  # links to headings work as on a git host
smartquotes = False  # readers copy quotes and dashes into their programs
add_function_parentheses = False
highlight_language = "none"  # of blocks that name no language
html_theme = "furo"
html_static_path = ["site.css"]
html_css_files = ["site.css"]
html_title = "Gossamer"
html_show_copyright = False

# The pages in the order of the site's margin. The pages in docs/<page>/ follow below docs/<page>.md by themselves.
contents = {
    "Guide: begin": [
        "docs/getting_started", "docs/concepts", "docs/install", "docs/switching", "docs/tutorials/simulation",
        "docs/tutorials/coupled", "docs/tutorials/study", "docs/tutorials/onnx", "docs/tutorials/slow_network",
        "examples/lammps_surrogate/README", "examples/lammps_frames/README",
    ],
    "Guide: your program": [
        "docs/pytorch", "docs/fsdp", "docs/keras", "docs/horovod", "docs/arrays", "docs/c_api", "docs/cpp",
        "docs/fortran", "docs/preload", "docs/gpu",
    ],
    "Guide: your method": [
        "docs/codecs", "docs/outer_steps", "docs/gossip", "docs/pool", "docs/streams", "docs/studies",
        "docs/fault_tolerance", "docs/topologies",
    ],
    "Guide: your job": [
        "docs/configuration", "docs/clusters", "docs/networks", "docs/security", "docs/performance", "docs/simulator",
        "docs/troubleshooting", "docs/limitations",
    ],
    "Reference": [
        "docs/reference/specs", "include/gossamer/gossamer", "include/gossamer/gossamer_mpi", "docs/reference/python",
        "docs/reference/command", "docs/reference/methods", "CHANGELOG",
    ],
    "Measurements": ["docs/measurements"],
    "For contributors": ["docs/contributing"],
}


def toctree(pages, *options):
    return "\n".join(["", "```{toctree}", ":hidden:", ":glob:", *options, "", *pages, "```", ""])


def prose(comment):
    """The text of a C comment as Markdown."""
    text = "".join(line[3:].rstrip() + "\n" for line in f"/*{comment}".splitlines()) + "\n"
    text = re.sub(r"([*<|])", r"\\\1", text)
    text = re.sub(r"`?\b(goss_\w*[a-z])\b(\(\))?`?", r"{c:func}`\1`", text)
    return re.sub(r"docs/[\w/]+\.md(#[\w-]+)?", r"[\g<0>](../../\g<0>)", text)


def reference(name, header):
    """A C header as Markdown: its comments, each with the declarations that follow up to a blank line."""
    page = f"# {name}\n\n"
    for comment, code in re.findall(r"^(?:/\*((?:.|\n)*?)\*/\n)?((?:(?!/\*).+\n)*)", header, re.M):
        heading = re.fullmatch(r" -+ ([^:]*)(?:: (.)(.*))? -+ ", comment)  # what follows a colon is a remark
        text = f"## {heading[1]}\n\n" if heading else prose(comment)
        if heading and heading[2]:
            text += prose(f" {heading[2].upper()}{heading[3]}.")
        functions = re.findall(r"^(?:GOSS_API|static inline) ([^;{]*[^_]\([^;{]*\))", code, re.M)
        types = re.findall(r"^typedef (enum|struct) (\w+)((?: \{[^}]*\})?) \w+;", code, re.M)
        entries = [("function", " ".join(function.split()), "") for function in functions]
        entries += [(kind, name, f"```c\n{kind} {name}{body};\n```\n" if body else "") for kind, name, body in types]
        for kind, declaration, body in entries:
            last = declaration == entries[-1][1]  # the comment is about all of them
            page += f"````{{c:{kind}}} {declaration}\n{text if last else ''}{body}````\n\n"
        if not entries:
            page += text
    if page.count("{c:function}") != len(re.findall(r"^GOSS_API|^static inline .*[^_]\(", header, re.M)):
        raise ValueError(f"docs/conf.py does not find all functions of {name}")
    return page


def read_source(app, page, source):
    if page == root_doc:
        source[0] += "".join(toctree(pages, f':caption: "{caption}"') for caption, pages in contents.items())
    elif page.startswith("include/"):
        source[0] = reference(page.removeprefix("include/") + ".h", source[0])
    elif any(other.startswith(page + "/") for other in app.env.found_docs):
        source[0] += toctree([page.rpartition("/")[2] + "/*"])


@simplefilter
def omissions(self, lexer, tokens, options):
    """Marks the "…" in an example as a comment. As an error it would leave the whole example without colours."""
    return ((Comment if text == "…" else kind, text) for kind, text in tokens)


def setup(app):
    for language in ("config", "csv"):
        app.add_lexer(language, TextLexer)
    for language in ("c", "cpp", "fortran", "python"):
        app.add_lexer(language, functools.partial(get_lexer_by_name, language, filters=[omissions()]))
    app.connect("source-read", read_source)
