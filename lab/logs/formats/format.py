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
    """Describes one program and its config format.

    Args:
        name: the key in `FORMATS`, and the name of the lab's built-in (stock) shipper, if any.
        title: the program's name in sentences.
        program_pattern: matches the name of the program's image or command.
        config_pattern: matches text that only this program's configs have.
        variable_pattern: matches a variable in a config. The group `name` has the variable's name,
            and `default` its default. Alternatives number their groups, as in `name2`.
        config_options: the options that name a config file.
        default_config: the path of the config file if no option names one.
        read: reads the config files at the given paths into the reader's settings. It returns
            their merged tree, or None if the lab cannot edit this format.
        output_example: the shortest description of an output, for messages.
        image: the image for a config file that comes alone, if there is no stock shipper.
        arguments: the arguments for that image.
        image_files: the files that the official image contains.
        folder_options: the options that name a folder of config files.
        config_variables: the variables that name config files.
        folder_variable: the variable that names folders of config files.
        base_options: the options that name the folder in which a relative config path starts.
            The first one that is given counts.
        working_folder_options: the options that change the working folder, in which the program
            looks first for each file that a config names.
    """

    name: str
    title: str
    program_pattern: re.Pattern[str]
    config_pattern: re.Pattern[str]
    variable_pattern: re.Pattern[str]
    config_options: tuple[str, ...]
    default_config: str
    read: Callable[[Reader, Sequence[str]], Setting | None]
    output_example: str
    image: str = ""
    arguments: tuple[str, ...] = ()
    image_files: tuple[str, ...] = ()
    folder_options: tuple[str, ...] = ()
    config_variables: tuple[str, ...] = ()
    folder_variable: str = ""
    base_options: tuple[str, ...] = ()
    working_folder_options: tuple[str, ...] = ()

    def read_config(self, paths: Sequence[str], reader: Reader) -> Setting | None:
        """Read a config into the reader's settings, and return its tree if the lab can edit it."""
        tree = self.read(reader, paths)
        reader.look_up_other_variables()
        return tree
