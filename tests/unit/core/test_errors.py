"""Tests that an error says what failed, why, and what to try."""

from lab.core.errors import Refused, TimedOut


def test_a_message_has_a_line_for_each_part_that_is_known() -> None:
    assert (
        str(Refused("start the engine", "no such file", "lab up"))
        == "could not start the engine\n  cause: no such file\n  try: lab up"
    )
    assert str(Refused("start the engine")) == "could not start the engine"


def test_a_time_out_says_what_was_awaited():
    assert (
        str(TimedOut("after 480 s waiting for 25 pods", "3 are ready"))
        == "timed out after 480 s waiting for 25 pods\n  cause: 3 are ready"
    )
