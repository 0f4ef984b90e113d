"""Chooses the sentences of a run's summary, which has at most five.

Each sentence has a rank. The summary takes those with the best ranks, and keeps their order. The
others are the *details*, which the report shows below the overview.
"""

import re
from collections.abc import Sequence
from enum import IntEnum, auto
from typing import NamedTuple

SENTENCES_MAX = 5

_END_OF_SENTENCE = re.compile(r"(?<=\.) (?=[A-Z\d])")


class Rank(IntEnum):
    """Says how much the summary needs a sentence. Of two with the same rank, the earlier wins."""

    ESSENTIAL = auto()  # Without it, the summary would mislead.
    STORY = auto()  # It tells a step of the incident.
    CONTEXT = auto()  # It tells how far the harm went.
    DETAIL = auto()
    ASIDE = auto()  # It would interrupt the story, so it stays out even if there is room.


class Sentence(NamedTuple):
    """Holds one whole sentence."""

    text: str
    rank: Rank


class Summary(NamedTuple):
    """Holds the summary, and a paragraph with any sentences that did not fit."""

    text: str
    details: str


def ranked(text: str, rank: Rank, later_rank: Rank | None = None) -> list[Sentence]:
    """Split a text into its sentences. Those after the first get `later_rank`, if there is one."""
    if not text.strip():
        return []
    first, *later = _END_OF_SENTENCE.split(text.strip())
    return [Sentence(first, rank), *(Sentence(each, later_rank or rank) for each in later)]


def choose_sentences(sentences: Sequence[Sentence]) -> Summary:
    """Divide the sentences between the summary and the details."""
    by_rank = sorted(range(len(sentences)), key=lambda index: sentences[index].rank)
    count = min(SENTENCES_MAX, sum(sentence.rank < Rank.ASIDE for sentence in sentences))

    def in_order(indexes: Sequence[int]) -> str:
        return " ".join(sentences[index].text for index in sorted(indexes))

    return Summary(in_order(by_rank[:count]), in_order(by_rank[count:]))
