"""Runs the steady profile: page requests at a constant rate over all pods. Start it as `steady.py http://HOST:PORT`."""

from shared import PageUser, run

run("steady", PageUser)
