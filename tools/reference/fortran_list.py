"""The list of the C functions that the Fortran modules lack, from the headers and the modules' sources."""

import pathlib
import re

import markup

BEGIN = "<!-- tools/reference/write.py writes this list: begin -->"
END = "<!-- list: end -->"


def lacking(sources: pathlib.Path) -> list[str]:
    header = (sources / "include/gossamer/gossamer.h").read_text(encoding="utf-8")
    functions = re.findall(r"^GOSS_API [^;(]*\b(goss_\w+)\(", header, re.M)
    modules = "".join(path.read_text(encoding="utf-8") for path in (sources / "bindings/fortran").glob("gossamer*"))
    statements = re.findall(r"^ *public ::(.*)", re.sub(r"&\s*", "", modules), re.M)
    return sorted(set(functions) - set(re.findall(r"\w+", " ".join(statements))))


def filled(page: str, sources: pathlib.Path) -> str:
    """The page with the present list between its marks."""
    names = markup.paragraph(", ".join(f"`{name}`" for name in lacking(sources)) + ".")
    return f"{page[: page.index(BEGIN)]}{BEGIN}\n{names}\n{page[page.index(END) :]}"
