"""Defines what a shipper test stores in its history. `lab.shippers.scorecard.history` reads it.

A test runs *scenarios*, such as a killed shipper, several at a time in *rounds*. Its history has
these events, in which all times are seconds on the run clock:

    shipper_test    Plan             the first event
    lines           LinesSample      every few seconds of a scenario
    mark            Mark             a label for the charts
    scrape          Scrape           a shipper's own metrics
    scenario        ScenarioResult   the final count of a scenario
    round           AddedRound       only with --explore
    exploration     Exploration      only with --explore

There are also `stage` and `fault` events, and the last event is `end`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from pydantic import (
    BaseModel,
    ConfigDict,
    Field,
    NonNegativeInt,
    PositiveFloat,
    PositiveInt,
)

PLAN_EVENT = "shipper_test"
LINES_EVENT = "lines"
MARK_EVENT = "mark"
SCRAPE_EVENT = "scrape"
SCENARIO_EVENT = "scenario"
STAGE_EVENT = "stage"
ROUND_EVENT = "round"
EXPLORATION_EVENT = "exploration"

Status = Literal["running", "completed", "aborted", "interrupted"]
Harm = Literal["", "blocked output", "endless duplicates"]
"""Harm is what a shipper does wrong apart from losing lines. The empty text means none."""

NOT_RUN_ROUND = 0


class _Stored(BaseModel):
    """Ignores unknown fields, so that a history from a newer version still opens."""

    model_config = ConfigDict(frozen=True, allow_inf_nan=False)


class PlannedFix(_Stored):
    """Describes a `lab.shippers.fixes.edits.Fix` without secrets.

    `choices` has the drawbacks that need `--allow`, and `lines` the edits as text, if any help.
    """

    name: str
    scenarios: tuple[str, ...]
    cause: str
    note: str = ""
    choices: tuple[str, ...] = ()
    lines: str = ""


class PlannedAdvice(_Stored):
    """Holds the command that patches a deployment, and the fixes that it would consider.

    `fixes` is None if the search for them failed.
    """

    command: str
    fixes: tuple[PlannedFix, ...] | None = None


class PlannedShipper(_Stored):
    """Describes a deployment without its secrets. See also `lab.deployments.deployment.Deployment`.

    Args:
        source: the input as the user named it.
        kind: the kind of input, such as a chart or a config.
        digest: a hash of the input's files.
        topics: the patterns of the Kafka topics that the shipper writes to.
        flush_s: the longest time for which the config holds a line back.
        filters: a sentence for each setting that drops lines on purpose.
        substitutions: what the lab supplies or changes.
        left_out: the objects that are not installed.
        untested: the parts of the config about which the test says nothing.
        servers: a description of each of the lab's servers that the shipper writes to.
        not_applicable: why a scenario does not apply, by the scenario's name.
        advice: the fixes, or None if the lab has not looked for any.
        applied_fixes: the names of the printed fixes that a config of syslog-ng already has.
    """

    name: str
    source: str = ""
    kind: str = "config"
    program: str = ""
    digest: str = ""
    images: tuple[str, ...] = ()
    topics: tuple[str, ...] = ()
    has_metrics: bool = False
    flush_s: float = 0.0
    filters: tuple[str, ...] = ()
    substitutions: tuple[str, ...] = ()
    left_out: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    untested: tuple[str, ...] = ()
    servers: tuple[str, ...] = ()
    not_applicable: dict[str, str] = Field(default_factory=dict)
    advice: PlannedAdvice | None = None
    applied_fixes: tuple[str, ...] = ()


class PlannedScenario(_Stored):
    """Describes a scenario of the plan.

    Args:
        title: a sentence without a full stop.
        round: the number of the scenario's round, or `NOT_RUN_ROUND` if it applies to no shipper.
        worst_case: how the lab makes the scenario harder than it usually is.
        needs_speed: whether a machine without spare CPU can cause a loss in the scenario.
        copy_of: the scenario that runs on all nodes, if this is one node's copy.
    """

    name: str
    title: str = ""
    round: int = 1
    steps: tuple[str, ...] = ()
    worst_case: str = ""
    needs_speed: bool = False
    copy_of: str = ""

    @property
    def base_name(self) -> str:
        """Return the scenario's name without a node's suffix: `outage` for `outage-node1`."""
        return self.copy_of or self.name

    @property
    def original(self) -> str:
        """Return `base_name`, under the name that users of `lab.api` know."""
        return self.base_name


class CostLimits(_Stored):
    """Holds the limits on a shipper's cost. `burst` is its peak CPU divided by that at rest."""

    memory_bytes: PositiveInt | None = None
    disk_bytes: PositiveInt | None = None
    burst: PositiveFloat | None = None


