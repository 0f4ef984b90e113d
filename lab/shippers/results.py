"""Defines what a shipper test stores in its history. `lab.shippers.scorecard.history` reads it back.

Times are seconds on the run clock. The history begins with a `shipper_test` event (`Plan`) and ends with an `end` event. Between them
are events of the kinds `lines` (`LinesSample`), `mark` (`Mark`), `scrape` (`Scrape`), `scenario` (`ScenarioResult`), `stage` and `fault`.
An exploration adds `round` (`AddedRound`) and `exploration` (`Exploration`).
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from pydantic import BaseModel, ConfigDict, Field, NonNegativeInt, PositiveFloat, PositiveInt, model_validator

PLAN_EVENT, LINES_EVENT, MARK_EVENT = "shipper_test", "lines", "mark"
SCRAPE_EVENT, SCENARIO_EVENT, STAGE_EVENT = "scrape", "scenario", "stage"
ROUND_EVENT, EXPLORATION_EVENT = "round", "exploration"
Status = Literal["running", "completed", "aborted", "interrupted"]
Harm = Literal["", "blocked output", "endless duplicates"]
_LOGS_REMOVED = "The lab removes a deleted pod's log after 2 s, while the kubelet can leave it for up to a minute."
_TRAITS_WITHOUT_STEPS: Mapping[str, dict[str, Any]] = {
    "short-lived-pods": {"worst_case": _LOGS_REMOVED, "needs_speed": True},
    "deleted-pods": {"worst_case": _LOGS_REMOVED},
    "backlog": {
        "worst_case": "The lab rotates the log every 20 s. At this rate, a file of the default 10 MiB would last about 100 s.",
        "needs_speed": True,
    },
}
"""A history that stores no steps is from a version whose scenarios had these traits."""


class _Stored(BaseModel):
    """Ignores unknown fields, so that a history from a newer version still opens."""

    model_config = ConfigDict(frozen=True, allow_inf_nan=False)


class PlannedFix(_Stored):
    """Describes a `lab.shippers.fixes.edits.Fix` without secrets. `lines` has its edits as text, and is empty if no setting helps."""

    name: str
    scenarios: tuple[str, ...]
    cause: str
    note: str = ""
    choices: tuple[str, ...] = ()
    lines: str = ""


class PlannedAdvice(_Stored):
    """Holds the command that patches a deployment, and the fixes that it would consider. These are None if the search for them failed."""

    command: str
    fixes: tuple[PlannedFix, ...] | None = None


class PlannedShipper(_Stored):
    """Describes a deployment without its secrets. `source` is the input as the user named it.

    `not_applicable` says for some scenarios why they do not apply. `advice` is None if the lab has not looked for fixes.
    `applied_fixes` names the printed fixes that a config of syslog-ng already has. The rest is as in `Deployment`.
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
    """Describes a scenario.

    Args:
        name: its name in results.
        title: a sentence without a full stop.
        round: scenarios of one round run at the same time. It is 0 for one that applies to no shipper.
        steps: the names of its steps.
        worst_case: says how the lab makes it harder than it usually is.
        needs_speed: a machine without spare CPU can cause a loss in it.
        copy_of: the scenario that runs on all nodes, if this is one node's copy.
    """

    name: str
    title: str = ""
    round: int = 1
    steps: tuple[str, ...] = ()
    worst_case: str = ""
    needs_speed: bool = False
    copy_of: str = ""

    @model_validator(mode="before")
    @classmethod
    def _add_traits(cls, fields: Any) -> Any:
        is_without_steps = isinstance(fields, dict) and "steps" not in fields
        return _TRAITS_WITHOUT_STEPS.get(str(fields.get("name")), {}) | fields if is_without_steps else fields

    @property
    def original(self) -> str:
        """Return the name by which the user knows it."""
        return self.copy_of or self.name


class CostLimits(_Stored):
    """Holds the limits on a shipper's cost. `burst` is a multiple of its CPU at rest."""

    memory_bytes: PositiveInt | None = None
    disk_bytes: PositiveInt | None = None
    burst: PositiveFloat | None = None


