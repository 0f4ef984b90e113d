"""The lab's logging sidecar ships every line of the app's log to Kafka, and loses none.

It tails the file, and advances the stored offset only when Kafka has acknowledged the lines. During
an outage the backlog waits in the file. When Kafka returns, all pods ship their backlog as fast as
the CPU allows, which is the flood. Like real shippers, it parses and enriches each line. That and
the Kafka client use most of its CPU time.
"""

# pathlib costs as much to import as the rest of this program.
# ruff: noqa: PTH105, PTH118, PTH123

import json
import os
import signal
import sys
import time

import tally
from shipping import KafkaError, producer

TOPIC = "logs"
BATCH_LINES = 500
"""A batch has 100 kB, or six requests of the client.

At most one batch is sent again after a crash.
"""

READ_BYTES = BATCH_LINES * 256
POLL_S = float(os.environ.get("POLL_S", "1.0"))
"""An idle logger looks for new lines this often, like Filebeat with its `backoff` of 1 s."""

LINES_PER_S_MAX = float(os.environ.get("LINES_PER_S_MAX", "0"))
"""Ship at most this many lines a second; 0 for as many as the CPU allows."""

LOG = os.path.join(tally.LOG_DIR, "app.log")
OFFSET = os.path.join(tally.LOG_DIR, "offset")


class Shipper:
    """Ships the log, and stores the acknowledged offset and line count on disk and in the tally."""

    def __init__(self) -> None:
        self.counters = tally.open_counters()
        self.cpu_before_us = self.counters[tally.LOGGER_CPU_US]
        self.offset, self.lines = self._read_offset()
        self._count()
        self.pod = tally.POD.encode()
        self.kafka = producer()
        self.file = None

    def _read_offset(self) -> tuple[int, int]:
        try:
            with open(OFFSET) as file:
                offset, lines = file.read().split()
        except FileNotFoundError:
            return 0, 0
        return int(offset), int(lines)

    def _count(self) -> None:
        self.counters[tally.SHIPPED_BYTES] = self.offset
        self.counters[tally.SHIPPED_LINES] = self.lines
        self.count_cpu()

    def count_cpu(self) -> None:
        """Add the CPU time of this process to that of earlier starts."""
        self.counters[tally.LOGGER_CPU_US] = self.cpu_before_us + time.process_time_ns() // 1000

    def _read(self) -> list[bytes]:
        """Return at most one batch of complete lines from the offset on."""
        if self.file is None:
            try:
                self.file = os.open(LOG, os.O_RDONLY)
            except FileNotFoundError:
                return []
        lines = os.pread(self.file, READ_BYTES, self.offset).splitlines(keepends=True)
        if lines and not lines[-1].endswith(b"\n"):
            lines.pop()
        return lines[:BATCH_LINES]

    def _enriched(self, line: bytes) -> bytes:
        fields = json.loads(line)
        fields["host"] = tally.HOST
        fields["shipped_at"] = time.time()
        return json.dumps(fields).encode()

    def _send_all(self, messages: list[bytes]) -> None:
        """Send the messages, and retry until Kafka has acknowledged all of them."""
        while messages:
            sent = [
                (message, self.kafka.send(TOPIC, key=self.pod, value=message))
                for message in messages
            ]
            self.kafka.flush()
            messages = [message for message, answer in sent if not answer.succeeded()]
            if messages:
                print(
                    f"{len(messages)} of {len(sent)} lines to send again",
                    file=sys.stderr,
                    flush=True,
                )

    def ship_batch(self) -> int:
        """Ship at most one batch, and return its number of lines."""
        lines = self._read()
        if not lines:
            return 0
        self._send_all([self._enriched(line) for line in lines])
        self.offset += sum(map(len, lines))
        self.lines += len(lines)
        with open(OFFSET + ".new", "w") as file:
            file.write(f"{self.offset} {self.lines}")
        os.replace(OFFSET + ".new", OFFSET)
        self._count()
        return len(lines)


def main() -> None:
    """Ship until SIGTERM.

    Unshipped lines are deleted with the pod's volume; the tally shows how many there were.
    """
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    shipper = Shipper()
    while True:
        try:
            lines = shipper.ship_batch()
            if not lines:
                shipper.count_cpu()
                time.sleep(POLL_S)
            elif LINES_PER_S_MAX:
                time.sleep(lines / LINES_PER_S_MAX)
        except KafkaError as error:
            print(f"Kafka refused a batch: {error}", file=sys.stderr, flush=True)
            time.sleep(POLL_S)


if __name__ == "__main__":
    main()