class Plan(_Stored):
    """Describes a shipper test before it runs.

    Args:
        accepted: the names of the scenarios whose losses the user accepts.
        untried: the names of the built-in scenarios that apply but were not selected.
        writers: a description of the pods that write the lines.
    """

    shippers: tuple[PlannedShipper, ...]
    scenarios: tuple[PlannedScenario, ...]
    accepted: tuple[str, ...] = ()
    duplicates_max: NonNegativeInt | None = None
    limits: CostLimits = CostLimits()
    untried: tuple[str, ...] = ()
    writers: str = ""
    command: str = ""
    started_utc: str = ""
    git: dict[str, Any] = Field(default_factory=dict)
    host: dict[str, Any] = Field(default_factory=dict)


class AddedRound(_Stored):
    """Adds a round that `--explore` has proposed to the plan."""

    scenarios: tuple[PlannedScenario, ...]


class Exploration(_Stored):
    """Holds the state of `--explore`, after each of its rounds.

    Args:
        seed: has decided the random sequences.
        random: the number of random sequences.
        shorter: the number of shorter sequences that were tried after a loss.
        shipper: the shipper with that loss.
        shortest: the scenario file of the shortest sequence with a loss, or an empty text.
    """

    seed: int
    random: NonNegativeInt = 0
    shorter: NonNegativeInt = 0
    shipper: str = ""
    shortest: str = ""


class LinesSample(_Stored):
    """Holds the lines that a scenario has written so far, and the distinct arrivals by shipper."""

    at_s: float
    scenario: str
    written: NonNegativeInt
    arrived: dict[str, NonNegativeInt]


class Mark(_Stored):
    """Labels a moment or a period in the scenarios' charts, such as "Shipper killed".

    A period is stored twice with the same `at_s`: when it begins, with `lasts` set, and when it
    ends, with `until_s` too.
    """

    at_s: float
    label: str
    scenarios: tuple[str, ...]
    lasts: bool = False
    until_s: float | None = None


class Scrape(_Stored):
    """Holds a shipper's own metrics on the node of a scenario.

    There is a scrape before the scenario's first line, at intervals, before a restart, and after
    the wait for late lines. Counters start at 0 when `process` changes.
    """

    at_s: float
    scenario: str
    shipper: str
    process: str
    values: dict[str, float]


class Count(_Stored):
    """Accounts for the lines of one scenario and one shipper.

    The sum is: written = whole + cut + filtered + lost + never_arrived + excused.

    For example, if the lines 1, 2 and 5 of 7 arrive, then 3 and 4 are `lost`, and 6 and 7 have
    `never_arrived`, unless the shipper has already delivered lines that were written after them.

    Args:
        whole: lines that arrived complete.
        cut: lines of which only a part arrived.
        filtered: lines that the config drops on purpose. This is an estimate from its rate limit,
            or from the share that it drops in the scenario without a fault.
        lost: lines that the shipper has skipped: later ones arrived, or their pod is gone.
        never_arrived: lines that the shipper has not reached.
        excused: lines that the destination always rejects, so no shipper can deliver them whole.
        duplicates: additional copies, which are not part of the sum.
        stuck: the shipper has stopped sending, although the pod still writes.
        still_arriving: lines were still coming when the wait ended, so missing ones may be late.
        joined: lines that arrived appended to another line. They also count as whole or cut.
        longest_gap: the most lines in a row that did not arrive, of the scenario's first pod.
        lines_before_gap: the lines that this pod wrote before that gap.
    """

    written: NonNegativeInt = 0
    whole: NonNegativeInt = 0
    cut: NonNegativeInt = 0
    filtered: NonNegativeInt = 0
    lost: NonNegativeInt = 0
    never_arrived: NonNegativeInt = 0
    excused: NonNegativeInt = 0
    duplicates: NonNegativeInt = 0
    stuck: bool = False
    still_arriving: bool = False
    joined: NonNegativeInt = 0
    longest_gap: NonNegativeInt = 0
    lines_before_gap: NonNegativeInt = 0

    @property
    def missing(self) -> int:
        """Return the number of lines that should have arrived whole, and did not."""
        return self.cut + self.lost + self.never_arrived

    @property
    def is_incomplete(self) -> bool:
        return bool(self.missing or self.stuck)

    @property
    def is_certain_loss(self) -> bool:
        """Return whether something is wrong that a longer wait would not change."""
        if self.cut or self.stuck:
            return True
        return bool(self.missing) and not self.still_arriving


