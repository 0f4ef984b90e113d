"""Reads the config files of log shippers, with one module for each program.

`table.py` lists the programs. Each program's parser gets a `Reader` (`reader.py`), which opens
files and expands variables as the shipper's container would. The parser fills the reader's
`Settings` (`settings.py`), from which `lab.deployments.inputs` plans the test.
"""
