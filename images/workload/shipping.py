"""Both sidecars use kafka-python's producer, without importing the rest of the package.

Importing `kafka` also imports the admin and consumer clients, which costs 50 ms of CPU, twice per
pod. Registering an empty package of that name first skips them.
"""

import gc
import logging
import os
import sys
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import module_from_spec

# The import creates 100,000 long-lived objects; collecting among them costs a tenth of its time.
gc.disable()
_installed = PathFinder.find_spec("kafka")
_empty = ModuleSpec("kafka", None, is_package=True)
_empty.submodule_search_locations = _installed.submodule_search_locations
sys.modules["kafka"] = module_from_spec(_empty)

from kafka.errors import KafkaError  # noqa: E402 (The empty package must be registered first.)
from kafka.net.compat import KafkaNetClient  # noqa: E402
from kafka.producer.kafka import KafkaProducer  # noqa: E402

gc.freeze()
gc.enable()
# The client's ten warnings a second during an outage would load the container runtime.
logging.getLogger("kafka").setLevel(logging.ERROR)

DAY_MS = 24 * 3600 * 1000
"""This time-out is effectively infinite, so no line expires during an outage."""

NOT_READY_MS = 100
"""The client waits this long after an error (`retry_backoff_ms`).

A socket that becomes ready ends the wait at once.
"""


class BackoffClient(KafkaNetClient):
    """Avoids a busy loop that uses a full core, instead of 0.01, in every pod while Kafka is away.

    In kafka-python 3.0.12, `_send_producer_data` (producer/sender.py) polls for
    `connection_delay(node)` milliseconds if the connection is not ready. But net/manager.py returns
    seconds, and 0 while it connects or has five requests in flight.
    """

    def connection_delay(self, node_id: int) -> float:
        """Return the delay in milliseconds, as the caller expects, and never 0."""
        return max(super().connection_delay(node_id) * 1000, NOT_READY_MS)


def producer() -> KafkaProducer:
    """Return a producer once Kafka has answered, however long that takes.

    Three settings differ from the defaults. Idempotence is off, because with it 3.0.12 hangs after
    a freeze that outlasts a time-out; the lab counts the resulting duplicates. Time-outs are a day.
    Client metrics are off, because nothing reads them. Back-off and batch size keep their defaults,
    so the flood is the client's default behaviour.
    """
    while True:
        try:
            return KafkaProducer(
                bootstrap_servers=os.environ.get("KAFKA", "kafka:9092"),
                client_id=os.environ.get("POD_NAME", "nopod"),
                acks="all",
                enable_idempotence=False,
                delivery_timeout_ms=DAY_MS,
                max_block_ms=DAY_MS,
                metrics_enabled=False,
                kafka_client=BackoffClient,
            )
        except KafkaError as error:
            print(f"Kafka does not answer yet: {error}", file=sys.stderr, flush=True)
