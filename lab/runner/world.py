"""Defines the *world*: the system under test, as the runner sees it.

The runner knows the order of a run, but not where it runs. `lab.backends.kind.world` implements
this protocol for the lab's own cluster, and `lab.backends.existing.world` for an existing one.
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Any, Protocol

from lab.core.cluster import Cluster
from lab.core.protocols import LoadGenerator, Probe, Watch
from lab.experiments.experiment import Experiment
from lab.sizing.node_sizing import NodeSizing


class World(Protocol):
    """Supplies the cluster, the pods, the probes and the load of one run."""

    @property
    def cluster(self) -> Cluster:
        """Return the cluster into which the faults are injected."""

    @property
    def sizing(self) -> NodeSizing | None:
        """Return the object that caps the nodes' CPU, or None if the nodes get no caps."""

    def prepare_machine(self) -> Experiment | None:
        """Get the machine ready for the run, for example by building missing images.

        The runner has locked the lab against other runs, and healed all faults, by this time.

        Returns:
            The experiment as adapted to this machine, or None to run it as it was requested.

        Raises:
            Refused: the machine cannot run the experiment; the run has not started.
            Aborted: the preparation took too long.
        """

    def facts(self) -> dict[str, Any]:
        """Return the facts for the history's header, such as the host, versions and CPU caps."""

    def load_generator(self, folder: Path) -> LoadGenerator:
        """Return the load generator, which writes its log into the run's `folder`.

        The runner calls this method when it opens the history, so that both start their clocks at
        the same time.
        """

    def reset(self, pods: int) -> None:
        """Start this many workload pods, with a healthy Consul and an empty topic in Kafka.

        Raises:
            Aborted: there was no steady state in time; the message has the last state.
        """

    def probes(self) -> Sequence[Probe]:
        """Return the measurements that are sampled at intervals, after `reset`."""

    def watches(self) -> Sequence[Watch]:
        """Return the measurements that report changes by themselves, after `reset`."""

    def logs_arrive(self, waited_s: float) -> bool:
        """Return whether each log shipper has delivered a line, `waited_s` after the load began.

        Raises:
            Aborted: a shipper has delivered nothing in time. The message has a sample of its
                records, or the end of its log.
        """

    def save_logs(self, folder: Path, last_s: float) -> list[dict[str, Any]]:
        """Store in `folder` what the services logged in the last `last_s` seconds.

        Return the fields of one `log_file` event for each log. Each has the log's `name`, and a
        `problem` if the log could not be saved.
        """

    def count_log_lines(self) -> dict[str, Any]:
        """Return the fields of the `accounting` event, such as the lines `written` and `delivered`.

        The runner calls this method once, after a completed run.
        """
