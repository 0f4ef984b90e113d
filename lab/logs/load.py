"""Loads a log shipper from its chart, its manifests or its config file, as a `Deployment`.

The input is first read into a *draft*, which holds its Kubernetes objects and collects notes for
the user. The steps in `lab.logs.inputs` then find the shipper, read its config, and change the
draft until it can run in the lab. This file calls them in order. None of them needs a cluster.
"""

import hashlib
import ipaddress
from collections.abc import Iterable
from dataclasses import dataclass

from lab.adapters import shell
from lab.adapters.kubeconfig import kubectl as installed_kubectl
from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import (
    OTHER_PROGRAM,
    OWNER_LABEL,
    BrokerAddress,
    BrokerCertificate,
    Deployment,
    Object,
    Output,
    ShipperInput,
    ShipperWorkload,
    redact,
)
from lab.logs.formats.relabeling import relabeling_routes
from lab.logs.formats.settings import OtherOutput, Settings
from lab.logs.http_outputs import check_addresses, separate_http_outputs, shared_address_sentences
from lab.logs.inputs import pod, selection
from lab.logs.inputs.certificates import supply_certificates
from lab.logs.inputs.chart import without_login
from lab.logs.inputs.config_checks import NoOutput
from lab.logs.inputs.container import Container
from lab.logs.inputs.coverage import judge_inputs
from lab.logs.inputs.credentials import credentials_in_tree, inline_credentials, secret_values
from lab.logs.inputs.detect import read_input
from lab.logs.inputs.draft import Draft, containers, pod_spec
from lab.logs.inputs.known_losses import known_losses, unmeasured_costs
from lab.logs.inputs.logs import connect_pod_logs
from lab.logs.inputs.permissions import grant_permissions
from lab.logs.inputs.services import leave_out_stores
from lab.logs.inputs.shapes import WORKLOAD_KINDS
from lab.logs.inputs.shipper import FoundShipper, find_shipper
from lab.logs.inputs.variables import LAB_BROKER_HOST, lab_password
from lab.logs.inputs.wrappers.renderer import FindProgram
from lab.logs.inputs.writer_selection import select_writers
from lab.logs.topics import separate_outputs, shared_topic_sentences, topic_pattern
from lab.logs.writer_pods import DEFAULT_WRITERS, WriterPods


@dataclass(frozen=True, slots=True)
class _Adaptation:
    """Holds the objects after they were adapted to the lab, and what was found on the way.

    `tested`, `untested` and `needed_options` are as in `Deployment`, but not yet redacted.
    """

    objects: tuple[Object, ...]
    certificate: BrokerCertificate | None
    tested: list[str]
    untested: list[str]
    warnings: list[str]
    needed_options: list[str]


def installed_helm() -> str:
    """Return the path of the user's helm."""
    path = shell.which("helm")
    if not path:
        advice = "install it, or render the chart elsewhere and give the manifests"
        raise Refused("find helm", "it is not installed", advice)
    return str(path)


def load_deployment(
    source: ShipperInput,
    *,
    helm: FindProgram = installed_helm,
    kubectl: FindProgram = installed_kubectl,
    writers: WriterPods = DEFAULT_WRITERS,
    kafka_only: bool = False,
) -> Deployment:
    """Read an input, and adapt its objects to the lab.

    Two loads in one process give the same passwords and keys.

    Args:
        source: the user's input. Relative paths start in the current folder.
        helm: returns the path of helm; it is called only for a chart.
        kubectl: returns the path of kubectl; it is called only for a kustomization.
        writers: the pods that write the test's lines, whose logs the shipper must read.
        kafka_only: whether the lab serves no other output, as in an experiment.

    Raises:
        Refused: the input has a mistake, or needs something for which the lab has no stand-in. The
            message has no secret.
    """
    draft = read_input(source, helm, kubectl)
    return adapt_draft(draft, source, writers=writers, kafka_only=kafka_only)


def adapt_draft(
    draft: Draft,
    source: ShipperInput,
    *,
    writers: WriterPods = DEFAULT_WRITERS,
    kafka_only: bool = False,
) -> Deployment:
    """Finish `load_deployment` for an input that has been read. The draft is changed."""
    draft.secrets |= secret_values(draft)
    try:
        selection.remove_generated_objects(draft)
        selection.assign_namespaces(draft, source.namespace)
        _set_variables(draft, source)
        shipper = find_shipper(draft, source, kafka_only=kafka_only)
        adaptation = _adapt_to_lab(draft, shipper, source, writers)
        return _build_deployment(draft, shipper, source, adaptation)
    except Refused as error:
        raise _redacted_refusal(draft, error) from None


def _redacted_refusal(draft: Draft, error: Refused) -> Refused:
    """Return the error without secrets. If an output is missing, add the keys that may be typos."""
    cause = error.cause
    advice = error.next_step
    if isinstance(error, NoOutput) and (hints := draft.unknown_keys()):
        cause = "; ".join([cause, *hints[:3]])
        advice = (
            "if the values should set another output, correct the key in the values; "
            f"otherwise, {advice}"
        )
    return Refused(*(redact(text, draft.secrets) for text in (error.tried, cause, advice)))


