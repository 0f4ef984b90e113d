"""Chooses the title of each link for a table that shows several runs."""

from collections.abc import Iterable

from lab.checkers.verdict import Verdict


def link_titles(verdicts: Iterable[Verdict]) -> dict[int, str]:
    """Return the title of each judged link, keyed by its number.

    A title can depend on what a run saw: link 5 is "Gossip poisoned" only if simulated members
    came. So the first run in which a link fired names it.
    """
    titles: dict[int, str] = {}
    titles_when_fired: dict[int, str] = {}
    for verdict in verdicts:
        for link in verdict.links:
            titles.setdefault(link.link, link.title)
            if link.status == "fired":
                titles_when_fired.setdefault(link.link, link.title)
    return titles | titles_when_fired
