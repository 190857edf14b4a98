"""The laws that every accepted job keeps. A check returns a sentence if the job breaks its law, and otherwise None."""

import dataclasses
import functools
import itertools
import re

import features
import problem
import runs
import troubles
from runs import Script

NEAR = 0.1  # of the distance at the start. Ranks that exchange nothing end at 0.4 or more.
ASTRAY = 5  # times the distance at the start
#: A short timeout ends vain waits soon. A busy machine can trip it, so only a failure under the longer one counts.
TIMEOUTS = 0.7, 6
LARGER_JOBS = (
    {"ranks": "6", "hosts": "each", "model": "layers"},
    {"ranks": "8", "hosts": "two", "model": "layers"},
    {"ranks": "4", "hosts": "one", "model": "layers"},
    {"ranks": "2", "hosts": "each", "model": "large"},
)


@dataclasses.dataclass
class Verdict:
    refusal: str = None
    idle: frozenset = frozenset()  # the keys that the library names
    effective: set = dataclasses.field(default_factory=set)  # the keys whose effect has been seen
    failures: dict = dataclasses.field(default_factory=dict)  # from the name of a law to a sentence


def effect_of(key):
    """The name of a law."""
    return f"{key}= has an effect"


def _timeouts_for(trouble, job):
    is_waited_for = trouble is troubles.NAN and job["staleness"]  # A rank with NaN pushes no more.
    return TIMEOUTS if trouble.ends_by_timeout or is_waited_for else [None]


def _has_any(job, patterns):
    return any(map(job.matches, patterns))


def _keys(job, kind):
    return sorted(key for key, _ in job.features if isinstance(features.KEYS.get(key), kind))


def _difference_of_models(run):
    first, *others = run.results
    if first.is_one_model and any(each.model.tobytes() != first.model.tobytes() for each in others):
        return f"the models differ by up to {max(abs(each.model - first.model).max() for each in others):.2g}"
    return None


def _saves_no_codec(job, settings):
    """The exception of docs/reference/methods/outer_steps.md, under "Codecs"."""
    flattens = settings["outer"].partition(":")[0] in ("iso", "adaptive")
    has_fragments = int(settings["fragments"]) > 1 or int(settings["late"]) > 0
    return runs.call_of(job).has_own_model and settings["on_failure"] == "shrink" and (flattens or has_fragments)


