"""Defines the Consul settings of an experiment: version and gossip encryption."""

from typing import Annotated, Literal

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.traits import NOT_SIMULATED, Traits

ConsulVersion = Literal["1.2.2", "1.2.2-newgossip", "1.2.3", "1.22.3"]
"""1.2.2 is a version from before Target's upgrade to 1.2.3, 1.22.3 a current one; 1.2.2-newgossip is 1.2.2 with only the gossip libraries
of 1.2.3."""

CONNECTION_LIMIT_VERSIONS: frozenset[ConsulVersion] = frozenset({"1.22.3"})
"""Consul limits a client address to 200 connections by default from version 1.6.3 on."""

Encryption = Literal["off", "on", "on-without-verify", "same-key-everywhere"]
"""A run starts with one of these modes. With same-key-everywhere, a remedy that deploys agents with a new key gives them the old key
again."""

DEFAULT_VERSION: ConsulVersion = "1.2.2"


class Consul(Strict):
    """Configures Consul's servers and agents."""

    version: Annotated[ConsulVersion, NOT_SIMULATED] = Field(
        DEFAULT_VERSION, description="version of servers and agents; all but the default are built on first use"
    )
    encryption: Annotated[Encryption, Traits(simulated=False, needs_kind="its keys are stored for the local lab")] = Field(
        "off",
        description="gossip encryption at the start; on-without-verify also accepts unencrypted gossip; "
        "same-key-everywhere is a control, in which redeployed agents keep the old key",
    )
