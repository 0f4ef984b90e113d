"""Tests the Vault client against a mock server that answers, fails and echoes requests."""

import json

import pytest
from adapter_fakes import silent
from pydantic import SecretStr

from lab.adapters.secrets import AppRoleCredentials
from lab.adapters.vault import VaultClient
from lab.core.endpoints import Endpoints
from lab.core.errors import Unavailable

DEPLOYER = AppRoleCredentials(role_id=SecretStr("the-role"), secret_id=SecretStr("the-secret"))
ROOT = SecretStr("the-root")


@pytest.fixture
def vault(server):
    return VaultClient(0, Endpoints(vaults=(server.port,)), timeout_s=30)


@pytest.mark.parametrize(
    ("status", "body", "sealed"),
    [
        (200, {"sealed": False}, False),
        (429, {"sealed": False}, False),
        (503, {"sealed": True}, True),
        (500, {"errors": ["local node not active"]}, None),
        (502, b"<html>", None),
    ],
)
def test_health_returns_any_status_without_raising(server, vault, status, body, sealed):
    server.routes["GET /v1/sys/health"] = (status, body)
    health = vault.health()
    assert (health.status, health.sealed) == (status, sealed)


def test_init_returns_keys_that_the_repr_hides(server, vault):
    server.routes |= {
        "GET /v1/sys/init": (200, {"initialized": False}),
        "PUT /v1/sys/init": (200, {"keys_base64": ["the-key"], "root_token": "the-root"}),
    }
    assert not vault.initialized()
    keys = vault.init()
    assert (
        keys.unseal_key.get_secret_value(),
        keys.root_token.get_secret_value(),
        keys.deployer,
    ) == ("the-key", "the-root", None)
    assert "the-" not in repr(keys)


def test_unsealing_sends_the_key(server, vault):
    server.routes["PUT /v1/sys/unseal"] = (200, {"sealed": False})
    vault.unseal(SecretStr("the-key"))
    assert json.loads(server.bodies[0]) == {"key": "the-key"}


def test_the_deployer_is_created_even_if_approle_is_already_enabled(server, vault):
    server.routes |= {
        "POST /v1/sys/auth/approle": (400, {"errors": ["path is already in use"]}),
        "POST /v1/auth/approle/role/deployer": (204, b""),
        "GET /v1/auth/approle/role/deployer/role-id": (200, {"data": {"role_id": "r"}}),
        "POST /v1/auth/approle/role/deployer/secret-id": (200, {"data": {"secret_id": "s"}}),
    }
    deployer = vault.create_deployer_role(ROOT)
    assert (deployer.role_id.get_secret_value(), deployer.secret_id.get_secret_value()) == (
        "r",
        "s",
    )


def test_an_auth_method_that_is_refused_for_another_reason_is_a_failure(server, vault):
    server.routes["POST /v1/sys/auth/approle"] = (403, {"errors": ["permission denied"]})
    with pytest.raises(Unavailable, match="permission denied"):
        vault.create_deployer_role(ROOT)


@pytest.mark.parametrize(
    ("answer", "cause"),
    [((307, b""), "307 "), (b"the-token", "200 without JSON"), (silent, "timed out after 0.1 s")],
)
def test_a_redirect_invalid_json_or_timeout_fails_without_quoting_a_token(server, answer, cause):
    server.routes["POST /v1/auth/approle/login"] = answer
    with pytest.raises(Unavailable) as failure:
        VaultClient(
            0, Endpoints(vaults=(server.port,)), timeout_s=0.1 if answer is silent else 30
        ).login(DEPLOYER)
    assert failure.value.cause == cause


def test_login_returns_a_token_that_can_revoke_itself(server, vault):
    revoked = []
    server.routes |= {
        "POST /v1/auth/approle/login": (200, {"auth": {"client_token": "the-token"}}),
        "POST /v1/auth/token/revoke-self": lambda handler: (
            revoked.append(handler.headers["X-Vault-Token"]),
            handler.give(204, b""),
        ),
    }
    token = vault.login(DEPLOYER)
    vault.revoke(token)
    assert (token.get_secret_value(), revoked) == ("the-token", ["the-token"])
    assert json.loads(server.bodies[0]) == {"role_id": "the-role", "secret_id": "the-secret"}


def test_secrets_that_the_server_echoes_are_removed_from_errors(server, vault):
    def repeat(handler):
        said = {"errors": [f"{handler.headers.get('X-Vault-Token')} {server.bodies[-1].decode()}"]}
        handler.give(400, said)

    for path in (
        "POST /v1/auth/approle/login",
        "POST /v1/auth/token/revoke-self",
        "PUT /v1/sys/unseal",
    ):
        server.routes[path] = repeat
    for call in (
        lambda: vault.login(DEPLOYER),
        lambda: vault.revoke(SecretStr("the-token")),
        lambda: vault.unseal(SecretStr("the-key")),
    ):
        with pytest.raises(Unavailable) as failure:
            call()
        assert "the-" not in f"{failure.value}{failure.value!r}"
        assert "..." in failure.value.cause
