"""Loads a chart, a wrapper, manifests, a config file or a stock shipper as a `Deployment`. This needs no cluster."""

import hashlib
import ipaddress

from lab.adapters import shell
from lab.adapters.kubeconfig import kubectl as installed_kubectl
from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import OTHER_PROGRAM, OWNER_LABEL, BrokerAddress, Deployment, ShipperInput, ShipperWorkload, redact
from lab.logs.formats.relabeling import relabeling_routes
from lab.logs.formats.settings import OtherOutput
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


def installed_helm() -> str:
    """Return the path of the user's helm."""
    if found := shell.which("helm"):
        return str(found)
    raise Refused("find helm", "it is not installed", "install it, or render the chart elsewhere and give the manifests")


def load_deployment(
    source: ShipperInput,
    *,
    helm: FindProgram = installed_helm,
    kubectl: FindProgram = installed_kubectl,
    writers: WriterPods = DEFAULT_WRITERS,
    kafka_only: bool = False,
) -> Deployment:
    """Read an input, and adapt its objects to the lab. Two loads in one process give the same passwords and keys.

    Args:
        source: the input. Relative paths start in the current folder.
        helm: returns the path of helm; it is called only for a chart.
        kubectl: returns the path of kubectl; it is called only for a kustomization.
        writers: the pods whose logs it must read.
        kafka_only: whether the lab serves no other output, as in an experiment.

    Raises:
        Refused: the input has a mistake, or needs something for which the lab has no stand-in. The message has no secret.
    """
    return adapt_draft(read_input(source, helm, kubectl), source, writers=writers, kafka_only=kafka_only)


def adapt_draft(draft: Draft, source: ShipperInput, *, writers: WriterPods = DEFAULT_WRITERS, kafka_only: bool = False) -> Deployment:
    """Do the same as `load_deployment` for an input that has been read. This changes the draft."""
    draft.secrets |= secret_values(draft)
    try:
        return _adapt(draft, source, writers, kafka_only=kafka_only)
    except Refused as error:
        hints = draft.unknown_keys() if isinstance(error, NoOutput) else []
        advice = (
            f"if the values should set another output, correct the key in the values; otherwise, {error.next_step}"
            if hints
            else error.next_step
        )
        raise Refused(*(redact(text, draft.secrets) for text in (error.tried, "; ".join([error.cause, *hints[:3]]), advice))) from None


def _set_variables(draft: Draft, source: ShipperInput) -> None:
    if draft.kind == "chart":  # Helm has applied --set to its values.
        return
    for workload in (item for item in draft.objects if item["kind"] in WORKLOAD_KINDS):
        for spec in pod_spec(workload)["containers"]:
            pod.set_variables(Container(draft, workload, spec), source.set_values)
    draft.substitutions += [f"The variable {entry.partition('=')[0]} gets the value from --set." for entry in source.set_values]


def _adapt(draft: Draft, source: ShipperInput, writers: WriterPods, *, kafka_only: bool) -> Deployment:
    selection.remove_generated_objects(draft)
    selection.assign_namespaces(draft, source.namespace)
    _set_variables(draft, source)
    shipper = find_shipper(draft, source, kafka_only=kafka_only)
    container, settings = shipper.container, shipper.settings
    writers = writers.for_outputs(settings.http_outputs)
    settings.untested += shared_topic_sentences(settings.outputs, settings.lines_by_route)
    _collect_secrets(shipper)
    _check_brokers(draft, settings.brokers)
    _stand_in_for_servers(shipper)
    _replace_image(shipper, source.image)
    init_warnings = pod.skip_init_containers(container, source.skip_init_containers, "servers" if settings.http_outputs else "Kafka")
    selection.keep_objects_of(draft, container.workload)
    pod.replace_foreign_volumes(container)
    reading = [] if shipper.program == OTHER_PROGRAM else connect_pod_logs(container, settings, writers)
    shipper.variables.apply()
    certificate = supply_certificates(container, settings)
    pod.supply_missing_objects(container)
    permission_warnings = grant_permissions(container)
    pod.place_on_app_nodes(container)
    objects = selection.installable_objects(draft)
    name = container.workload["metadata"]["name"]
    topics = list(dict.fromkeys(settings.topics))
    inputs = judge_inputs(container, settings.log_paths, reading, writers)
    selected = select_writers(relabeling_routes(shipper.files) if shipper.program == OTHER_PROGRAM else [settings.pod_rules], writers)
    untested = [*inputs.untested, *selected.untested, *settings.untested]
    warnings = [*inputs.warnings, *selected.warnings, *draft.warnings, *permission_warnings, *settings.warnings, *init_warnings]
    warnings += known_losses(shipper)

    def sentences(texts: list[str]) -> tuple[str, ...]:
        return tuple(dict.fromkeys(redact(text, draft.secrets) for text in texts))

    return Deployment(
        name=draft.name,
        kind=draft.kind,
        program=shipper.program,
        objects=objects,
        workload=ShipperWorkload("DaemonSet", container.namespace, name, container.spec["name"], {OWNER_LABEL: draft.name}),
        images=tuple(dict.fromkeys(spec["image"] for spec in [container.spec, *containers(container.pod)])),
        brokers=tuple(dict.fromkeys(settings.brokers)),
        topics=tuple(map(topic_pattern, topics)),
        digest=_digest(draft, source),
        certificate=certificate,
        state_paths=pod.state_on_node(container, settings),
        metrics_port=settings.metrics_port,
        flush_s=settings.flush_s,
        filters=sentences(settings.filters),
        samples=settings.samples,
        rate_limit=min(settings.rate_limits, default=None),
        retry_pause_s=settings.retry_pause_s,
        line_age_s_max=None if shipper.program == OTHER_PROGRAM else settings.line_age_s_max,
        outputs=(
            *separate_outputs(settings.outputs, share_lines=settings.outputs_share_lines),
            *separate_http_outputs(settings.http_outputs, share_lines=settings.outputs_share_lines),
        ),
        tested=sentences(inputs.tested),
        untested=sentences([*untested, *unmeasured_costs(shipper)]),
        substitutions=sentences(draft.substitutions),
        left_out=sentences(draft.left_out),
        secrets=frozenset(draft.secrets),
        topic_names=tuple(topic for topic in topics if "*" not in topic),
        discovery_s=settings.discovery_s,
        warnings=sentences([*settings.start_failures, *warnings, *map(_other_output_warning, settings.other_outputs)]),
        config_files=tuple(file.label for file in shipper.files),
        components=tuple(sorted(settings.components)),
        program_title=shipper.title,
        needed_options=tuple(dict.fromkeys([*inputs.options, *selected.options])),
        cannot_start=bool(settings.start_failures),
    )


