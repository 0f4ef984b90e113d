"""Tests the setup of Vault instances that are new, sealed, unsealed, or initialised with other keys."""

from dataclasses import dataclass
from uuid import uuid4

import pytest
from pydantic import SecretStr

from lab.adapters.secrets import AppRoleCredentials, VaultKeys
from lab.adapters.vault import VaultHealth
from lab.core.errors import Aborted, Refused, Unavailable
from lab.platform import vault as operator
from tests.support.fakes import FakeClock, FakeProgress


@dataclass
class FakeVault:
    """Fakes an instance with Raft storage: without storage it refuses a key, and joins the `others` if one of them is unsealed."""

    name: str
    others: list
    leads: bool = False
    key: SecretStr | None = None
    sealed: bool = True
    revoked: tuple = ()

    def health(self):
        return VaultHealth(503 if self.sealed else 200 if self.leads else 429, self.sealed)

    def initialized(self):
        return self.key is not None

    def init(self):
        self.key = SecretStr(uuid4().hex)
        return VaultKeys(unseal_key=self.key, root_token=SecretStr("root"))

    def unseal(self, key):
        if self.key is None:
            self.key = next((other.key for other in self.others if not other.sealed), None)
            raise Unavailable("unseal", "400 Vault is not initialized")
        self.sealed = key != self.key

    def create_deployer_role(self, root):
        assert (root.get_secret_value(), self.leads) == ("root", True)
        return AppRoleCredentials(role_id=SecretStr("role"), secret_id=SecretStr(uuid4().hex))

    def login(self, deployer):
        return deployer.secret_id

    def revoke(self, token):
        self.revoked += (token,)


@pytest.fixture
def vaults():
    vaults = []
    vaults += [FakeVault(f"vault-{number}", vaults, leads=number == 1) for number in range(3)]
    return vaults


def ensure(vaults, folder):
    operator.ensure_unsealed(FakeProgress(), FakeClock(), vaults, folder / "vault.json")
    keys = VaultKeys.load(folder / "vault.json")
    assert {(vault.sealed, vault.key) for vault in vaults} == {(False, keys.unseal_key)}
    return keys


@pytest.mark.parametrize(
    "since",
    [{}, {"sealed": True}, {"sealed": True, "key": None}],
    ids=["nothing", "restart", "storage lost"],
)
def test_a_vault_is_set_up_once_and_unsealed_again(vaults, tmp_path, since):
    keys = ensure(vaults, tmp_path)
    vars(vaults[0]).update(since)
    assert ensure(vaults, tmp_path) == keys


@pytest.mark.parametrize("ours", [True, False])
def test_an_interrupted_setup_is_completed_and_keys_of_an_earlier_vault_are_replaced(
    vaults, tmp_path, ours
):
    left = (vaults[0] if ours else FakeVault("earlier", [])).init()
    left.save(tmp_path / "vault.json")
    keys = ensure(vaults, tmp_path)
    assert (keys.unseal_key == left.unseal_key, keys.deployer is not None) == (ours, True)


def test_the_deployer_has_logged_in_once_before_any_probe_does(vaults, tmp_path):
    keys = ensure(vaults, tmp_path)
    assert vaults[1].revoked == (keys.deployer.secret_id,)


def test_a_vault_whose_keys_are_not_here_is_refused(vaults, tmp_path):
    vaults[0].init()
    with pytest.raises(Refused, match="lab down"):
        ensure(vaults, tmp_path)


def test_waiting_for_an_active_vault_times_out(vaults, tmp_path):
    vaults[1].leads = False
    with pytest.raises(Aborted, match="no active instance yet"):
        ensure(vaults, tmp_path)
