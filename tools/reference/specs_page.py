"""The page of all specs and keys, from the registries as `gossamer info --json` prints them."""

import ast
import itertools
import json
import pathlib
import re
import subprocess
from collections.abc import Iterator
from typing import Any, NamedTuple

import markup


class Registry(NamedTuple):
    member: str  # of the JSON object
    heading: str
    introduction: str


INTRODUCTION = """This page lists everything that a [configuration](../configuration.md) can name, with defaults and
valid values. `gossamer info --all` prints the same for the version that you have installed. n is the number of ranks.

Some values are *specs*: a name, optionally followed by a colon and comma-separated *options*. This page shows each
option with its default.

```config
codec=topk:ratio=0.05,values=fp16 topology=hypercube timeout=60
```"""

KEYS = "Most jobs need only the first eight keys."

#: See Config::common().
AFTER_KEYS = """Ranks may differ in `timeout`, `secret_file`, `interface`, `log`, `threads`, `progress`, `device`,
`trace` and `meet`, and in the value of `report` if all of them set it. Ranks that differ in `job`, `bootstrap` or
`port` do not find each other. Any other difference gives `GOSS_ERR_MISMATCH`, which names the key."""

#: The page that explains a key.
PAGES = {
    "codecs": "codec min_compress",
    "outer_steps": "every outer every_from period fragments late",
    "troubleshooting": "timeout log nonfinite max_norm_ratio",
    "performance": "report trace",
    "arrays": "empty_loss",
    "fault_tolerance": "on_failure meet patience quorum job port",
    "security": "secret_file encrypt",
    "networks": "interface transport",
    "topologies": "topology node",
    "reference/methods/topologies": "shortcuts caches",
    "c_api": "granularity threads progress",
    "gpu": "device message_kib",
    "gossip": "mixing weights staleness",
    "clusters": "bootstrap",
}

#: The registries list their specs by family. A family begins with this spec.
FAMILIES = {
    "identity": "Quantisation",
    "terngrad": "Integer sums",
    "topk": "Sparsification",
    "randomk": "Projection",
    "powersgd": "Low rank",
    "exponential": "Gossip graphs",
}

RULES_HEADING = "Features that do not go together"
RULES = """Two keys that can never work together make `goss_comm_create` fail with `GOSS_ERR_ARGUMENT`. The other rules
refuse only one kind of call, with `GOSS_ERR_UNSUPPORTED`, and the same tensor still takes the other calls. A refused
call sends nothing and changes nothing. The last rows name Python's classes, which raise a `gossamer.Error`.
Semicolons separate alternatives."""
PYTHON_RULES = pathlib.Path(__file__).resolve().parents[2] / "bindings/python/gossamer/_training/rules.py"

REGISTRIES = [
    Registry(
        "codecs", "Codecs", "`codec=` takes these specs, or `auto`. [Codecs](../codecs.md) compares them."
    ),
    Registry(
        "topologies", "Topologies", "`topology=` takes these specs. [Topologies](../topologies.md) compares them."
    ),
    Registry("mixings", "Gossip methods", "`mixing=` takes these specs. [Gossip](../gossip.md) compares them."),
    Registry(
        "outer_optimisers",
        "Outer optimisers",
        "`outer=` takes these specs. [Outer steps](../outer_steps.md) has the rules.",
    ),
    Registry(
        "transports", "Transports", "`transport=` takes these specs. [Networks](../networks.md) compares them."
    ),
]

Entry = dict[str, Any]
Key = dict[str, str]

# A key with its value, a spec, a function or a variable; or a value that begins a sentence, as in "off: never".
CODE = re.compile(
    r"\b(?:\w+:)?\w+=(?:[\w.+]*\w)?|\bgoss_\w*|\b[A-Z]+_[A-Z_]+|(?<=[^.]\. )(?:[a-z]+\b|\d+(?=:))",
)


def prose(text: str) -> str:
    return markup.escaped(CODE.sub(r"`\g<0>`", text))


def key_row(key: Key) -> list[str]:
    name = f"`{key['key']}`"
    page = next((page for page, keys in PAGES.items() if key["key"] in keys.split()), None)
    return [
        f"[{name}](../{page}.md)" if page else name,
        f"`{key['default']}`" if key["default"] else "empty",
        prose(key["meaning"]),
    ]


def common_options(entries: list[Entry]) -> list[Key]:
    """The options that all entries have, each with the default and meaning that most entries give it."""
    common = []
    for name in (key["key"] for key in entries[0]["keys"]):
        variants = [key for entry in entries for key in entry["keys"] if key["key"] == name]
        if len(variants) == len(entries):
            common.append(max(variants, key=variants.count))
    return common


def name_of(entry: Entry) -> str:
    """Without what follows the name in the form of a topology, as in torus:AxB."""
    return entry["name"].partition(":")[0].partition("[")[0]


