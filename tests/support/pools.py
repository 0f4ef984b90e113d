"""Builds made-up results of a gossip pool."""

from typing import Any

from lab.checkers.pool import Pool


def pool(calm_after_s: float | None, **more: Any) -> Pool:
    """Return the result of a pool that was watched for 240 s. Figures that `more` does not set are zero or unmeasured."""
    nothing: dict[str, Any] = dict.fromkeys(("phantoms", "phantom_members", "waves", "refuted"), 0)
    unknown: dict[str, Any] = dict.fromkeys(
        name for name in Pool.model_fields if name not in nothing
    )
    seen = {
        "last_kill_at_s": 100,
        "watched_s": 240,
        "calm_after_s": calm_after_s,
        "restless_until_s": calm_after_s,
    }
    return Pool.model_validate({**nothing, **unknown, **seen, **more})
