"""Defines the kinds of damage that a fault can declare. The history stores them, and checks and reports read them instead of its name."""

from enum import StrEnum


class Effect(StrEnum):
    """Says what a fault does on purpose, so that the verdict does not take it for a failure of the platform."""

    KAFKA_AWAY = "kafka-away"
    """Kafka does not answer. The times of a report count from the heal."""
    AGENTS_LOST = "agents-lost"
    """Consul agents drop out of the gossip pool. The pool's recovery is measured."""
    NODES_STOPPED = "nodes-stopped"
    """The nodes that the fault hits are gone with their pods, and their kubelets start again at the heal."""
    KUBELETS_FROZEN = "kubelets-frozen"
    """The nodes that the fault hits become NotReady, although their pods run."""
    PODS_UPDATED = "pods-updated"
    """The app's pods are replaced in good order, which is normal operation."""
    PODS_SCALED = "pods-scaled"
    """The app's pods are created and deleted, also after the heal."""
    PODS_KILLED = "pods-killed"
    """The pods that the fault hits die at once, and are replaced."""
    LEADER_KILLED = "leader-killed"
    """The Consul server that leads exits once."""


NODE_LOSSES = frozenset({Effect.NODES_STOPPED, Effect.KUBELETS_FROZEN})
"""Kubernetes must mark the nodes NotReady that a fault with one of these effects hits."""
