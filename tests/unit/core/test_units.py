"""Tests the parsers of times, shares and sizes."""

import math
import re
from decimal import Decimal

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from lab.core.units import BYTES, MILLISECONDS, SECONDS, SHARE, unit_of_name

FACTORS = {
    SECONDS: {"ms": "0.001", "s": 1, "m": 60, "min": 60, "h": 3600},
    MILLISECONDS: {"ms": 1, "s": 1000, "m": 60_000, "min": 60_000, "h": 3_600_000},
    SHARE: {"%": "0.01"},
    BYTES: {
        "B": 1,
        "k": 1000,
        "kB": 1000,
        "KB": 1000,
        "MB": 10**6,
        "G": 10**9,
        "Ki": 1024,
        "Mi": 2**20,
        "GiB": 2**30,
    },
}
SPELLINGS = [
    (unit, symbol, Decimal(factor))
    for unit, factors in FACTORS.items()
    for symbol, factor in factors.items()
]


@pytest.mark.parametrize(
    ("name", "unit"),
    [
        ("outage_s", SECONDS), ("jitter_ms", MILLISECONDS), ("loss_ratio", SHARE), ("keep_share", SHARE), ("share", SHARE),
        ("queue_bytes", BYTES), ("queue_bytes_max", BYTES), ("requests_per_s", None), ("pods", None), ("items", None),
    ],
)  # fmt: skip
def test_the_end_of_a_name_gives_its_unit(name, unit):
    assert unit_of_name(name) is unit


@seed(1)
@given(
    st.sampled_from(SPELLINGS),
    st.decimals(0, 9999, places=2),
    st.sampled_from(["", " ", "\u00a0"]),
    st.booleans(),
)
def test_every_spelling_gives_the_same_value_as_the_plain_number(
    spelling, count, space, omits_zero
):
    unit, symbol, factor = spelling
    written = f"{count:f}".removeprefix("0") if omits_zero else f"{count:f}"
    assert unit.parse(f"{written}{space}{symbol}") == float(count * factor)
    assert re.search(unit.pattern, f"{written} {symbol}")


@seed(2)
@given(st.text(max_size=12) | st.text("0123456789.% hmsinkMGBe-", max_size=8))
@settings(max_examples=200)
def test_parsers_return_a_finite_number_or_none_for_any_text(text):
    for unit in FACTORS:
        value = unit.parse(text)
        assert value is None or 0 <= value < math.inf


@pytest.mark.parametrize(
    "text",
    [
        "",
        "%",
        "-5 %",
        "5 % %",
        "1,5 s",
        "5 parsecs",
        "nan",
        "inf s",
        "1\u0131",
        "5\u017f",
        "9" * 400 + "s",
    ],
)
def test_text_that_is_no_quantity_is_not_parsed(text):
    assert [unit.parse(text) for unit in FACTORS] == [None] * 4
