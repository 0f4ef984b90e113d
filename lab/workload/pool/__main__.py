"""Runs the stand-in until its standard input ends, which also happens if the lab is killed.

The only argument is JSON with the stand-in's own `address` and the fields of `rest_of_pool`. Each
line of input is a request in JSON, which may have the arguments of `StandIn.steer`. Its reply has
`StandIn.counts`.
"""

import json
import os
import sys
import threading

from .members import Members
from .stand_in import StandIn


def main() -> None:
    """Start the stand-in, and answer each request."""
    threading.excepthook = _exit_after_crash

    settings = json.loads(sys.argv[1])
    members = Members(settings["members"], settings["members_per_s"], settings["life_s"])
    stand_in = StandIn(
        settings["address"], members, settings["join_share"], settings["pass_on_share"]
    )
    stand_in.start()

    for line in sys.stdin:
        request = json.loads(line)
        if "steering" in request:
            stand_in.steer(**request["steering"])
        sys.stdout.write(json.dumps({"id": request["id"], "answer": stand_in.counts()}) + "\n")
        sys.stdout.flush()


def _exit_after_crash(crash: threading.ExceptHookArgs) -> None:
    """End the program, because a stand-in that still answered would hide that it does nothing."""
    threading.__excepthook__(crash)
    os._exit(1)


if __name__ == "__main__":
    main()
