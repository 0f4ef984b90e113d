"""Compares the lab's `for` and `keep_firing_for` with those of Prometheus 2.42 or later."""

import json
import subprocess

import numpy as np
import pytest

from lab.alerts.activations import find_activations

MINUTES = 40


@pytest.mark.needs("promtool")
@pytest.mark.parametrize(("for_s", "keep_s"), [(0, 0), (120, 0), (0, 60), (90, 150)])
def test_random_series_are_pending_and_fire_as_in_prometheus(tmp_path, for_s, keep_s):
    chance = np.random.default_rng(for_s + keep_s)
    values = {f"s{n}": chance.binomial(1, 0.6, MINUTES) for n in range(10)}
    times_s = [60 * minute for minute in range(MINUTES)]

    expected = {at_s: [] for at_s in times_s}
    for name, flags in values.items():
        true_at_s = {at_s for at_s, flag in zip(times_s, flags, strict=True) if flag}
        # One more evaluation ends the activations that last until the end.
        for activation in find_activations([*times_s, 60 * MINUTES], true_at_s, for_s, keep_s):
            for at_s in range(activation.begin_s, activation.end_s, 60):
                is_firing = activation.fired_s is not None and at_s >= activation.fired_s
                state = "firing" if is_firing else "pending"
                labels = f'alertname="A",alertstate="{state}",name="{name}"'
                expected[at_s].append({"labels": f"ALERTS{{{labels}}}", "value": 1})

    rule = {"alert": "A", "expr": "x == 1", "for": f"{for_s}s", "keep_firing_for": f"{keep_s}s"}
    test = {
        "interval": "1m",
        "input_series": [
            {"series": f'x{{name="{name}"}}', "values": " ".join(map(str, flags))}
            for name, flags in values.items()
        ],
        "promql_expr_test": [
            {"expr": "ALERTS", "eval_time": f"{at_s}s", "exp_samples": samples}
            for at_s, samples in expected.items()
        ],
    }
    files = {
        "rules.json": {"groups": [{"name": "g", "rules": [rule]}]},
        "test.json": {"rule_files": ["rules.json"], "tests": [test]},
    }
    for name, content in files.items():
        (tmp_path / name).write_text(json.dumps(content), encoding="utf-8")

    command = ["promtool", "test", "rules", "test.json"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
