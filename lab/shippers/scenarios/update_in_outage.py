"""Gives the shipper a rolling update while it holds lines that Kafka has not taken."""

from lab.shippers.scenarios.rolling_update import update_shippers
from lab.shippers.scenarios.scenario import Scenario

DURATION_S = 50.0
"""A shipper that cannot flush uses its whole grace period, which is 30 s by default."""

UPDATE_IN_OUTAGE = Scenario(
    "update-in-outage", "The shipper gets a rolling update while Kafka is away", update_shippers, DURATION_S, "away", quick=True
)
