"""Tests that Vault's secrets are never displayed and that only their owner can read the file."""

import stat

import pytest
from pydantic import SecretStr

from lab.adapters.secrets import AppRoleCredentials, VaultKeys
from lab.core.errors import Refused

KEYS = VaultKeys(
    unseal_key=SecretStr("the-key"),
    root_token=SecretStr("the-root"),
    deployer=AppRoleCredentials(role_id=SecretStr("the-role"), secret_id=SecretStr("the-secret")),
)


@pytest.mark.parametrize(
    "shown",
    [
        repr(KEYS),
        str(KEYS),
        f"{KEYS}",
        KEYS.model_dump_json(),
        str(KEYS.model_dump()),
        repr([KEYS.deployer]),
    ],
)
def test_no_form_of_a_key_shows_it(shown):
    assert "the-" not in shown


def test_keys_round_trip_through_a_file_with_mode_0600(tmp_path):
    place = tmp_path / "vault.json"
    assert VaultKeys.load(place) is None
    place.touch(0o644)
    KEYS.save(place)
    assert VaultKeys.load(place) == KEYS
    assert stat.S_IMODE(place.stat().st_mode) == 0o600
    assert [leaf.name for leaf in tmp_path.iterdir()] == ["vault.json"]


@pytest.mark.parametrize(
    "text", ['{"unseal_key": "the-key"}', '{"unseal_key": "the-key", "root_token": 7}', "the-key"]
)
def test_a_broken_file_is_refused_without_quoting_it(tmp_path, text):
    place = tmp_path / "vault.json"
    place.write_text(text)
    with pytest.raises(Refused) as refused:
        VaultKeys.load(place)
    assert "the-key" not in f"{refused.value}{refused.value!r}"
    assert refused.value.__cause__ is None
