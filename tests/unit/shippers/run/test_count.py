"""Feeds the records of teams' configs to the count and the judge, and checks the cell of the scorecard."""

import json
import re

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.adapters.kafka_topic import Batch
from lab.logs.arrivals import LineArrivals
from lab.logs.filtering import Baseline, RateLimit
from lab.shippers import results
from lab.shippers.run.scenario_count import ScenarioCount
from lab.shippers.scenarios.steps.long_lines import BYTES_BY_LINE_OFFSET
from lab.shippers.scenarios.writer import format_line
from lab.shippers.scorecard.judge import judge_shipper_test
from lab.shippers.scorecard.wording import short_result

POD, BEAT = "app-x", "app-x.heartbeat"
THROTTLE = RateLimit(100, 1)


def lines(total, keeps=lambda number: True, sizes=None):
    return [
        format_line(POD, number, (sizes or {}).get(number)).strip()
        for number in range(1, total + 1)
        if keeps(number)
    ]


def follow(written, records, lines_per_s=50, **filters):
    """Return the count of a pod that wrote at this rate, once these records and a later heartbeat have arrived."""
    arrivals = LineArrivals(sized=True)
    count, tallies = ScenarioCount(arrivals, [POD], **filters), {POD: written, BEAT: 1}
    count.update({}, -written / lines_per_s)
    arrivals.expect(tallies, 0)
    raw = [
        record if isinstance(record, bytes) else json.dumps({"log": record}).encode()
        for record in records
    ]
    arrivals.add([Batch(b"\0".join(raw), len(raw), 0)], 0)
    count.update(tallies, 0)
    arrivals.add([Batch(format_line(BEAT, 2).encode(), 1, 0)], 99)
    count.update(tallies, 99)
    return count


def cell(followed, control=None, duplicates_max=None):
    count = followed.count(control.baseline() if control else Baseline(), 100, 100)
    assert count.written == count.whole + count.missing + count.filtered
    outcome = results.ShipperOutcome(
        count=count, proof=results.Proof(happened=True, evidence="It happened.")
    )
    plan = results.Plan(
        shippers=[{"name": "s"}], scenarios=[{"name": "x"}], duplicates_max=duplicates_max
    )
    result = results.ScenarioResult(at_s=100, scenario="x", shippers={"s": outcome})
    card = judge_shipper_test(
        results.ShipperTest(plan, "completed", "", "", 100, {}, [], {"x": result})
    )
    return re.sub(
        r" \([0-9.]+.%\)", "", short_result(card.shippers[0].scenarios[0])
    ), card.exit_code


def message(text):
    return json.loads(text)["message"].encode()


WHOLE, GAP = lines(700), lines(700, lambda number: not 200 < number <= 393)
ENCODINGS = {
    "json": lambda text: text,
    "raw": str.encode,
    "raw and parsed": lambda text: text.encode() + message(text),
    "msgpack": lambda text: b"\x81\xa3log\xd9" + bytes([len(text)]) + text.encode(),
    "avro": lambda text: (
        b"\0\0\0\0\1" + bytes([len(text) * 2 & 127 | 128, len(text) >> 6]) + text.encode()
    ),
    "gelf": lambda text: b'{"version":"1.1","short_message":"%s"}' % message(text),
}


@pytest.mark.parametrize("encode", ENCODINGS.values(), ids=ENCODINGS)
def test_lines_are_counted_in_any_encoding(encode):
    assert [cell(follow(700, map(encode, texts))) for texts in (WHOLE, GAP)] == [
        ("no loss", 0),
        ("193 lost", 1),
    ]


def test_rate_limit_excuses_only_what_is_written_above_it():
    half = follow(2000, lines(2000, lambda number: number % 200 < 100), 200, rate_limit=THROTTLE)
    assert cell(half, half) == ("no loss, 1,000 filtered", 0)
    assert cell(follow(700, GAP, rate_limit=THROTTLE), half) == ("193 lost", 1)
    assert cell(follow(700, lines(700, lambda number: number % 10), rate_limit=THROTTLE), half) == (
        "70 lost",
        1,
    )


@pytest.mark.parametrize(
    ("limit", "keeps", "expected"),
    [
        pytest.param(THROTTLE, lambda number: number > 600, "600 lost", id="a long gap"),
        pytest.param(
            THROTTLE,
            lambda number: number % 200 < 20,
            "752 lost, 1,048 filtered",
            id="far fewer than the limit",
        ),
        pytest.param(
            RateLimit(100, 60),
            lambda number: number % 2,
            "1,000 lost",
            id="the window is not used up",
        ),
    ],
)
def test_loss_above_a_rate_limit_is_found(limit, keeps, expected):
    assert cell(follow(2000, lines(2000, keeps), 200, rate_limit=limit)) == (expected, 1)


