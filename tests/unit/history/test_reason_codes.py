"""Tests that verdicts read the code of a reason, and that histories without codes give the same answers."""

import pytest

from lab.checkers.consul_reads import found_no_agent
from lab.checkers.recovery import was_stopped_early
from lab.checkers.series import with_timeouts_as_values
from lab.core.reasons import ReasonCode, reason_fields
from lab.history.history import Event, History, parse_event


def read(**fields):
    event = Event(
        0,
        1.0,
        "sample",
        None,
        {"series": "agent_read_ms", "target": "agents", "value": None, **fields},
    )
    (sample,) = History([event]).samples("agent_read_ms")
    return (
        sample.asked,
        found_no_agent(sample),
        found_no_agent(event),
        with_timeouts_as_values([sample], 10_000)[0].value,
    )


@pytest.mark.parametrize(
    ("reason", "meaning"),
    [
        ("timed out after 2.5 s", (True, False, False, 2500)),
        ("TimeoutError", (True, False, False, 10_000)),
        ("ConnectionRefusedError: [Errno 111] Connection refused", (True, True, True, None)),
        (
            "RemoteDisconnected: Remote end closed connection without response",
            (True, True, True, None),
        ),
        ("this lab has no credentials for Vault", (False, False, False, None)),
        ("500: No cluster leader", (True, False, False, None)),
    ],
)
def test_a_reason_means_the_same_without_a_code_and_in_other_words(reason, meaning):
    assert read(reason=reason) == meaning
    assert read(**reason_fields(reason)) == meaning
    assert (
        read(**reason_fields(reason) | {"reason": "not asked, or timed out after 7 s"}) == meaning
    )


def test_a_code_that_the_probe_gives_wins_over_the_text():
    assert reason_fields("timed out after 1 s", ReasonCode.NOT_ASKED) == {
        "reason": "timed out after 1 s",
        "reason_code": "not_asked",
    }


@pytest.mark.parametrize(
    ("fields", "stopped"),
    [
        ({"state": "stopped early, because the expected links have fired"}, True),
        ({"state": "other words", "reason_code": "stopped_early"}, True),
        ({"state": "ended early"}, False),
    ],
)
def test_an_early_stop_is_read_from_its_code_or_its_stored_text(fields, stopped):
    events = [Event(0, 0.0, "run", None, {"format": 1}), Event(1, 1.0, "recovery", None, fields)]
    assert was_stopped_early(History(events)) is stopped


@pytest.mark.parametrize(
    ("field", "message"),
    [('"reason":[1]', "must be text"), ('"timeout_s":"long"', "must be a number")],
)
def test_a_damaged_reason_is_named(field, message):
    with pytest.raises(ValueError, match=message):
        parse_event(
            f'{{"seq":1,"at_s":1,"kind":"sample","cause":null,"series":"s","target":"","value":null,{field}}}'
        )
