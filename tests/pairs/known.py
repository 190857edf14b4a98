"""The failures of known_failures.toml."""

import dataclasses
import pathlib
import tomllib

from job import Job


@dataclasses.dataclass(frozen=True)
class KnownFailure:
    name: str
    laws: list
    jobs: list  # of patterns
    witness: Job
    cause: str

    def concerns(self, job):
        return any(map(job.matches, self.jobs))


def known_failures():
    entries = tomllib.loads(pathlib.Path(__file__).with_name("known_failures.toml").read_text())
    return [KnownFailure(name, **{**entry, "witness": Job.parse(entry["witness"])}) for name, entry in entries.items()]
