"""Runs an experiment on an existing cluster, which the user chooses with `--context`.

`plan` checks the cluster, `remote` installs and uninstalls the lab, and `runner` runs an experiment
in between. Unlike on kind, the lab does not cap the CPU of these nodes.
"""
