"""An experiment loads the same however an editor or program saved it, and a refusal names its cause."""

import contextlib
import io
import json
import os
import sys
from collections.abc import Callable
from pathlib import Path

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st
from ruamel.yaml import YAML

from lab.core.errors import Refused
from lab.core.units import parse_duration_s
from lab.experiments.experiment import Experiment
from lab.experiments.load import EXPERIMENTS, ExperimentSource, load_experiment
from lab.experiments.yaml_source import decode_text, parse_fields, to_plain_data
from tests.support.lessons import QUERIES_CASCADE

CASCADE = EXPERIMENTS["cascade"].read_text()


def as_json(text: str, **options: object) -> str:
    return json.dumps(YAML(typ="safe").load(text), **options)  # type: ignore[arg-type]


SAVED: dict[str, Callable[[str], bytes]] = {
    "byte order mark": lambda text: text.encode("utf-8-sig"),
    "UTF-16": lambda text: text.encode("utf-16"),
    "UTF-16, big-endian": lambda text: f"\ufeff{text}".encode("utf-16-be"),
    "Windows line ends": lambda text: text.replace("\n", "\r\n").encode(),
    "old Mac line ends": lambda text: text.replace("\n", "\r").encode(),
    "no last line end": lambda text: text.rstrip("\n").encode(),
    "tabs after the colon": lambda text: text.replace("pods: 10", "pods:\t10\t").encode(),
    "a line with nothing but a tab": lambda text: text.replace("\n\n", "\n\t\n").encode(),
    "copied from a web page": lambda text: text.replace(
        "  pods: 10", "\u00a0\u00a0pods:\u00a010"
    ).encode(),
    "document markers": lambda text: f"---\n{text}\n---\n".encode(),
    "an end marker": lambda text: f"{text}...\n".encode(),
    "quoted numbers": lambda text: (
        text.replace("pods: 10", 'pods: "10"').replace("outage_s: 60", "outage_s: '60'").encode()
    ),
    "whole numbers with a fraction": lambda text: (
        text.replace("pods: 10", "pods: 10.0").replace("links: [0,", "links: ['0',").encode()
    ),
    "capital letters": lambda text: (
        text.replace("verdict: deviated", "verdict: Deviated")
        .replace("pause-broker", "Pause-Broker")
        .encode()
    ),
    "times with units": lambda text: (
        text.replace("outage_s: 60", "outage_s: 60s")
        .replace("recovery_s: 300", "recovery_s: 5m")
        .encode()
    ),
    "an empty list": lambda text: (
        f"{text}\nrunbook:\n  # - action: new-gossip-key\nconsul:\n".encode()
    ),
    "copied with its code fence": lambda text: f"```yaml\n{text}```\n".encode(),
    "JSON": lambda text: as_json(text).encode(),
    "JSON with tabs": lambda text: as_json(text, indent="\t").encode(),
}


@pytest.mark.parametrize("how", SAVED)
def test_an_experiment_loads_the_same_in_every_encoding_and_format(
    how: str, tmp_path: Path
) -> None:
    saved = SAVED[how](CASCADE)
    assert saved != CASCADE.encode()
    (tmp_path / "mine.yaml").write_bytes(saved)
    assert load_experiment(str(tmp_path / "mine.yaml")) == load_experiment("cascade")


def test_a_long_number_keeps_all_its_digits() -> None:
    assert load_experiment("cascade", ["seed=12345678901234567891"]).seed == 12345678901234567891


def test_text_stays_as_it_was_written(tmp_path: Path) -> None:
    file = tmp_path / "mine.yaml"
    for title in ("1.10", "2024-01-15", "yes", "0x1F", "007"):
        file.write_text(
            CASCADE.replace(
                "title: Kafka goes away, comes back, and takes the platform with it",
                f"title: {title}",
            )
        )
        assert load_experiment(str(file)).title == title
    file.write_text(as_json(CASCADE.replace("title: Kafka", "title: 😀 Kafka")))
    assert load_experiment(str(file)).title.startswith("😀 Kafka")


