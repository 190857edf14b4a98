"""What the test knows of each key: its sample values, and its class. A new key needs a line in KEYS."""

import dataclasses
import functools
import json
import re
import subprocess

import environment
import troubles


@dataclasses.dataclass(frozen=True)
class Observes:
    """A key that must change no bit and no outcome."""

    samples: str


@dataclasses.dataclass(frozen=True)
class Acts:
    """A key that must have an effect, or be named as idle."""

    samples: str  # or the name of one of the library's tables
    shows_in: str = "bits bytes_sent choices"  # the fields of a Result in which the effect counts
    under: troubles.Trouble = troubles.CALM
    sharp: str = None  # takes the place of the samples under that trouble, and would spoil other runs
    lax: str = None  # is tried after the samples, where the default acts as they do


class Carries(Acts):
    """Such a key, if it only decides how bytes travel or who goes on. Runs that show its effect are slow, so they are
    made once for each kind of call, and not for each job."""


@dataclasses.dataclass(frozen=True)
class Unseen:
    """A key whose effect no job of this test can show. It takes part in all other laws."""

    samples: str
    reason: str


KEYS = {
    "report": Observes("stderr {output}/report.json"),
    "log": Observes("debug"),
    "trace": Observes("{output}/trace"),
    "codec": Acts("codecs"),
    "topology": Acts("topologies"),
    "mixing": Acts("mixings"),
    "outer": Acts("outer_optimisers"),
    "transport": Carries("transports"),
    "weights": Acts("lazy metropolis uniform out-uniform max-degree laplacian given"),
    "every": Acts("4"),
    "every_from": Acts("4"),
    "period": Acts("0.000001", "own_steps"),
    "fragments": Acts("2"),
    "late": Acts("1"),
    "seed": Acts("7"),
    "min_compress": Acts("0"),
    "granularity": Acts("bundle model"),
    "message_kib": Carries("4"),
    "shortcuts": Carries("far off"),
    "node": Acts("on off 2"),
    "caches": Carries("2"),
    "interface": Carries("first"),
    "encrypt": Carries("on off"),
    "bootstrap": Acts("tcp"),
    "meet": Carries("{output}/members", "files"),
    "threads": Carries("2", "threads"),
    "progress": Carries("polling", "threads"),
    "nonfinite": Acts("pass spread", "end mishaps health", troubles.NAN),
    "max_norm_ratio": Acts("1000", "end mishaps health", troubles.HUGE_VALUE, lax="1e30"),
    "on_failure": Carries("continue shrink", "end", troubles.DEATH),
    "quorum": Carries("majority", "end", troubles.DEATH),
    "patience": Carries("50", "end bits", troubles.FREEZE, sharp="0.05"),
    "timeout": Carries("50", "end", troubles.STALL, sharp="0.1"),
    "staleness": Carries("2", "steps", troubles.DEPARTURE),
    "secret_file": Carries("{input}/secret", "end", troubles.STRANGER),
    "job": Unseen("pairs", "concerns only processes that look for each other"),
    "deadlock_check": Unseen("off", "concerns only programs whose ranks make different calls"),
    "port": Unseen("29700", "concerns only processes that look for each other"),
    "empty_loss": Unseen("zero", "concerns only a call in which no rank has samples"),
    "purpose": Unseen("auto", "only chooses the defaults of other keys"),
    "device": Unseen("off", "concerns only data on a GPU"),
}

#: An entry of a table takes part by its name. These entries need options, or learn too slowly by their defaults.
SPECS = {
    "topology=torus": "torus:{sides}",
    "topology=moshpit": "moshpit:{sides}",
    "topology=file": "file:{input}/ring{ranks}.txt",
    "topology=random-regular": "random-regular:degree=2",
    "topology=small-world": "small-world:k=2,p=0.3",
    "outer=nesterov": "nesterov:rate=1,momentum=0.75",
    "outer=unblended": "adaptive:blend=off",
    "mixing=moniqua": "moniqua:theta=4,bits=12",
    "mixing=powergossip": "powergossip:rank=8",
    **{
        f"codec={name}": f"{name}:ratio=0.3"
        for name in "topk aji stc qsparse wangni gtopk oktopk dryden sketchml randomk randomblock".split()
    },
    **{f"codec={name}": f"{name}:rank=8" for name in ("powersgd", "lowrank", "gradzip")},
    "codec=dgc": "dgc:ratio=0.3,momentum=0.5",
    "codec=sgc": "sgc:ratio=0.3,momentum=0.5",
    "codec=sketch": "sketch:k=400,rows=1,columns=800,oversample=2",
    "codec=gradiveq": "gradiveq:slice=16,dims=8,refresh=3",
    "codec=atomo": "atomo:budget=0.5",
    "codec=strom": "strom:tau={typical_value}",
}

