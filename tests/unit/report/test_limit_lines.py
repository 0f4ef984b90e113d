"""The result of a run begins with one short line for each limit."""

import io

import pytest
from rich.console import Console

from lab.backends.judging import JudgedRun
from lab.core import screen
from lab.live.console import terminal
from tests.support.histories import baseline, cascade

LIMITS = [
    {"name": "median", "series": "request_latency_ms_p50", "max": 2000},
    {"name": "users' p99", "series": "request_latency_ms_p99", "max": 500},
    {"name": "phantoms", "series": "gossip_fp", "max": 1},
]
MARKED = [
    "  ✓ median      request_latency_ms_p50 8 ms (at most 2 s)",
    "  ✗ users' p99  request_latency_ms_p99 >10 s (at most 500 ms)",
    "  ? phantoms    gossip_fp not measured (at most 1)",
]


def printed(folder, story, limits, *, on_terminal):
    console = terminal()
    console.rich = Console(
        file=io.StringIO(),
        force_terminal=on_terminal,
        force_interactive=on_terminal,
        color_system=None,
        soft_wrap=True,
    )
    run = JudgedRun(folder, *story.asking(limits=limits).judged())
    run.print_result(console)
    run.print_paths(console)
    return console.rich.file.getvalue().replace("\u00a0", " ").splitlines()


@pytest.mark.parametrize("on_terminal", [True, False])
def test_each_limit_is_printed_once_marked_for_a_person_or_plain_for_a_script(
    tmp_path, on_terminal
):
    lines = printed(tmp_path, baseline(), LIMITS, on_terminal=on_terminal)
    plain = ["  limit median: kept", "  limit users' p99: broken", "  limit phantoms: unknown"]

    named = [line for line in lines if any(limit["name"] in line for limit in LIMITS)]
    assert [line.partition(",")[0] for line in named] == (MARKED if on_terminal else plain)
    assert lines[2] == named[0]
    assert "request_latency_ms_p99" in lines[lines.index(named[1]) + 1], "the reason follows"


def test_a_pipe_has_the_line_of_every_limit_however_many_there_are(tmp_path):
    names = [f"a long name {number} " * 8 + "end" for number in range(40)]
    limits = [{**LIMITS[1], "name": name} for name in names]
    lines = printed(tmp_path, cascade(), limits, on_terminal=False)
    assert [line for line in lines if line.startswith("  limit ")] == [
        f"  limit {name}: broken" for name in names
    ]


def test_a_dozen_limits_with_odd_names_fit_one_screen(tmp_path):
    limits = [{**LIMITS[0], "name": f"[red]{number}\n\x1b[2J" + "x" * 200} for number in range(12)]
    lines = printed(tmp_path, cascade(), limits, on_terminal=True)
    marked = [line for line in lines if line.startswith("  ✓ [red]")]
    assert [line.endswith("8 ms (at most 2 s)") for line in marked] == [True] * 12
    assert "\x1b" not in "".join(lines)
    assert len(lines) <= screen.LINES
