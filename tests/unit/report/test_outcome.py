"""Tests how the page and the terminal present a verdict."""

import re

import pytest

from lab.report.run.page import render_report
from tests.support.histories import baseline, cascade, contained, unknown
from tests.support.screens import result_text

KEPT = {"name": "reads", "series": "consul_read_ms", "max": 2000}
BROKEN = KEPT | {"max": 1}


def limits_decide(limit):
    return baseline().asking(limits=[limit], expected={"verdict": "held", "limits_only": True})


CASES = [
    (
        baseline,
        "The platform held, as expected",
        "verdict held, expected held: as expected",
    ),
    (
        cascade,
        "The platform collapsed, as expected",
        "verdict deviated, expected deviated: as expected",
    ),
    (
        lambda: contained().asking(expected={"verdict": "held"}),
        "but was expected to hold",
        "verdict deviated, expected held: NOT as expected",
    ),
    (
        lambda: baseline().asking(limits=[BROKEN]),
        "The platform held, but a limit was broken",
        "verdict held, expected held: NOT as expected",
    ),
    (
        lambda: limits_decide(BROKEN),
        "The platform broke its limit",
        "verdict deviated, expected held: NOT as expected",
    ),
    (
        unknown,
        "This run has no verdict",
        "verdict unknown, expected held: inconclusive",
    ),
]


@pytest.mark.parametrize(("story", "sentence", "line"), CASES)
@pytest.mark.parametrize("verbose", [True, False])
@pytest.mark.parametrize("on_terminal", [True, False])
def test_the_result_is_said_once_and_only_a_pipe_has_the_line_for_scripts(
    story, sentence, line, on_terminal, verbose
):
    text = result_text(*story().judged(), on_terminal=on_terminal, verbose=verbose)
    first_line, _, rest = text.partition("\n")
    assert (sentence in first_line, "The run passed" in rest) == (True, False)
    assert (f"\n{line}" in text) != on_terminal


@pytest.mark.parametrize("story", [story for story, _, _ in CASES])
def test_no_green_badge_stands_beside_a_red_one(story):
    tones = set(re.findall(r'<b class="badge (\w+)"', render_report(*story().judged())))
    assert bool(tones & {"held", "yes"}) == (story is baseline)
    assert bool(tones & {"deviated", "no"}) == (story is not baseline)


@pytest.mark.parametrize(
    ("story", "is_folded"), [(baseline, False), (lambda: limits_decide(KEPT), True)]
)
def test_the_links_are_folded_only_where_limits_decide(story, is_folded):
    history, verdict = story().judged()
    fold = (
        render_report(history, verdict).partition('id="fold-links"')[2].partition("\n</details>")[0]
    )
    assert ('id="chain"' in fold and 'id="links"' in fold, 'id="series"' in fold) == (
        is_folded,
        False,
    )
    assert ("quiet:" in result_text(history, verdict)) != is_folded


def test_the_last_phase_does_not_promise_a_recovery():
    labels = re.findall(r'class="phase"[^>]*><em>(\w+)', render_report(*cascade().judged()))
    assert set(labels) == {"steady", "outage", "flood", "observation"}


@pytest.mark.parametrize(
    ("story", "badge"),
    [
        (cascade, "failure reproduced"),
        (CASES[2][0], "run did not pass"),
        (unknown, "run inconclusive"),
    ],
)
def test_the_badges_do_not_repeat_the_headline(story, badge):
    badges = re.findall(r'<b class="badge[^>]*>([^<]*)', render_report(*story().judged()))
    assert badges[0] == badge
    assert not {"deviated", "held", "as expected", "not as expected"} & set(badges)
