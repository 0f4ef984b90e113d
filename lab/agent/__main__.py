"""Runs the agent for kind: one session on standard input and output.

`lab.adapters.node_agent` starts this program in the agent's container, once for each process of
the lab. The only argument names the session's *owner*, which is that process.
"""

import json
import sys
from typing import Any

from .commands import Handlers
from .session import Session


def main() -> None:
    """Execute one command for each line of input. When the input ends, undo all open faults."""
    owner = sys.argv[1] if len(sys.argv) > 1 else ""
    session = Session(Handlers(owner), _print_reply)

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
