"""Before a time-lapse, the lab checks the disk, and says where a real outage would lose more lines."""

import pytest

from lab.backends import time_lapse
from lab.core.errors import Refused
from lab.core.paths import project
from lab.experiments.load import load_experiment
from lab.studies.own_shipper import prepare_own_shipper
from tests.support.fakes import FakeProgress


def differences(*settings, backlog="10m"):
    experiment = load_experiment(
        "cascade", ["outage_s=200", f"workload.backlog_s={backlog}", *settings]
    )
    own_shipper = prepare_own_shipper(experiment, FakeProgress(), dry_run=True)
    return " ".join(time_lapse.real_time_differences(experiment, own_shipper))


@pytest.mark.parametrize("shipper", ["fluent-bit", "otel-collector", "syslog-ng"])
def test_stock_configs_that_drop_by_age_are_named_only_beyond_that_age(shipper):
    assert f"{shipper} gives a line up after 300 s" in differences(f"workload.shipper={shipper}")
    assert not differences(f"workload.shipper={shipper}", backlog="4m")


@pytest.mark.parametrize(
    "shipper",
    ["kafka-python", "filebeat", "rsyslog", "fluent-bit-lossless", "otel-collector-lossless"],
)
def test_shippers_that_retry_for_ever_get_no_warning(shipper):
    assert not differences(f"workload.shipper={shipper}")


def test_the_age_comes_from_the_users_config(tmp_path):
    default = (project() / "manifests/shippers/otel-collector/default.yaml").read_text()
    (config := tmp_path / "collector.yaml").write_text(
        default.replace(
            "    logs: {topic", "    retry_on_failure: {max_elapsed_time: 2m}\n    logs: {topic"
        )
    )
    assert "your shipper gives a line up after 120 s" in differences(
        f"workload.deployment={config}"
    )
    assert "after 120 s" in differences(
        "workload.shipper=otel-collector", f"workload.shipper_config={config}"
    )


def test_an_unread_config_is_not_taken_for_lossless():
    assert "does not know" in differences("workload.shipper=own", "workload.shipper_image=mine:1")


def test_only_a_daemonset_is_warned_of_rotation():
    assert "the kubelet keeps only 29 minutes" in differences(
        "workload.shipper=filebeat-daemonset", backlog="40m"
    )
    assert not differences("workload.shipper=filebeat-daemonset", backlog="15m")
    assert not differences("workload.shipper=filebeat", backlog="40m")


def test_a_backlog_beyond_the_disk_is_refused_with_one_that_fits():
    with pytest.raises(Refused) as refused:
        time_lapse.require_disk(
            load_experiment("cascade", ["outage_s=200", "workload.backlog_s=1h"]), 1e9
        )
    time_lapse.require_disk(
        load_experiment("cascade", ["outage_s=200", refused.value.next_step.split()[-1]]), 1e9
    )
