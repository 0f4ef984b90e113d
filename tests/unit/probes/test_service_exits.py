"""Tests the watch of the services' pods."""

from lab.adapters.kube import NAME_LABEL
from lab.probes.services import ServiceWatch


def consul(uid="1", **states):
    ended = {
        state: {"terminated": {"containerID": name, "reason": "OOMKilled", "exitCode": 137}}
        for state, name in states.items()
    }
    return {
        "metadata": {"name": "consul-0", "uid": uid, "labels": {NAME_LABEL: "consul"}},
        "spec": {"containers": [{"name": "consul"}]},
        "status": {"containerStatuses": [{"name": "consul", **ended}]},
    }


def test_each_exit_during_the_run_is_recorded_once():
    watch, reasons = ServiceWatch(None), []

    def emit(_, fields):
        reasons.append(fields["reason"])

    watch.replace([consul(lastState="before the run")], emit)
    assert not reasons
    watch.apply("MODIFIED", consul(lastState="before the run", state="first"), emit)
    watch.apply("MODIFIED", consul(lastState="first"), emit)
    assert reasons == ["OOMKilled"]
    watch.replace([consul(lastState="while the watch was down")], emit)
    watch.replace([consul(uid="2")], emit)
    assert reasons == ["OOMKilled", "OOMKilled", "Deleted"]