def test_yaml_1_1_booleans_are_accepted_for_on_and_off(tmp_path: Path) -> None:
    (tmp_path / "mine.yaml").write_text(
        f"{Path(QUERIES_CASCADE).read_text()}\nconsul: {{encryption: true}}\nrecovery_ends_early: yes\n"
    )
    found = load_experiment(str(tmp_path / "mine.yaml"))
    assert (found.consul.encryption, found.recovery_ends_early) == ("on", True)


@pytest.mark.parametrize("name", ["UPPER.YAML", "as.json", "no-ending", "two words.yml"])
def test_a_file_is_found_whatever_its_name_ends_in(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path(name).write_text(CASCADE)
    assert load_experiment(name) == load_experiment("cascade")


def test_standard_input_and_a_pipe_hold_an_experiment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(CASCADE.encode())))
    assert load_experiment("-", ["workload.pods=3"]).workload.pods == 3
    reads, writes = os.pipe()
    os.write(writes, CASCADE.encode())
    os.close(writes)
    assert load_experiment(f"/dev/fd/{reads}") == load_experiment("cascade")
    os.close(reads)


@pytest.mark.parametrize(
    ("old", "new", "said", "remedy"),
    [
        (
            "title: Kafka goes",
            "title: Kafka: goes",
            "line 3, column 13: this text needs quotes",
            'write it as title: "Kafka: goes',
        ),
        ("  pods: 10", "\tpods: 10", "the line is indented with a tab", "expand -t 2"),
        (
            "pods: 10",
            "pods: {{ .PODS }}",
            "{{ .PODS }} is a template that was not filled in",
            "replace it by a value",
        ),
        (
            "name: cascade",
            "name: 2024-01-15",
            "name is 2024-01-15; allowed: text that matches ^[a-z]",
            "lab experiments show",
        ),
        (
            "name: cascade",
            "name: kafka_outage",
            "lower-case letters, digits and hyphens",
            "lab experiments show",
        ),
        (
            "seed: 20190115",
            "seed: -1",
            "seed is -1; allowed: a whole number, at least 0",
            "lab experiments show",
        ),
        ("seed: 20190115", f"seed: {'9' * 5000}", "seed is 99999", "lab experiments show"),
        (
            "\nsteady_s: 30",
            "\n  steady_s: 30",
            "the indentation does not match the lines above",
            "same indentation",
        ),
        (
            "\nshape:",
            "\n// see below\nshape:",
            "comments start with #, not with //",
            "replace // by #",
        ),
        ("\nshape:", "\n---\nname: two\nshape:", "it holds 2 documents", "its own file"),
        (
            "workload:\n",
            "workload: 5\nworkloads:\n",
            "workload is 5; allowed: the fields pods, ",
            "lab experiments show",
        ),
    ],
)
def test_what_is_refused_names_its_cause_and_what_to_do(
    tmp_path: Path, old: str, new: str, said: str, remedy: str
) -> None:
    assert old in CASCADE
    (tmp_path / "mine.yaml").write_text(CASCADE.replace(old, new, 1))
    with pytest.raises(Refused) as caught:
        load_experiment(str(tmp_path / "mine.yaml"))
    assert said in caught.value.cause
    assert remedy in caught.value.next_step


def test_a_file_in_an_old_code_page_is_refused_with_its_line(tmp_path: Path) -> None:
    (tmp_path / "mine.yaml").write_bytes(
        CASCADE.replace("title: Kafka", "title: Für Kafka").encode("latin-1")
    )
    with pytest.raises(Refused, match="line 3 is not UTF-8 text"):
        load_experiment(str(tmp_path / "mine.yaml"))


