"""Turns histories and verdicts into self-contained pages, text for the terminal, and exports.

The modules here hold what several outputs share: figures, charts, tables and templates. Each
subpackage makes one kind of output, such as the report of a run (`run`) or a comparison (`diff`).
"""
