"""A job is a set of features and a seed. Its text is that of a configuration: "call=mix ranks=4 codec=int8"."""

import dataclasses
import functools

#: What a job has besides its call and its keys. The first value is the usual one.
CIRCUMSTANCES = {
    "ranks": ["4", "3", "2", "1", "5", "6", "7", "8"],
    "hosts": ["each", "one", "two"],
    "model": ["matrix", "layers"],
    "strain": ["none", "network", "rank"],  # what is slow before the report is asked for its advice
}


def _is_among(values, expected, value):
    return ((value or "") in values) == expected


def conditions_of(pattern):
    """Each word of a pattern is a condition: `key` is set, `!key` is not, `key=a|b`, or `key!=a|b`.
    An empty value, as in `key=a|`, stands for a key that is not set.

    Yields a key and a test of its value, which is None if the key is not set."""
    for word in pattern.split():
        if "=" not in word:
            word = f"{word[1:]}=" if word.startswith("!") else f"{word}!="
        key, values = word.split("=")
        yield key.rstrip("!"), functools.partial(_is_among, values.split("|"), not key.endswith("!"))


@dataclasses.dataclass(frozen=True)
class Job:
    features: frozenset  # of (key, value)
    seed: int = 0

    @staticmethod
    def parse(text, seed=0):
        usual = Job(frozenset((key, values[0]) for key, values in CIRCUMSTANCES.items()), seed)
        return usual.with_(**dict(word.split("=", 1) for word in text.split()))

    def __getitem__(self, key):
        return dict(self.features).get(key)

    def __str__(self):
        first = ("call", *CIRCUMSTANCES)
        ordered = sorted(self.features, key=lambda each: ((*first, each[0]).index(each[0]), each))
        return " ".join(f"{key}={value}" for key, value in ordered)

    @property
    def ranks(self):
        return int(self["ranks"])

    def with_(self, **changes):
        """The value None takes a key away."""
        changed = {**dict(self.features), **changes}
        return Job(frozenset((key, value) for key, value in changed.items() if value is not None), self.seed)

    def matches(self, pattern):
        return all(test(self[key]) for key, test in conditions_of(pattern))
