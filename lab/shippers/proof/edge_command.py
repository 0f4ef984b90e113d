"""Makes the `lab edge` command that tests whether the return of a patched shipper takes nodes down."""

import json
import shlex

from lab.logs.deployment import Deployment, ShipperInput
from lab.logs.inputs.detect import is_plain_chart
from lab.logs.inputs.manifests import shown_path
from lab.shippers.fixes.patches.patch import Patch

_OWN_OPTIONS = {"path", "values", "version", "set_values", "destination"}
"""The other fields of an input have no option in `lab edge`. The values of `--set` are never stored, since they can be secrets."""


def edge_command(source: ShipperInput, deployment: Deployment, patch: Patch) -> str:
    """Return the command for the input once the patch is applied.

    The cascade has only Kafka. A deployment with other outputs therefore gets the command for its program's hardened stock config.
    """
    if not deployment.topics:
        return f"lab edge cascade --shipper {deployment.program}-lossless-daemonset"
    new_files = [file.path for file in patch.files if file.old is None]
    if folder := next((path.parent for path in new_files if path.name == "kustomization.yaml"), None):
        source = source.model_copy(update={"path": shown_path(folder), "values": [], "version": "", "release": ""})
    elif is_plain_chart(source):
        source = source.model_copy(update={"values": [*source.values, *map(shown_path, new_files)]})
    words = ["lab", "edge", "cascade", "--shipper", source.path, *(word for file in source.values for word in ("-f", file))]
    words += ["--version", source.version] if source.version else []
    for name, value in source.model_dump(exclude=_OWN_OPTIONS, exclude_defaults=True).items():
        words += ["--set", f"workload.deployment.{name}={json.dumps(value)}"]
    return deployment.redact(shlex.join(words))
