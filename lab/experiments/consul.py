"""Defines the `consul` group of an experiment: the version, and the encryption of the gossip.

Each pod has a Consul agent, and the agents track each other's health by gossip. An experiment can
compare versions from before and after Target's upgrade, and choose how that gossip is encrypted.
"""

from typing import Annotated, Literal

from pydantic import Field

from lab.core.strict import Strict
from lab.experiments.traits import NOT_SIMULATED, Traits

ConsulVersion = Literal["1.2.2", "1.2.2-newgossip", "1.2.3", "1.22.3"]
"""The versions that the lab can run.

1.2.2 is from before Target's upgrade to 1.2.3, and 1.22.3 is a current version. 1.2.2-newgossip is
1.2.2 with only the gossip libraries of 1.2.3.
"""

DEFAULT_VERSION: ConsulVersion = "1.2.2"

CONNECTION_LIMIT_VERSIONS: frozenset[ConsulVersion] = frozenset({"1.22.3"})
"""The versions that limit a client address to 200 connections by default, as all do since 1.6.3."""

Encryption = Literal["off", "on", "on-without-verify", "same-key-everywhere"]
"""The encryption with which a run starts.

With same-key-everywhere, the action new-gossip-key gives the new agents the old key.
"""

_NEEDS_LOCAL_KEYS = Traits(simulated=False, needs_kind="its keys are stored for the local lab")


class Consul(Strict):
    """Configures Consul's servers and agents."""

    version: Annotated[ConsulVersion, NOT_SIMULATED] = Field(
        DEFAULT_VERSION,
        description="version of servers and agents; all but the default are built on first use",
    )
    encryption: Annotated[Encryption, _NEEDS_LOCAL_KEYS] = Field(
        "off",
        description="gossip encryption at the start; "
        "on-without-verify also accepts unencrypted gossip; "
        "same-key-everywhere is a control, in which redeployed agents keep the old key",
    )
