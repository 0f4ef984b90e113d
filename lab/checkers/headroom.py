"""Warns of nodes whose CPU before the fault was not as the experiment asked, or not as the calibration predicted."""

from collections.abc import Iterator, Mapping

CAP_MULTIPLE_MIN = 1.08
"""App nodes whose cap is a lower multiple of their use can fail without a fault."""

CORE_THROTTLED_SHARE_MAX = 0.2
"""The core node may be throttled in this share of the steady phase's periods. Above it, Vault and Consul can fail before any app node is
starved.
"""

CALIBRATED_USE_FACTOR_MAX = 1.3
"""An app node may use this much more or less than the calibration predicts. On a shared machine, runs differ by about 15 %."""


def calibration_warnings(sizing: Mapping[str, float]) -> Iterator[str]:
    """Yield a warning if the calibration no longer fits the use that the `sizing` measured."""
    used, predicted = sizing.get("app_use_cores"), sizing.get("calibrated_use_cores")
    if used and predicted and max(used / predicted, predicted / used) > CALIBRATED_USE_FACTOR_MAX:
        yield (
            f"an app node used {used:.3f} cores, but the calibration predicts {predicted:.3f}; "
            "if the machine has changed or was busy then, run lab calibrate"
        )


def headroom_warnings(sizing: Mapping[str, float]) -> Iterator[str]:
    """Yield the warnings, given the figures that the `sizing` achieved. Caps that come from a run with a lighter load can be too low."""
    yield from calibration_warnings(sizing)
    if (multiple := sizing.get("achieved_multiple", CAP_MULTIPLE_MIN)) < CAP_MULTIPLE_MIN:
        yield f"the app nodes' cap was only {multiple:.2f} times their use before the fault, so they may have failed without it"
    if (share := sizing.get("core_throttled_share", 0.0)) > CORE_THROTTLED_SHARE_MAX:
        yield f"the core node was CPU-throttled before the fault, in {share:.0%} of the periods, so Consul may have failed without it"
