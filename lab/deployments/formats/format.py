"""Defines what the lab knows about a program and its config format.

Each program's module ends with its `Format`. The lab uses the format to recognise the program in
a pod, to find the config files, and to parse them.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from lab.deployments.formats.reader import Reader
from lab.deployments.formats.tree import Setting


@dataclass(frozen=True, slots=True)
class Format:
    """Describes one program and its config format."""

    name: str  # The key in `FORMATS`, such as "fluent-bit"
    title: str  # The name in sentences, such as "Fluent Bit"
    output_example: str  # What an error suggests if the config has no output that can be tested

    # Patterns for the name of the program's image or command, for text that only its configs
    # have, and for a variable such as ${HOST:-localhost}
    program_pattern: re.Pattern[str]
    config_pattern: re.Pattern[str]
    variable_pattern: re.Pattern[str]

    # The parser, which `read_config` calls
    parse: Callable[[Reader, Sequence[str]], Setting | None]

    # How the program finds its config
    default_config: str  # The path that it reads if nothing else names one
    config_options: tuple[str, ...]  # Options that name a file, such as --config
    folder_options: tuple[str, ...] = ()  # Options that name a folder, such as --config-dir
    config_variables: tuple[str, ...] = ()  # Variables that name files, such as VECTOR_CONFIG
    folder_variable: str = ""  # A variable that names folders, such as VECTOR_CONFIG_DIR
    base_folder_options: tuple[str, ...] = ()  # Where a relative path starts, such as --path.config
    working_folder_options: tuple[str, ...] = ()  # Where includes are tried first: --workdir

    # The official image, in which the lab runs a config that comes without manifests
    image: str = ""
    arguments: tuple[str, ...] = ()  # The arguments that make the image read that config
    image_files: tuple[str, ...] = ()  # Patterns of the image's own files, which a config may name

    def read_config(self, paths: Sequence[str], reader: Reader) -> Setting | None:
        """Read a config into the reader's settings, and return its tree if the lab can edit it."""
        tree = self.parse(reader, paths)

        # The parser skips most settings, but the program needs the variables in those too.
        reader.expand_opened_files()
        return tree
