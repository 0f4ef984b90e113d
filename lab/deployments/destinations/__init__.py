"""Runs the *destinations*, the servers to which the shippers of a test write.

`servers.py` describes them for the plan. Each of the subpackages `kafka` and `http_servers` has an
`Installer`, which starts its servers, and a `Destination`, which counts the lines that arrive.
`routes.py` leads the hosts in a shipper's unchanged config to these servers.
"""
