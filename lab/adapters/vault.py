"""Provides a client for one instance of the platform's Vault.

A Vault starts *sealed*, and serves no secret until it gets its unseal key. The client reads an
instance's health, initialises and unseals it, and logs in as a deploy engine does.

Every call has a timeout, and every failure raises `Unavailable`. A message may quote Vault's error
text, but never a secret of the request.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from pydantic import SecretStr

from lab.adapters import plain_http
from lab.adapters.secrets import AppRoleCredentials, VaultKeys
from lab.core.endpoints import Endpoints
from lab.core.errors import Unavailable

APPROLE_PATH: Final = "auth/approle/role/deployer"
DEPLOYER_TTL: Final = "60s"
"""A deploy takes seconds, and a token that was not revoked should expire soon."""

_FIRST_FAILURE_STATUS: Final = 300
"""A redirect counts as a failure, because a standby redirects to an address that is only reachable
inside the cluster."""
_ALREADY_ENABLED_MESSAGE: Final = "path is already in use"
_MESSAGE_CHARS_MAX: Final = 200

RequestBody = Mapping[str, str | int | SecretStr]


@dataclass(frozen=True, slots=True)
class VaultHealth:
    """Holds the result of an instance's health check.

    Args:
        status: the HTTP status of the response.
        sealed: whether the instance is sealed, or None if the response does not say.
    """

    status: int
    sealed: bool | None


class VaultClient:
    """Queries one Vault instance. It is thread-safe, because each request opens its own connection.

    Args:
        number: the index of the instance.
        endpoints: the cluster's ports.
        timeout_s: the time until the first byte of an answer.
    """

    def __init__(self, number: int, endpoints: Endpoints, *, timeout_s: float = 5.0) -> None:
        self.name = f"vault-{number}"
        self._port = endpoints.vaults[number]
        self._timeout_s = timeout_s

    def health(self) -> VaultHealth:
        """Return the health of this instance. No HTTP status counts as a failure here."""
        response = self._request("GET", "sys/health")
        try:
            sealed = json.loads(response.body).get("sealed")
        except ValueError:
            sealed = None
        return VaultHealth(response.status, sealed if isinstance(sealed, bool) else None)

    def initialized(self) -> bool:
        """Return whether this instance is initialised. With Raft, it must join the others first."""
        return bool(self._request_json("GET", "sys/init")["initialized"])

    def init(self) -> VaultKeys:
        """Initialise Vault, once for all instances, with a single key share."""
        keys = self._request_json("PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
        unseal_key = SecretStr(keys["keys_base64"][0])
        return VaultKeys(unseal_key=unseal_key, root_token=SecretStr(keys["root_token"]))

    def unseal(self, key: SecretStr) -> None:
        """Unseal this instance, if it is sealed."""
        self._request_json("PUT", "sys/unseal", {"key": key})

    def create_deployer_role(self, root: SecretStr) -> AppRoleCredentials:
        """Create or update the deploy engine's role with the root token, and return its login."""
        try:
            self._request_json("POST", "sys/auth/approle", {"type": "approle"}, token=root)
        except Unavailable as error:
            if _ALREADY_ENABLED_MESSAGE not in error.cause:
                raise

        # With the default policy, the role's tokens can only look up and revoke themselves.
        settings = {"policies": "default", "token_ttl": DEPLOYER_TTL, "token_max_ttl": DEPLOYER_TTL}
        self._request_json("POST", APPROLE_PATH, settings, token=root)

        role = self._request_json("GET", f"{APPROLE_PATH}/role-id", token=root)
        role_id = SecretStr(role["data"]["role_id"])
        secret = self._request_json("POST", f"{APPROLE_PATH}/secret-id", token=root)
        secret_id = SecretStr(secret["data"]["secret_id"])
        return AppRoleCredentials(role_id=role_id, secret_id=secret_id)

    def login(self, deployer: AppRoleCredentials) -> SecretStr:
        """Get a token for one deploy, which causes several writes to Vault's storage."""
        credentials = {"role_id": deployer.role_id, "secret_id": deployer.secret_id}
        answer = self._request_json("POST", "auth/approle/login", credentials)
        return SecretStr(answer["auth"]["client_token"])

    def revoke(self, token: SecretStr) -> None:
        """Make a token revoke itself."""
        self._request_json("POST", "auth/token/revoke-self", token=token)

    def _request_json(
        self,
        method: str,
        path: str,
        body: RequestBody | None = None,
        *,
        token: SecretStr | None = None,
    ) -> dict[str, Any]:
        """Send a request that must succeed, and return its parsed answer, which may be empty."""
        tried = f"{method} {path} at {self.name}"
        response = self._request(method, path, body, token)
        text = response.body.decode(errors="replace")

        if response.status >= _FIRST_FAILURE_STATUS:
            message = _hide_secrets(text, body or {}, token).strip()
            cause = f"{response.status} {message}"
            raise Unavailable(tried, cause[:_MESSAGE_CHARS_MAX])

        try:
            return dict(json.loads(text)) if text else {}
        except ValueError:
            raise Unavailable(tried, f"{response.status} without JSON") from None

    def _request(
        self,
        method: str,
        path: str,
        body: RequestBody | None = None,
        token: SecretStr | None = None,
    ) -> plain_http.HttpResponse:
        content = b""
        if body is not None:
            content = json.dumps(body, default=SecretStr.get_secret_value).encode()

        headers = {}
        if token is not None:
            headers["X-Vault-Token"] = token.get_secret_value()

        target = f"/v1/{path}"
        return plain_http.request(
            method, self._port, target, timeout_s=self._timeout_s, body=content, headers=headers
        )


def _hide_secrets(text: str, body: RequestBody, token: SecretStr | None) -> str:
    """Replace each secret of a request with "..." in Vault's answer."""
    for value in (*body.values(), token):
        if isinstance(value, SecretStr):
            text = text.replace(value.get_secret_value(), "...")
    return text
