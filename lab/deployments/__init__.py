"""Turns a user's log shipper into a *deployment*, and installs it with servers to write to.

`load.py` reads a chart, manifests or a config file, with the steps of `inputs` and the parsers of
`formats`. `on_kind.py` installs the result with the servers of `destinations`. `lab.shippers` tests
deployments, and `for_experiment.py` prepares one for a run of an experiment.
"""
