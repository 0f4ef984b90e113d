"""Opens the folder of a study, which is a sweep or an edge search.

A study writes its own page while it runs, so reading it needs no judging. If the page of a sweep
or of a simulated edge search is missing, it is rendered again from the stored attempts.
"""

import csv
import json
import os
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from lab.core.errors import Refused
from lab.core.formatting import join_with_and, pluralize
from lab.experiments.experiment import Experiment
from lab.report.sweep.attempts import Attempt, AttemptsByVariant
from lab.report.sweep.page import render_page
from lab.studies.attempts import read_attempts, run_name
from lab.studies.study import DAMAGED_RECORD_ERRORS, PLAN_FILE, PlanRecord, Study
from lab.studies.sweep import results
from lab.studies.sweep.plan import PlannedRun, StudyPlan, parse_variants
from lab.studies.sweep.simulated_attempts import AttemptStore

SWEEP = "sweep"
_PAGE_FILE_BY_KIND = {SWEEP: results.PAGE_FILE, "edge search": "edge.html"}


@dataclass(frozen=True, slots=True)
class StoredStudy:
    """Reads the study in a folder. `kind` names it in messages, such as "edge search"."""

    folder: Path
    kind: str

    @classmethod
    def find(cls, folder: Path) -> Self | None:
        """Return the study in a folder, or None if the folder has none."""
        # `Path.is_file` raises an error for a folder that cannot be read.
        if not os.path.isfile(folder / PLAN_FILE):  # noqa: PTH113
            return None

        return cls(folder, "edge search" if (folder / "edge.json").is_file() else SWEEP)

    @property
    def page_file(self) -> Path:
        return self.folder / _PAGE_FILE_BY_KIND[self.kind]

    def plan(self) -> StudyPlan:
        """Return the arguments of the study's command, or raise `Refused`."""
        try:
            stored = PlanRecord.read(self.folder / PLAN_FILE).arguments
            return StudyPlan(
                stored["experiment"],
                changes=tuple(stored["changes"]),
                varied=tuple(stored["varied"]),
                seed=stored["seed"],
                world=stored["world"],
                arms=tuple(stored["arms"]),
            )
        except (OSError, *DAMAGED_RECORD_ERRORS) as error:
            raise self._cannot_show(f"its {PLAN_FILE} cannot be read: {error}") from error

    def page(self) -> str:
        """Return the study's page.

        Raises:
            Refused: the page is missing, and cannot be rendered again.
        """
        if self.page_file.is_file():
            return self.page_file.read_text(encoding="utf-8", errors="replace")
        if self.kind == "edge search" and self.plan().is_simulated:
            return self._render_simulated_search()
        if self.kind != SWEEP:
            raise self._cannot_show(f"its {self.page_file.name} is missing")
        return self._render_sweep(self._read_sweep())

    def outcome(self) -> str | None:
        """Return the stored result in a sentence, or None if there is none yet or it is damaged."""
        with suppress(OSError, csv.Error, *DAMAGED_RECORD_ERRORS):
            return self._count_verdicts() if self.kind == SWEEP else self._read_edges()
        return None

    def _count_verdicts(self) -> str | None:
        with (self.folder / results.CSV_FILE).open(encoding="utf-8", newline="") as file:
            counts = Counter(row["verdict"] or "unknown" for row in csv.DictReader(file))
        if not counts:
            return None
        verdicts = [f"{count:,} {verdict}" for verdict, count in counts.most_common()]
        return f"{pluralize(counts.total(), 'run')}: {join_with_and(verdicts)}"

    def _read_edges(self) -> str:
        sentences = []
        for arm in json.loads((self.folder / "edge.json").read_bytes())["arms"]:
            first_sentence, _, _ = str(arm["answer"]).removesuffix(".").partition(". ")
            prefix = f"{arm['arm']}: " if arm["arm"] else ""
            sentences.append(f"{prefix}{first_sentence}.")
        return " ".join(sentences)

    def summary_lines(self, columns: int) -> list[str]:
        """Return a sweep's result for one screen. Any other study has it only on its page."""
        if self.kind == SWEEP:
            with suppress(Refused):  # The oldest format does not record the experiments.
                study = self._read_sweep()
                return results.summary_lines(study, self._read_attempts(study), columns)
        return [f"The result of this {self.kind} is on its page."]

    def _read_sweep(self) -> Study:
        plan = self.plan()
        try:
            stored = PlanRecord.read(self.folder / PLAN_FILE).experiments or {}
            experiments = {
                variant: Experiment.model_validate_json(json.dumps(stored[variant.title]))
                for variant in parse_variants(plan.varied, plan.arms)
            }
        except DAMAGED_RECORD_ERRORS as error:
            cause = f"its page is missing, and {PLAN_FILE} has no valid experiments"
            raise self._cannot_show(cause) from error
        return Study("sweep", self.folder, plan, experiments)

    def _read_attempts(self, study: Study) -> AttemptsByVariant:
        def read(run: PlannedRun) -> list[Attempt]:
            if study.plan.is_simulated:
                return AttemptStore(study).read(run)
            return read_attempts(self.folder / run.folder_name, f"round {run.round}", run.round)

        runs = []
        for number in self._round_numbers():
            runs += [PlannedRun(number, variant) for variant in study.experiments]
        return results.attempts_by_variant(study, runs, read)

    def _render_sweep(self, study: Study) -> str:
        plan = study.plan
        return render_page(
            plan.experiment,
            plan.changes,
            plan.variant_columns,
            self._read_attempts(study),
            simulated=plan.is_simulated,
        )

    def _render_simulated_search(self) -> str:
        # This import loads the simulator, which takes seconds.
        from lab.studies.edge.stored import render_stored_search  # noqa: PLC0415

        try:
            return render_stored_search(self.folder, self.plan())
        except DAMAGED_RECORD_ERRORS as error:
            raise self._cannot_show(
                f"its page is missing, and a file is damaged: {error}"
            ) from error

    def _round_numbers(self) -> list[int]:
        """Return the rounds that have begun. The name of a run begins with its round."""
        prefixes = {
            run_name(path).removesuffix(".json").split("-")[0] for path in self.folder.iterdir()
        }
        return sorted(int(prefix) for prefix in prefixes if prefix.isdecimal())

    def _cannot_show(self, cause: str) -> Refused:
        advice = "repeat its command, which keeps the finished runs"
        return Refused(f"show the {self.kind} in {self.folder}", cause, advice)
