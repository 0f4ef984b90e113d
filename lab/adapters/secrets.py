"""Stores the secrets of the lab's Vault, and hides their values in every repr.

Each lab has its own secrets, which `lab down` deletes. They must never appear in a history, a
message, a command line or an environment variable. So every value is a `SecretStr`, which only
`get_secret_value` reveals.
"""

import json
from pathlib import Path

from pydantic import Field, SecretStr, ValidationError

from lab.core.errors import START_OVER, Refused
from lab.core.files import write_atomically
from lab.core.strict import Strict


class AppRoleCredentials(Strict):
    """Holds the AppRole credentials with which the deploy engine gets a short-lived token."""

    role_id: SecretStr
    secret_id: SecretStr


class VaultKeys(Strict):
    """Holds the keys and credentials of the lab's Vault.

    `deployer` is None until its role exists.
    """

    unseal_key: SecretStr
    root_token: SecretStr
    deployer: AppRoleCredentials | None = Field(None)

    def save(self, path: Path) -> None:
        """Write the keys atomically to a file that only its owner can read."""
        # pydantic's own JSON would have asterisks in place of the values.
        text = json.dumps(self.model_dump(), default=SecretStr.get_secret_value)
        write_atomically(path, text, mode=0o600)

    @classmethod
    def load(cls, path: Path) -> "VaultKeys | None":
        """Read the keys from a file, or return None if the file does not exist.

        Raises:
            Refused: the file is damaged.
        """
        try:
            text = path.read_text(encoding="ascii")
        except FileNotFoundError:
            return None

        try:
            return cls.model_validate_json(text)
        except ValidationError:
            # The original error is dropped, because it quotes the file.
            cause = "the file does not have Vault keys"
            raise Refused(f"read the Vault keys in {path}", cause, START_OVER) from None
