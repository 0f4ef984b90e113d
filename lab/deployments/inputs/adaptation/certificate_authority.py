"""Issues certificates from the lab's own CA, as PEM text.

The CA signs one certificate for the lab's servers and one for the shipper. Keys and certificates
are created on first use, and last for one process.
"""

import datetime
import functools
import ipaddress
from collections.abc import Iterable, Sequence
from typing import Literal

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from lab.deployments.deployment import BrokerCertificate
from lab.deployments.formats.settings import TlsRole

_Owner = Literal["ca", "broker", "client"]  # "broker" stands for the lab's HTTP servers too.
_CA_NAME = "Cascade Lab CA"


def server_certificate(hosts: Iterable[str]) -> BrokerCertificate:
    """Return a certificate and a key for the lab's servers under these names or IP addresses."""
    certificate = _issue("broker", hosts=tuple(dict.fromkeys(hosts)))
    return BrokerCertificate(_issue("ca", hosts=()), certificate, _private_key_pem("broker"))


def client_pem(role: TlsRole) -> str:
    """Return the CA's certificate, or the shipper's certificate or key."""
    if role == "key":
        return _private_key_pem("client")
    if role == "certificate":
        return _issue("client", hosts=())
    return _issue("ca", hosts=())


@functools.cache
def _private_key(owner: _Owner) -> rsa.RSAPrivateKey:  # noqa: ARG001 - It selects the cached key.
    """Return an owner's key. It is an RSA key, because Fluentd's Kafka client reads no other."""
    return rsa.generate_private_key(public_exponent=65537, key_size=2048)


def _private_key_pem(owner: _Owner) -> str:
    pem = _private_key(owner).private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return pem.decode()


@functools.cache
def _issue(owner: _Owner, hosts: Sequence[str]) -> str:
    """Return an owner's certificate for these hosts, signed by the lab's CA, as PEM text."""
    now = datetime.datetime.now(datetime.UTC)
    is_ca = owner == "ca"
    public_key = _private_key(owner).public_key()
    ca_key = _private_key("ca")

    subject = _common_name(_CA_NAME if is_ca else owner)
    issuer_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(ca_key.public_key())
    builder = (
        x509.CertificateBuilder(_common_name(_CA_NAME), subject, public_key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - datetime.timedelta(days=1))  # A node's clock may differ.
        .not_valid_after(now + datetime.timedelta(days=30))
        .add_extension(x509.BasicConstraints(ca=is_ca, path_length=None), critical=True)
        .add_extension(_key_usage(is_ca=is_ca), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(public_key), critical=False)
        .add_extension(issuer_id, critical=False)
    )

    if not is_ca:
        purposes = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
        builder = builder.add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
    if hosts:
        names = [_alternative_name(host) for host in hosts if host.isascii()]  # X.509 needs ASCII.
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)

    certificate = builder.sign(ca_key, hashes.SHA256())
    return certificate.public_bytes(serialization.Encoding.PEM).decode()


def _key_usage(*, is_ca: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        content_commitment=False,
        key_encipherment=not is_ca,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_ca,
        crl_sign=is_ca,
        encipher_only=False,
        decipher_only=False,
    )


def _common_name(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])


def _alternative_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(str(host))
