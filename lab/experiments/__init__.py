"""Defines and loads experiments. The folder builtin/ has those that come with the lab."""
