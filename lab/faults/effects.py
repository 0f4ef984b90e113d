"""Defines the kinds of damage that a fault can declare as its purpose.

A node that a fault has stopped is no failure of the platform. So the history stores the effects of
each fault, and checks and reports read those instead of the fault's name. A new fault then needs no
change to either.
"""

from enum import StrEnum


class Effect(StrEnum):
    """Says what a fault does on purpose. The values are stored in histories."""

    KAFKA_AWAY = "kafka-away"
    """Kafka does not answer. The times in a report count from the heal."""

    AGENTS_LOST = "agents-lost"
    """Consul agents drop out of the gossip pool. The pool's recovery is measured."""

    NODES_STOPPED = "nodes-stopped"
    """The fault's nodes are gone with their pods, and their kubelets start again at the heal."""

    KUBELETS_FROZEN = "kubelets-frozen"
    """The fault's nodes become NotReady, although their pods keep running."""

    PODS_UPDATED = "pods-updated"
    """The app's pods are replaced gracefully, which is normal operation."""

    PODS_SCALED = "pods-scaled"
    """The app's pods are created and deleted, even after the heal."""

    PODS_KILLED = "pods-killed"
    """The fault's pods die at once, and are replaced."""

    LEADER_KILLED = "leader-killed"
    """The leader of Consul's servers exits once."""


NODE_LOSSES = frozenset({Effect.NODES_STOPPED, Effect.KUBELETS_FROZEN})
"""If a fault has one of these effects, Kubernetes must mark its nodes NotReady."""
