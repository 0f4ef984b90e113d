"""Creates the keys that encrypt Consul's gossip, and the configuration file that holds one.

Each key is created once per lab, in a file that only its owner can read. Key 1 is the key at the
start of a run, and each redeployment takes the next one. A key is passed around as a `SecretStr`,
which prints as asterisks.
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
"""Every version of Consul accepts an AES-128 key, which `consul keygen` creates in 1.2.2."""


def gossip_key(number: int) -> SecretStr:
    """Return the lab's key with this number in base64, and create it on first use.

    Raises:
        Refused: the key cannot be stored, or its file does not hold a key.
    """
    file = KEYS_DIR / f"gossip-{number}.key"
    tried = f"use the gossip key {file}"
    advice = f"rm {file}"

    try:
        if not file.exists():
            KEYS_DIR.mkdir(mode=0o700, parents=True, exist_ok=True)
            write_atomically(file, base64.b64encode(secrets.token_bytes(KEY_BYTES)), mode=0o600)
        encoded_key = file.read_text(encoding="ascii")
        key_length = len(base64.b64decode(encoded_key, validate=True))
    except (OSError, ValueError) as error:
        # Only the error's type is shown, because its message could contain the key.
        raise Refused(tried, type(error).__name__, advice) from None

    if key_length != KEY_BYTES:
        raise Refused(tried, f"it does not have {KEY_BYTES} bytes", advice)
    return SecretStr(encoded_key)


def gossip_file(key: SecretStr | None, *, verify: bool) -> SecretStr:
    """Return the content of the gossip configuration file of servers and agents.

    Args:
        key: None for unencrypted gossip.
        verify: whether to reject unencrypted gossip and to encrypt outgoing gossip. Otherwise,
            agents without a key can still take part.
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
