"""Finds the certificates and keys that an output's TLS settings name."""

from collections.abc import Mapping
from typing import Any

from lab.logs.formats.reader import Reader, Role
from lab.logs.formats.settings import TlsFile, TlsRole
from lab.logs.formats.text import mistake

TlsSettings = dict[TlsRole, Any]
_TRUST_STORES = ("probe", "/etc/ssl/certs", "/etc/ssl/certs/", "/etc/pki/tls/certs", "/etc/pki/tls/certs/")


def tls_settings(settings: Mapping[str, Any], ca: str, certificate: str, key: str) -> TlsSettings:
    """Return the settings with these three names by their roles."""
    return {"ca": settings.get(ca), "certificate": settings.get(certificate), "key": settings.get(key)}


def tls_files(reader: Reader, paths: TlsSettings, texts: TlsSettings) -> list[TlsFile]:
    """Return the files of an output. A setting in `paths` may also be PEM text, and one in `texts` must be."""
    files = []
    kinds: tuple[tuple[Role, TlsSettings], ...] = (("file", paths), ("pem", texts))
    for kind, settings in kinds:
        for role, raw in settings.items():
            for value in (reader.value(item, kind) for item in (raw if isinstance(raw, list) else [raw])):
                if "-----BEGIN" in value:
                    files.append(TlsFile(role, str(value)))
                elif value and kind == "pem":
                    raise mistake(raw, f"the inline {role} of the output is not PEM text", "give PEM text, a variable or a file")
                elif value and value not in _TRUST_STORES:
                    files.append(TlsFile(role, str(reader.path(value))))
    return files
