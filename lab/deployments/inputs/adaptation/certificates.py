"""Puts the lab's certificates where the config of a shipper that uses TLS expects its own.

The lab's servers answer under the names of production's, but do not have their keys. So the lab's
CA replaces the one that the shipper trusts, and signs a new client certificate for it. Each
change is explained to the user with a sentence in `draft.substitutions`.
"""

import posixpath
import re
from typing import Any

from lab.core.formatting import join_with_and
from lab.deployments.deployment import BrokerCertificate
from lab.deployments.formats.settings import Settings, TlsFile, TlsRole
from lab.deployments.inputs.adaptation.certificate_authority import client_pem, server_certificate
from lab.deployments.inputs.objects.container import SERVICE_ACCOUNT_FILES, Container
from lab.deployments.inputs.objects.stand_in_values import LAB_BROKER_HOST

TRUST_STORE = "/etc/ssl/certs/ca-certificates.crt"
"""Go, OpenSSL and librdkafka look here on Debian and Alpine, and wherever SSL_CERT_FILE points."""
FLUENT_BIT_TRUST_STORE = "/etc/ssl/certs/ca-bundle.crt"
"""Fluent Bit's own TLS client reads this file instead, and ignores SSL_CERT_FILE
(include/fluent-bit/tls/flb_tls_info.h)."""

_LAB_BROKER_NAMES = ("kafka", "kafka.lab", "kafka.lab.svc", LAB_BROKER_HOST)
_DESCRIPTION_BY_ROLE = {
    "ca": "the lab's CA certificate",
    "certificate": "a client certificate from the lab's CA",
    "key": "a client key of the lab",
}
_ORDER_IN_FILE = ("certificate", "ca", "key")
_PEM_LINE_BREAK = r"(?:\s|\\[nr])+"
"""In a config, the lines of PEM text may be indented or be separated by an escaped line break."""


def supply_certificates(container: Container, settings: Settings) -> BrokerCertificate | None:
    """Give the container the lab's certificates. Return the servers' one, or None without TLS."""
    _replace_tls_files(container, settings)
    if settings.public_ca:
        _replace_trust_store(container, settings)
    return _certificate_for_servers(settings)


def _replace_tls_files(container: Container, settings: Settings) -> None:
    draft = container.draft
    files = [*settings.tls_files, *_files_of_other_plugins(container, settings)]

    # A file does not know its output, so the sentence can name it only if all are Kafka's.
    output = "an output" if settings.http_outputs else "the Kafka output"

    roles_by_path: dict[str, list[TlsRole]] = {}
    for file in dict.fromkeys(files):
        if file.inline:
            _replace_inline(draft.objects, file)
            draft.substitutions.append(
                f"The inline PEM text of {output} is replaced by {_DESCRIPTION_BY_ROLE[file.role]}."
            )
        else:
            path = file.value
            roles_by_path.setdefault(path, []).append(file.role)  # One file may have several.

    for path, roles in roles_by_path.items():
        pems = [client_pem(role) for role in sorted(roles, key=_ORDER_IN_FILE.index)]
        container.provide_file(path, "".join(pems))

        contents = join_with_and([_DESCRIPTION_BY_ROLE[role] for role in roles])
        draft.substitutions.append(f"The file {path} gets {contents}.")


def _replace_trust_store(container: Container, settings: Settings) -> None:
    """Make a shipper that relies on the public CAs of its image trust the lab's CA."""
    container.provide_file(TRUST_STORE, client_pem("ca"))
    if settings.http_outputs:
        container.provide_file(FLUENT_BIT_TRUST_STORE, client_pem("ca"))

    variable = {"name": "SSL_CERT_FILE", "value": TRUST_STORE}
    container.spec["env"] = [*container.env_without("SSL_CERT_FILE"), variable]
    container.draft.substitutions.append(
        "The lab's CA certificate replaces the image's trust store, "
        f"as {TRUST_STORE} and SSL_CERT_FILE."
    )


def _certificate_for_servers(settings: Settings) -> BrokerCertificate | None:
    """Issue one certificate for all names under which the shipper reaches the lab's servers."""
    tls_hosts = []
    for output in settings.http_outputs:
        tls_hosts += [address.host for address in output.addresses if address.tls]
    has_tls_broker = any(broker.protocol.endswith("SSL") for broker in settings.brokers)
    if not tls_hosts and not has_tls_broker:
        return None

    broker_hosts = [broker.host for broker in settings.brokers]
    hosts = [*broker_hosts, *tls_hosts, *settings.server_names, *_LAB_BROKER_NAMES]
    return server_certificate(hosts)


def _files_of_other_plugins(container: Container, settings: Settings) -> list[TlsFile]:
    """Return the TLS files of plugins besides the outputs, if they are missing or in a Secret."""
    is_bare_config = container.draft.kind == "config"  # It runs in an image that the lab chooses.
    paths_of_outputs = {file.value for file in settings.tls_files}

    files = []
    for path in sorted(set(settings.other_tls_paths) - paths_of_outputs):
        if SERVICE_ACCOUNT_FILES in path or path == TRUST_STORE:
            continue

        if mounted_files := container.find(path):
            source = container.keys_by_path().get(path)
            if source and source.kind == "Secret":
                files.append(TlsFile(_guess_role(path, content=mounted_files[0].text), path))
        elif is_bare_config or not container.may_be_in_image(path):
            files.append(TlsFile(_guess_role(path), path))
    return files


def _guess_role(path: str, content: str = "") -> TlsRole:
    """Tell a file's role by its content or name: `tls.key`, `root-ca.pem` or `client.crt`."""
    name = posixpath.basename(path).lower()
    if "PRIVATE KEY" in content or "key" in name:
        return "key"
    return "ca" if re.search(r"\bca\b|root|ca_|cacert", name) else "certificate"


def _replace_inline(tree: Any, file: TlsFile) -> None:
    """Replace the file's PEM text in all strings below a mapping or a list, in place."""
    entries = tree.items() if isinstance(tree, dict) else enumerate(tree)
    for position, value in entries:
        if isinstance(value, dict | list):
            _replace_inline(value, file)
        elif isinstance(value, str) and "-----BEGIN" in value:
            tree[position] = _with_lab_pem(value, file)


def _with_lab_pem(text: str, file: TlsFile) -> str:
    """Return a text with the lab's PEM in place of the file's.

    The new lines are separated like the old ones. So a PEM in a YAML block keeps its indentation,
    and one in a JSON string keeps its escaped line breaks.
    """

    def replacement(old_pem: re.Match[str]) -> str:
        first_break = re.search(f"-----({_PEM_LINE_BREAK})", old_pem[0])
        line_break = first_break[1] if first_break else "\n"
        return line_break.join(client_pem(file.role).splitlines())

    words = file.value.replace("\\n", "\n").split()
    old_pem_pattern = _PEM_LINE_BREAK.join(map(re.escape, words))
    return re.sub(old_pem_pattern, replacement, text)
