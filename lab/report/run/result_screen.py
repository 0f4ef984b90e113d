"""Puts the result of a run in order for a terminal or a pipe, so that each thing is said once.

The screen begins with the outcome, the reasons if the run did not pass, and the limits. Then come
the summary and the evidence, and last the warnings. With a fix, the comparison with the run without
it takes the place of the headline and of the links. A terminal cuts the evidence to fit.
"""

from dataclasses import dataclass

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.limits import LimitResult
from lab.checkers.verdict import Verdict
from lab.core import screen
from lab.history.history import History
from lab.report.fix_effect import FixEffect, is_told_by_conclusion
from lab.report.fix_terminal import conclusion_paragraphs, cost_lines, link_effect_lines
from lab.report.run import terminal
from lab.report.run.failure import failure_reasons, with_link_title
from lab.report.run.limit_lines import StyledLine, limit_lines
from lab.report.run.outcome import headline
from lab.report.run.sentence import summary_below_headline

NOTE_LINES_MAX = 8
"""The reasons may take this much of the screen, and so may the warnings."""


@dataclass(frozen=True, slots=True)
class ResultScreen:
    """Lays out the result of one run.

    Args:
        effect: the comparison with the run without the fix, if this run had one.
        on_terminal: whether a person reads the output. Otherwise it has the lines for scripts.
        verbose: whether to show all details, however many lines they take.
    """

    history: History
    verdict: Verdict
    effect: FixEffect | None = None
    columns: int = screen.COLUMNS
    on_terminal: bool = False
    verbose: bool = False

    def lines(self, room: int) -> list[StyledLine]:
        """Return the result. A terminal gets `room` lines, unless the limits need more."""
        top = [*self._outcome(), *_plain(self._reasons()), *self._limits()]
        ending = self._ending()

        if self.verbose:
            body = self._wrap(*terminal.detail_lines(self.history, self.verdict)) + self._costs()
        else:
            summary = self._summary()
            evidence = self._brief_evidence()
            if self.on_terminal:
                evidence_room = room - len(top) - len(summary) - len(ending)
                evidence = screen.first_lines(evidence, evidence_room)
            body = summary + evidence
        return top + _plain(body + ending)

    def _outcome(self) -> list[StyledLine]:
        paragraphs = [headline(self.verdict)]
        if self.effect:
            simulated = self.history.is_simulated
            paragraphs = conclusion_paragraphs(self.effect, [self.verdict], simulated=simulated)

        first, *others = paragraphs
        bold: list[StyledLine] = [[(line, "bold")] for line in self._wrap(first, hang=0)]
        return bold + _plain(self._wrap(*others, hang=0))

    def _reasons(self) -> list[str]:
        """Say why the run did not pass, unless a limit's line or a fix's conclusion does."""
        limit_reasons = {
            f"the limit {limit.name} {state}: {limit.reason}"
            for limit in self.verdict.limits
            for state in ("was broken", "is unknown")
        }
        reasons = [
            f"  {with_link_title(reason, self.verdict)}"
            for reason in failure_reasons(self.verdict)
            if reason not in limit_reasons and not (self.effect and is_told_by_conclusion(reason))
        ]
        return self._cut(self._wrap(*reasons))

    def _limits(self) -> list[StyledLine]:
        """Return a line for each limit, and below it the reason unless the limit was kept."""
        limits = self.verdict.limits
        lines = []
        for limit, marked_line in zip(limits, limit_lines(limits, self.columns), strict=True):
            lines += [marked_line] if self.on_terminal else _plain(self._script_lines(limit))
            if limit.status != "kept":
                lines += _plain(self._wrap(f"    {limit.reason}"))
        return lines

    def _script_lines(self, limit: LimitResult) -> list[str]:
        # A script must find the name and the status on one line, however long the name is.
        columns = max(self.columns, len(f"  limit {limit.name}: {limit.status},"))
        return screen.wrap(terminal.limit_line_for_scripts(limit), 2, columns)

    def _summary(self) -> list[str]:
        if self._link_effects() and self.verdict.verdict == "held":
            return []  # The conclusion has said it all.
        summary = summary_below_headline(self.history, self.verdict).text
        return self._wrap(summary, hang=0) if summary else []

    def _brief_evidence(self) -> list[str]:
        clock = IncidentClock.from_history(self.history)
        links = self._link_effects()
        links = links or list(terminal.brief_link_lines(self.verdict, clock, self.columns))
        if self.verdict.expected.limits_only:
            links += self._wrap("  The limits decide the verdict. The links are for information.")

        return [
            *terminal.brief_subject_lines(self.verdict, self.columns),
            "",
            *links,
            *terminal.brief_recovery_lines(self.verdict, clock, self.columns),
            *self._costs(),
        ]

    def _link_effects(self) -> list[str]:
        return link_effect_lines(self.effect, self.verdict, self.columns) if self.effect else []

    def _costs(self) -> list[str]:
        if self.effect is None:
            return []
        simulated = self.history.is_simulated
        costs = cost_lines(
            self.effect, [self.verdict], self.columns, simulated=simulated, verbose=self.verbose
        )
        return ["", *costs]

    def _ending(self) -> list[str]:
        """Return the line for scripts, the warnings, and the reasons of a run that passed."""
        notes = []
        if self.verdict.as_expected:
            notes = [f"  {reason}" for reason in terminal.reasons_besides_fired_links(self.verdict)]
        notes += terminal.warning_lines(self.verdict)

        for_scripts = [] if self.on_terminal else [terminal.verdict_line_for_scripts(self.verdict)]
        return ["", *for_scripts, *self._cut(self._wrap(*notes))]

    def _wrap(self, *texts: str, hang: int = 2) -> list[str]:
        return terminal.wrap_each(texts, self.columns, hang)

    def _cut(self, lines: list[str]) -> list[str]:
        return lines if self.verbose else screen.first_lines(lines, NOTE_LINES_MAX)


def _plain(lines: list[str]) -> list[StyledLine]:
    return [[(line, "")] for line in lines]
