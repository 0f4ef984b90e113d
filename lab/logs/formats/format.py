"""Defines what the lab knows about a program and its config format."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from lab.logs.formats.reader import Reader
from lab.logs.formats.tree import Setting


@dataclass(frozen=True, slots=True)
class Format:
    """Describes one program and its config format.

    Args:
        name: its key in `FORMATS`, which is also the name of its stock shipper.
        title: its name in sentences.
        program_pattern: matches the name of its image or command.
        config_pattern: matches text that only its configs have.
        variable_pattern: matches a variable in a config, with the groups `name...` and optionally `default...`.
        config_options: the options that name a config file.
        default_config: the path of the config file if no option names one.
        read: reads the config files at the given paths into the reader's settings, and returns their tree if the lab can edit them.
        output_example: the shortest description of an output, for messages.
        image: the image for a config file that comes alone, if the program has no stock shipper.
        arguments: the arguments for that image.
        image_files: the files that its official image brings along.
        folder_options: the options that name a folder of config files.
        config_variables: the variables that name config files.
        folder_variable: the variable that names folders of config files.
        base_options: the options that name the folder in which a relative config path starts; the first that is given counts.
        working_folder_options: the options that change its working folder, in which it looks first for each file that a config names.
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
        """Read a config as the reader's container would, and return what `read` returns. The reader then has the results."""
        tree = self.read(reader, paths)
        reader.look_up_other_variables()
        return tree
