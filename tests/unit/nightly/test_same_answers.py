"""A comparison, an output folder, the night, the history and an audit give the same answers for the same records."""

from __future__ import annotations

import json
from datetime import timedelta

import pytest

from pytest_k8sha.audits import nights as audited_nights
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.drills.continuity.period import Period
from pytest_k8sha.nightly.baseline import ClusterBaseline, changes
from pytest_k8sha.results import load
from pytest_k8sha.results.tracking.compare import compare
from pytest_k8sha.results.tracking.open_findings import OpenFindings
from tests.unit.cli.test_problem_commands import failure, finding, k8sha
from tests.unit.history_sample import BUDGET, CART, CODES, DB, START, WEB, checks, night
from tests.unit.nightly.test_history import BLIND, budget, history
from tests.unit.nightly.test_nightly import OUT
from tests.unit.nightly.test_root_cause_nights import restarting
from tests.unit.nightly.test_suggestion_nights import gauge
from tests.unit.results.test_model import result

NO_BUDGET = finding(
    WEB,
    CODES[BUDGET],
    purpose="entry-point",
    object=ObjectRef("Deployment", "web", "shop").as_dict(),
)
"""Its purpose makes it a problem. An audit lists no suggestions."""
FIRST_NIGHT = budget(NO_BUDGET)
ANOTHER_OR_NO_RECORD = {"cluster replaced", "cluster unidentified", "damaged", "not a record"}
"""These have no record of the same cluster that an entrance could compare."""
LATER_NIGHTS = {
    name: write for name, (write, _) in BLIND.items() if name not in ANOTHER_OR_NO_RECORD
}
FIXES = {
    "repaired": lambda store, day: night(store, day, checks()),
    "deleted": lambda store, day: night(store, day, checks(workloads=[CART, DB])),
}


def has_budget_finding(findings):
    return any((each.check, each.subject) == (BUDGET, WEB) for each in findings)


def is_open_by_entrance(store):
    """Says for each entrance whether the budget finding of the first night is open after the last one."""
    models = [load([path]) for path in sorted(store.glob("nights/*/record-prod.jsonl"))]

    baseline = ClusterBaseline()
    folder = OpenFindings()
    for model in models:
        stored = changes(model, baseline, "night").baseline.model_dump_json()
        baseline = ClusterBaseline.model_validate_json(stored)
        folder.update(model)
        folder.save(store)
        folder = OpenFindings.load(store)

    today = (START + timedelta(days=10)).date()
    audit = audited_nights.load([store], Period(START.date(), today), today)

    def findings_of(cases):
        return [entry.finding for case in cases for entry in case.findings.values()]

    return {
        "comparison": not has_budget_finding(compare(models[-1], models[0]).findings_gone),
        "folder": has_budget_finding(e.finding for e in folder.clusters["uid-1"].values()),
        "night": has_budget_finding(baseline.findings),
        "history": has_budget_finding(findings_of(history(store).open)),
        "audit": has_budget_finding(findings_of(audit.problems)),
    }


@pytest.mark.parametrize("name", [*LATER_NIGHTS, *FIXES])
def test_each_entrance_closes_a_finding_only_if_its_subject_was_evaluated_again(name, tmp_path):
    """The answer holds on the following night, and a repair then closes the finding."""
    night(tmp_path, 0, FIRST_NIGHT)

    for day in (1, 2):
        (LATER_NIGHTS | FIXES)[name](tmp_path, day)
        answers = is_open_by_entrance(tmp_path)
        assert answers == dict.fromkeys(answers, name not in FIXES)

    night(tmp_path, 3, checks())
    answers = is_open_by_entrance(tmp_path)
    assert answers == dict.fromkeys(answers, False)


def test_no_entrance_closes_a_finding_of_a_namespace_that_only_an_option_includes(tmp_path):
    night(tmp_path, 0, FIRST_NIGHT, run={"namespaces": ["shop"]})
    night(tmp_path, 1, checks(workloads=[DB]))

    assert all(is_open_by_entrance(tmp_path).values())


def test_a_check_that_the_options_kept_from_running_resolves_nothing(site):
    site.night(failure("APP-ONE-001", finding(WEB, "wrong")))
    site.night(result("not evaluated", "APP-ONE-001", reason_code="needs-write-access"))

    assert gauge("k8sha_open_problems") == 1


def failing(*codes):
    return failure("APP-ONE-001", *(finding(WEB, code) for code in codes))


SEQUENCES = {
    "a root cause": [restarting("shop/web", "shop/api"), restarting("shop/web", "shop/api")],
    "a part recovers": [restarting("shop/web", "shop/api"), restarting("shop/web")],
    "another cause": [failing("missing"), failing("too-strict"), failing("too-strict")],
    "a fix": [failing("missing", "too-strict"), failing("missing")],
}


@pytest.mark.parametrize("name", SEQUENCES)
def test_the_history_counts_what_the_night_counts(site, name):
    """Its headline has the problems of the night's report, and its chart has their parts, as the metrics do."""
    for data in SEQUENCES[name]:
        site.night(data)

        listed = json.loads(k8sha("findings", "--json", f"--record={OUT}"))["problems"]
        assert k8sha("history", "--details").startswith(f"{len(listed)} open problem")

        last_night = json.loads(k8sha("history", "--json"))["nights"][-1]
        assert last_night["open"] == gauge("k8sha_open_problems")
