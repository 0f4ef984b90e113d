"""Reads the config files of log shippers, with one module for each program."""
