"""Defines fix.json, which `lab shipper fix` stores beside the folders of its shipper tests.

The file says which fixes the lab has tried in which *scenarios* (faults), and the patch it offers.
`lab.shippers.proof` writes it, and builds the terminal's result and the report from it.
"""

from typing import Literal

from pydantic import BaseModel, ConfigDict

RESULT_FILE = "fix.json"
PATCH_FILE = "fix.patch"

FixOutcome = Literal["fixed", "partly fixed", "no fix", "no loss", "unknown"]
EXIT_CODES: dict[FixOutcome, int] = {
    "fixed": 0,  # The patched deployment passes the scenarios.
    "no loss": 0,  # The original already passes them.
    "partly fixed": 1,  # The patch helps, but does not pass them all.
    "unknown": 3,  # The tests allow no conclusion.
    "no fix": 6,  # Lines are lost, and no patch is offered.
}


class _FixRecord(BaseModel):
    model_config = ConfigDict(frozen=True, allow_inf_nan=False)


class Pair(_FixRecord):
    """Compares two deployments in one scenario. They ran side by side, and differ in one fix.

    Args:
        missing_with: the missing lines of the deployment with the fix.
        missing_without: the missing lines of the deployment without the fix.
        stuck_without: whether the deployment without the fix had stopped delivering.
        harm_without: damage besides lost lines that only the deployment without the fix did.
        saturated: whether the machine had no CPU to spare for a while, so that a faster one might
            have lost less.
        test: the subfolder with the test in which the two ran.
    """

    scenario: str
    missing_with: int
    missing_without: int
    stuck_without: bool = False
    harm_without: str = ""
    saturated: bool = False
    test: str = ""


class TriedFix(_FixRecord):
    """Describes a `Fix` that the lab has considered, and what became of it.

    Args:
        state: one of these:
            `offered`: the fix is in the patch.
            `not needed`: no loss was larger without the fix.
            `harmful`: the fix made a scenario worse.
            `not allowed`: the fix needs a choice that the user has not made.
            `no setting`: the program has no setting against this cause.
        note: the fix's price or limit, or what to do if no setting helps.
        choices: what the user must allow.
        scenarios: the scenarios in which this cause can lose lines.
        pairs: the comparisons in which more lines were lost without the fix.
        worse: the scenarios that the fix made worse than the original.
    """

    name: str
    state: Literal["offered", "not needed", "harmful", "not allowed", "no setting"]
    cause: str
    note: str = ""
    choices: tuple[str, ...] = ()
    scenarios: tuple[str, ...] = ()
    pairs: tuple[Pair, ...] = ()
    worse: tuple[str, ...] = ()


class FixResult(_FixRecord):
    """Holds the result of `lab shipper fix`. It has no secret.

    Args:
        outcome: whether the patched deployment still loses lines.
        reason: a sentence that says why no patch is offered, or why the outcome is unknown.
        name: the deployment's name.
        command: the command that repeats the fix.
        test: the subfolder with the test of the original beside the patched deployment.
        busy_test: the subfolder with the test of these two on a busy node, if that is another one.
        original: the original deployment's name in that test.
        patched: the patched deployment's name in that test, or empty if none ran.
        diff: the text of the patch without secrets, or empty if none is offered.
        settings: a short line for each setting that the patch changes.
        notes: sentences about the patch, such as that it is a kustomize patch, and why.
        fixes: all fixes that the lab has considered, also those that are not in the patch.
        worse: the scenarios in which the patched deployment lost more, or did harm.
        buffer_bytes: the smallest limit of a buffer that the patch adds, or 0.
        rate_bytes_per_s: the rate of records on one node for which `outage_s` holds.
        outage_s: the longest outage through which the patched deployment keeps its lines, if there
            is a known limit.
        outage_limit: a clause that says what happens after that time.
        version_note: a sentence that names the version that the patch needs, unless the image's
            tag and the test show that it fits.
        untested: the edits that are not in the patch, because no test line passes them.
        has_cpu_limit: whether the shipper has a CPU limit, or None if the input does not say.
        edge_command: the `lab edge` command that tests whether the burst after an outage overloads
            the cluster. It is empty if the shipper has a CPU limit.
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
