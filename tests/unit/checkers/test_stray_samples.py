"""A stray sample at the end of a run does not undo the recovery of links 1 and 2, but a relapse does."""

import pytest

from tests.support.histories import APP_NODES, END, contained


@pytest.mark.parametrize(
    ("link", "series", "value"), [(1, "log_backlog_bytes", 5e6), (2, "lease_gap_s", 5.5)]
)
@pytest.mark.parametrize(("high_samples", "has_recovered"), [(1, True), (5, False)])
def test_recovery_is_undone_only_by_a_lasting_rise(
    link, series, value, high_samples, has_recovered
):
    story = contained()
    recovered_at_s = story.link(link).recovered_at_s
    assert recovered_at_s < END - 40

    key = (series, APP_NODES[0])
    samples = story.samples[key]
    high = [
        (at_s, kind, fields | {"value": value}) for at_s, kind, fields in samples[-high_samples:]
    ]
    story.samples[key] = samples[:-high_samples] + high
    assert story.link(link).recovered_at_s == (recovered_at_s if has_recovered else None)