def with_default(option: Key) -> str:
    return f"`{option['key']}={option['default']}`"


def item(name: str, meaning: str, bullet: str = "- ") -> str:
    return markup.paragraph(f"{name}: {prose(markup.sentence(meaning))}", bullet)


def shared_options(entries: list[Entry]) -> dict[tuple[str, str], list[Entry]]:
    """The entries that have an option, by its name and meaning, if they are several."""
    users: dict[tuple[str, str], list[Entry]] = {}
    for entry in entries:
        for option in entry["keys"]:
            users.setdefault((option["key"], option["meaning"]), []).append(entry)
    return {option: each for option, each in users.items() if len(each) > 1}


def family_parts(entries: list[Entry], above: list[Key]) -> Iterator[str]:
    """A list of specs, each with its options. An option that they share is explained once, below the list, unless it
    is one of those `above`."""
    names = [name_of(entry) for entry in entries]
    explained = {(option["key"], option["meaning"]) for option in above}
    below = dict(sorted(shared_options(entries).keys() - explained))  # one meaning for each name
    explained |= below.items()
    lines = []
    for entry in entries:
        options = [option for option in entry["keys"] if option not in above]
        own = [option for option in options if (option["key"], option["meaning"]) not in explained]
        form = re.sub(r"\[:\w+=.*", "", entry["name"])
        summary = re.sub("^[Gg]ossip: ", "", entry["summary"])  # The heading says so.
        text = f"**`{form}`**: {prose(markup.sentence(summary, names))}"
        if shared := [with_default(option) for option in options if option not in own]:
            text += f" Defaults: {', '.join(shared)}."
        lines += [markup.paragraph(text, "- "), *(item(with_default(each), each["meaning"], "  - ") for each in own)]
    yield "\n".join(lines)
    if below:
        yield "Shared options:"
        yield "\n".join(item(f"`{key}`", meaning) for key, meaning in below.items())


def registry_parts(registry: Registry, entries: list[Entry]) -> Iterator[str]:
    yield f"## {registry.heading}"
    yield registry.introduction
    common = common_options(entries)
    above = list(common)  # and their meanings under some of the specs
    if common:
        yield "All of these specs have the following options, which the lists below repeat only where they differ."
        lines = []
        for option in common:
            lines.append(item(with_default(option), option["meaning"]))
            for (key, meaning), users in shared_options(entries).items():
                if key == option["key"] and meaning != option["meaning"]:
                    names = ", ".join(f"`{name_of(user)}`" for user in users)
                    lines.append(item(f"Under {names}", meaning, "  - "))
                    above.append(option | {"meaning": meaning})
        yield "\n".join(lines)
    starts = [i for i, entry in enumerate(entries) if i == 0 or entry["name"] in FAMILIES]
    for start, end in itertools.pairwise([*starts, len(entries)]):
        if family := FAMILIES.get(entries[start]["name"]):
            yield f"### {family}"
        yield from family_parts(entries[start:end], above)


def python_rules() -> Iterator[dict[str, str]]:
    """The rows of the Python package, in the form of the library's rows."""
    (table,) = (each for each in ast.parse(PYTHON_RULES.read_text()).body if isinstance(each, ast.ClassDef))
    for rule in table.body:
        if isinstance(rule, ast.Assign) and isinstance(rule.value, ast.Tuple):
            refuser, first, second = map(ast.literal_eval, rule.value.elts[:3])
            yield {"refuses": f"gossamer.{refuser}", "first": first, "second": second}


def parts(gossamer: pathlib.Path) -> Iterator[str]:
    info = json.loads(subprocess.run([gossamer, "info", "--json"], check=True, stdout=subprocess.PIPE).stdout)
    yield "# Specs and keys"
    yield INTRODUCTION
    headings = ["Keys", *(registry.heading for registry in REGISTRIES), RULES_HEADING]
    yield "\n".join(f"- [{heading}]({markup.anchor(heading)})" for heading in headings)
    yield "## Keys"
    yield KEYS
    yield markup.table(["key", "default", "meaning"], map(key_row, info["configuration"]))
    yield markup.paragraph(AFTER_KEYS)
    for registry in REGISTRIES:
        yield from registry_parts(registry, info[registry.member])
    yield f"## {RULES_HEADING}"
    yield markup.paragraph(RULES)
    conflicts: dict[tuple[str, str], list[str]] = {}
    for rule in [*info["rules"], *python_rules()]:
        conflicts.setdefault((rule["refuses"], rule["first"]), []).append(prose(rule["second"]))
    features: dict[tuple[str, str], list[str]] = {}  # Those of a call that have the same conflicts share a row.
    for (call, feature), others in conflicts.items():
        features.setdefault((call, "; ".join(others)), []).append(prose(feature))
    rows = ([f"`{call}`", "; ".join(each), others] for (call, others), each in features.items())
    yield markup.table(["refused call", "feature", "conflicts with"], rows)
