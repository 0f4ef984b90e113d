"""Builds the attempts of a sweep from verdicts."""

from lab.report.sweep.attempts import Attempt


def one_per_round(verdicts_by_variant):
    """Return attempts of which each is the only one in its round."""
    return {
        values: [
            Attempt(f"round {number}", verdict, round=number)
            for number, verdict in enumerate(verdicts, 1)
        ]
        for values, verdicts in verdicts_by_variant.items()
    }
