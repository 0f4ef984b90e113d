"""Tests scenario files, and which scenarios a request runs."""

from contextlib import suppress
from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pytest

from lab.core.errors import Refused
from lab.deployments.deployment import Output
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.planning.scenario_file import read_scenario_file
from lab.shippers.planning.scenario_selection import select_scenarios
from lab.shippers.scenarios.search import Search
from lab.shippers.scenarios.table import SCENARIOS, arrange_rounds, find_scenarios

RELEASED = (
    "control rolling-update short-lived-pods long-lines oversized-line outage update-in-outage kill-in-outage backlog deleted-pods "
    "topic-recreated"
)
KAFKA = [SimpleNamespace(name="it", outputs=[Output(("logs",))], filters=())]
FILE = "name: mine\nnodes: all\nsteps:\n  - cut-off\n  - {step: write, seconds: 90, lines_per_s: 100}\n  - update-shipper\n"


def read(folder, content, name="steps.yaml"):
    (folder / name).write_bytes(content if isinstance(content, bytes) else content.encode())
    return read_scenario_file(str(folder / name))


def names(**options):
    return [one.name for one in select_scenarios(ShipperRequest.of("it", **options)).to_run(KAFKA)]


def test_released_commands_keep_their_scenarios():
    assert names() == RELEASED.split()
    assert names(quick=True) == ["control", "rolling-update", "update-in-outage", "kill-in-outage"]
    assert set(names(thorough=True)) > set(names())


def test_exploration_runs_no_other_scenario_unless_asked():
    assert (names(explore_minutes=5), names(explore_minutes=5, scenarios="Outage")) == (
        [],
        ["outage"],
    )


def test_limit_on_the_burst_gets_the_control_and_needs_an_outage():
    assert names(scenarios="refused", max_burst=5) == ["control", "refused"]
    with pytest.raises(Refused, match="none of these scenarios has an outage"):
        names(scenarios="long-lines", max_burst=5)


@pytest.mark.parametrize(
    "options",
    [
        {"max_memory": "lots"},
        {"max_disk": 0},
        {"max_burst": 0.5},
        {"explore_minutes": 0},
        {"quick": True, "thorough": True},
    ],
)
def test_option_out_of_range_is_refused(options):
    with pytest.raises(Refused):
        ShipperRequest.of("it", **options)


def test_misspelt_scenario_is_refused_with_the_closest_name():
    with pytest.raises(Refused, match="try: outage"):
        find_scenarios(["outgae"])


def test_scenario_on_all_nodes_and_one_that_deletes_topics_get_their_own_rounds(tmp_path):
    scenarios = [*find_scenarios(["control,topic-recreated,refused,outage"]), read(tmp_path, FILE)]
    rounds = [[one.name for one in each] for each in arrange_rounds(scenarios, 2)]
    assert rounds == [
        ["control", "refused"],
        ["mine-node1", "mine-node2"],
        ["outage"],
        ["topic-recreated"],
    ]


@pytest.mark.parametrize(
    "scenario", [one for one in SCENARIOS if not one.destination_frozen], ids=lambda one: one.name
)
def test_printed_scenario_reads_back_the_same(tmp_path, scenario):
    assert read(tmp_path, scenario.to_yaml()) == replace(scenario, tier="thorough")


@pytest.mark.parametrize(
    "content",
    [
        b"\xef\xbb\xbf" + FILE.replace("\n", "\r\n").encode(),
        FILE.encode("utf-16"),
        FILE.upper(),
        FILE.replace("90", "1m30s").replace("  - cut-off", "  -\n\n  - cut_off"),
        '{"name": "mine", "nodes": "all", "steps": ["cut-off", {"step": "write", "seconds": 90, "lines_per_s": 100}, "update-shipper"]}',
    ],
)
def test_file_may_be_saved_in_any_usual_way(tmp_path, content):
    assert read(tmp_path, content) == read(tmp_path, FILE)


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        ("steps: [kill-shiper]", "did you mean kill-shipper"),
        ("steps: [write, reconnect]", "step 2 ends an outage"),
        ("steps: [write, recreate-topics]", "must be the first"),
        ("nodes: all\nsteps: [recreate-topics]", "only one can delete"),
        ("steps: [{step: write, rate: 5}]", "'rate': it has only seconds, lines_per_s"),
        ("steps: [{step: write, seconds: soon}]", r"step 1 \(write\), field 'seconds'"),
        (
            "steps: [{step: write, seconds: 1800}, {step: write, seconds: 1800}, write]",
            "the limit is 3600 s",
        ),
        ("steps: [{write: 5}]", "step 1 must be a name"),
        ("name: a b; rm\nsteps: [write]", "letters, digits and hyphens"),
        ("step: [write]", "the fields are name"),
        ("", "must have fields"),
        ("#" * 70_000, "more than 64,000 bytes"),
    ],
)
def test_mistake_in_a_file_is_named(tmp_path, content, cause):
    with pytest.raises(Refused, match=cause) as refused:
        read(tmp_path, content)
    assert "experiment" not in str(refused.value)


@pytest.mark.parametrize("name", ["outage.yaml", "control-1.yaml"])
def test_file_cannot_take_the_name_of_another_scenario_or_its_pods(tmp_path, name):
    read(tmp_path, "steps: [write]", name)
    with pytest.raises(Refused, match="another name"):
        names(scenarios=[tmp_path / name])


@pytest.mark.slow
def test_damaged_file_is_read_or_refused(tmp_path):
    draw, accepted = np.random.default_rng(1), 0
    for _ in range(300):
        text = list(FILE)
        for _ in range(draw.integers(1, 4)):
            text[draw.integers(len(text))] = draw.choice(
                ["", "-", ":", " ", "\n", "{", "[", "&a ", "*a ", "!", "9", "\1", "é", "~"]
            )
        with suppress(Refused):
            accepted += bool(read(tmp_path, "".join(text)).steps)
    assert 0 < accepted < 300


def test_seed_decides_the_sequences_and_an_accepted_step_is_not_drawn():
    def drawn(seed, accepted=()):
        return [one.steps for one in Search(seed, 50, accepted).next_round(0)]

    def has_short_lived_pods(sequences):
        return any(step.name == "run-short-lived-pods" for steps in sequences for step in steps)

    assert drawn(1) == drawn(1) != drawn(2)
    assert (
        has_short_lived_pods(drawn(1)),
        has_short_lived_pods(drawn(1, find_scenarios(["short-lived-pods"]))),
    ) == (True, False)
