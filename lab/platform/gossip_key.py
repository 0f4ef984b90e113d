"""Creates gossip encryption keys once per lab, in files that only their owner can read.

A key is a `SecretStr`, which prints as asterisks.
"""

import base64
import json
import secrets

from pydantic import SecretStr

from lab.core import paths
from lab.core.errors import Refused
from lab.core.files import write_atomically

KEYS_DIR = paths.STATE / "secrets"
KEY_BYTES = 16
"""This is AES-128, as from `consul keygen` 1.2.2. Every version accepts it."""


def gossip_key(number: int) -> SecretStr:
    """Return the lab's key with this number in base64, and create it on first use.

    Raises:
        Refused: it cannot be stored, or the file does not have a key.
    """
    file = KEYS_DIR / f"gossip-{number}.key"
    try:
        if not file.exists():
            KEYS_DIR.mkdir(mode=0o700, parents=True, exist_ok=True)
            write_atomically(file, base64.b64encode(secrets.token_bytes(KEY_BYTES)), mode=0o600)
        text = file.read_text(encoding="ascii")
        valid = len(base64.b64decode(text, validate=True)) == KEY_BYTES
    except (OSError, ValueError) as error:
        raise Refused(f"use the gossip key {file}", type(error).__name__, f"rm {file}") from None  # The cause could show the key.
    if not valid:
        raise Refused(f"use the gossip key {file}", f"it does not have {KEY_BYTES} bytes", f"rm {file}")
    return SecretStr(text)


def gossip_file(key: SecretStr | None, *, verify: bool) -> SecretStr:
    """Return the gossip configuration file of servers and agents.

    Args:
        key: None for unencrypted gossip.
        verify: reject unencrypted gossip and encrypt outgoing gossip. Without it, agents without a key can still take part.
    """
    if key is None:
        return SecretStr("{}")
    settings = {
        "encrypt": key.get_secret_value(),
        "encrypt_verify_incoming": verify,
        "encrypt_verify_outgoing": verify,
        "disable_keyring_file": True,  # Otherwise the key of an earlier start would win.
    }
    return SecretStr(json.dumps(settings))
