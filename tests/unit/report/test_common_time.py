"""Two runs of different lengths are compared only over the time that both cover."""

from lab.checkers.requests import requests_as_samples
from lab.core.requests import LoadRequest
from lab.history.history import Event, History
from lab.report.common_time import CommonTime


def run(steady_s, length_s, fails_from_s):
    """Return a run whose backlog grows by a byte a second. The other two times count from the end of its steady phase."""
    rows = [
        (0, "phase", {"phase": "steady", "state": "begin"}),
        (steady_s, "phase", {"phase": "steady", "state": "end"}),
    ]
    rows += [
        (
            steady_s + at_s + 0.5,
            "sample",
            {"series": "log_backlog_bytes", "target": "w", "value": at_s},
        )
        for at_s in range(length_s)
    ]
    for at_s in range(-steady_s, length_s, 5):
        deploy = {"series": "deploy_ms", "target": "canary", "value": 900}
        if at_s >= fails_from_s:
            deploy |= {"value": None, "reason": "token: timed out after 5 s"}
        rows.append((steady_s + at_s + 0.5, "sample", deploy))
    rows += [(steady_s + length_s, "phase", {"phase": "heal", "state": "begin"})]
    rows.sort(key=lambda row: row[0])
    history = History(
        [Event(seq, at_s, kind, None, fields) for seq, (at_s, kind, fields) in enumerate(rows)]
    )
    requests = [
        LoadRequest(steady_s + at_s + 0.5, "steady", "page", 5.0, at_s >= fails_from_s)
        for at_s in range(-steady_s, length_s)
    ]
    history.add_samples(list(requests_as_samples(requests)))
    return history


def test_the_longer_run_counts_only_until_the_end_of_the_shorter_one():
    common = CommonTime.of(run(90, 400, fails_from_s=100), run(30, 100, fails_from_s=75))
    assert ["|".join(row[:3]).replace("\u00a0", " ") for row in common.rows()] == [
        "users' requests until +100 s: failed|0 %|25 %",
        "users' requests until +100 s: p99|5 ms|>10 s",
        "deploys until +100 s: failed|0 of 20|5 of 20",
        "backlog of logs at +100 s|99 B|99 B",
        "the rows below cover each whole run, until|+400 s|+100 s",
    ]


def test_runs_that_differ_only_in_their_steady_phases_are_compared_whole():
    assert CommonTime.of(run(90, 101, 0), run(30, 100, 0)) is None


def test_a_run_without_requests_is_compared_by_its_backlog_alone():
    longer = run(90, 400, 0)
    without_requests = History([event for event in longer.events if event.seq >= 0])
    costs = CommonTime.of(without_requests, run(30, 100, 0)).fixed
    assert (costs.requests_failed_share, costs.requests_ms_p99, costs.backlog_bytes) == (
        None,
        None,
        99,
    )


def test_a_comparison_that_was_stored_without_deploys_is_still_read():
    stored = CommonTime.of(run(90, 400, 0), run(30, 100, 0)).model_dump()
    for costs in stored.values():
        del costs["deploys"], costs["deploys_failed"]
    assert CommonTime.model_validate(stored).rows()[2][1:3] == ("-", "-")
