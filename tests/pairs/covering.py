"""Plans jobs until each pair of features has been in a job that the library accepts, or is refused by itself."""

import functools
import itertools
import random

import features
import hints
from job import CIRCUMSTANCES, Job, conditions_of

#: A job with such a feature says little about its other features, and so covers only that feature's pairs.
MASKS = "ranks=1", *features.BY_CLOCK
#: In a crowded job one known failure would hide many pairs.
MOST_CHOSEN = 12


@functools.cache
def _is_any(feature, *patterns):
    return any(Job(frozenset([feature])).matches(pattern) for pattern in patterns)


def _masking(feature):
    return _is_any(feature, *MASKS)


@functools.cache
def _are_slow_together(one, other):
    return any(_is_any(a, *hints.COSTLY) and _is_any(b, hints.LARGE) for a, b in ((one, other), (other, one)))


def pairs_of(job):
    masks = set(filter(_masking, job.features))
    return {frozenset(pair) for pair in itertools.combinations(job.features, 2) if not masks or masks & set(pair)}


def _is_wanted_for(feature, partner, only_with_calls):
    is_minor = feature[0] == "codec" and feature[1] not in features.LEADING_CODECS
    return not is_minor or (partner[0] in ("call", "mixing") and not only_with_calls)


class Space:
    """The features that can meet under some hints. `values` has each key's values, with the usual one first."""

    def __init__(self, values, rules):
        self.values = {key: [(key, value) for value in each] for key, each in values.items()}
        self.everything = set(itertools.chain(*self.values.values()))
        self.partners = {one: (self.everything - set(self.values[one[0]])) | {one} for one in self.everything}
        for left, right in rules:
            for one in self._named_by(left):
                for key, test in conditions_of(right):
                    self._separate(one, {other for other in self.values[key] if not test(other[1])})
        while self._separate_pairs_without_third():
            pass

    def can_meet(self, pair):
        one, other = pair
        return other in self.partners[one]

    def job_around(self, pair, seed, wanted=None, chance=None):
        """Has the pair, as many wanted pairs as fit, and otherwise usual values. `wanted`: partners by feature."""
        chosen, allowed = set(), set(self.everything)

        def choose(feature):
            chosen.add(feature)
            kept = allowed & self.partners[feature]
            keys = {key for key, _ in kept}  # Where hints contradict each other, the earlier choice wins.
            allowed.difference_update([each for each in allowed - kept if each[0] in keys])

        for feature in sorted(pair):
            choose(feature)
        masks = set(filter(_masking, pair))
        while wanted and len(chosen) < MOST_CHOSEN:
            taken = {key for key, _ in chosen}
            free = sorted(each for each in allowed & wanted.keys() if each[0] not in taken and not _masking(each))
            free = [each for each in free if not any(_are_slow_together(each, one) for one in chosen - wanted[each])]
            gains = {each: len(wanted[each] & (masks or chosen)) for each in free}
            if not any(gains.values()):
                break
            choose(max(free, key=lambda each: (gains[each], len(wanted[each]) * chance.random())))
        taken = {key for key, _ in chosen}
        for key in sorted(self.values, key=lambda key: key == "ranks"):
            if key not in taken:
                usual = [one for one in self.values[key] if one in allowed]
                quick = [one for one in usual if wanted and not any(_are_slow_together(one, each) for each in chosen)]
                choose((quick or usual)[0])
        return Job(frozenset(each for each in chosen if each[1] is not None), seed)

    def jobs_for(self, pairs, seed, chance):
        """A covering array, made greedily. Features with many open pairs come first."""
        wanted, jobs = {}, []
        for one, other in itertools.chain(*map(itertools.permutations, pairs)):
            wanted.setdefault(one, set()).add(other)

        def busiest(among):
            return max(sorted(among), key=lambda each: (len(wanted[each]), chance.random()))

        while any(wanted.values()):
            one = busiest(wanted)
            pair = frozenset([one, busiest(wanted[one])])
            jobs.append(self.job_around(pair, seed, wanted, chance))
            for one, other in itertools.chain(*map(itertools.permutations, pairs_of(jobs[-1]) | {pair})):
                wanted.get(one, set()).discard(other)
        return jobs

    def _named_by(self, left):
        keys, _, values = left.partition("=")
        named = (each for key in keys.split("|") for each in self.values[key] if each[1] is not None)
        return [each for each in named if not values or each[1] in values.split("|")]

    def _separate(self, one, others):
        self.partners[one] -= others
        for other in others:
            self.partners[other].discard(one)

    def _separate_pairs_without_third(self):
        """Two features cannot meet if no value of some third key suits both. Returns whether there were any."""
        found = False
        for one, partners in self.partners.items():
            for each in self.values.values():
                lost = partners - set().union(*(self.partners[third] for third in each if third in partners))
                self._separate(one, lost)
                found = found or bool(lost)
        return found


