"""Finds the CA certificates that a shipper trusts, in a config that the lab cannot parse.

The search is by words. A file is a CA if its setting or its name says so, as in
`ca_file = "/tls/a.pem"` or /tls/root.crt. A certificate that is written into a config is one too.
"""

import posixpath
import re
from collections.abc import Iterator, Sequence

from lab.deployments.formats.reader import TLS_PATH
from lab.deployments.formats.settings import TlsFile
from lab.deployments.formats.text import Text, TextFile
from lab.deployments.inputs.objects.container import SERVICE_ACCOUNT_FILES, Container

_CA_WORD = re.compile(r"(?i)(?<![a-z])(?:ca|cacerts?|cafile|root|roots|authorities)(?![a-z])")
_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[\w\s+/=\\]+-----END CERTIFICATE-----")


def find_ca_files(container: Container, lines: Sequence[Text]) -> list[TlsFile]:
    """Return the CAs in a container with these lines of config, each as a path or as PEM text."""
    # A file with a private key is the shipper's own identity, whatever it is called.
    files = [file for file in container.files() if "PRIVATE KEY" not in file.text]

    named_paths = [path for line in lines for path in _ca_paths(line)]
    mounted_paths = [file.path for file in files if _is_named_like_ca(file)]
    paths = list(dict.fromkeys(named_paths + mounted_paths))
    configs = [file for file in files if file.path not in paths]
    inline_pems = [pem for file in configs for pem in _inline_pems(file)]

    # The API server's CA must stay.
    replaceable_paths = [path for path in paths if SERVICE_ACCOUNT_FILES not in path]
    return [TlsFile("ca", path_or_pem) for path_or_pem in replaceable_paths + inline_pems]


def _ca_paths(line: str) -> Iterator[str]:
    """Yield the paths that a line calls a CA, by their file name or by the text before them.

    Of `--ca=/a.pem --cert=/b.pem`, that is /a.pem. A file such as ca-key.pem is no certificate.
    """
    if not _CA_WORD.search(line):
        return

    previous_end = 0
    for match in TLS_PATH.finditer(line):
        path = match.group()
        name = posixpath.basename(path)
        before = line[previous_end : match.start()]
        if "key" not in name and _CA_WORD.search(f"{before} {name}"):
            yield path
        previous_end = match.end()


def _is_named_like_ca(file: TextFile) -> bool:
    has_pem_header = "-----BEGIN" in file.text[:200]  # A short comment may precede it.
    return has_pem_header and bool(_CA_WORD.search(posixpath.basename(file.path)))


def _inline_pems(file: TextFile) -> list[str]:
    """Return the certificates that are embedded in a config. A plain PEM file is no config."""
    if file.text.lstrip().startswith("-----BEGIN"):
        return []
    return _CERTIFICATE.findall(file.text)
