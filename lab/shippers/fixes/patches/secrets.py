"""Finds the values that a patch must not copy into a file.

A patch is meant to be committed. A password that today comes from a Secret, a pipe or `--set` must
not reach the repository that way.
"""

from collections.abc import Iterable

from lab.core.credentials import credentials_in_assignments, inline_credentials
from lab.core.redaction import UNIQUE_LENGTH_MIN, as_whole_word, is_ordinary_word
from lab.deployments.inputs.objects.draft import Draft, secret_values
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.config import ShipperConfig


def config_credentials(config: ShipperConfig) -> set[str]:
    """Return the passwords and tokens that a shipper's config has or reads."""
    passwords = {broker.login.password for broker in config.settings.brokers if broker.login}
    inline = {value for file in config.files for value in inline_credentials(file.text)}
    return (passwords | inline | config.settings.secrets) - {""}


def secrets_to_keep_out(source: ShipperInput, draft: Draft, config: ShipperConfig) -> set[str]:
    """Return the values of Secrets, and the credentials that none of the user's plain files has."""
    secrets = draft.secrets | secret_values(draft) | credentials_in_assignments(source.set_values)
    configs_in_secrets = _config_texts_in_secrets(config)

    credentials = config_credentials(config)
    if configs_in_secrets or _is_piped(source):  # Any credential may have come that way.
        secrets |= credentials
    else:
        # A credential from `--set` is in no file, even if its option has an innocent name.
        for entry in source.set_values:
            unescaped = entry.replace("\\", "")  # For Helm, a comma is written `\,`.
            secrets |= {credential for credential in credentials if credential in unescaped}

    # A config as a whole may be copied even from a Secret, as long as it has no credential.
    return secrets - configs_in_secrets


def _is_piped(source: ShipperInput) -> bool:
    return any(name == "-" or name.startswith("/dev/") for name in (source.path, *source.values))


def _config_texts_in_secrets(config: ShipperConfig) -> set[str]:
    origin_by_path = config.container.keys_by_path()
    paths = {path for path, origin in origin_by_path.items() if origin.kind == "Secret"}
    return {file.text.strip() for file in config.files if file.path in paths}


def has_secret(text: str, secrets: Iterable[str]) -> bool:
    """Return whether a text has a secret as a whole word: `elastic` is not in `elasticsearch`.

    A short one, such as a Secret's `1`, counts only as a credential's value. Any config has it.
    """
    credentials = set(inline_credentials(text))
    for secret in secrets:
        if len(secret) < UNIQUE_LENGTH_MIN and is_ordinary_word(secret):
            is_found = secret in credentials
        else:
            is_found = secret in text and bool(as_whole_word(secret).search(text))
        if is_found:
            return True
    return False
