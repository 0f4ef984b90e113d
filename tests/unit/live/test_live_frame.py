"""Tests that the terminal view fits every size and keeps what matters."""

import pytest
from hypothesis import given
from hypothesis import strategies as st
from stories import LINK_STATUSES, RUN, STORY, event, phase, sample, snapshot_of

from lab.checkers.links.table import LINKS
from lab.history.history import Event
from lab.live.frame import Canvas, describe_open_fault, lay_out_frame
from lab.live.strips import ASCII_GLYPHS, UNICODE_GLYPHS
from lab.report.run.state import LinkStatus, OpenFault, RunState
from lab.runner.injector import WATCHDOG_GRACE_S

KEYS = "p: pause, a: abort, ?: help"
ALL = [LinkStatus(link, f"title of {link}", "fired", 100.0 + link, None) for link in LINKS]


def lines(
    story: list[Event],
    width: int,
    height: int,
    links: list[LinkStatus] | None = LINK_STATUSES,
    now_s: float = 77,
) -> list[str]:
    return [
        "".join(text for text, _ in line)
        for line in lay_out_frame(
            snapshot_of(story, now_s, links), Canvas(width, height, UNICODE_GLYPHS, KEYS)
        )
    ]


def many_nodes(count: int) -> list[Event]:
    return [
        *STORY,
        *(event(21, "node", node=f"n{number}", ready="True") for number in range(count)),
    ]


def test_80_by_24_terminal_shows_everything() -> None:
    assert lines(STORY, 79, 22) == [
        "cascade · outage 15 s of 40 s · 2 min 40 s left · at -25 s",
        "         ▏steady▏outage ▏flood  ▏observation",
        "w2       ───────────······························",
        "w3       ──────────▒······························ not Ready 1 s",
        "p99      ▆    ▂    █······························ >10 s (steady 4.5 ms)",
        "members       █    ▇······························ 44 alive, 9 failed",
        "backlog            ▁······························ 12.3 kB in fullest pod",
        "pods     41 running, 9 evicted",
        "faults   pause-broker injected, heals in 25 s (watchdog at +30 s)",
        "● 0 Kafka away -38s ● 1 log flood -32s  ○ 3 NotReady        ○ 10 no calm",
        KEYS,
    ]


def test_40_columns_show_everything_abbreviated() -> None:
    assert lines(STORY, 39, 22) == [
        "cascade · at -25 s",
        "outage 15 s of 40 s · 2 min 40 s left",
        "              ▏ste▏outa▏floo▏observatio",
        "w2            ───────··················",
        "w3            ──────▒··················",
        "p99 >10s      ▆  ▂  █··················",
        "members 44       █  ▇··················",
        "backlog 12.3k       ▁··················",
        "pods  41 running, 9 evicted",
        "fault pause-broker injected",
        "      heals in 25 s (watchdog at +30 s)",
        "● 0 Kafka away -38s ● 1 log flood -32s",
        "○ 3 NotReady        ○ 10 no calm",
        KEYS,
    ]


FULL = [
    *STORY,
    sample(77, "members_left", "pool", 22),
    *(
        sample(77, f"pods_{state}", "lab", count)
        for state, count in (("running", 26), ("pending", 14), ("terminating", 7))
    ),
]


@pytest.mark.parametrize(
    ("width", "message"),
    [
        (79, ["44 alive, 9 failed, 22 left", "26 running, 14 pending, 7 terminating, 9 evicted"]),
        (39, ["26 running, 14 pending, 7"]),
    ],
)
def test_longest_counts_are_not_truncated(width: int, message: list[str]) -> None:
    shown = lines(FULL, width, 22)
    assert all(any(line.endswith(words) for line in shown) for words in message)
    assert any(line.endswith("9 evicted") for line in shown)


@given(
    width=st.integers(1, 200),
    height=st.integers(1, 60),
    nodes=st.integers(0, 60),
    lit=st.sampled_from([None, LINK_STATUSES, ALL]),
)
def test_no_size_is_ever_exceeded(
    width: int, height: int, nodes: int, lit: list[LinkStatus] | None
) -> None:
    shown = lay_out_frame(
        snapshot_of(many_nodes(nodes), 77, lit), Canvas(width, height, UNICODE_GLYPHS, KEYS)
    )
    assert len(shown) <= height
    assert all(sum(len(text) for text, _ in line) <= width for line in shown)


