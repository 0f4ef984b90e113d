"""Tests the escaping of control characters."""

from lab.live.printable import printable


def test_control_characters_are_spelt_out_and_all_other_text_stays() -> None:
    assert printable("\x1b]0;title\x07\x1b[2J red\r\x9b1m") == r"\x1b]0;title\x07\x1b[2J red\r\x9b1m"
    assert printable("café ✓ 漢字 👩‍🚀\tone\ntwo") == "café ✓ 漢字 👩‍🚀\tone\ntwo"
    assert printable("evil\u202egnp.exe \udcff") == r"evil\u202egnp.exe \udcff"
