"""Tests how the page and the terminal present a verdict."""

import re

import pytest

from lab.report.run.page import render_report
from lab.report.run.terminal import result_lines, screen_lines
from tests.support.histories import baseline, cascade, contained, unknown

KEPT = {"name": "reads", "series": "consul_read_ms", "max": 2000}
BROKEN = KEPT | {"max": 1}


def limits_decide(limit):
    return baseline().asking(limits=[limit], expected={"verdict": "held", "limits_only": True})


CASES = [
    (
        baseline,
        "The run passed: the platform was expected to hold, and it did.",
        "verdict held, expected held: as expected",
    ),
    (
        cascade,
        "The run passed: the platform was expected to fail, and it did.",
        "verdict deviated, expected deviated: as expected",
    ),
    (
        lambda: contained().asking(expected={"verdict": "held"}),
        "The run did not pass: the platform was expected to hold, but it did not.",
        "verdict deviated, expected held: NOT as expected",
    ),
    (
        lambda: baseline().asking(limits=[BROKEN]),
        "The run did not pass, for these reasons:",
        "verdict held, expected held: NOT as expected",
    ),
    (
        lambda: limits_decide(BROKEN),
        "The run did not pass: the platform was expected to keep its limits, but it did not.",
        "verdict deviated, expected held: NOT as expected",
    ),
    (
        unknown,
        "The run is inconclusive: it cannot tell whether the platform behaves as expected.",
        "verdict unknown, expected",
    ),
]


@pytest.mark.parametrize(("story", "sentence", "line"), CASES)
def test_a_terminal_gets_a_sentence_and_a_pipe_the_line_for_scripts(story, sentence, line):
    history, verdict = story().judged()
    for on_terminal in (True, False):
        for lines in (
            screen_lines(history, verdict, 30, on_terminal=on_terminal),
            result_lines(history, verdict, on_terminal=on_terminal),
        ):
            text = "\n".join(lines)
            assert (f"\n{sentence}" in text, f"\n{line}" in text) == (on_terminal, not on_terminal)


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
    assert ("quiet:" in "".join(screen_lines(history, verdict, 30))) != is_folded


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
