"""Finds the fixes that a deployment lacks. Start at `table`, which lists each program's rules.

A *rule* is a function that looks for one cause of lost lines, and yields a `Fix` if the config
has that cause. Rules read the config as a tree of `Setting`, whose methods return lists of edits.
"""
