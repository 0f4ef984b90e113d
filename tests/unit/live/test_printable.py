"""Tests the escaping of control characters."""

from lab.live.printable import escape_control_characters


def test_control_characters_are_spelt_out_and_all_other_text_stays() -> None:
    assert (
        escape_control_characters("\x1b]0;title\x07\x1b[2J red\r\x9b1m")
        == r"\x1b]0;title\x07\x1b[2J red\r\x9b1m"
    )
    assert escape_control_characters("café ✓ 漢字 👩‍🚀\tone\ntwo") == "café ✓ 漢字 👩‍🚀\tone\ntwo"
    assert escape_control_characters("evil\u202egnp.exe \udcff") == r"evil\u202egnp.exe \udcff"
