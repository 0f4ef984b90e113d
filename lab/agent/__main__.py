"""Runs the agent for kind: one session on standard input and output."""

import json
import sys
from typing import Any

from .commands import Handlers
from .session import Session


def main() -> None:
    """Execute commands until the input ends, then undo all open faults. The first argument identifies the client process."""
    session = Session(Handlers(*sys.argv[1:2]), _print_reply)
    try:
        for line in sys.stdin:
            session.submit(json.loads(line))
    finally:
        session.end()


def _print_reply(reply: dict[str, Any]) -> None:
    sys.stdout.write(json.dumps(reply) + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    main()
