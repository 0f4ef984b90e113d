"""Tells which inputs of a study, such as manifests, have changed since it stored their digests.

A study must also continue after an update of the lab that leaves its runs as they were. So besides
an equal digest, this module accepts the digests that older versions stored for the same behaviour.
"""

import json
from collections.abc import Collection, Mapping
from pathlib import Path

from lab.experiments.experiment import Experiment
from lab.experiments.inputs import user_file_digests
from lab.studies.inputs import SIMULATOR_CODE

TODAYS_DIGESTS_FILE = Path(__file__).with_name("byte_digests.json")
"""This maps an old digest of one of the lab's files to today's. The old one either included the
comments, or belongs to a load test that was only restructured since."""

# tests/sim/test_released.py checks that today's simulator gives the same events as these older
# ones. If you change its results on purpose, remove their digests.
SIMULATORS_WITH_SAME_RESULTS = ("1b88ee0eff808eff", "61f12f4a493edc99", "21e55d03190bb637")
SIMULATORS_WITHOUT_BALANCER_ERRORS = ("0d7c2cc2e35129ad", "1fda437af4148b2d", "aeca13d6bc6835af")
"""These differ in one point: they let a request succeed although the balancer has no backend."""


def changed_inputs(
    stored: Mapping[str, str], current: Mapping[str, str], experiments: Collection[Experiment]
) -> list[str]:
    """Return the names of the stored inputs that have another content today.

    An input that `current` lacks is unknown, and not changed. For example, the digests of images
    are only available while Docker is running.
    """
    todays_digests: dict[str, str] = json.loads(TODAYS_DIGESTS_FILE.read_bytes())
    user_files_with_comments = user_file_digests(experiments)
    equivalent_simulators = _equivalent_simulators(experiments)

    def is_unchanged(name: str, old_digest: str) -> bool:
        if name == SIMULATOR_CODE and old_digest in equivalent_simulators:
            return True
        if old_digest == user_files_with_comments.get(name):
            return True
        return current[name] == todays_digests.get(old_digest, old_digest)

    known = [name for name in stored if name in current]
    return [name for name in known if not is_unchanged(name, stored[name])]


def _equivalent_simulators(experiments: Collection[Experiment]) -> tuple[str, ...]:
    """Return the digests of the older simulators that judge these experiments like today's."""
    if any(map(_has_slo_on_requests_through_balancer, experiments)):
        return SIMULATORS_WITH_SAME_RESULTS
    return SIMULATORS_WITH_SAME_RESULTS + SIMULATORS_WITHOUT_BALANCER_ERRORS


def _has_slo_on_requests_through_balancer(experiment: Experiment) -> bool:
    if experiment.workload.through != "balancer":
        return False
    return any(limit.definition.origin == "requests" for limit in experiment.limits)
