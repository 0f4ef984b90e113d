"""The agent beside the nodes of a container engine: one session on standard input and output."""

import json
import sys
from typing import Any

from .commands import Handlers
from .session import Session


def main() -> None:
    """Read orders until the input ends, then undo what is still open. The first argument names the process that gives the orders."""
    session = Session(Handlers(*sys.argv[1:2]), _say)
    for line in sys.stdin:
        session.take(json.loads(line))
    session.end()


def _say(answer: dict[str, Any]) -> None:
    sys.stdout.write(json.dumps(answer) + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    main()
