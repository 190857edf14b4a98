"""The page of all specs and keys, from the registries as `gossamer info --json` prints them."""

import json
import pathlib
import subprocess
from collections.abc import Iterator
from typing import Any, NamedTuple

import markup


class Registry(NamedTuple):
    member: str  # of the JSON object
    heading: str
    introduction: str


INTRODUCTION = """This page lists everything that a configuration can name, with each key's default and valid values.
`gossamer info --all` prints the same for the version that you have installed.

A *configuration* is a text of `key=value` words with blanks between them. Some of its values are *specs*. A spec is a
name, which may be followed by a colon and keys of its own, with commas between them:

```config
codec=topk:ratio=0.05,values=fp16 topology=hypercube timeout=60
```"""

CONFIGURATION = """The environment variable `GOSSAMER_<KEY>` overrides the same key in a program's configuration.
[Configuration](../configuration.md) says which keys must be the same on all ranks."""

RULES_HEADING = "Features that do not go together"
RULES = """Two keys that can never work together make `goss_comm_create` fail with `GOSS_ERR_ARGUMENT`. The other rules
refuse only one kind of call, with `GOSS_ERR_UNSUPPORTED`, and the same tensor still takes the other calls. A refused
call sends nothing and changes nothing. In the messages, a word in braces stands for your value."""

REGISTRIES = [
    Registry(
        "codecs", "Codecs", "`codec=` takes these specs, or [`auto`](../auto.md). [Codecs](../codecs.md) compares them."
    ),
    Registry(
        "topologies", "Topologies", "`topology=` takes these specs. [Topologies](../topologies.md) compares them."
    ),
    Registry("mixings", "Gossip methods", "`mixing=` takes these specs. [Gossip](../gossip.md) explains the methods."),
    Registry(
        "outer_optimisers", "Outer optimisers", "`outer=` takes these specs. [Outer steps](../outer.md) has the rules."
    ),
    Registry(
        "transports", "Transports", "`transport=` takes these specs. [Transports](../transports.md) compares them."
    ),
]

Entry = dict[str, Any]
Key = dict[str, str]


def key_table(keys: list[Key]) -> str:
    rows = [
        [f"`{key['key']}`", f"`{key['default']}`" if key["default"] else "empty", markup.escaped(key["meaning"])]
        for key in keys
    ]
    return markup.table(["key", "default", "meaning and valid values"], rows)


def common_keys(entries: list[Entry]) -> list[Key]:
    """The keys that all entries have, each with the default and meaning that most of them give it."""
    common = []
    for name in (key["key"] for key in entries[0]["keys"]):
        variants = [key for entry in entries for key in entry["keys"] if key["key"] == name]
        if len(variants) == len(entries):
            common.append(max(variants, key=variants.count))
    return common


def name_of(entry: Entry) -> str:
    """Without what follows the name in the form of a topology, as in torus:AxB."""
    return entry["name"].partition(":")[0].partition("[")[0]


def registry_parts(registry: Registry, entries: list[Entry], anchors: markup.Anchors) -> Iterator[str]:
    yield f"## {registry.heading}"
    yield registry.introduction
    names = [name_of(entry) for entry in entries]
    yield markup.paragraph(", ".join(f"[`{name}`]({anchors.new(name)})" for name in names) + ".")
    common = common_keys(entries)
    if common:
        yield "Each of them has the following keys. A table below repeats such a key where it differs."
        yield key_table(common)
    for entry in entries:
        yield f"### {name_of(entry)}"
        form = "" if name_of(entry) == entry["name"] else f" Write it as `{entry['name']}`."
        yield markup.paragraph(markup.escaped(markup.sentence(entry["summary"], names)) + form)
        if own := [key for key in entry["keys"] if key not in common]:
            yield key_table(own)


def rule_table(rules: list[dict[str, str]]) -> str:
    texts = ("first", "second", "message")
    rows = [[f"`{rule['refuses']}`", *(markup.escaped(rule[key]) for key in texts)] for rule in rules]
    return markup.table(["refused call", "feature", "other feature", "message"], rows)


def parts(gossamer: pathlib.Path) -> Iterator[str]:
    info = json.loads(subprocess.run([gossamer, "info", "--json"], check=True, stdout=subprocess.PIPE).stdout)
    yield "# Specs and keys"
    yield INTRODUCTION
    headings = ["Configuration", *(registry.heading for registry in REGISTRIES), RULES_HEADING]
    yield "\n".join(f"- [{heading}]({markup.anchor(heading)})" for heading in headings)
    yield "## Configuration"
    yield CONFIGURATION
    yield key_table(info["configuration"])
    anchors = markup.Anchors()
    for registry in REGISTRIES:
        yield from registry_parts(registry, info[registry.member], anchors)
    yield f"## {RULES_HEADING}"
    yield markup.paragraph(RULES.replace("\n", " "))
    yield rule_table(info["rules"])
