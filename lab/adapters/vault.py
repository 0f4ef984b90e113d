"""Provides a client for one Vault instance that reads its health, initialises and unseals it, and logs in as a deploy engine.

Every call has a timeout, and every failure raises `Unavailable`. Messages quote Vault's error text without the secrets of the request.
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
"""A redirect counts as a failure, because a standby redirects to an address that is only reachable inside the cluster."""
_ALREADY_ENABLED_MESSAGE: Final = "path is already in use"
_MESSAGE_CHARS_MAX: Final = 200

RequestBody = Mapping[str, str | int | SecretStr]


@dataclass(frozen=True, slots=True)
class Health:
    """Holds the HTTP status of an instance's health check. `sealed` is None if the response does not say."""

    status: int
    sealed: bool | None


class Vault:
    """Queries one Vault instance. It is thread-safe, because each request opens its own connection.

    Args:
        number: the index of the instance.
        endpoints: the cluster's ports.
        timeout_s: time until the first byte of an answer.
    """

    def __init__(self, number: int, endpoints: Endpoints, *, timeout_s: float = 5.0) -> None:
        self.name = f"vault-{number}"
        self._port = endpoints.vaults[number]
        self._timeout_s = timeout_s

    def health(self) -> Health:
        """Return the health of this instance.

        Raises:
            Unavailable: the request timed out. All other methods raise it too.
        """
        answer = self._request("GET", "sys/health")
        try:
            sealed = json.loads(answer.body).get("sealed")
        except ValueError:
            sealed = None
        return Health(answer.status, sealed if isinstance(sealed, bool) else None)

    def initialized(self) -> bool:
        """Return whether this instance is initialised. With Raft storage, that happens only when it joins the others."""
        return bool(self._request_json("GET", "sys/init")["initialized"])

    def init(self) -> VaultKeys:
        """Initialise Vault, once for all instances, with a single key share."""
        keys = self._request_json("PUT", "sys/init", {"secret_shares": 1, "secret_threshold": 1})
        return VaultKeys(unseal_key=SecretStr(keys["keys_base64"][0]), root_token=SecretStr(keys["root_token"]))

    def unseal(self, key: SecretStr) -> None:
        """Unseal this instance if it is sealed."""
        self._request_json("PUT", "sys/unseal", {"key": key})

    def create_deployer_role(self, root: SecretStr) -> AppRoleCredentials:
        """Create or update a role whose short-lived tokens can only look up and revoke themselves."""
        try:
            self._request_json("POST", "sys/auth/approle", {"type": "approle"}, token=root)
        except Unavailable as error:
            if _ALREADY_ENABLED_MESSAGE not in error.cause:
                raise
        self._request_json(
            "POST", APPROLE_PATH, {"policies": "default", "token_ttl": DEPLOYER_TTL, "token_max_ttl": DEPLOYER_TTL}, token=root
        )
        role = self._request_json("GET", f"{APPROLE_PATH}/role-id", token=root)["data"]["role_id"]
        secret = self._request_json("POST", f"{APPROLE_PATH}/secret-id", token=root)["data"]["secret_id"]
        return AppRoleCredentials(role_id=SecretStr(role), secret_id=SecretStr(secret))

    def login(self, deployer: AppRoleCredentials) -> SecretStr:
        """Get a token for one deploy; this causes several writes to Vault's storage."""
        body = {"role_id": deployer.role_id, "secret_id": deployer.secret_id}
        return SecretStr(self._request_json("POST", "auth/approle/login", body)["auth"]["client_token"])

    def revoke(self, token: SecretStr) -> None:
        """Make a token revoke itself."""
        self._request_json("POST", "auth/token/revoke-self", token=token)

    def _request_json(self, method: str, path: str, body: RequestBody | None = None, *, token: SecretStr | None = None) -> dict[str, Any]:
        answer = self._request(method, path, body, token)
        text = answer.body.decode(errors="replace")
        if answer.status >= _FIRST_FAILURE_STATUS:
            for secret in (*(body or {}).values(), token):
                text = text.replace(secret.get_secret_value(), "...") if isinstance(secret, SecretStr) else text
            raise Unavailable(f"{method} {path} at {self.name}", f"{answer.status} {text.strip()}"[:_MESSAGE_CHARS_MAX])
        try:
            return dict(json.loads(text)) if text else {}
        except ValueError:
            raise Unavailable(f"{method} {path} at {self.name}", f"{answer.status} without JSON") from None

    def _request(self, method: str, path: str, body: RequestBody | None = None, token: SecretStr | None = None) -> plain_http.HttpResponse:
        sent = b"" if body is None else json.dumps(body, default=SecretStr.get_secret_value).encode()
        headers = {} if token is None else {"X-Vault-Token": token.get_secret_value()}
        return plain_http.request(method, self._port, f"/v1/{path}", timeout_s=self._timeout_s, body=sent, headers=headers)
