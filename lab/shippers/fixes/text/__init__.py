"""Parses and edits YAML and Fluent Bit's classic syntax in place.

A patch for a team's files must keep their comments, order and line ends. The editors therefore
splice the text, and never dump a parsed tree. Start at `config_text` or `yaml_text`.
"""
