"""Defines and loads experiments, the YAML files that describe a run.

`experiment` has the data model, and `load` turns a file and its `--set` options into that model.
The folders builtin/ and runbooks/ have the files that come with the lab.
"""