def _replace_image(shipper: FoundShipper, image: str | None) -> None:
    container = shipper.container
    if image:
        container.draft.substitutions.append(f"The image {image} replaces {container.spec['image']}.")
        container.spec["image"] = image


def _collect_secrets(shipper: FoundShipper) -> None:
    draft = shipper.container.draft
    draft.secrets -= shipper.variables.public_values
    draft.secrets |= shipper.variables.replaced_passwords | shipper.settings.secrets
    draft.secrets |= {lab_password(), *(broker.login.password for broker in shipper.settings.brokers if broker.login)}
    draft.secrets |= {value for file in shipper.files for value in inline_credentials(file.text)}
    draft.secrets |= {value for spec in containers(shipper.container.pod) for value in credentials_in_tree(spec.get("env"))}


def _check_brokers(draft: Draft, brokers: list[BrokerAddress]) -> None:
    """Refuse addresses that cannot lead to the lab's Kafka, and say that the others do."""
    protocols: dict[tuple[str, int], str] = {}
    for broker in brokers:
        if broker.host == "localhost" or _is_loopback(broker.host):
            cause = f"its broker {broker.host}:{broker.port} is in the shipper's own pod, so it cannot lead to the lab's Kafka"
            raise Refused(f"use {draft.label}", cause, "name the brokers as in production; any other name or IPv4 address works")
        if protocols.setdefault((broker.host, broker.port), broker.protocol) != broker.protocol:
            cause = f"its outputs use {protocols[broker.host, broker.port]} and {broker.protocol} at {broker.host}:{broker.port}"
            raise Refused(f"use {draft.label}", cause, "give all outputs to one broker the same TLS and SASL settings")
    if foreign := [f"{host}:{port}" for host, port in protocols if host != LAB_BROKER_HOST]:
        draft.substitutions.append(f"Connections to {join_with_and(foreign)} lead to the lab's Kafka, which is one broker.")
    if any(broker.login and broker.login.password != lab_password() for broker in brokers):
        draft.substitutions.append("The lab's Kafka accepts the user and the password that are written in the input.")


def _stand_in_for_servers(shipper: FoundShipper) -> None:
    """Check the addresses of the HTTP and gRPC outputs, and say that they lead to the lab's servers."""
    draft, settings = shipper.container.draft, shipper.settings
    check_addresses(draft.label, settings.http_outputs, settings.brokers)
    leave_out_stores(shipper.container, settings.http_outputs)
    settings.untested += shared_address_sentences(settings.http_outputs, settings.lines_by_route)
    if places := list(dict.fromkeys(f"{one.host}:{one.port}" for output in settings.http_outputs for one in output.addresses)):
        draft.substitutions.append(f"Connections to {join_with_and(places)} lead to a server of the lab.")
        for name, value in (shipper.variables.values(from_secrets=False) | shipper.variables.values(from_secrets=True)).items():
            if value and name.upper() in ("HTTP_PROXY", "HTTPS_PROXY"):
                settings.warnings.append(f"The variable {name} names a proxy that the lab does not run. If no line arrives, unset it.")


def _is_loopback(host: str) -> bool:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return False
    return address.is_loopback or address.is_unspecified


def _other_output_warning(output: OtherOutput) -> str:
    return (
        f"The output {output.title} ({output.title.where}) reaches nothing in the lab and its lines are not counted: {output.reason}. "
        "Its retries can fill buffers that it shares with the other outputs; if lines are lost, test again without it."
    )


def _digest(draft: Draft, source: ShipperInput) -> str:
    options = [*source.set_values, source.namespace, source.program, source.image]
    options += filter(None, [source.release, *source.skip_init_containers, *map(without_login, source.destination)])
    parts = [*draft.content, *(option.encode(errors="replace") for option in options)]
    return hashlib.sha256(b"".join(hashlib.sha256(part).digest() for part in parts)).hexdigest()[:16]