class Coverage:
    """The pairs that are still open. `calls`: the kinds of call. `only_with_calls`: other pairs are not wanted."""

    def __init__(self, calls, only_with_calls, seed):
        values = {"call": calls, **CIRCUMSTANCES}
        for key in features.KEYS:
            values[key] = [None, *sorted(features.samples_of(key), key=lambda value: value != hints.PREFERRED.get(key))]
        self._accepting = Space(values, hints.REFUSED_WITHOUT)
        self._working = Space(values, hints.REFUSED_WITHOUT + hints.IDLE_WITHOUT)
        self._seed = seed
        candidates = sorted(each for each in self._working.everything if each[1] is not None)
        self.pairs = {
            frozenset([one, other])
            for one, other in itertools.combinations(candidates, 2)
            if one[0] != other[0] and (not only_with_calls or "call" in (one[0], other[0]))
            if _is_wanted_for(one, other, only_with_calls) and _is_wanted_for(other, one, only_with_calls)
        }
        self.features = sorted(set().union(*self.pairs))
        self.verdicts = {}  # by job

    def run(self, judge):
        """judge(jobs) returns their verdicts. Pairs first meet where both features work, then anywhere, then alone."""
        chance = random.Random(self._seed)
        for spaces in ([self._working], [self._working, self._accepting], [self._working, self._accepting]):
            jobs, rest = [], self._open_pairs()
            for space in spaces:
                jobs += space.jobs_for(set(filter(space.can_meet, rest)), self._seed, chance)
                rest = set(itertools.filterfalse(space.can_meet, rest))
            self._ask(judge, jobs)
        self._ask(judge, [self.alone(pair) for pair in sorted(self._open_pairs(), key=sorted)])

    def carriers(self):
        """For each pair of a call and a key of the class Carries: a job with that pair alone, and the key."""
        for pair in sorted(self.pairs, key=sorted):
            for key, _ in pair:
                if isinstance(features.KEYS.get(key), features.Carries) and "call" in dict(pair):
                    yield self.alone(pair), key

    def gaps(self):
        """Sentences about what no job has tried."""
        accepted = [job for job, verdict in self.verdicts.items() if not verdict.refusal]
        for pair in sorted(self._pairs_in_no_accepted_job(), key=sorted):
            if not (pair <= (job := self.alone(pair)).features and job in self.verdicts):
                yield f"no job covers {Job(pair)}"
        for feature in sorted(set(self.features).difference(*(job.features for job in accepted))):
            if not Job(frozenset([feature])).matches(features.NEVER_ACCEPTED):
                yield f"all jobs with {Job(frozenset([feature]))} are refused: add a line to SPECS or hints.py"

    def summary(self):
        refused = sum(bool(verdict.refusal) for verdict in self.verdicts.values())
        return (
            f"{len(self.features)} features make {len(self.pairs)} pairs, of which the library refuses "
            f"{len(self._pairs_in_no_accepted_job())}. Of {len(self.verdicts)} jobs it has refused {refused}."
        )

    def _ask(self, judge, jobs):
        new = [job for job in dict.fromkeys(jobs) if job not in self.verdicts]
        self.verdicts.update(zip(new, judge(new), strict=True))

    def alone(self, pair):
        """Has only what the pair needs, so a refusal is that of the pair."""
        return self._working.job_around(pair, self._seed)

    def _pairs_in_no_accepted_job(self):
        accepted = (job for job, verdict in self.verdicts.items() if not verdict.refusal)
        return self.pairs.difference(*(map(frozenset, itertools.combinations(job.features, 2)) for job in accepted))

    def _open_pairs(self):
        """A pair that can work stays open while the library names one of its keys as idle. Where the clock may
        choose the idle keys, they do not count: each run of the test must have the same jobs."""
        covered = set()
        for job, verdict in self.verdicts.items():
            idle = () if any(map(job.matches, features.CHOSEN_BY_CLOCK)) else verdict.idle
            for pair in () if verdict.refusal else pairs_of(job):
                if not (any(key in idle for key, _ in pair) and self._working.can_meet(pair)):
                    covered.add(pair)
        return self.pairs - covered
