"""Chooses the reasons that tell why a run did not pass, for the top of its report.

A verdict's reasons also describe each link that fired, even if that was expected. The table of
links has those, so they are left out here.
"""

import re

from lab.checkers.links.link_numbers import is_platform_link
from lab.checkers.verdict import Verdict
from lab.core.formatting import format_links
from lab.experiments.links import FIRST_PLATFORM_LINK

_FIRED_LINK = re.compile(r"link \d+ \(.*?\) fired: |no link fired$")
_UNKNOWN_LINK = re.compile(r"link \d+ \(.*?\) is unknown: ")
_MISSED_LIKE_ANOTHER = re.compile(r"link (\d+) was expected to fire and did not: see link (\d+)")


def failure_reasons(verdict: Verdict) -> list[str]:
    """Return why the run failed or is inconclusive, most important first. A pass has no reasons."""
    if verdict.as_expected:
        return []

    reasons = [reason for reason in verdict.reasons if not _FIRED_LINK.match(reason)]
    reasons = _merge_missed_links(reasons)
    reasons += _unexpected_outcome(verdict, is_explained=bool(reasons))

    # A link that could not be judged is mostly an effect of another reason.
    return sorted(reasons, key=lambda reason: bool(_UNKNOWN_LINK.match(reason)))


def _merge_missed_links(reasons: list[str]) -> list[str]:
    """Replace the reasons that end in "see link 2" by a single one."""
    own_reasons = []
    followers_by_link: dict[str, list[int]] = {}
    for reason in reasons:
        if missed := _MISSED_LIKE_ANOTHER.fullmatch(reason):
            followers_by_link.setdefault(missed[2], []).append(int(missed[1]))
        else:
            own_reasons.append(reason)

    return own_reasons + [
        f"{format_links(followers)} did not fire either, for the same reason as link {link}"
        for link, followers in followers_by_link.items()
    ]


def _unexpected_outcome(verdict: Verdict, *, is_explained: bool) -> list[str]:
    """Return the reason for a platform that did the opposite of what was expected, if it did."""
    if verdict.expected.limits_only or verdict.verdict in (verdict.expected.verdict, "unknown"):
        return []

    fired = [result.link for result in verdict.links if result.status == "fired"]
    failures = [link for link in fired if is_platform_link(link)]
    if failures:
        return [f"{format_links(failures)} fired, although the platform was expected to hold"]
    if verdict.verdict == "held" and not is_explained:
        return [f"no link from {FIRST_PLATFORM_LINK} on fired, so the platform did not fail"]
    return []


def with_link_title(reason: str, verdict: Verdict) -> str:
    """Turn "link 7 was expected" into "link 7 (Vault down) was expected"."""
    for result in verdict.links:
        start = f"link {result.link} was "
        if reason.startswith(start):
            return f"link {result.link} ({result.title}) was {reason.removeprefix(start)}"
    return reason