def _set_variables(draft: Draft, source: ShipperInput) -> None:
    if draft.kind == "chart":  # Helm has applied --set to its values.
        return

    workloads = [item for item in draft.objects if item["kind"] in WORKLOAD_KINDS]
    for workload in workloads:
        for spec in pod_spec(workload)["containers"]:
            pod.set_variables(Container(draft, workload, spec), source.set_values)

    for entry in source.set_values:
        name = entry.partition("=")[0]
        draft.substitutions.append(f"The variable {name} gets the value from --set.")


def _adapt_to_lab(
    draft: Draft, shipper: FoundShipper, source: ShipperInput, writers: WriterPods
) -> _Adaptation:
    """Change the draft so that its shipper runs in the lab and reads the writers' logs."""
    container = shipper.container
    settings = shipper.settings
    is_config_read = shipper.program != OTHER_PROGRAM
    writers = writers.for_outputs(settings.http_outputs)

    # Lead the outputs to the lab's servers.
    settings.untested += shared_topic_sentences(settings.outputs, settings.lines_by_route)
    _collect_secrets(shipper)
    _stand_in_for_brokers(draft, settings.brokers)
    _stand_in_for_servers(shipper)

    # Make the pod run without the user's cluster.
    _replace_image(shipper, source.image)
    servers = "servers" if settings.http_outputs else "Kafka"
    init_warnings = pod.skip_init_containers(container, source.skip_init_containers, servers)
    selection.keep_objects_of(draft, container.workload)
    pod.replace_foreign_volumes(container)
    reading = connect_pod_logs(container, settings, writers) if is_config_read else []
    shipper.variables.apply()
    certificate = supply_certificates(container, settings)
    pod.supply_missing_objects(container)
    permission_warnings = grant_permissions(container)
    pod.place_on_app_nodes(container)
    objects = selection.installable_objects(draft)

    # Find out which parts of the config the writers' lines will reach.
    inputs = judge_inputs(container, settings.log_paths, reading, writers)
    routes = [settings.pod_rules] if is_config_read else relabeling_routes(shipper.files)
    selected = select_writers(routes, writers)

    warnings = [*inputs.warnings, *selected.warnings, *draft.warnings, *permission_warnings]
    warnings += [*settings.warnings, *init_warnings, *known_losses(shipper)]
    return _Adaptation(
        objects=objects,
        certificate=certificate,
        tested=inputs.tested,
        untested=[*inputs.untested, *selected.untested, *settings.untested],
        warnings=warnings,
        needed_options=[*inputs.options, *selected.options],
    )


def _build_deployment(
    draft: Draft, shipper: FoundShipper, source: ShipperInput, adaptation: _Adaptation
) -> Deployment:
    container = shipper.container
    settings = shipper.settings
    workload = ShipperWorkload(
        kind="DaemonSet",
        namespace=container.namespace,
        name=container.workload["metadata"]["name"],
        container=container.spec["name"],
        selector={OWNER_LABEL: draft.name},
    )
    images = [spec["image"] for spec in (container.spec, *containers(container.pod))]
    topics = list(dict.fromkeys(settings.topics))
    output_warnings = map(_other_output_warning, settings.other_outputs)

    def sentences(texts: Iterable[str]) -> tuple[str, ...]:
        """Return each text once, and without secrets."""
        return tuple(dict.fromkeys(redact(text, draft.secrets) for text in texts))

    return Deployment(
        name=draft.name,
        kind=draft.kind,
        program=shipper.program,
        objects=adaptation.objects,
        workload=workload,
        images=tuple(dict.fromkeys(images)),
        brokers=tuple(dict.fromkeys(settings.brokers)),
        topics=tuple(map(topic_pattern, topics)),
        digest=_digest(draft, source),
        certificate=adaptation.certificate,
        state_paths=pod.state_on_node(container, settings),
        metrics_port=settings.metrics_port,
        flush_s=settings.flush_s,
        filters=sentences(settings.filters),
        samples=settings.samples,
        rate_limit=min(settings.rate_limits, default=None),
        retry_pause_s=settings.retry_pause_s,
        line_age_s_max=None if shipper.program == OTHER_PROGRAM else settings.line_age_s_max,
        outputs=_counted_outputs(settings),
        tested=sentences(adaptation.tested),
        untested=sentences([*adaptation.untested, *unmeasured_costs(shipper)]),
        substitutions=sentences(draft.substitutions),
        left_out=sentences(draft.left_out),
        secrets=frozenset(draft.secrets),
        topic_names=tuple(topic for topic in topics if "*" not in topic),
        discovery_s=settings.discovery_s,
        warnings=sentences([*settings.start_failures, *adaptation.warnings, *output_warnings]),
        config_files=tuple(file.label for file in shipper.files),
        components=tuple(sorted(settings.components)),
        program_title=shipper.title,
        needed_options=tuple(dict.fromkeys(adaptation.needed_options)),
        cannot_start=bool(settings.start_failures),
    )


