"""Tells which inputs of a study, such as manifests, have changed since it stored their digests.

A study must also continue after an update of the lab that leaves its runs as they were. So besides
an equal digest, this module accepts the digests that older versions stored for the same behaviour.
"""

import json
from collections.abc import Collection, Mapping
from pathlib import Path

from lab.experiments.experiment import Experiment
from lab.experiments.inputs import user_file_digests

TODAYS_DIGESTS_FILE = Path(__file__).with_name("byte_digests.json")
"""This maps an old digest of one of the lab's files to today's. The old one either included the
comments, or belongs to a load test that was only restructured since."""


def changed_inputs(
    stored: Mapping[str, str], current: Mapping[str, str], experiments: Collection[Experiment]
) -> list[str]:
    """Return the names of the stored inputs that have another content today.

    An input that `current` lacks is unknown, and not changed. For example, the digests of images
    are only available while Docker is running.
    """
    todays_digests: dict[str, str] = json.loads(TODAYS_DIGESTS_FILE.read_bytes())
    user_files_with_comments = user_file_digests(experiments)

    def is_unchanged(name: str, old_digest: str) -> bool:
        if old_digest == user_files_with_comments.get(name):
            return True
        return current[name] == todays_digests.get(old_digest, old_digest)

    known = [name for name in stored if name in current]
    return [name for name in known if not is_unchanged(name, stored[name])]
