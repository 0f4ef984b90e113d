"""A stored study continues after a restructuring of the load tests, but not after other edits."""

from lab.experiments.load import load_experiment
from lab.studies.input_changes import changed_inputs
from lab.studies.inputs import input_digests

STORED = {
    "loadtests/backlog.py": "95e4f628e8ac1667",
    "loadtests/shared.py": "60d66fa37332d754",
    "loadtests/watchers.py": "e85fa2b43b23cd86",
}


def test_a_study_continues_after_the_load_tests_were_restructured():
    experiments = [load_experiment("cascade")]
    current = input_digests(experiments, simulated=False)
    assert STORED.keys() <= current.keys()
    assert changed_inputs(STORED, current, experiments) == [], (
        "if the load is the same, update byte_digests.json; if not, remove the file from STORED"
    )


def test_a_later_edit_of_a_load_test_stops_such_a_study():
    edited = dict.fromkeys(STORED, "another")
    assert changed_inputs(STORED, edited, [load_experiment("cascade")]) == list(STORED)