@pytest.mark.parametrize("has_sampler", [False, True], ids=["grep", "script"])
def test_filter_that_matches_no_line_excuses_nothing(has_sampler):
    broken = follow(2000, lines(2000, lambda number: number > 600), has_sampler=has_sampler)
    assert [cell(broken, broken), cell(follow(700, GAP, has_sampler=has_sampler), broken)] == [
        ("600 lost", 1),
        ("193 lost", 1),
    ]


def test_only_a_sampler_gets_a_share():
    texts = lines(2000, lambda number: number % 2)
    sampler, grep = follow(2000, texts, has_sampler=True), follow(2000, texts)
    assert [cell(sampler, sampler), cell(grep, grep)] == [
        ("no loss, 1,000 filtered", 0),
        ("1,000 lost", 1),
    ]


@pytest.mark.slow
@pytest.mark.parametrize("share", [0.02, 0.1, 0.5, 0.95])
def test_random_sampler_passes_and_a_long_gap_behind_it_does_not(share):
    chance = np.random.default_rng(7)

    def sampled(written, gap=()):
        return follow(
            written,
            lines(written, lambda number: chance.random() < share and number not in gap),
            has_sampler=True,
        )

    for _ in range(5):
        control = sampled(2000)
        assert [
            cell(one, control)[1]
            for one in (control, sampled(700), sampled(6000, range(500, 500 + int(40 / share))))
        ] == [0, 0, 1]


@pytest.mark.parametrize("between", ["\n", "", "\n2026-01-01T12:00:00.123456789Z stdout F "])
@pytest.mark.parametrize("encoding", ["json", "raw"])
def test_joined_lines_are_reported(between, encoding):
    records = map(ENCODINGS[encoding], [between.join(WHOLE[:500]), between.join(WHOLE[500:])])
    assert cell(follow(700, records)) == ("no loss, 698 joined", 0)


@pytest.mark.parametrize("between", [b",", b"\n"])
def test_batch_of_separate_events_in_one_record_is_not_joined(between):
    assert cell(
        follow(700, [between.join(json.dumps({"log": text + "\n"}).encode() for text in WHOLE)])
    ) == ("no loss", 0)


@pytest.mark.parametrize(
    ("limit", "expected"),
    [
        (None, ("no loss, 6,300 duplicates", 0)),
        (6300, ("no loss, 6,300 duplicates", 0)),
        (0, ("no loss, 6,300 duplicates (too many)", 1)),
    ],
)
def test_duplicates_fail_only_above_a_limit(limit, expected):
    assert cell(follow(700, WHOLE * 10), duplicates_max=limit) == expected


@pytest.mark.slow
@pytest.mark.parametrize(
    ("mask", "written"),
    [(r"\w{32,}", 500), (r"[a-z0-9]{16,}", 500), (r"\b\d{6}\b", 110_000), (r"\d{13,16}", 500)],
)
def test_masked_lines_are_not_lost(mask, written):
    pattern = re.compile(mask)
    assert cell(
        follow(
            written,
            [
                pattern.sub("[hidden]", text).encode()
                for text in lines(written, sizes=BYTES_BY_LINE_OFFSET)
            ],
        )
    ) == (
        "no loss",
        0,
    )


def test_long_line_stays_whole_if_the_shipper_trims_the_runtimes_pieces():
    texts = lines(300, sizes=dict.fromkeys(range(1, 301), 200))
    trimmed = [
        "".join(piece.strip() for piece in (text[: 100 + place % 32], text[100 + place % 32 :]))
        for place, text in enumerate(texts)
    ]
    assert cell(follow(300, trimmed)) == ("no loss", 0)


@settings(max_examples=150, derandomize=True, deadline=None)
@given(
    st.lists(
        st.sampled_from(
            [
                b"line:app-x:",
                b"1",
                b"_000",
                b"_",
                b":",
                b"a.",
                b'"}',
                b'{"level": "info", "seq": 1, "',
                b"\\n",
            ]
        )
    )
)
def test_count_adds_up_for_any_record(parts):
    cell(follow(1000, [b"".join(parts)], rate_limit=RateLimit(1, 1), has_sampler=True))
