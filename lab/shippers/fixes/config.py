"""Finds the shipper's config and container in an input, as the user wrote them.

An input is a Helm chart, some manifests, or a config file alone. Rendering it gives a `Draft`: a
list of Kubernetes objects. For a test, the lab goes on to adapt these objects to its own cluster. A
patch is meant for the user's cluster, so the fixes look at the draft before that step.
"""

from copy import deepcopy
from dataclasses import dataclass, field, replace

from lab.deployments.formats.settings import Settings
from lab.deployments.formats.text import TextFile
from lab.deployments.formats.tree import Setting
from lab.deployments.inputs.adaptation import selection
from lab.deployments.inputs.adaptation.namespaces import assign_namespaces
from lab.deployments.inputs.adaptation.pod import set_variables
from lab.deployments.inputs.discovery.shipper import find_shipper
from lab.deployments.inputs.objects.container import Container
from lab.deployments.inputs.objects.draft import Draft, identity, pod_spec
from lab.deployments.inputs.objects.shapes import WORKLOAD_KINDS
from lab.deployments.inputs.objects.variables import ContainerVariables
from lab.experiments.shipper import ShipperInput


@dataclass(frozen=True, slots=True)
class ShipperConfig:
    """Holds the shipper of one deployment, with all that a fix looks at.

    Args:
        program: a key of `lab.deployments.formats.table.FORMATS`, or `OTHER_PROGRAM`.
        container: the shipper's container, in a copy of the draft whose objects have namespaces.
        files: the config files that the program reads, with the main file first.
        settings: a summary for any program, such as its topics and its folders for state.
        variables: the variables that the program sees, with those of `--set`.
        tree: each setting with its place in the files, from which edits are made. It is None if
            the lab cannot edit this program's config.
        image: the image that the user deploys. A config file alone has that of `--image`, or none.
        is_named: whether the input gives its name and its namespace, so that neither is a guess.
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
        """Return `tree`, for callers that know that the lab can edit this program's config."""
        assert self.tree is not None
        return self.tree


def made_up_namespace(name: str) -> str:
    """Return the namespace that the lab gives a deployment whose input names none."""
    return f"shipper-{name}"


def copy_draft(draft: Draft) -> Draft:
    """Return a draft that can be changed without changing the given one."""
    return replace(
        draft,
        objects=deepcopy(draft.objects),
        supplied=deepcopy(draft.supplied),
        substitutions=deepcopy(draft.substitutions),
        left_out=deepcopy(draft.left_out),
        secrets=deepcopy(draft.secrets),
    )


def read_config(draft: Draft, source: ShipperInput) -> ShipperConfig:
    """Return the shipper of a draft from `read_input`. The draft stays unchanged.

    Raises:
        Refused: the lab cannot test this input.
    """
    namespaced = copy_draft(draft)
    selection.remove_generated_objects(namespaced)
    assign_namespaces(namespaced, source.namespace)

    # `find_shipper` adds missing variables and files to the draft, so it gets a copy of its own.
    scratch = copy_draft(namespaced)
    if draft.kind != "chart":  # For a chart, `--set` gives values, which Helm has already used.
        _set_variables_everywhere(scratch, source)
    shipper = find_shipper(scratch, source, kafka_only=False)  # A fix may be for any destination.
    container = _same_container_in(namespaced, shipper.container)

    is_config_alone = draft.kind == "config"
    is_name_guessed = is_config_alone or (draft.release and draft.release.is_name_guessed)
    is_namespace_guessed = container.namespace == made_up_namespace(draft.name)
    return ShipperConfig(
        program=shipper.program,
        container=container,
        files=shipper.files,
        settings=shipper.settings,
        variables=shipper.variables,
        tree=shipper.tree,
        image=source.image if is_config_alone else container.spec["image"],
        is_named=not (is_name_guessed or is_namespace_guessed),
    )


def _set_variables_everywhere(draft: Draft, source: ShipperInput) -> None:
    """Give the variables of `--set` to each container, since the shipper's is not yet known."""
    for workload in draft.objects:
        if workload["kind"] in WORKLOAD_KINDS:
            for spec in pod_spec(workload)["containers"]:
                set_variables(Container(draft, workload, spec), source.set_values)


def _same_container_in(draft: Draft, container: Container) -> Container:
    wanted = identity(container.workload)
    workload = next(item for item in draft.objects if identity(item) == wanted)
    specs = pod_spec(workload)["containers"]
    spec = next(spec for spec in specs if spec["name"] == container.spec["name"])
    return Container(draft, workload, spec)
