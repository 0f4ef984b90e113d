"""Tests the decoding of users' files."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.errors import Refused
from lab.core.text import BYTE_ORDER_MARK, decode, decode_unicode
from lab.logs.objects import read_shipper_config


@given(st.text(), st.sampled_from(["utf-8", "utf-16le", "utf-16be"]))
def test_a_file_with_a_mark_can_be_written_back_exactly(text, encoding):
    assert decode((BYTE_ORDER_MARK + text).encode(encoding)) == (text, encoding, BYTE_ORDER_MARK)


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32"])
def test_an_encoding_is_not_guessed(encoding):
    with pytest.raises(Refused, match="not a text file in UTF-8"):
        decode_unicode("name: mine".encode(encoding), "read it", "save it as UTF-8")


def test_a_shipper_config_in_utf_16_is_read(tmp_path):
    (tmp_path / "mine.conf").write_text("[INPUT]\n", encoding="utf-16")
    assert read_shipper_config(str(tmp_path / "mine.conf")) == "[INPUT]\n"
