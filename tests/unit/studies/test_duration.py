"""The announced length of a run counts missing images and a backlog that the user set."""

import pytest

from lab.experiments.load import load_experiment
from lab.images import parts
from lab.images.table import IMAGES, image_of_part
from lab.sizing.calibration import Calibration, save_calibration
from lab.sizing.measure import CpuUse
from lab.studies.duration import (
    describe_minutes,
    describe_run_duration,
    estimate_image_minutes,
    estimate_run_s,
)
from tests.support.recordings import recorded

LONG_FLOOD = ("workload.backlog_s=4000", "outage_s=220", "recovery_s=1080")


@pytest.fixture(autouse=True)
def empty_cache(tmp_path, monkeypatch):
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    monkeypatch.delenv("CASCADE_LAB_REGISTRY", raising=False)


def cascade(*settings):
    return load_experiment("cascade", ("stop_early=true", *settings))


def stamp(name, **made):
    parts.write_stamp(parts.Part(name, dict, bool), {}, {"image": "sha256:1", **made})


def stamp_default_images(**made):
    for image in IMAGES:
        stamp(image.stamp, **made)


def test_missing_images_count_once_and_only_on_kind():
    assert describe_minutes([cascade()]) == "up to 20 minutes (12 to pull or build images first)"
    assert describe_minutes([cascade(), cascade()]).startswith("up to 27 minutes (12 ")
    assert describe_minutes([cascade()], on_kind=False) == "about 8 minutes"

    stamp_default_images()
    assert describe_minutes([cascade()]) == "about 8 minutes"


def test_an_image_that_only_this_run_needs_counts_with_its_program():
    stamp_default_images()
    runs = [cascade("consul.version=1.22.3")]
    assert estimate_image_minutes(runs) == 8

    stamp("go-consul-1.22.3")
    assert estimate_image_minutes(runs) == 1

    stamp(image_of_part("consul-1.22.3").stamp)
    assert estimate_image_minutes(runs) == 0


@pytest.mark.parametrize(("made", "minutes"), [({}, 13), ({"pulled": "somewhere"}, 1)])
def test_a_shipper_is_compiled_only_where_it_is_not_pulled(made, minutes):
    stamp_default_images(**made)
    assert estimate_image_minutes([cascade("workload.shipper=otel-collector")]) == minutes


def test_a_backlog_that_the_user_set_delays_the_early_stop():
    measured_s = 1214  # A collapse with this backlog took so long on 2 cores.
    assert estimate_run_s(cascade(*LONG_FLOOD)) == pytest.approx(measured_s, rel=0.1)


def test_the_backlog_is_shipped_sooner_where_a_line_is_cheap():
    def estimate_s(line_cpu_s):
        use = CpuUse(0.12, core_cores=0.3)
        save_calibration(Calibration(machine="here", use=use, line_cpu_s=line_cpu_s))
        return estimate_run_s(cascade(*LONG_FLOOD))

    assert estimate_s(20e-6) < estimate_s(100e-6) - 120


def test_no_backlog_makes_a_run_longer_than_its_timeline():
    huge = ("workload.backlog_s=4000", "outage_s=220")
    assert estimate_run_s(cascade(*huge)) == estimate_run_s(load_experiment("cascade", huge))
    assert "longer" not in describe_run_duration(cascade(*huge), on_kind=False)


def test_a_run_that_may_stop_early_also_names_its_full_length():
    assert describe_run_duration(cascade(), on_kind=False).endswith("it takes 4 minutes longer.")


def test_an_early_stop_is_not_expected_sooner_than_in_the_recorded_cascade():
    begin_s, end_s = recorded("all-nodes").phase_span_s("recovery")
    full = load_experiment("cascade")
    saved_s = estimate_run_s(full) - estimate_run_s(cascade())
    assert full.recovery_s - saved_s >= end_s - begin_s