class Trial:
    """The checks of one job, which share their short runs."""

    def __init__(self, job):
        self.job = job
        self.unobserved = job.with_(**dict.fromkeys(_keys(job, features.Observes)))
        self.is_repeatable = not _has_any(job, features.BY_CLOCK)
        steps = 12 if job["every"] else 6
        self.short = Script(steps, saves_after=steps // 2 - 1 if self.is_repeatable else None)
        self.verdict = Verdict()
        self._runs = {}

    def run(self, job, script):
        if (job, script) not in self._runs:
            is_first = not self._runs
            self._runs[job, script] = runs.run(job, dataclasses.replace(script, asks_advice=is_first))
        return self._runs[job, script]

    def judge(self, is_wanted):
        """is_wanted(law) says whether to check the law of that name."""
        first = self.run(self.job, self.short)
        self.verdict.refusal = first.refusal
        if first.refusal:
            return self.verdict
        self.verdict.idle = frozenset(first.idle)
        for law, check in [("runs", lambda: first.failure)] if first.failure else self._checks():
            if is_wanted(law) and (sentence := check()):
                if self.job["codec"] == "auto" and features.REFUSAL_OF_A_CODEC.search(sentence):
                    return Verdict(refusal=sentence)
                self.verdict.failures[law] = sentence
        return self.verdict

    def _checks(self):
        if self.unobserved != self.job:
            spoilt_output = troubles.BROKEN_STDERR, troubles.CLOSED_STDERR, troubles.FULL_DISK
            for trouble in (troubles.CALM, troubles.DEPARTURE, *spoilt_output):
                yield f"observers change nothing when {trouble.name}", functools.partial(self.only_observes, trouble)
        for key in _keys(self.job, features.Acts):
            yield effect_of(key), functools.partial(self.has_effect, key)
        if not self.run(self.job, self.short).is_doubted and not self.job.matches(features.WITHOUT_FEEDBACK):
            yield "learns", self.learns
            if runs.call_of(self.job).has_own_model and self.job.ranks > 1:
                yield "comes together", self.comes_together
        yield "one model after a flush", self.has_one_model
        if self.is_repeatable and runs.call_of(self.job).has_state:
            yield "resumes", self.resumes
            if self.job.ranks > 3 and not self.run(self.job, self.short).is_doubted:
                yield "resumes on another placement", self.resumes_elsewhere
        yield "advice can be followed", self.gives_good_advice

    def _quick_twin(self, **kept):
        """The job without the keys that only observe or carry, if its short run has the same bits without them."""
        dropped = dict.fromkeys(_keys(self.job, (features.Carries, features.Unseen)))
        twin = self.unobserved.with_(**{**dropped, **kept})
        if self.is_repeatable and self.run(twin, self.short).of("bits") == self.run(self.job, self.short).of("bits"):
            return twin
        return self.unobserved

    # ---- A key that only observes changes no bit and no outcome ------------------------------------------------------

    def only_observes(self, trouble):
        is_race = trouble is troubles.DEPARTURE and _has_any(self.job, features.RACE_WITH_DEPARTURE)
        fields = "end bits" if self.is_repeatable and not is_race else "end"
        for timeout in _timeouts_for(trouble, self.job):
            script = dataclasses.replace(self.short, trouble=trouble, timeout=timeout)
            observed = self.run(self.job, script)
            expected = self.run(self.unobserved, script if trouble.strike else self.short)
            is_too_short = min(each.steps for each in expected.results) < runs.STRIKES_AT and timeout == TIMEOUTS[0]
            if observed.of(fields) == expected.of(fields) and not is_too_short:
                return None
        return f"the ranks end as {observed.of(fields)}, and unobserved as {expected.of(fields)}. {observed.failure}"

    # ---- Any other key has an effect, or is named as idle ------------------------------------------------------------

    def has_effect(self, key):
        """One value on a few ranks may equal the default by chance. So other values and larger jobs count, too."""
        job, kind = self.unobserved, features.KEYS[key]
        usual = runs.usual_values(job).get(key, features.tables()["configuration"][key])
        if job[key] == usual or key in self.run(job, self.short).idle:
            return None
        if not self.is_repeatable and "bits" in kind.shows_in:
            return None  # The bits of any two runs may differ.
        if key == "seed" and job["codec"] in features.OWN_CODECS:
            return None  # The library cannot know that these codecs draw no random numbers.
        if key == "nonfinite" and job.matches("call=Outer|Gossip|OuterGroup"):
            return None  # These classes heal a rank that has NaN, so the key is harmless.
        if not isinstance(kind, features.Carries):
            job = self._quick_twin(on_failure=job["on_failure"])
        spreads_by_chance = runs.waits_for_nobody(job)
        fields = kind.shows_in.removesuffix(" health") if spreads_by_chance else kind.shows_in
        values = dict.fromkeys([kind.sharp] if kind.sharp else [job[key], *features.samples_of(key)[:3]])
        values.update({kind.lax: None} if kind.lax else {})
        jobs = job, *(job.with_(**changes) for changes in LARGER_JOBS)
        for larger, timeout, value in itertools.product(jobs, _timeouts_for(kind.under, job), values):
            script = dataclasses.replace(self.short, trouble=kind.under, timeout=timeout)
            with_key = self.run(larger.with_(**{key: value}), script)
            if key in with_key.idle and _has_any(job, features.CHOSEN_BY_CLOCK):
                return None
            without = self.run(larger.with_(**{key: None}), script)
            if bool(with_key.refusal) != bool(without.refusal) or with_key.of(fields) != without.of(fields):
                self.verdict.effective.add(key)
                return None
        return f"{key}= is not named as idle, and changes none of '{fields}' when {kind.under.name}"

    # ---- The job learns ----------------------------------------------------------------------------------------------

    def learns(self, run_of=None):
        """Any job may take more steps. Only a job that names a reason may take a lower rate."""
        least_squares = problem.problem_of(self.job["model"], self.job.ranks, self.job.seed)
        may_lower = _has_any(self.job, features.LOWER_RATE)
        distance_of = least_squares.distance_under_vote if self.job.matches(features.VOTES) else least_squares.distance
        counted = int(self.job["every"]) if self.job["period"] else 1  # A rank may make only one step in a period.
        for steps, rate in ((60, 1), (180, 1 / 3), (600, 1 / 8), (1800, 1 / 24)):
            script = Script(steps * counted, rate=rate if may_lower else 1)
            run = (run_of or self._long_run)(script)
            if self._is_doubted_by_chance(run):
                return None
            if run.failure:
                sentence, is_astray = run.failure, True
            else:
                distance = max(distance_of(each.model) for each in run.results)
                farthest = max(each.farthest for each in run.results)
                is_astray = not farthest < ASTRAY
                if distance < NEAR and not is_astray:
                    return None
                sentence = f"the distance from the optimum goes from 1 over at most {farthest:.2g} to {distance:.2g}"
            if is_astray and not may_lower:
                break
        return f"in {script.steps} steps at {script.rate:.2g} of the rate: {sentence}"

    def comes_together(self, run_of=None):
        def spread(models):
            return max(problem.norm(model - models[0]) for model in models)

        at_first = spread(problem.problem_of(self.job["model"], self.job.ranks, self.job.seed).targets)
        for steps in (24, 96, 384, 1536):
            run = (run_of or self._long_run)(Script(steps, learner=problem.Mixer))
            if self._is_doubted_by_chance(run):
                return None
            if run.failure:
                return run.failure
            apart = spread([each.unflushed for each in run.results]) / at_first
            if apart < NEAR:
                return None
            if not apart < ASTRAY:
                break
        return f"after {steps} steps without a gradient the ranks are {apart:.2g} times as far apart as at first"

    def _is_doubted_by_chance(self, run):
        """The library may choose another graph or codec than in the short run, and warn of that choice."""
        return run.is_doubted and _has_any(self.job, features.CHOSEN_BY_CLOCK)

    def _long_run(self, script):
        return runs.run(self._quick_twin() if script.steps > 60 else self.job, script)

    # ---- After a flush there is one model. A resumed job equals the unbroken job -------------------------------------

    def has_one_model(self):
        return _difference_of_models(self.run(self.job, self.short))

    def resumes(self, job=None):
        """If a state lacks what the codec has learnt, the job still ends with one model. The state holds all else, so
        a codec that learns nothing gives the same bits."""
        job = job or self.job
        unbroken = self.run(job, self.short)
        checkpoints = tuple(each.checkpoint for each in unbroken.results)
        resumed = runs.run(job, Script(self.short.steps, resumes=checkpoints))
        if resumed.failure or resumed.of("bits") == unbroken.of("bits"):
            return resumed.failure
        if job["codec"] in features.LEARNING_CODECS and _saves_no_codec(job, unbroken.results[0].settings):
            return _difference_of_models(resumed) or self.resumes(job.with_(codec="topk"))
        difference = abs(resumed.results[0].model - unbroken.results[0].model).max()
        return f"resumed after step {self.short.saves_after}, rank 0 ends {difference:.2g} from the unbroken job"

    def resumes_elsewhere(self):
        """With the ranks dealt to two hosts in turn, the job or the load is refused, or the laws still hold."""

        def resumed(script, job=self.job):
            short = self.short
            saving = self.run(job, dataclasses.replace(script, steps=short.steps, saves_after=short.saves_after))
            checkpoints = tuple(each.checkpoint for each in saving.results)
            return runs.run(job, dataclasses.replace(script, resumes=checkpoints, placement="cyclic"))

        first = resumed(self.short)
        is_mismatch = all(each.steps == 0 and "MISMATCH" in each.error for each in first.results)
        if first.is_doubted or first.refusal or is_mismatch:
            return None
        law = self.comes_together if runs.call_of(self.job).has_own_model else self.learns
        sentence = law(lambda script: resumed(script, self._quick_twin()))
        if sentence and resumed(self.short, self._quick_twin()).refusal:
            return None  # Only a job that shrinks adapts its topology to the hosts.
        return sentence if sentence and not law() else None

    # ---- Whatever the report advises is accepted when followed, and differs from what the job has --------------------

    def gives_good_advice(self):
        run = self.run(self.job, self.short)
        if strain := {"network": troubles.SLOW_LINK, "rank": troubles.SLOW_RANK}.get(self.job["strain"]):
            run = runs.run(self.job, Script(24, strain, asks_advice=True))
        if run.failure:
            return run.failure
        settings = run.results[0].settings
        for advice in run.results[0].advice:
            for changes in _changes_in(advice, settings):
                if all(settings[key] == value for key, value in changes.items()):
                    return f"'{advice}' The job has that already"
                followed = self.run(self.job.with_(**changes), self.short)
                if followed.failure:
                    return f"'{advice}' Followed: {followed.failure}"
                if idle := followed.idle & changes.keys():
                    return f"'{advice}' Followed: the library names {', '.join(idle)} as idle"
        return None


def _changes_in(advice, settings):
    """The keys and values of each alternative in the last sentence. A key without a value is to be raised or set."""
    for alternative in re.split(r"\bor\b", re.split(r"(?<=[.:]) (?=[A-Z])", advice)[-1]):
        changes = {}
        for key, value in re.findall(r"\b(\w+)=(\S*?)[.,]?(?: |$)", alternative):
            is_raised = settings[key].isdigit() and int(settings[key]) > 0
            changes[key] = value or (str(2 * int(settings[key])) if is_raised else features.samples_of(key)[0])
        if changes:
            yield changes
