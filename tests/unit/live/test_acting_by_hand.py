"""Tests `lab act` and the live page's POST requests against a held run on a fake platform."""

import http.client
import json
import stat
from contextlib import closing
from urllib.parse import urlsplit

import pytest

from lab.adapters.clock import SystemClock
from lab.cli.act_command import act
from lab.core import paths
from lab.core.errors import Refused
from lab.runner.control import CONTROL_FOLDER_NAME, PAGE_ADDRESS_FILE, OperatorCommand, send_command
from tests.support.fakes import eventually
from tests.support.held_run import held_run

START = json.dumps({"verb": "start", "action": "add-app-cpu"})


@pytest.fixture
def run(tmp_path, monkeypatch):
    with held_run(tmp_path, "workload.watches=0") as held:
        monkeypatch.setattr(paths, "STATE", held.state)
        yield held


def request(run, method="POST", body=START, **changed):
    headers = {
        "Origin": run.address.rstrip("/"),
        "Authorization": f"Bearer {run.unlocked_address.partition('=')[2]}",
        **changed,
    }
    with closing(
        http.client.HTTPConnection(urlsplit(run.address).netloc, timeout=30)
    ) as connection:
        connection.request(
            method,
            "/act" if method == "POST" else "/",
            body,
            {name: value for name, value in headers.items() if value},
        )
        response = connection.getresponse()
        return response.status, response.read().decode()


def test_lab_act_starts_lists_and_releases_an_action_and_ends_the_run(run, capsys):
    act("add-consul-cpu", ["factor=3"])
    assert run.agent.caps["id-core"] == pytest.approx(0.9)
    act()
    assert "the kernel allows 0.9 cores instead of 0.3" in " ".join(capsys.readouterr().out.split())
    with pytest.raises(Refused, match="already in place"):
        act("add-consul-cpu")
    act("add-consul-cpu", release=True)
    eventually(lambda: run.agent.caps["id-core"] == 0.3)
    act("end")
    assert run.response.is_over


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("reboot",), "there is no such action"),
        (("add-app-cpu", ["factor=much"]), "factor is much; allowed: a number"),
        (("add-app-cpu", ["factr=2"]), "did you mean factor"),
        (("add-app-cpu", ["wait_s=2"]), "only works in a runbook"),
        (("add-app-cpu", ["factor"]), "not FIELD=VALUE"),
        (("shed-queries",), "this experiment has no workload.watches"),
        (("scale-app", None, True), "it is not in place"),
    ],
)
def test_a_wrong_command_is_refused_and_changes_nothing(run, arguments, message):
    with pytest.raises(Refused, match=message):
        act(*arguments)
    assert run.times("started") == []


def test_without_a_held_run_the_refusal_says_how_to_start_one(tmp_path):
    with pytest.raises(Refused, match="lab run rehearsal --hold"):
        send_command(OperatorCommand("end"), tmp_path, SystemClock())


def test_only_the_runs_user_can_read_the_secret_or_leave_a_command(run):
    folder = run.state / CONTROL_FOLDER_NAME
    assert [stat.S_IMODE(path.stat().st_mode) for path in (folder, folder / PAGE_ADDRESS_FILE)] == [
        0o700,
        0o600,
    ]
    status, page = request(run, "GET", None)
    assert (status, "Start add-app-cpu" in page) == (200, True)
    assert (
        run.unlocked_address.partition("=")[2]
        not in page + (run.folder / "history.jsonl").read_text()
    )


def test_a_post_needs_the_secret_the_pages_own_origin_and_a_local_host(run):
    for changed in (
        {"Authorization": ""},
        {"Authorization": "Bearer wrong-\xe4"},
        {"Origin": ""},
        {"Origin": "null"},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": "http://other.example", "Host": "other.example"},
    ):
        assert request(run, **changed)[0] == 403, changed
    assert [
        request(run, body=body)[0] for body in ("[", '{"verb": "start", "action": 1}', "x" * 5000)
    ] == [400, 400, 413]
    assert run.times("started") == []
    assert request(run) == (200, "add-app-cpu has started.")