class Plan(_Stored):
    """Describes a shipper test.

    `accepted` names the scenarios whose losses the user accepts, and `duplicates_max` limits the duplicates in each scenario. `writers`
    describes the pods that write the lines. `untried` names the built-in scenarios that apply but were not selected.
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
    """Adds scenarios to the plan."""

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
    """Holds the lines that a scenario has written so far, and the distinct ones that have arrived from each shipper."""

    at_s: float
    scenario: str
    written: NonNegativeInt
    arrived: dict[str, NonNegativeInt]


class Mark(_Stored):
    """Labels a moment or a period in the charts of these scenarios, such as "Shipper killed" or "Kafka away".

    A period is stored when it begins, with `lasts` set, and again when it ends, with the same `at_s` and with `until_s`.
    """

    at_s: float
    label: str
    scenarios: tuple[str, ...]
    lasts: bool = False
    until_s: float | None = None


class Scrape(_Stored):
    """Holds a shipper's own metrics on the node of a scenario. Counters start at 0 when `process` changes.

    There is a scrape before the scenario's first line, every few seconds, before a restart, and after the wait for late lines.
    """

    at_s: float
    scenario: str
    shipper: str
    process: str
    values: dict[str, float]


class Count(_Stored):
    """Accounts for the lines of one scenario and one shipper: written = whole + cut + filtered + lost + never_arrived + excused.

    Args:
        written: lines that the scenario's pods wrote.
        whole: lines that arrived complete.
        cut: lines of which only a part arrived.
        filtered: lines that the config drops on purpose, estimated from a sampler's share in the control or from a limit on the rate.
        lost: missing lines that the shipper has passed: it delivered later ones, or their pod is gone.
        never_arrived: missing lines after the last one that arrived.
        excused: lines that the destination always rejects, and that are missing or cut. No shipper can deliver them whole.
        duplicates: additional copies, which are not part of the sum.
        stuck: the shipper has stopped sending, although the pod still writes.
        still_arriving: lines were still coming when the wait ended, so the missing ones may only be late.
        joined: lines that arrived appended to another line. They also count as whole or cut.
        longest_gap: the most lines in a row that are missing or filtered, of the pod that stays.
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
    def is_certain_loss(self) -> bool:
        """Return whether something is wrong that a longer wait would not change."""
        return bool(self.cut or self.stuck or (self.missing and not self.still_arriving))


class Cost(_Stored):
    """Holds what a shipper has used on the node of one scenario. A figure that was not measured is None.

    Args:
        memory_bytes: the peak of its container's anonymous memory.
        disk_bytes: the peak of what it has stored on the node.
        cpu_cores: its average CPU during the steps.
        burst_cores: its highest CPU over a few seconds after the destination's return.
    """

    memory_bytes: NonNegativeInt | None = None
    disk_bytes: NonNegativeInt | None = None
    cpu_cores: float | None = None
    burst_cores: float | None = None


class Proof(_Stored):
    """Says in a sentence what the lab observed, and whether that shows that the scenario happened.

    Args:
        happened: whether the scenario happened.
        evidence: the sentence, or a clause with the reason why the scenario does not apply.
        applies: is false if only the run could show that the scenario does not apply to the shipper.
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
        """Return the proof of a whole scenario. It has happened if each step that applies has."""
        if not (applying := [proof for proof in proofs if proof.applies]) and proofs:
            return proofs[0]
        return cls(
            happened=all(proof.happened for proof in applying),
            evidence=" ".join(dict.fromkeys(proof.evidence for proof in applying)),
            harm=next((proof.harm for proof in applying if proof.harm), ""),
            repeats=max((proof.repeats for proof in applying), default=0),
        )


class ShipperOutcome(_Stored):
    """Holds the result of one shipper in one scenario.

    Args:
        count: where the lines went. With several outputs, this is the count of the worst.
        proof: whether the scenario happened to this shipper. If not, the count says nothing about the scenario.
        restarts: restarts of its container that the scenario did not cause.
        oom_killed: the container was killed for exceeding its memory limit.
        log_tail: the end of its log, without secrets, if lines are missing.
        outputs: the count of each output by its topics, if the config has several.
        silent_outputs: the outputs that got no line and are not counted, because the config may mean them for other pods.
        cost: what it has used.
        longer_pause_s: the longest pause between retries that its config allows, if the lab has waited less.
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


class ScenarioResult(_Stored):
    """Holds the final result of a scenario.

    Args:
        at_s: when the lines were counted.
        scenario: its name.
        node: the node that it ran on.
        began_s: when its first line was written.
        waited_s: how long the lab waited for late lines.
        saturation: a sentence that says that the machine had no CPU to spare, or empty.
        steps_had_spare_cpu: the machine is known to have had CPU to spare while the logs were written, rotated and deleted.
        shippers: the outcome of each shipper, by name.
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
        plan: the shippers and scenarios.
        status: `running` until the history has an end, so also for a killed test.
        reason: why it was aborted or interrupted.
        stage: what the test does at the moment, or did last.
        end_s: the time of the last event.
        lines: the samples of each scenario that has begun, by name.
        marks: the faults, in order of time. A period that has not ended has no `until_s`.
        results: the result of each scenario that has been counted, by name.
        scrapes: the successful scrapes of the shippers' own metrics, in order of time.
        exploration: what `--explore` has found.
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