class Cost(_Stored):
    """Holds what a shipper has used on the node of one scenario. None means not measured.

    Args:
        memory_bytes: the peak of the container's anonymous memory.
        disk_bytes: the peak of what the shipper has stored on the node.
        cpu_cores: the average CPU during the steps.
        burst_cores: the highest CPU over a few seconds after the destination's return.
    """

    memory_bytes: NonNegativeInt | None = None
    disk_bytes: NonNegativeInt | None = None
    cpu_cores: float | None = None
    burst_cores: float | None = None


class Proof(_Stored):
    """Records whether a scenario really happened to a shipper, and what the lab observed.

    Args:
        evidence: a sentence with the observation, or if `applies` is false, a clause that says why.
        applies: false if the run itself showed that the scenario does not apply to the shipper.
        harm: what the shipper did wrong, apart from losing lines.
        repeats: how often the lines around a rejected one arrived again.
    """

    happened: bool
    evidence: str
    applies: bool = True
    harm: Harm = ""
    repeats: NonNegativeInt = 0

    @classmethod
    def of_steps(cls, proofs: Sequence["Proof"]) -> "Proof":
        """Merge the proofs of a scenario's steps. It has happened unless one of them says no."""
        applicable = [proof for proof in proofs if proof.applies]
        if proofs and not applicable:
            return proofs[0]

        sentences = dict.fromkeys(proof.evidence for proof in applicable)
        harms: list[Harm] = [proof.harm for proof in applicable if proof.harm]
        return cls(
            happened=all(proof.happened for proof in applicable),
            evidence=" ".join(sentences),
            harm=harms[0] if harms else "",
            repeats=max((proof.repeats for proof in applicable), default=0),
        )


class ShipperOutcome(_Stored):
    """Holds the result of one shipper in one scenario.

    Args:
        count: where the lines went. With several outputs, this is the count of the worst.
        proof: whether the scenario happened to this shipper. If not, the count proves nothing.
        restarts: restarts of the shipper's container that the scenario did not cause.
        log_tail: the end of the shipper's log, without secrets, if lines are missing.
        outputs: the count of each output by its topics, if the config has several.
        silent_outputs: the outputs that got no line and are not counted, because the config may
            mean them for other pods.
        longer_pause_s: the config's longest pause between retries, if the lab waited less, or 0.
    """

    count: Count
    proof: Proof
    restarts: NonNegativeInt = 0
    oom_killed: bool = False
    log_tail: str = ""
    outputs: dict[str, Count] = Field(default_factory=dict)
    silent_outputs: tuple[str, ...] = ()
    cost: Cost = Cost()
    longer_pause_s: float = 0.0

    @property
    def all_counts(self) -> list[Count]:
        return [self.count, *self.outputs.values()]


class ScenarioResult(_Stored):
    """Holds the final result of a scenario.

    Args:
        began_s: when the first line was written.
        saturation: a sentence that says that the machine had no CPU to spare, or empty.
        steps_had_spare_cpu: the machine is known to have had CPU to spare while the logs were
            written, rotated and deleted.
    """

    at_s: float
    scenario: str
    node: str = ""
    began_s: float = 0.0
    waited_s: float = 0.0
    saturation: str = ""
    steps_had_spare_cpu: bool = False
    shippers: dict[str, ShipperOutcome]


@dataclass(frozen=True, slots=True)
class ShipperTest:
    """Holds a finished or growing shipper test.

    Args:
        status: `running` until the history has an end, so also for a killed test.
        reason: why it was aborted or interrupted.
        stage: what the test does at the moment, or did last.
        end_s: the time of the last event.
        lines: the samples of each scenario that has begun, by name.
        marks: the faults, in order of time. A period that has not ended has no `until_s`.
        results: the result of each scenario that has been counted, by name.
        scrapes: the successful scrapes of the shippers' own metrics, in order of time.
    """

    plan: Plan
    status: Status
    reason: str
    stage: str
    end_s: float
    lines: Mapping[str, list[LinesSample]]
    marks: list[Mark]
    results: Mapping[str, ScenarioResult]
    scrapes: Sequence[Scrape] = ()
    exploration: Exploration | None = None

    def marks_of(self, scenario: str) -> list[Mark]:
        return [mark for mark in self.marks if scenario in mark.scenarios]
