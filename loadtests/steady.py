"""Runs the steady profile, in which users request the app's page at a constant rate.

    python loadtests/steady.py http://HOST:PORT

shared.py lists the environment variables that set the rate and the duration.
"""

from shared import PageUser, run

run("steady", PageUser)
