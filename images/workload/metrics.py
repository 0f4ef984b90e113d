"""The metrics sidecar sends the pod's CPU time and memory to the Kafka topic `metrics` every few
seconds.

It sums all processes in /proc, which are those of the pod because its containers share a process
namespace. Processes that have ended are not included. It does not wait for Kafka, so samples pile
up in memory during an outage.
"""

# pathlib costs as much to import as the rest of this program.
# ruff: noqa: PTH123, PTH208

import json
import os
import signal
import sys
import time

import tally
from shipping import KafkaError, producer

TOPIC = "metrics"
PERIOD_S = float(os.environ.get("METRICS_PERIOD_S", "5"))
"""The period lies between cAdvisor's housekeeping (10 s) and a tracing agent (1 s)."""

TICK_S = 1 / os.sysconf("SC_CLK_TCK")
PAGE_BYTES = os.sysconf("SC_PAGE_SIZE")


def usage() -> dict[str, float]:
    """Return the CPU seconds, resident bytes and number of all visible processes.

    Shared pages count once per process.
    """
    cpu_ticks = rss_pages = processes = 0
    for name in os.listdir("/proc"):
        if not name.isdecimal():
            continue
        try:
            with open(f"/proc/{name}/stat") as file:
                fields = file.read().rpartition(")")[2].split()
        except OSError:  # The process has ended.
            continue
        cpu_ticks += int(fields[11]) + int(fields[12])
        rss_pages += int(fields[21])
        processes += 1
    return {
        "cpu_s": round(cpu_ticks * TICK_S, 2),
        "rss_bytes": rss_pages * PAGE_BYTES,
        "processes": processes,
    }


def main() -> None:
    """Send one sample per period until SIGTERM."""
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    counters = tally.open_counters()
    kafka = producer()

    def acknowledged(_: object) -> None:
        counters[tally.METRICS_ACKED] += 1

    while True:
        sample = {"pod": tally.POD, "host": tally.HOST, "at": time.time(), **usage()}
        try:
            kafka.send(
                TOPIC, key=tally.POD.encode(), value=json.dumps(sample).encode()
            ).add_callback(acknowledged)
        except KafkaError as error:
            print(f"one sample lost: {error}", file=sys.stderr, flush=True)
        time.sleep(PERIOD_S)


if __name__ == "__main__":
    main()