@pytest.mark.parametrize(("width", "height"), [(79, 22), (39, 23)])
def test_seven_nodes_and_eleven_links_fit_where_they_must(width: int, height: int) -> None:
    shown = "\n".join(lines(many_nodes(5), width, height, ALL))
    assert all(
        f"● {number} {link.short} {100 - 102 + number:+}s" in shown
        for number, link in LINKS.items()
    )
    assert all(f"\n{node} " in shown for node in ("w2", "w3", "n0", "n4"))
    assert "pause-broker" in shown
    assert shown.endswith(KEYS)


def test_of_many_nodes_the_worst_are_shown_and_the_others_counted() -> None:
    shown = "\n".join(lines(many_nodes(40), 79, 22))
    assert "\nw3 " in shown
    assert "more nodes, 0 not Ready" in shown


def test_where_there_is_little_room_the_chain_and_the_head_stay_longest() -> None:
    shown = lines(STORY, 79, 3)
    assert [shown[0][:7], shown[1][:14], shown[2]] == ["cascade", "● 0 Kafka away", KEYS]


def test_before_anything_is_known_there_are_question_marks_and_no_zeros() -> None:
    assert lines([], 79, 22, None, 0) == [
        "waiting for the run · start 0 s",
        "",
        "p99                                                ?",
        "members                                            ?",
        "backlog                                            ?",
        "pods     ?",
        "faults   none open",
        "chain    not judged yet",
        KEYS,
    ]


def test_simulated_run_is_labelled_in_the_header() -> None:
    assert lines([event(0, "run", experiment=RUN["experiment"], world="simulated")], 79, 22)[
        0
    ].startswith("cascade (SIMULATED)")
    assert lines([event(0, "run", experiment=RUN["experiment"], world="simulated")], 39, 22)[
        0
    ].startswith("cascade (SIMULATED)")


def test_ended_run_shows_its_status() -> None:
    ended = [*STORY, event(90, "end", status="aborted", reason="the disk is full")]
    assert lines(ended, 79, 22, now_s=500)[0] == "cascade · aborted: the disk is full · at -12 s"


def test_overdue_heal_is_shown() -> None:
    state = RunState(at_s=104.0)
    one = OpenFault("x", "injected", 100.0)
    assert describe_open_fault(one, state) == [
        "x injected",
        "heal due 4 s ago (watchdog at +130 s)",
    ]
    assert describe_open_fault(OpenFault("x", "open", None), state) == ["x open"]


def test_help_names_the_moment_from_which_the_times_of_links_count() -> None:
    canvas = Canvas(79, 22, UNICODE_GLYPHS, help_entries=[("?", "help")])
    help_lines = lay_out_frame(snapshot_of(STORY, 77, LINK_STATUSES), canvas)

    texts = ["".join(text for text, _ in line) for line in help_lines]
    assert "●       link has fired, at this second since Kafka's return" in texts


def test_help_explains_every_key_and_sign() -> None:
    page = Canvas(79, 22, ASCII_GLYPHS, "any key: back", [("p", "pause the view, never the run")])
    shown = [
        "".join(text for text, _ in line) for line in lay_out_frame(snapshot_of(STORY, 77), page)
    ]
    assert shown[:2] == ["keys", "p       pause the view, never the run"]
    assert "#       node not Ready: its kubelet said so" in shown
    assert shown[-1] == "any key: back"


def test_an_expected_link_stands_out_from_one_that_is_not() -> None:
    line = lay_out_frame(
        snapshot_of([RUN, phase(1, "steady")], 2, LINK_STATUSES[2:]), Canvas(79, 22, UNICODE_GLYPHS)
    )[-1]
    assert [style for text, style in line if "NotReady" in text or "no calm" in text] == ["", "dim"]


def test_a_narrow_frame_does_not_show_failed_members_as_alive():
    state = RunState(values={("members_failed", "pool"): 9})
    frame = lay_out_frame(state, Canvas(39, 22, UNICODE_GLYPHS))
    assert "members ?" in ["".join(text for text, _ in line) for line in frame]


def test_a_watchdog_just_before_zero_keeps_its_sign():
    fault = OpenFault("kill-pod", "injected", heal_at_s=-WATCHDOG_GRACE_S - 0.2)
    assert describe_open_fault(fault, RunState())[1].endswith("(watchdog at -0 s)")
