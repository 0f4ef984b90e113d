"""Tests how pods share the workloads' names, against a model of Consul's sessions and locks."""

import importlib
from urllib.parse import parse_qs, urlsplit

import pytest

from tests.unit.workload.conftest import PROGRAMS


class WouldBlock(Exception):
    """The query would wait for a change."""


class Consul:
    """Holds the sessions, the locks, and the service of each pod's agent. It executes a request in `unanswered`, and then times out."""

    def __init__(self):
        self.sessions, self.locks, self.services, self.created, self.pod, self.unanswered = (
            {},
            {},
            {},
            0,
            None,
            None,
        )

    def request(self, method, target, body=None):
        path, query = (
            urlsplit(target).path,
            parse_qs(urlsplit(target).query, keep_blank_values=True),
        )
        last = path.rpartition("/")[2]
        if query.get("index", ["0"]) != ["0"]:
            raise WouldBlock
        if last == "create":
            self.created += 1
            self.sessions[str(self.created)] = self.pod
            return {"ID": str(self.created)}, 0
        if "/session/info/" in path:
            return [{}] if last in self.sessions else [], 0
        if "acquire" in query:
            holder = self.locks.setdefault(last, query["acquire"][0])
            if self.unanswered == "acquire":
                self.unanswered = None
                raise TimeoutError
            return holder == query["acquire"][0], 0
        if "/agent/service/" in path:
            self.services[self.pod] = body and body["Name"]
        elif "/session/destroy/" in path:
            self.fail(self.pod)
        return (self.read(path, query), 1) if method == "GET" else (None, 0)

    def read(self, path, query):
        last = path.rpartition("/")[2]
        if "/catalog/service/" in path:
            return [{}] * list(self.services.values()).count(last)
        if "keys" in query:
            return [f"workloads/{name}" for name in self.locks] or None
        return [{"Session": self.locks[last]}] if last in self.locks else None

    def fail(self, pod):
        """Mark the pod's agent as failed, which ends its sessions and deletes their locks."""
        self.sessions = {
            session: owner for session, owner in self.sessions.items() if owner is not pod
        }
        self.locks = {
            name: session for name, session in self.locks.items() if session in self.sessions
        }

    def settle(self, *pods):
        """Let the pods take turns, and return their services."""
        for self.pod in pods * 20:
            try:
                self.pod.step()
            except (WouldBlock, TimeoutError):
                continue
        return [self.services.get(pod) for pod in pods]


@pytest.fixture
def consul():
    return Consul()


@pytest.fixture
def new_pod(monkeypatch, consul):
    monkeypatch.syspath_prepend(str(PROGRAMS))
    registration = importlib.import_module("registration")
    monkeypatch.setattr(registration, "request", consul.request)
    return lambda: registration.Registration(3, 8080)


NAMES = ["workload-a", "workload-b", "workload-c"]


def test_pods_that_start_together_get_different_names(consul, new_pod):
    assert sorted(consul.settle(new_pod(), new_pod(), new_pod())) == NAMES


def test_a_replacement_waits_for_the_name_of_the_pod_that_ends(consul, new_pod):
    old, second, third, new = (new_pod() for _ in range(4))
    names = consul.settle(old, second, third)
    assert consul.settle(new) == [None]
    consul.fail(old)
    assert consul.settle(new, second, third) == names


def test_a_pod_that_retires_stays_registered_until_its_replacement_is(consul, new_pod):
    old, second, third, new = (new_pod() for _ in range(4))
    name, *_ = consul.settle(old, second, third)
    assert consul.settle(new) == [None]
    consul.pod = old
    with pytest.raises(WouldBlock):
        old.hand_over()
    assert (old.is_replaced, consul.settle(new), consul.services[old]) == (False, [name], name)
    consul.pod = old
    old.hand_over()
    assert old.retire()


def test_a_pod_that_was_wrongly_marked_as_failed_keeps_its_name(consul, new_pod):
    names = consul.settle(pod := new_pod())
    consul.fail(pod)
    assert consul.settle(pod) == names == list(consul.locks)


def test_a_pod_that_returns_after_its_replacement_took_over_gives_up_the_name(consul, new_pod):
    old, second, third, new = (new_pod() for _ in range(4))
    name, *_ = consul.settle(old, second, third)
    consul.fail(old)
    assert consul.settle(new) + consul.settle(old) == [name, None]


def test_a_lock_that_was_taken_without_an_answer_does_not_stay_unused(consul, new_pod):
    consul.unanswered = "acquire"
    assert sorted(consul.settle(new_pod(), new_pod(), new_pod())) == NAMES
