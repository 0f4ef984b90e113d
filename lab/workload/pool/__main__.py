"""Runs the stand-in until its standard input ends, which also happens if the lab is killed.

The only argument is JSON with the stand-in's own `address`, the experiment's `seed`, and the fields
of `rest_of_pool`. Each line of input is a request in JSON, which may have the arguments of
`StandIn.steer`. Its reply has `StandIn.counts`.
"""

import json
import os
import random
import sys
import threading
from typing import Any

from .members import Members
from .push_pull import PushPull
from .stand_in import StandIn


def main() -> None:
    """Start the stand-in, and answer each request."""
    threading.excepthook = _exit_after_crash

    stand_in = _create_stand_in(json.loads(sys.argv[1]))
    stand_in.start()

    for line in sys.stdin:
        request = json.loads(line)
        if "steering" in request:
            stand_in.steer(**request["steering"])
        sys.stdout.write(json.dumps({"id": request["id"], "answer": stand_in.counts()}) + "\n")
        sys.stdout.flush()


def _create_stand_in(settings: dict[str, Any]) -> StandIn:
    address = settings["address"]
    members = Members(
        settings["members"],
        settings["members_per_s"],
        settings["life_s"],
        settings["suspect_s"],
        settings["lasting_members"],
    )
    push_pull = PushPull(
        address,
        members,
        interval_s=settings["push_pull_interval_s"],
        answer_share=settings["pass_on_share"],
        chance=random.Random(settings["seed"]),  # noqa: S311
    )
    return StandIn(address, members, push_pull, settings["join_share"], settings["pass_on_share"])


def _exit_after_crash(crash: threading.ExceptHookArgs) -> None:
    """End the program, because a stand-in that still answered would hide that it does nothing."""
    threading.__excepthook__(crash)
    os._exit(1)


if __name__ == "__main__":
    main()
