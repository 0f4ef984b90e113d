"""A login plugin for kubectl whose service account tokens expire within seconds. Usage: expiring_login.py FOLDER.

The API server issues no token for less than ten minutes. So this plugin copies the claims of FOLDER/token with an earlier expiry, and signs
them with the test cluster's key, FOLDER/sa.key. It reports no expirationTimestamp, so kubectl calls it again only after a 401. Each call
appends the pid of kubectl and the token to FOLDER/issued.
"""

import base64
import json
import os
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path

LIFETIME_S = 15
LEEWAY_S = 60
"""The API server accepts a token for this long after its `exp` claim."""


def encode(raw):
    return base64.urlsafe_b64encode(raw).decode().rstrip("=")


def main(folder):
    header, payload, _ = (folder / "token").read_text().split(".")
    claims = json.loads(base64.urlsafe_b64decode(payload + "=="))
    claims["exp"] = int(datetime.now(UTC).timestamp()) + LIFETIME_S - LEEWAY_S
    unsigned = f"{header}.{encode(json.dumps(claims).encode())}"
    signature = subprocess.check_output(
        ["openssl", "dgst", "-sha256", "-sign", folder / "sa.key"], input=unsigned.encode()
    )
    token = f"{unsigned}.{encode(signature)}"
    with (folder / "issued").open("a") as issued:
        issued.write(f"{os.getppid()} {token}\n")
    json.dump(
        {
            "apiVersion": "client.authentication.k8s.io/v1",
            "kind": "ExecCredential",
            "status": {"token": token},
        },
        sys.stdout,
    )


if __name__ == "__main__":
    main(Path(sys.argv[1]))
