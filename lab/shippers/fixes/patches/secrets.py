"""Finds the values that a patch must not copy into a new file."""

import re
from collections.abc import Iterable

from lab.logs.deployment import ShipperInput
from lab.logs.inputs.credentials import credentials_in_tree, inline_credentials, secret_values
from lab.logs.inputs.draft import Draft
from lab.shippers.fixes.config import ShipperConfig


def config_credentials(config: ShipperConfig) -> set[str]:
    """Return the passwords and tokens that a shipper's config has or reads."""
    passwords = {broker.login.password for broker in config.settings.brokers if broker.login}
    inline = {value for file in config.files for value in inline_credentials(file.text)}
    return (passwords | inline | config.settings.secrets) - {""}


def secrets_to_keep_out(source: ShipperInput, draft: Draft, config: ShipperConfig) -> set[str]:
    """Return the values of Secrets, and the credentials that are in none of the user's plain files, such as those of `--set`."""
    keys = config.container.keys()
    in_secret = {file.text.strip() for file in config.files if file.path in keys and keys[file.path].kind == "Secret"}
    settings = [dict([piece.partition("=")[::2]]) for entry in source.set_values for piece in (entry, *entry.split(","))]
    is_piped = "-" in (source.path, *source.values) or any(name.startswith("/dev/") for name in (source.path, *source.values))
    given = {
        secret
        for secret in config_credentials(config)
        if in_secret or is_piped or any(secret in entry.replace("\\", "") for entry in source.set_values)
    }
    return (draft.secrets | secret_values(draft) | set(credentials_in_tree(settings)) | given) - in_secret


def has_secret(text: str, secrets: Iterable[str]) -> bool:
    """Return whether a text has one of the secrets as a whole word. A Secret's user `elastic` is not in `elasticsearch`."""
    return any(re.search(rf"(?<![A-Za-z0-9]){re.escape(secret)}(?![A-Za-z0-9])", text) for secret in secrets if secret in text)
