"""Runs small.yaml with a long outage, and with fixed caps that no node reaches: `capped_run.py --out FOLDER`.

The run takes its caps as one with `--fix` does, so it needs no machine with a steady speed.
"""

import sys
from pathlib import Path

from lab.backends.kind import runner
from lab.experiments.load import load_experiment
from lab.history.sizing import CpuCaps, SizingRecord
from lab.live.console import terminal
from tests.cluster.command import SMALL_EXPERIMENT

CHANGES = ("outage_s=900", "shape.capped=true", "shape.pinned=true", "shape.pods_weight=200")
CAPS = CpuCaps(app_cap_cores=1.0, core_cap_cores=2.0, consul_cap_cores=1.5)

if __name__ == "__main__":
    runner.run(
        load_experiment(SMALL_EXPERIMENT, CHANGES),
        Path(sys.argv[-1]),
        "capped_run.py",
        terminal(),
        own_shipper=None,
        sizing_to_follow=SizingRecord(caps=CAPS),
    )
