"""Defines what the lab knows about a program and its config format.

Each program's module ends with its `Format`. The lab uses the format to recognise the program in
a pod, to find the config files, and to parse them.
"""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from lab.logs.formats.reader import Reader
from lab.logs.formats.tree import Setting


@dataclass(frozen=True, slots=True)
class Format:
    """Describes one program and its config format."""

    name: str  # This is the key in `FORMATS`, such as "fluent-bit".
    title: str  # Sentences use this name, such as "Fluent Bit".
    program_pattern: re.Pattern[str]  # This matches the name of the program's image or command.
    config_pattern: re.Pattern[str]  # This matches text that only this program's configs have.
    variable_pattern: re.Pattern[str]
    """This matches a variable such as ${HOST:-localhost}, with the groups `name` and `default`."""
    read: Callable[[Reader, Sequence[str]], Setting | None]
    """This parses the files at the given paths into the reader's settings. It returns their merged
    tree, or None if the lab cannot edit this format."""
    output_example: str  # An error suggests this if the config has no output that can be tested.

    # How the program finds its config
    default_config: str
    config_options: tuple[str, ...]  # These options name a file, as --config does.
    folder_options: tuple[str, ...] = ()  # These name a folder of files, as --config-dir does.
    config_variables: tuple[str, ...] = ()  # These environment variables name files.
    folder_variable: str = ""  # This one names folders.
    base_folder_options: tuple[
        str, ...
    ] = ()  # A relative config path starts in the first that is given.
    working_folder_options: tuple[str, ...] = ()  # Included files are looked for there first.

    # The program's official image
    image: str = ""  # This runs a config without manifests, unless the lab has a built-in shipper.
    arguments: tuple[str, ...] = ()
    image_files: tuple[str, ...] = ()  # A config may refer to these, because the image has them.

    def read_config(self, paths: Sequence[str], reader: Reader) -> Setting | None:
        """Read a config into the reader's settings, and return its tree if the lab can edit it."""
        tree = self.read(reader, paths)
        reader.look_up_other_variables()
        return tree