def _counted_outputs(settings: Settings) -> tuple[Output, ...]:
    """Return the Kafka and HTTP outputs, merged where their lines cannot be told apart."""
    share_lines = settings.outputs_share_lines
    kafka_outputs = separate_outputs(settings.outputs, share_lines=share_lines)
    return kafka_outputs + separate_http_outputs(settings.http_outputs, share_lines=share_lines)


def _replace_image(shipper: FoundShipper, image: str | None) -> None:
    container = shipper.container
    if image:
        note = f"The image {image} replaces {container.spec['image']}."
        container.draft.substitutions.append(note)
        container.spec["image"] = image


def _collect_secrets(shipper: FoundShipper) -> None:
    """Complete the draft's secrets with those that only the shipper's config and pod reveal."""
    draft = shipper.container.draft
    draft.secrets -= shipper.variables.public_values
    draft.secrets |= shipper.variables.replaced_passwords | shipper.settings.secrets
    draft.secrets.add(lab_password())

    for broker in shipper.settings.brokers:
        if broker.login:
            draft.secrets.add(broker.login.password)
    for file in shipper.files:
        draft.secrets.update(inline_credentials(file.text))
    for spec in containers(shipper.container.pod):
        draft.secrets.update(credentials_in_tree(spec.get("env")))


def _stand_in_for_brokers(draft: Draft, brokers: list[BrokerAddress]) -> None:
    """Refuse addresses that cannot lead to the lab's Kafka, and add a note about the others."""
    protocols: dict[tuple[str, int], str] = {}
    for broker in brokers:
        address = f"{broker.host}:{broker.port}"
        if broker.host == "localhost" or _is_loopback(broker.host):
            raise Refused(
                f"use {draft.label}",
                f"its broker {address} is in the shipper's own pod, "
                "so it cannot lead to the lab's Kafka",
                "name the brokers as in production; any other name or IPv4 address works",
            )

        earlier_protocol = protocols.setdefault((broker.host, broker.port), broker.protocol)
        if earlier_protocol != broker.protocol:
            raise Refused(
                f"use {draft.label}",
                f"its outputs use {earlier_protocol} and {broker.protocol} at {address}",
                "give all outputs to one broker the same TLS and SASL settings",
            )

    foreign = [f"{host}:{port}" for host, port in protocols if host != LAB_BROKER_HOST]
    if foreign:
        draft.substitutions.append(
            f"Connections to {join_with_and(foreign)} lead to the lab's Kafka, which is one broker."
        )
    if any(broker.login and broker.login.password != lab_password() for broker in brokers):
        draft.substitutions.append(
            "The lab's Kafka accepts the user and the password that are written in the input."
        )


def _stand_in_for_servers(shipper: FoundShipper) -> None:
    """Check the HTTP and gRPC addresses, drop their Services, and add notes for the user."""
    draft = shipper.container.draft
    settings = shipper.settings
    check_addresses(draft.label, settings.http_outputs, settings.brokers)
    leave_out_stores(shipper.container, settings.http_outputs)
    settings.untested += shared_address_sentences(settings.http_outputs, settings.lines_by_route)

    addresses = [address for output in settings.http_outputs for address in output.addresses]
    endpoints = list(dict.fromkeys(f"{address.host}:{address.port}" for address in addresses))
    if not endpoints:
        return
    draft.substitutions.append(
        f"Connections to {join_with_and(endpoints)} lead to a server of the lab."
    )

    variables = shipper.variables.values(from_secrets=False)
    variables = variables | shipper.variables.values(from_secrets=True)
    for name, value in variables.items():
        if value and name.upper() in ("HTTP_PROXY", "HTTPS_PROXY"):
            settings.warnings.append(
                f"The variable {name} names a proxy that the lab does not run. "
                "If no line arrives, unset it."
            )


def _is_loopback(host: str) -> bool:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return False
    return address.is_loopback or address.is_unspecified


def _other_output_warning(output: OtherOutput) -> str:
    return (
        f"The output {output.title} ({output.title.where}) reaches nothing in the lab "
        f"and its lines are not counted: {output.reason}. "
        "Its retries can fill buffers that it shares with the other outputs; "
        "if lines are lost, test again without it."
    )


def _digest(draft: Draft, source: ShipperInput) -> str:
    """Return a short hash of the input's files and options."""
    options = [*source.set_values, source.namespace, source.program, source.image]
    destinations = map(without_login, source.destination)
    options += filter(None, [source.release, *source.skip_init_containers, *destinations])

    parts = [*draft.content, *(option.encode(errors="replace") for option in options)]
    part_hashes = b"".join(hashlib.sha256(part).digest() for part in parts)
    return hashlib.sha256(part_hashes).hexdigest()[:16]
