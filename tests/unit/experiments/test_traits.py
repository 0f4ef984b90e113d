"""Every field declares its traits, and the back ends and the calibration follow them."""

import pytest

from lab.backends.dispatch import refuse_unsupported
from lab.core.errors import Refused
from lab.experiments.fields import all_fields
from lab.experiments.load import load_experiment
from lab.experiments.model import Workload
from lab.experiments.traits import calibration_key, iter_settings


def test_every_field_declares_its_traits() -> None:
    paths = (
        "workload.deployment" if field.path.startswith("workload.deployment.") else field.path
        for field in all_fields()
    )
    assert [setting.path for setting in iter_settings(load_experiment("cascade"))] == list(
        dict.fromkeys(paths)
    )


def test_a_field_without_traits_is_an_error() -> None:
    class Extended(Workload):
        line_bytes: int = 100

    with pytest.raises(TypeError, match="line_bytes has no Traits"):
        calibration_key(Extended())


@pytest.mark.parametrize(
    ("change", "shared"),
    [
        *(
            (f"workload.{name}=3", False)
            for name in (
                "pods",
                "agents_per_pod",
                "gossip_slowdown",
                "requests_per_s",
                "lines_per_request",
            )
        ),
        ("workload.logging=false", False),
        ("workload.gossip_slowdown=1.0", True),
        ("workload.shipper=rsyslog", False),
        ("consul.version=1.2.3", True),
        ("shape.cap_multiple=2", True),
    ],
)
def test_only_the_steady_load_changes_the_calibration_key(change: str, shared: bool) -> None:
    changed = load_experiment("baseline", ["rest_of_pool.members=0", change])
    assert (calibration_key(changed) == calibration_key(load_experiment("baseline"))) == shared


@pytest.mark.parametrize(
    "change",
    ["consul.version=1.2.3", "workload.shipper=rsyslog", "vault.storage=raft", "neighbour.pods=2"],
)
def test_the_simulator_refuses_fields_that_it_does_not_model(change: str) -> None:
    with pytest.raises(Refused, match=f"simulate {change.partition('=')[0]}"):
        refuse_unsupported(load_experiment("cascade", ["rest_of_pool.members=0", change]), "sim")