def test_a_folder_and_a_near_name_say_which_file_may_be_meant(tmp_path: Path) -> None:
    (tmp_path / "Mine.YAML").write_text(CASCADE)
    with pytest.raises(Refused, match=r"(?s)it is a folder.*Mine\.YAML"):
        load_experiment(str(tmp_path))
    with pytest.raises(Refused, match=r"did you mean .*Mine\.YAML\?"):
        load_experiment(str(tmp_path / "mine.yaml"))


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("30s", 30), ("5m", 300), ("1h30m", 5400), ("500ms", 0.5), ("1.5h", 5400), ("1h 5m", 3900), ("5 min", 300), ("5M", 300),
        ("30", None), ("", None), ("s", None), ("1:30", None), ("30s5m", None), ("5m30", None), ("-5s", None),
    ],
)  # fmt: skip
def test_durations_accept_units(text: str, found: float | None) -> None:
    assert parse_duration_s(text) == found


SCALARS = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(),
    st.floats(),
    st.text(max_size=12),
    st.sampled_from(["5m", "on", "{{ x }}", "*a"]),
)
NAMES = st.one_of(
    st.sampled_from([*Experiment.model_fields, "pods", "fault", "heal_at_s", "verdict", "links"]),
    st.text(max_size=5),
)
TREES = st.recursive(
    SCALARS,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(NAMES, inner, max_size=4),
    max_leaves=12,
)
WHERE = st.lists(NAMES | st.integers(0, 3).map(str), min_size=1, max_size=3).map(
    ".".join
) | st.text(max_size=8)


def answers(text: str, *changes: str) -> None:
    """Load the text, which must give an experiment or a refusal."""
    with contextlib.suppress(Refused):
        load_experiment(
            ExperimentSource(
                "generated", decode_text(text.encode("utf-8", "surrogatepass"), "read it")
            ),
            changes,
        )


@pytest.mark.slow
@seed(1)
@given(
    text=st.one_of(
        st.text(max_size=40), st.text(alphabet="ab:-?[]{}#&*!|>'\"%@` \n\t0,", max_size=25)
    )
)
@settings(max_examples=40)
def test_parser_never_crashes_on_random_text(text: str) -> None:
    answers(text)
    answers(f"{CASCADE}\nconsul: {text}")


@pytest.mark.slow
@seed(2)
@given(tree=st.dictionaries(NAMES, TREES, max_size=5))
@settings(max_examples=40)
def test_loader_never_crashes_on_random_field_values(tree: dict[str, object]) -> None:
    base = YAML(typ="safe").load(CASCADE)
    answers(json.dumps({**base, **tree}))


@pytest.mark.slow
@seed(3)
@given(place=WHERE, value=SCALARS.map(str) | st.text(max_size=20))
@settings(max_examples=40)
def test_loader_never_crashes_on_random_overrides(place: str, value: str) -> None:
    answers(CASCADE, f"{place}={value}")
    answers(CASCADE, place)


NESTED_ALIASES = "a0: &a0 [x, x, x, x, x, x, x, x, x]\n" + "".join(
    f"a{n}: &a{n} [{f'*a{n - 1}, ' * 8}*a{n - 1}]\n" for n in range(1, 10)
)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (NESTED_ALIASES, "expand to too many"),
        ("faults: &a [*a]", "refer to themselves"),
        ("title: x\n" * 900_000, "more than 200,000 bytes"),
    ],
    ids=["nested aliases", "an alias in itself", "7 MB"],
)
def test_a_file_that_would_take_minutes_to_read_is_refused(tmp_path, text, cause):
    (tmp_path / "mine.yaml").write_text(text)
    with pytest.raises(Refused, match=cause):
        load_experiment(str(tmp_path / "mine.yaml"))


def test_nested_aliases_are_also_refused_in_a_setting():
    with pytest.raises(Refused, match="expand to too many"):
        load_experiment("cascade", [f"workload={NESTED_ALIASES}"])


def test_a_few_aliases_are_expanded():
    assert to_plain_data(parse_fields("a: &a [1, 2]\nb: [*a, *a]", "read"))["b"] == [
        ["1", "2"],
        ["1", "2"],
    ]
