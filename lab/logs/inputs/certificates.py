"""Issues the certificates for a shipper that uses TLS, and puts them where its config expects them."""

import datetime
import functools
import ipaddress
import posixpath
import re
from collections.abc import Sequence
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from lab.core.formatting import join_with_and
from lab.logs.deployment import BrokerCertificate
from lab.logs.formats.settings import Settings, TlsFile, TlsRole
from lab.logs.inputs.container import Container
from lab.logs.inputs.variables import LAB_BROKER_HOST

TRUST_STORE = "/etc/ssl/certs/ca-certificates.crt"
"""Go, OpenSSL and librdkafka look here on Debian and Alpine, and wherever SSL_CERT_FILE points."""
FLUENT_BIT_TRUST_STORE = "/etc/ssl/certs/ca-bundle.crt"
"""Fluent Bit's own TLS client reads this file instead, and ignores SSL_CERT_FILE (include/fluent-bit/tls/flb_tls_info.h)."""
_CA_NAME = "Cascade Lab CA"
_LAB_BROKER_NAMES = ("kafka", "kafka.lab", "kafka.lab.svc", LAB_BROKER_HOST)
_DESCRIPTIONS = {
    "ca": "the lab's CA certificate",
    "certificate": "a client certificate from the lab's CA",
    "key": "a client key of the lab",
}


def supply_certificates(container: Container, settings: Settings) -> BrokerCertificate | None:
    """Give the container the lab's certificates, and return the one for the brokers and servers if any of them uses TLS."""
    draft = container.draft
    files = list(dict.fromkeys([*settings.tls_files, *_files_of_other_plugins(container, settings)]))
    roles: dict[str, list[TlsRole]] = {}
    owner = "an output" if settings.http_outputs else "the Kafka output"
    for file in files:
        if file.inline:
            _replace_inline(draft.objects, file)
            draft.substitutions.append(f"The inline PEM text of {owner} is replaced by {_DESCRIPTIONS[file.role]}.")
        else:
            roles.setdefault(file.value, []).append(file.role)
    for path, wanted in roles.items():
        container.provide_file(path, "".join(_client_pem(role) for role in sorted(wanted, key=["certificate", "ca", "key"].index)))
        draft.substitutions.append(f"The file {path} gets {join_with_and([_DESCRIPTIONS[role] for role in wanted])}.")
    if settings.public_ca:
        container.provide_file(TRUST_STORE, _client_pem("ca"))
        if settings.http_outputs:
            container.provide_file(FLUENT_BIT_TRUST_STORE, _client_pem("ca"))
        others = [entry for entry in container.spec.get("env", ()) if entry["name"] != "SSL_CERT_FILE"]
        container.spec["env"] = [*others, {"name": "SSL_CERT_FILE", "value": TRUST_STORE}]
        draft.substitutions.append(f"The lab's CA certificate replaces the image's trust store, as {TRUST_STORE} and SSL_CERT_FILE.")
    hosts = [address.host for output in settings.http_outputs for address in output.addresses if address.tls]
    if not hosts and not any(broker.protocol.endswith("SSL") for broker in settings.brokers):
        return None
    names = tuple(dict.fromkeys([*(broker.host for broker in settings.brokers), *hosts, *settings.server_names, *_LAB_BROKER_NAMES]))
    return BrokerCertificate(_client_pem("ca"), _issue("broker", names), _private_key_pem("broker"))


def _files_of_other_plugins(container: Container, settings: Settings) -> list[TlsFile]:
    """Return the certificates that other plugins need in order to start, and that are missing or come from a Secret."""
    files = []
    for path in sorted({*settings.other_tls_paths} - {file.value for file in settings.tls_files}):
        certainly_missing = container.draft.kind == "config" or not container.may_be_in_image(path)
        found, key = container.find(path), container.keys().get(path)
        if (
            (bool(key and key.kind == "Secret") if found else certainly_missing)
            and "/secrets/kubernetes.io/" not in path
            and path != TRUST_STORE
        ):
            name = "key" if found and "PRIVATE KEY" in found[0].text else posixpath.basename(path).lower()
            files.append(TlsFile("key" if "key" in name else "ca" if re.search(r"\bca\b|root|ca_|cacert", name) else "certificate", path))
    return files


def _replace_inline(tree: Any, file: TlsFile) -> Any:
    """Replace PEM text in all objects. Its lines may be indented or be separated by an escaped line break, which is kept."""
    if isinstance(tree, dict | list):
        for key in list(tree) if isinstance(tree, dict) else range(len(tree)):
            tree[key] = _replace_inline(tree[key], file)
    if not isinstance(tree, str) or "-----BEGIN" not in tree:
        return tree
    old = re.compile(r"(?:\s|\\[nr])+".join(map(re.escape, file.value.replace("\\n", "\n").split())))

    def replacement(match: re.Match[str]) -> str:
        separator = re.search(r"-----((?:\s|\\[nr])+)", match[0])
        return (separator[1] if separator else "\n").join(_client_pem(file.role).splitlines())

    return old.sub(replacement, tree)


def _client_pem(role: TlsRole) -> str:
    return _private_key_pem("client") if role == "key" else _issue("ca" if role == "ca" else "client", ())


@functools.cache
def _private_key(owner: str) -> rsa.RSAPrivateKey:  # noqa: ARG001 - The argument selects the cached key.
    """Return a key that lasts for this process. It is an RSA key because Fluentd's Kafka client reads no other kind."""
    return rsa.generate_private_key(65537, 2048)


def _private_key_pem(owner: str) -> str:
    return (
        _private_key(owner)
        .private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        .decode()
    )


@functools.cache
def _issue(owner: str, names: Sequence[str]) -> str:
    """Return a certificate for `ca`, `broker` or `client`. It is valid from yesterday, because a node's clock may differ."""
    now, is_ca = datetime.datetime.now(datetime.UTC), owner == "ca"
    key, ca_key = _private_key(owner).public_key(), _private_key("ca")
    subject, issuer = (x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)]) for name in (_CA_NAME if is_ca else owner, _CA_NAME))
    builder = (
        x509.CertificateBuilder(issuer, subject, key, x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))
        .not_valid_after(now + datetime.timedelta(days=30))
        .add_extension(x509.BasicConstraints(ca=is_ca, path_length=None), critical=True)
        .add_extension(x509.KeyUsage(True, False, not is_ca, False, False, is_ca, is_ca, False, False), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(ca_key.public_key()), critical=False)
    )
    if not is_ca:
        builder = builder.add_extension(
            x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]), critical=False
        )
    if names:
        builder = builder.add_extension(
            x509.SubjectAlternativeName([_general_name(name) for name in names if name.isascii()]), critical=False
        )
    return builder.sign(ca_key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


def _general_name(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(str(name))
