"""Tests how `lab run`, `lab serve` and `lab example` lead to the live page."""

from contextlib import nullcontext

import pytest

from lab.core.errors import Refused
from tests.support.command_line import Lab

ADDRESS = "http://127.0.0.1:8320/"


@pytest.fixture
def opened(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    addresses: list[str] = []
    monkeypatch.setattr("typer.launch", addresses.append)
    return addresses


@pytest.mark.parametrize(
    ("address", "options", "first_line", "opens"),
    [
        (ADDRESS, [], ADDRESS, []),
        (ADDRESS, ["--open"], ADDRESS, [ADDRESS]),
        (None, ["--open"], "the run goes on without it", []),
    ],
)
def test_run_announces_its_page_before_it_touches_the_cluster(
    lab: Lab, monkeypatch, opened, address, options, first_line, opens
) -> None:
    def refuse(*_, **__: object):
        raise Refused("start the run", "there is no cluster", "")

    monkeypatch.setattr("lab.cli.live_page.serve_live_page", lambda: nullcontext(address))
    monkeypatch.setattr("lab.backends.dispatch.run_experiment", refuse)
    answer = lab("run", "cascade", *options)
    assert answer.out.splitlines()[0].endswith(first_line)
    assert "there is no cluster" in answer.text
    assert opened == opens


@pytest.mark.slow
def test_example_opens_its_replay(
    lab: Lab, monkeypatch: pytest.MonkeyPatch, opened: list[str]
) -> None:
    def interrupt(_):
        raise KeyboardInterrupt

    monkeypatch.setattr("os.setpriority", lambda *_: None)
    monkeypatch.setattr("socketserver.BaseServer.service_actions", interrupt)
    answer = lab("example", "--open")
    assert (answer.code, "lab serve --replay runs/example --open" in answer.out) == (0, True)
    assert opened[0].endswith("/runs/example/replay?speed=5")
    assert lab("serve", "--replay", "missing").code == 2
