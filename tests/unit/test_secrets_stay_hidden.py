"""Tests that no file of a run contains a secret, even if every service echoes the secrets that it is given.

tests/cluster/test_small_run.py searches what a real run leaves.
"""

import json

from pydantic import SecretStr

from lab.adapters.plain_http import HttpResponse
from lab.adapters.secrets import AppRoleCredentials, VaultKeys
from lab.checkers.judge import judge
from lab.core.errors import Unavailable
from lab.history.history import HISTORY_FILE, History, HistoryWriter
from lab.history.recorder import Recorder
from lab.platform.gossip_key import gossip_file
from lab.probes.deploys import DeployProbe, IssuedToken
from lab.probes.vault import vault_health, vault_logins
from lab.report.run.page import render_report
from lab.runner.sampling import ProbeSampler
from tests.support import histories
from tests.support.fakes import FakeClock

MARK = "s3cr3t"
DEPLOYER = AppRoleCredentials(
    role_id=SecretStr(f"{MARK}-role"), secret_id=SecretStr(f"{MARK}-secret")
)
KEYS = VaultKeys(
    unseal_key=SecretStr(f"{MARK}-key"), root_token=SecretStr(f"{MARK}-root"), deployer=DEPLOYER
)
TOKEN = SecretStr(f"{MARK}-token")


class Platform:
    """Echoes all secrets that it holds in every answer and every error, as far as the types allow."""

    name = "vault-0"

    def __init__(self, fails: str = "") -> None:
        self.fails = fails
        self.held = [KEYS, DEPLOYER, TOKEN]

    def _act(self, step: str) -> None:
        if step == self.fails:
            raise Unavailable(f"{step} with {self.held}", f"refused {self.held!r} {self.held[-1]}")

    def health(self) -> "Platform":
        self._act("health")
        return self

    status = 200
    sealed = False

    def login(self, deployer: AppRoleCredentials) -> SecretStr:
        self.held.append(deployer)  # type: ignore[arg-type]
        self._act("token")
        return TOKEN

    def revoke(self, token: SecretStr) -> None:
        self.held.append(token)
        self._act("revoke")

    def register(self, instance: str, service: str, address: tuple[str, int]) -> None:
        self._act("register")

    def deregister(self, instance: str) -> None:
        self._act("deregister")

    def serves_canary(self, canary: str) -> bool:
        self._act("serve")
        return True


def probes(platform: Platform) -> list:
    clock = FakeClock()
    return [
        vault_health([platform]),
        vault_logins([platform], DEPLOYER, clock),
        DeployProbe([platform], DEPLOYER, platform, platform, ("198.19.192.90", 8090), clock),
    ]


def test_no_secret_is_in_the_history_the_verdict_or_the_report_of_a_run(tmp_path) -> None:
    path = tmp_path / HISTORY_FILE
    recorder = Recorder(HistoryWriter(path, FakeClock()))
    steps = ("", "health", "token", "register", "serve", "deregister", "revoke")
    for step in steps:
        for probe in probes(Platform(step)):
            ProbeSampler(probe, recorder, FakeClock()).sample(late=False)
    told = [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines()]
    assert len([line for line in told if line.get("reason", "").startswith("failed at")]) == 5
    story = histories.platform()
    for line in told:
        story.add(
            100.0,
            "sample",
            **{name: line[name] for name in line if name not in ("seq", "at_s", "kind", "cause")},
        )
    history: History = story.history()
    found = judge(history, histories.requests())
    for text in (path.read_text(encoding="utf-8"), found.to_json(), render_report(history, found)):
        assert MARK not in text


def test_no_repr_shows_a_secret() -> None:
    platform = Platform()
    gossip = gossip_file(SecretStr(f"{MARK}-gossip"), verify=True)
    shown = [
        KEYS,
        DEPLOYER,
        TOKEN,
        IssuedToken(platform, TOKEN),
        HttpResponse(200, f"{MARK}".encode()),
        gossip,
        {"gossip.json": gossip},
        *probes(platform),
    ]
    assert MARK in gossip.get_secret_value()
    assert MARK not in f"{shown!r}{[str(one) for one in shown]}"
