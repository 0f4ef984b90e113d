"""Writes the folder of a made-up `lab shipper fix`."""

from lab.shippers.fixes.results import PATCH_FILE, RESULT_FILE, FixResult, Pair, TriedFix
from lab.shippers.results import Cost
from lab.shippers.scorecard.stored import judge_folder
from tests.support.shipper_tests import FLUENT_BIT, outcome, store

DIFF = (
    "diff --git a/values.yaml b/values.yaml\n--- a/values.yaml\n+++ b/values.yaml\n@@ -1,4 +1,5 @@\n"
    f" # ``` <img src=x onerror=alert(1)> </code></pre> {'A long comment. ' * 12}\r\n"
    " ```\n"
    "--- a line that begins like a header\n"
    "-    Retry_Limit 1\n"
    "+    Retry_Limit no_limits\n"
    "+    storage.total_limit_size 1G\n"
    "+    rdkafka.message.timeout.ms 0\n"
)
FIXES = (
    TriedFix(
        name="no-message-timeout",
        state="offered",
        cause="librdkafka drops a line after `message.timeout.ms`.",
        note="Waiting lines stay in memory.",
        scenarios=("outage",),
        pairs=(Pair(scenario="outage", missing_with=0, missing_without=190, test="test-1"),),
    ),
    TriedFix(
        name="frequent-scan",
        state="not needed",
        cause="It looks for new files every 60 s.",
        scenarios=("outage",),
    ),
    TriedFix(
        name="small-queue",
        state="harmful",
        cause="Its queue is lost at a kill.",
        scenarios=("kill-in-outage",),
        worse=("outage",),
    ),
    TriedFix(
        name="keep-offsets",
        state="not allowed",
        cause="It forgets its offsets.",
        choices=("root",),
        scenarios=("rolling-update",),
    ),
    TriedFix(
        name="unknown-topic",
        state="no setting",
        cause="librdkafka discards its queue.",
        scenarios=("topic-recreated",),
    ),
)


def _costing(memory_bytes, **counts):
    return outcome(**counts).model_copy(
        update={"cost": Cost(memory_bytes=memory_bytes, disk_bytes=0)}
    )


OUTCOMES = {
    "outage": [outcome(lost=190), _costing(20_000_000, lost=200), _costing(35_000_000)],
    "rolling-update": [outcome(lost=1), outcome(lost=40), outcome(lost=30)],
    "topic-recreated": [outcome(lost=1), outcome(lost=7), outcome(lost=7)],
    "long-lines": [outcome(), outcome(cut=5), outcome(cut=5)],
}
"""The variant without one fix comes first, so a report must find the other two by their names."""


def store_fix(folder, outcomes=OUTCOMES, **changes):
    """Store a fix that is partial, unless `changes` replaces fields of its result."""
    folder.mkdir(exist_ok=True)
    shippers = tuple(
        FLUENT_BIT.model_copy(update={"name": name})
        for name in ("without-one", "agent-a", "agent-b")
    )
    judge_folder(store(folder / "test-1", outcomes, shippers=shippers)).write_files()
    fields = {
        "outcome": "partly fixed",
        "name": "agent",
        "command": "lab shipper fix ./chart",
        "diff": DIFF,
        "fixes": FIXES,
    }
    fields |= {"test": "test-1", "original": "agent-a", "patched": "agent-b", "buffer_bytes": 10**9}
    (folder / RESULT_FILE).write_text(FixResult(**fields | changes).model_dump_json())
    (folder / PATCH_FILE).write_text(DIFF)
    return folder
