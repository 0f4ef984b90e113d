"""Finds the certificates and keys that an output's TLS settings name.

A parser picks the three settings with `tls_settings`. `kafka.py` and `http.py` then resolve them
with `tls_files`, so that the lab can supply its own files in their place.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from lab.deployments.formats.reader import Reader
from lab.deployments.formats.settings import TlsFile, TlsRole
from lab.deployments.formats.text import listed, mistake

TlsSettings = dict[TlsRole, Any]
"""These are an output's unexpanded settings, such as {"ca": "${CA_FILE}", "key": None}."""

_TRUST_STORES = (
    "probe",  # With this word, librdkafka searches the usual paths.
    "/etc/ssl/certs",
    "/etc/ssl/certs/",
    "/etc/pki/tls/certs",
    "/etc/pki/tls/certs/",
)
"""These values select the image's trust store, and name no file."""


def tls_settings(settings: Mapping[str, Any], ca: str, certificate: str, key: str) -> TlsSettings:
    """Pick an output's TLS settings, given the names that the program has for them."""
    return {
        "ca": settings.get(ca),
        "certificate": settings.get(certificate),
        "key": settings.get(key),
    }


def tls_files(reader: Reader, paths: TlsSettings, texts: TlsSettings) -> list[TlsFile]:
    """Return an output's certificates and keys.

    `paths` has settings such as `ca_file`, which hold a path, or in some programs PEM text.
    `texts` has settings such as `ca_pem`, which must hold PEM text.
    """
    return [*_files_of_paths(reader, paths), *_files_of_texts(reader, texts)]


def _files_of_paths(reader: Reader, settings: TlsSettings) -> Iterator[TlsFile]:
    for role, raw in settings.items():
        for entry in listed(raw):
            value = reader.value(entry, role="file")
            if "-----BEGIN" in value:
                yield TlsFile(role, str(value))
            elif value and value not in _TRUST_STORES:
                yield TlsFile(role, str(reader.path(value)))


def _files_of_texts(reader: Reader, settings: TlsSettings) -> Iterator[TlsFile]:
    for role, raw in settings.items():
        for entry in listed(raw):
            value = reader.value(entry, role="pem")
            if "-----BEGIN" in value:
                yield TlsFile(role, str(value))
            elif value:
                cause = f"the inline {role} of the output is not PEM text"
                raise mistake(raw, cause, "give PEM text, a variable or a file")
