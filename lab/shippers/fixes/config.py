"""Finds the shipper's config and container in an input as the user wrote it, before the lab adapts anything."""

import copy
from dataclasses import dataclass, field, replace

from lab.logs.deployment import Object, ShipperInput
from lab.logs.formats.settings import Settings
from lab.logs.formats.text import TextFile
from lab.logs.formats.tree import Setting
from lab.logs.inputs import selection
from lab.logs.inputs.container import Container
from lab.logs.inputs.draft import Draft, identity, pod_spec
from lab.logs.inputs.pod import set_variables
from lab.logs.inputs.shapes import WORKLOAD_KINDS
from lab.logs.inputs.shipper import find_shipper
from lab.logs.inputs.variables import ContainerVariables


@dataclass(frozen=True, slots=True)
class ShipperConfig:
    """Holds what a fix looks at.

    Args:
        program: a key of `lab.logs.formats.table.FORMATS`, or `OTHER_PROGRAM`.
        container: the shipper's container, in a copy of the draft whose objects all have a namespace.
        files: the config files that the program reads, with the main file first.
        settings: what they say, with the lab's values for variables that are not set.
        variables: the variables that the program sees, with those of `--set`.
        tree: the merged settings, or None if the lab cannot edit this program's config.
        image: the image that the user deploys. For a config file alone, it is that of `--image`, or empty.
        is_named: whether the input says under which name and in which namespace it is installed. Otherwise the lab has chosen them.
    """

    program: str
    container: Container = field(repr=False)
    files: tuple[TextFile, ...] = field(repr=False)
    settings: Settings = field(repr=False)
    variables: ContainerVariables = field(repr=False)
    tree: Setting | None = field(repr=False)
    image: str
    is_named: bool

    @property
    def root(self) -> Setting:
        """Return the merged settings of a program that has rules."""
        assert self.tree is not None
        return self.tree


def copy_draft(draft: Draft) -> Draft:
    """Return a draft that can be changed without changing this one."""
    lists = {name: copy.deepcopy(getattr(draft, name)) for name in ("objects", "supplied", "substitutions", "left_out", "secrets")}
    return replace(draft, **lists)


def read_config(draft: Draft, source: ShipperInput) -> ShipperConfig:
    """Return the shipper of a draft from `read_input`, which stays unchanged.

    Raises:
        Refused: the lab cannot test this input.
    """
    own = copy_draft(draft)
    selection.remove_generated_objects(own)
    selection.assign_namespaces(own, source.namespace)
    searched = copy_draft(own)  # The search supplies variables and files.
    for workload in (item for item in searched.objects if item["kind"] in WORKLOAD_KINDS and draft.kind != "chart"):
        for spec in pod_spec(workload)["containers"]:
            set_variables(Container(searched, workload, spec), source.set_values)
    found = find_shipper(searched, source, kafka_only=False)
    daemonset: Object = next(item for item in own.objects if identity(item) == identity(found.container.workload))
    spec = next(one for one in pod_spec(daemonset)["containers"] if one["name"] == found.container.spec["name"])
    container, is_config = Container(own, daemonset, spec), draft.kind == "config"
    has_name = not is_config and not (draft.release and draft.release.is_name_guessed)
    image, is_named = source.image if is_config else spec["image"], has_name and container.namespace != f"shipper-{draft.name}"
    return ShipperConfig(found.program, container, found.files, found.settings, found.variables, found.tree, image, is_named)
