"""Finds the CA certificates that a shipper trusts, in a config that the lab cannot parse.

The search is by words. A file is a CA if its setting or its name says so, as in
`ca_file = "/tls/a.pem"` or /tls/root.crt. A certificate that is written into a config is one too.
"""

import posixpath
import re
from collections.abc import Iterator, Sequence

from lab.logs.formats.reader import TLS_PATH
from lab.logs.formats.settings import TlsFile
from lab.logs.formats.text import Text
from lab.logs.inputs.container import SERVICE_ACCOUNT_FILES, Container

_CA_WORD = re.compile(r"(?i)(?<![a-z])(?:ca|cacerts?|cafile|root|roots|authorities)(?![a-z])")
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[\w\s+/=\\]+-----END CERTIFICATE-----")


def find_ca_files(container: Container, lines: Sequence[Text]) -> Iterator[TlsFile]:
    """Yield the CAs that these lines of a config name, or that the container mounts."""
    files = [file for file in container.files() if "PRIVATE KEY" not in file.text]
    paths = [path for line in filter(_CA_WORD.search, lines) for path in _ca_paths(line)]
    for file in files:
        is_pem = "-----BEGIN" in file.text[:200]
        if is_pem and _CA_WORD.search(posixpath.basename(file.path)):
            paths.append(file.path)

    for path in dict.fromkeys(paths):
        if SERVICE_ACCOUNT_FILES not in path:  # The API server's CA must stay.
            yield TlsFile("ca", path)

    for file in files:
        is_config = file.path not in paths and not file.text.lstrip().startswith("-----BEGIN")
        if is_config:
            yield from (TlsFile("ca", pem) for pem in _CERTIFICATE.findall(file.text))


def _ca_paths(line: str) -> Iterator[str]:
    """Yield the paths in a line whose name, or the text since the previous path, says CA."""
    start = 0
    for path in TLS_PATH.finditer(line):
        name = posixpath.basename(path[0])
        before = line[start : path.start()]
        if "key" not in name and _CA_WORD.search(f"{before} {name}"):
            yield path[0]
        start = path.end()
