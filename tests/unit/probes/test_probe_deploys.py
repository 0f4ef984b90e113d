"""Tests that each canary deploy completes or names its failed step, and cleans up."""

from types import SimpleNamespace

import pytest
from probe_fakes import over_time, sampled

from lab.probes.deploys import STEPS, DeployProbe
from lab.probes.vault import NO_CREDENTIALS_REASON
from tests.support.fakes import silent


class Platform:
    """Fakes Vault, the catalog and the balancer. An instance is served `lag_s` after its registration, and the first Vault is silent."""

    def __init__(self, clock, lag_s=1.5):
        self.clock, self.lag_s = clock, lag_s
        self.tokens, self.instances = set(), {}
        self.probe = DeployProbe(
            [SimpleNamespace(login=silent), self], "deployer", self, self, ("canary", 8090), clock
        )

    def login(self, deployer):
        self.tokens.add("token")
        return "token"

    def revoke(self, token):
        self.tokens.remove(token)

    def register(self, instance, service, address):
        self.instances[instance] = self.clock.now

    def deregister(self, instance):
        self.instances.pop(instance, None)

    def serves_canary(self, canary):
        return self.clock.now - self.instances[canary] >= self.lag_s


@pytest.mark.parametrize(
    ("lag_s", "result"),
    [
        (1.5, 1500),
        (16, "failed at serve: timed out after 15 s: the balancer does not know this instance"),
    ],
)
def test_a_deploy_is_timed_to_its_first_answer_and_leaves_nothing(clock, lag_s, result):
    platform = Platform(clock, lag_s)
    assert (sampled(platform.probe)["deploy_ms canary"], platform.tokens, platform.instances) == (
        result,
        set(),
        {},
    )
    platform.probe.deployer = None
    assert sampled(platform.probe) == {"deploy_ms canary": NO_CREDENTIALS_REASON}


@pytest.mark.parametrize(
    ("step", "call"),
    list(zip(STEPS, ("login", "register", "serves_canary", "deregister", "revoke"), strict=True)),
)
def test_a_failure_is_counted_for_its_step_and_the_next_deploy_cleans_up(clock, step, call):
    platform = Platform(clock)
    setattr(platform, call, silent)
    for reason in over_time(platform.probe, clock, 2, "deploy_ms canary"):
        assert reason.startswith(f"failed at {step}: timed out")
    assert (len(platform.tokens), len(platform.instances)) == (
        step == "revoke",
        2 * (step == "deregister"),
    )
    delattr(platform, call)
    assert sampled(platform.probe) == {
        "deploy_ms canary": 1500,
        **{f"deploys_failed {name}": 2 * (name == step) for name in STEPS},
    }
    assert platform.instances == {}


def test_a_failed_deploy_reports_the_failures_of_others_during_its_clean_up(clock):
    platform = Platform(clock, lag_s=16)

    def revoke_while_another_deploy_fails(token):
        platform.login = silent
        platform.probe._run_deploy("other", "deployer")

    platform.revoke = revoke_while_another_deploy_fails
    totals = sampled(platform.probe)
    assert (totals["deploys_failed serve"], totals["deploys_failed token"]) == (1, 1)