#: One codec of each family meets all features. Each other codec meets all calls of the C API and all gossip methods.
LEADING_CODECS = "int8", "qsgd", "topk", "randomk", "powersgd", "auto"

OWN_CODECS = "my_bf16", "ternary"  # of examples/own_codec
#: Values that the library takes, but lists in no table.
UNLISTED = {"codec": ["auto", *OWN_CODECS], "outer": ["unblended"]}

#: No job is an MPI program.
NEVER_ACCEPTED = "transport=mpi"

#: Under these features the library chooses by measured times.
CHOSEN_BY_CLOCK = "codec=auto", "topology=auto"

#: Gossip without codecs refuses just those runs of a job in which codec=auto compresses.
REFUSAL_OF_A_CODEC = re.compile(r"after 0 steps: UNSUPPORTED: .* takes? uncompressed tensors: register")

#: Under these features the clock has a say in the bits.
BY_CLOCK = "call=push", "mixing=pairwise", "staleness", "period", *CHOSEN_BY_CLOCK

#: Under these features the clock has a say in the bits once a rank leaves. A late exchange may just have ended, and
#: a neighbour hears of the departure before its round or in its round.
RACE_WITH_DEPARTURE = "late", "on_failure=continue"

#: These codecs learn from call to call, and mixing=mean takes them.
LEARNING_CODECS = "powersgd", "lowrank", "gradzip", "gradiveq", "oktopk", "variance"

#: The result of these jobs' all-reduces is the sign of the majority, and no mean.
VOTES = "codec=signsgd|signum call!=mix|push|Gossip"

#: These codecs are coarse and biased, and need the error feedback that a call without a tensor lacks.
WITHOUT_FEEDBACK = (
    "call=comm.allreduce codec=efsign|onebit|3lc|int4|thc|topk|threshold|aji|dgc|sgc|variance|stc|qsparse|gtopk|oktopk"
    "|strom|dryden|sketchml|randomk|randomblock|sketch|ternary"
)

#: These features delay, distort or amplify the updates, so their user chooses the learning rate anew.
LOWER_RATE = "codec codec!=identity", "every", "late", "outer outer!=none"


@functools.cache
def tables():
    """The library's tables, each from a name to its default value or its summary."""
    printed = subprocess.check_output([environment.BUILD / "tools/gossamer", "info", "--json"])
    info = json.loads(printed)
    found = {"configuration": {each["key"]: each["default"] for each in info.pop("configuration")}}
    for name, entries in info.items():
        if isinstance(entries, list) and "summary" in entries[0]:
            found[name] = {re.match(r"[^:\[]+", each["name"])[0]: each["summary"] for each in entries}
    return found


def samples_of(key):
    samples = KEYS[key].samples
    return [*tables().get(samples, samples.split()), *UNLISTED.get(key, [])]


def omissions():
    """Sentences about what the library has and this file lacks, and the other way round."""
    known, used = tables()["configuration"], {each.samples for each in KEYS.values()}
    for key in known:
        if key not in KEYS or not samples_of(key):
            yield f"the key {key}= needs a class and sample values in KEYS of tests/pairs/features.py"
    yield from (f"the library has no key {key}=" for key in KEYS if key not in known)
    for name in tables().keys() - used - {"configuration"}:
        yield f"no key takes its samples from the table {name}"
    for key, value in (word.split("=") for word in SPECS):
        if value not in samples_of(key):
            yield f"the library has no {key}={value}"


def spec_of(key, value, ranks, **words):
    """The text that the library gets for a feature."""
    side = next((each for each in range(2, ranks) if ranks % each == 0), 1)
    sides = f"{side}x{ranks // side}" if side > 1 else ranks
    return SPECS.get(f"{key}={value}", value).format(ranks=ranks, sides=sides, **words)
