"""Renders the page of a simulated edge search again, from its stored runs alone."""

import json
from dataclasses import replace
from pathlib import Path

from lab.experiments.load import ExperimentSource
from lab.studies.edge.arguments import parse_search
from lab.studies.edge.in_simulator import read_stored_runs
from lab.studies.edge.page import render_edge_page
from lab.studies.edge.search import resume
from lab.studies.experiment_loader import ExperimentLoader, texts_from_record
from lab.studies.study import PLAN_FILE
from lab.studies.sweep.plan import StudyPlan, parse_variants


def render_stored_search(folder: Path, plan: StudyPlan) -> str:
    """Return the page. A damaged folder raises one of `DAMAGED_RECORD_ERRORS`."""
    record = json.loads((folder / PLAN_FILE).read_bytes())
    texts = texts_from_record(record, parse_variants((), plan.arms))
    stored = {arm: ExperimentSource(plan.experiment, text) for arm, text in texts.items()}
    loader = ExperimentLoader(next(iter(stored.values())), plan.changes, stored)

    # The plan has only the field, because a search can be continued with another range.
    result = json.loads((folder / "edge.json").read_bytes())
    varied = "{field}={from}..{to}".format_map(result["arms"][0])
    spec = parse_search(replace(plan, varied=(varied,)), loader, at_least=None)

    runs = read_stored_runs(folder, spec.field)
    searches = [resume(spec, arm, {}, runs).result for arm in spec.arms]
    return render_edge_page(result["experiment"], plan.changes, searches)
