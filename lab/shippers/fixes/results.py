"""Defines fix.json, which `lab shipper fix` stores beside the folders of its shipper tests."""

from typing import Literal

from pydantic import BaseModel, ConfigDict

RESULT_FILE, PATCH_FILE = "fix.json", "fix.patch"
FixOutcome = Literal["fixed", "partly fixed", "no fix", "no loss", "unknown"]
EXIT_CODES: dict[FixOutcome, int] = {"fixed": 0, "no loss": 0, "partly fixed": 1, "unknown": 3, "no fix": 6}


class _Stored(BaseModel):
    model_config = ConfigDict(frozen=True, allow_inf_nan=False)


class Pair(_Stored):
    """Holds the missing lines in one scenario of two deployments that ran side by side, and differ in one fix alone.

    `saturated` says that the machine had no CPU to spare for a while, so that a faster one might have lost less. `harm_without` names
    the harm that only the deployment without the fix did.
    """

    scenario: str
    missing_with: int
    missing_without: int
    stuck_without: bool = False
    harm_without: str = ""
    saturated: bool = False
    test: str = ""


class TriedFix(_Stored):
    """Describes a fix that the lab has considered.

    Args:
        name: as in `Fix`.
        state: `offered` if it is in the patch, `not needed` if no loss was larger without it, `harmful` if it made a scenario worse,
            `not allowed` if it needs a choice that the user has not made, and `no setting` if the program has none against this cause.
        cause: as in `Fix`.
        note: as in `Fix`.
        choices: as in `Fix`.
        scenarios: as in `Fix`.
        pairs: the scenarios that lost more without it.
        worse: the scenarios that it made worse than the original.
    """

    name: str
    state: Literal["offered", "not needed", "harmful", "not allowed", "no setting"]
    cause: str
    note: str = ""
    choices: tuple[str, ...] = ()
    scenarios: tuple[str, ...] = ()
    pairs: tuple[Pair, ...] = ()
    worse: tuple[str, ...] = ()


class FixResult(_Stored):
    """Holds the result of `lab shipper fix`. It has no secret.

    Args:
        schema_version: the version of this format.
        outcome: whether the patched deployment still loses lines.
        reason: a sentence that says why no patch is offered, or why the outcome is unknown.
        name: the deployment's name.
        command: the command that repeats the fix.
        test: the subfolder with the test in which the original and the patched deployment ran side by side.
        busy_test: the subfolder with the test in which these two met a busy node, if that is another one.
        original: the original deployment's name in that test.
        patched: the patched deployment's name in that test, or empty if none ran.
        diff: the text of the patch without secrets, or empty if none is offered.
        settings: a short line for each setting that the patch changes.
        notes: sentences about the patch, such as that it is a kustomize patch, and why.
        fixes: the fixes that the lab has considered.
        worse: the scenarios in which the patched deployment lost more than the original, or did harm.
        buffer_bytes: the smallest limit of a buffer that the patch adds, or 0.
        rate_bytes_per_s: the rate of records on one node for which the result states the longest outage.
        outage_s: the longest outage through which the patched deployment keeps its lines at that rate, if there is a known limit.
        outage_limit: a clause that says what happens after that time.
        version_note: a sentence that names the version that the patch needs, unless the image's tag and the test show that it fits.
        untested: the edits that the lab has left out of the patch, because no test line passes them.
        has_cpu_limit: whether the shipper's container has a CPU limit, or None if the input does not say.
        edge_command: the command that tests the return in the cascade, unless the container has a CPU limit.
        written: whether the user's files were changed.
    """

    schema_version: Literal[1] = 1
    outcome: FixOutcome
    reason: str = ""
    name: str
    command: str
    test: str
    busy_test: str = ""
    original: str
    patched: str = ""
    diff: str = ""
    settings: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    fixes: tuple[TriedFix, ...] = ()
    worse: tuple[str, ...] = ()
    buffer_bytes: int = 0
    rate_bytes_per_s: int = 100_000
    outage_s: float | None = None
    outage_limit: str = ""
    version_note: str = ""
    untested: tuple[str, ...] = ()
    has_cpu_limit: bool | None = None
    edge_command: str = ""
    written: bool = False
