"""Stores and exceptions of earlier releases bring no false news, and hide no true news."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import date, timedelta

import pytest

from pytest_k8sha.core.finding import NOT_APPLICABLE
from pytest_k8sha.nightly.baseline import ClusterBaseline, changes
from pytest_k8sha.nightly.history.cases import Cases
from pytest_k8sha.results import exceptions, load
from pytest_k8sha.results.exceptions.rules import FindingPattern
from pytest_k8sha.results.findings import identify, offenders
from pytest_k8sha.results.problems import problems
from pytest_k8sha.results.tracking.compare import compare
from tests.unit.history_sample import START, finding, night, result
from tests.unit.models.network.test_reachability import BANK, LAB, SHOP, connections, judged
from tests.unit.network_worlds import policy

CACHE, DATABASE = "Deployment shop/cache", "StatefulSet shop/orders"
NOT_ISOLATED = "ingress-not-isolated:every port"
SINCE = "2026-01-05T02:00:00+00:00"


@pytest.fixture
def report(tmp_path):
    """Returns the report of a night with these results. Each call is one night later."""
    days = iter(range(100))
    return lambda *results: load([night(tmp_path, next(days), results)])


def stored(*findings):
    """Returns a baseline with the keys that baba65ff wrote. A finding is its check, subject and cause code."""
    entries = []
    for check, subject, code in findings:
        texts = {"subject": subject, "name": subject, "seen": "seen", "cause": "seen", "code": code}
        id_ = identify(check, "prod", subject, code)
        entries.append(
            {
                "id": id_,
                "check": check,
                "cluster": "prod",
                "severity": "high",
                "since": SINCE,
                **texts,
            }
        )
    return ClusterBaseline.model_validate_json(
        json.dumps({"uid": "uid-1", "night": "old", "findings": entries})
    )


def exception(check, subject, code, **keys):
    """Returns an exception with the keys that baba65ff wrote; 04b5516 wrote ``cause`` in place of the code."""
    terms = {"reason": "known", "owner": "ops", "until": date(2999, 1, 1)}
    return exceptions.Rule(
        check=check, cluster="prod", subject=subject, code=code, **(terms | keys)
    )


def network(*policies, tenants):
    findings = judged(connections(*policies, tenants=tenants)).findings
    return result("TEN-NET-015", *(each.as_dict() for each in findings), suite="tenancy")


def into_shop(findings):
    return [each for each in findings if each.name.endswith("→ tenant shop")]


def history(*models):
    cases = Cases()
    for day, model in enumerate(models):
        cases.add(f"n{day}", START + timedelta(days=day), model)
    return cases


# --- other tenants ----------------------------------------------------------------------------------------------------


def test_ids_do_not_depend_on_the_other_tenants(report):
    """The id of a finding is also its SARIF fingerprint."""
    two = report(network(tenants=(SHOP, BANK)))
    three = report(network(tenants=(SHOP, BANK, LAB)))

    assert {each.id for each in offenders(two)} < {each.id for each in offenders(three)}
    assert {each.id for each in problems(two)} < {each.id for each in problems(three)}


def test_only_the_finding_of_a_further_tenant_is_new(report):
    before = stored(
        ("TEN-NET-015", "tenant bank → tenant shop", NOT_ISOLATED),
        ("TEN-NET-015", "tenant shop → tenant bank", NOT_ISOLATED),
    )

    tonight = changes(report(network(tenants=(SHOP, BANK, LAB))), before, "new")

    assert [each.name for each in tonight.new] == ["other tenants → tenant lab"]
    assert [each.since for each in tonight.unchanged] == [SINCE, SINCE]
    assert (tonight.resolved, len(tonight.baseline.findings)) == ([], 3)


@pytest.mark.parametrize(
    "keys",
    [
        {"code": "", "cause": "open by the written policies: bank/ledger → shop/web, every port (ingress: no policy selects the target)"},  # noqa: E501
        {},
        {"targets": ["shop/web: every port", "shop/worker: every port"]},
        {"subject": "tenant ba* → tenant shop"},
    ],
    ids=["04b5516", "baba65ff", "bfd37659", "a pattern"],
)  # fmt: skip
def test_an_exception_that_lists_the_sources_covers_its_target_only(report, keys):
    rule = exception(
        **{"check": "TEN-NET-015", "subject": "tenant bank → tenant shop", "code": NOT_ISOLATED}
        | keys
    )

    outcome = exceptions.apply(report(network(tenants=(SHOP, BANK, LAB))), [rule])

    assert [each.name for each, _ in outcome.accepted] == ["other tenants → tenant shop"]
    assert outcome.unused == []


def test_a_tenant_that_existed_and_gains_access_is_new(report):
    """The finding keeps its id, but the baseline and the exception say that lab had no access."""
    no_egress = policy("lab", "deny", podSelector={}, policyTypes=["Egress"])
    before = report(network(no_egress, tenants=(SHOP, BANK, LAB)))
    now = report(network(tenants=(SHOP, BANK, LAB)))
    (known,) = into_shop(offenders(before))
    rule = exceptions.rule_for(known, before, until=date(2999, 1, 1), reason="known", owner="ops")

    tonight = changes(now, changes(before, ClusterBaseline(), "first").baseline, "second")

    assert [each.id for each in into_shop(tonight.new)] == [known.id]
    assert tonight.resolved == []
    assert exceptions.apply(before, [rule]).accepted
    assert not exceptions.apply(now, [rule]).accepted


def test_a_further_tenant_that_a_rule_names_is_new(report):
    sources = [{"namespaceSelector": {"matchLabels": {"team": team}}} for team in ("bank", "lab")]
    admits_both = policy("shop", "partners", podSelector={}, ingress=[{"from": sources}])
    earlier = "TEN-NET-015", "tenant bank → tenant shop", "ingress-from-tenant:every port"
    now = report(network(admits_both, tenants=(SHOP, BANK, LAB)))

    assert into_shop(changes(now, stored(earlier), "new").new)
    assert not exceptions.apply(now, [exception(*earlier)]).accepted


def test_a_source_without_a_verdict_keeps_its_finding_open(report):
    """It shared the earlier finding with a source whose access is closed now."""
    before = stored(("TEN-NET-015", "tenants bank, lab → tenant shop", NOT_ISOLATED))
    undecided = finding(
        "tenant lab → tenant shop", "inconclusive", name="other tenants → tenant shop"
    )
    another = finding("tenant shop → tenant lab", "failed", NOT_ISOLATED)

    assert changes(report(result("TEN-NET-015", undecided, another)), before, "new").resolved == []


def test_an_accepted_inconclusive_subject_stays_accepted_with_a_further_tenant(report):
    undecided = finding(
        "tenants bank, lab → tenant shop", "inconclusive", name="other tenants → tenant shop"
    )
    rule = exception("TEN-NET-015", "tenant bank → tenant shop", "inconclusive")

    assert exceptions.apply(report(result("TEN-NET-015", undecided)), [rule]).accepted


def test_access_in_several_namespaces_is_not_new_when_one_remains(report):
    user, code = "developer (ana)", "access-allowed:get secrets"
    earlier = "TEN-ACC-001", f"{user} in several namespaces", code
    now = report(result("TEN-ACC-001", finding(f"{user} in shop", "failed", code)))

    assert changes(now, stored(earlier), "new").new == []
    assert exceptions.apply(now, [exception(*earlier)]).accepted


@pytest.mark.parametrize(
    ("binding", "is_accepted"),
    [("ClusterRoleBinding readers", True), ("RoleBinding shop/r", False)],
)
def test_an_accepted_cluster_role_binding_stays_accepted_with_a_further_tenant(
    report, binding, is_accepted
):
    """With two tenants, its finding named the only other namespace."""
    user, code = "developer (ana)", "access-allowed:get secrets"
    listed = FindingPattern(check="TEN-ACC-001", subject=f"{user} in shop", code=code)
    terms = {"reason": "known", "until": date(2999, 1, 1)}
    rule = exceptions.Rule(problem="excess-permissions", object=binding, findings=[listed], **terms)
    now = report(result("TEN-ACC-001", finding(f"{user} in several namespaces", "failed", code)))

    assert bool(exceptions.apply(now, [rule]).accepted) is is_accepted


@pytest.mark.parametrize(("before", "now", "is_new"), [(0, 1, False), (1, 0, True)])
def test_a_count_is_new_only_if_it_got_worse(report, before, now, is_new):
    service = "Service kube-system/kube-dns"
    tonight = report(result("AVL-DNS-001", finding(service, "failed", f"too-few-ready-pods:{now}")))

    new = changes(
        tonight, stored(("AVL-DNS-001", service, f"too-few-ready-pods:{before}")), "new"
    ).new

    assert bool(new) is is_new


# --- other checks -----------------------------------------------------------------------------------------------------

ONE_REPLICA = result("AVL-WRK-001", finding(CACHE, "failed", "single-replica"))
NO_SPARE = result("AVL-WRK-002", finding(CACHE, "failed", "too-few-replicas"), severity="low")


def test_a_further_check_that_reports_a_known_problem_is_not_news(report):
    """For the nightly run, `--fail-on new` and the history."""
    before, now = report(ONE_REPLICA), report(ONE_REPLICA, NO_SPARE)

    tonight = changes(now, stored(("AVL-WRK-001", CACHE, "single-replica")), "new")

    assert (tonight.new, [each.since for each in tonight.unchanged]) == ([], [SINCE, SINCE])
    assert compare(now, before).findings_new == []
    assert [case.state for case in history(before, now).open.values()] == ["open"]


def test_the_exception_of_a_cause_covers_it_in_a_further_check_until_it_expires(report):
    rule = exception("AVL-WRK-001", CACHE, "single-replica")

    valid = exceptions.apply(report(ONE_REPLICA, NO_SPARE), [rule])
    expired = exceptions.apply(
        report(ONE_REPLICA, NO_SPARE), [rule], today=rule.until + timedelta(days=1)
    )

    assert (len(valid.accepted), valid.problems) == (2, 1)
    assert (expired.accepted, len(expired.expired)) == ([], 2)


@pytest.mark.parametrize(
    ("known", "worse"),
    [
        (("AVL-WRK-002", "too-few-replicas"), ("AVL-WRK-001", "single-replica")),
        (
            ("AVL-SPR-001", "missing-spread-constraint:node"),
            ("AVL-PLC-001", "replicas-colocated:node"),
        ),
        (
            ("AVL-SPR-001", "missing-spread-constraint:node"),
            ("AVL-SPR-001", "missing-spread-constraint:zone"),
        ),
        (("AVL-RUN-001", "pods-not-ready"), ("AVL-PLC-001", "no-ready-replica:node")),
    ],
    ids=[
        "the cause of a symptom",
        "a risk came true",
        "another code of the same check",
        "an outage grew",
    ],
)
def test_a_known_problem_that_got_worse_is_news(report, known, worse):
    checks = dict.fromkeys(check for check, _ in (known, worse))
    results = [
        result(c, *(finding(CACHE, "failed", code) for of, code in (known, worse) if of == c))
        for c in checks
    ]
    now = report(*results)
    earlier = known[0], CACHE, known[1]

    assert [(each.check, each.code) for each in changes(now, stored(earlier), "new").new] == [worse]
    assert len(exceptions.apply(now, [exception(*earlier)]).accepted) == 1


# --- subjects that are no longer judged -------------------------------------------------------------------------------

CONTAINER = f"{DATABASE} container postgres"
NO_PRESTOP = "AVL-WRK-003", CONTAINER, "missing-prestop"
ANOTHER = finding(CACHE)


@pytest.mark.parametrize(
    ("findings", "is_closed"),
    [
        ([finding(CONTAINER, "not evaluated", NOT_APPLICABLE)], True),
        ([finding(DATABASE, "not evaluated", NOT_APPLICABLE), ANOTHER], True),
        (
            [finding(DATABASE, "not evaluated", NOT_APPLICABLE), finding(CACHE, "inconclusive")],
            True,
        ),
        ([finding(CONTAINER, "not evaluated"), ANOTHER], False),
        ([finding(DATABASE, "not evaluated", "scaled-to-zero"), ANOTHER], False),
        (
            [finding(CONTAINER, "inconclusive"), finding(CACHE, "not evaluated", NOT_APPLICABLE)],
            False,
        ),
        (
            [
                finding(CONTAINER, "inconclusive"),
                finding(DATABASE, "not evaluated", NOT_APPLICABLE),
            ],
            False,
        ),
    ],
    ids=[
        "exempt",
        "its workload is",
        "another is unknown",
        "skipped",
        "stopped",
        "unknown",
        "exempt and unknown",
    ],
)
def test_only_a_subject_that_was_read_and_is_exempt_closes(report, findings, is_closed):
    """The nightly run, the comparison and the history agree."""
    before = report(result("AVL-WRK-003", finding(CONTAINER, "failed", "missing-prestop")))
    now = report(result("AVL-WRK-003", *findings))

    tonight = changes(now, stored(NO_PRESTOP), "new")

    assert (bool(tonight.resolved), bool(tonight.baseline.findings)) == (is_closed, not is_closed)
    assert bool(compare(now, before).findings_gone) is is_closed
    assert bool(history(before, now).closed) is is_closed


def test_a_check_that_did_not_run_closes_nothing(report):
    """One that ran and found none of its objects does."""
    nothing_to_check = report(ONE_REPLICA, result("AVL-WRK-003"))
    not_run = report(ONE_REPLICA, result("AVL-WRK-003", unfinished="no plan is specified"))
    not_selected = replace(not_run, results=not_run.results[:1])

    assert changes(nothing_to_check, stored(NO_PRESTOP), "new").resolved
    assert not changes(not_run, stored(NO_PRESTOP), "new").resolved
    assert not changes(not_selected, stored(NO_PRESTOP), "new").resolved


# --- what the cluster reports itself ----------------------------------------------------------------------------------

NOT_RUNNING = "AVL-RUN-001", CACHE, "pods-not-running"


def failures(*findings):
    return [result(check, finding(subject, "failed", code)) for check, subject, code in findings]


@pytest.mark.parametrize(
    ("known", "status"),
    [
        (NOT_RUNNING, ("AVL-RUN-002", CACHE, "unschedulable")),
        (NOT_RUNNING, ("AVL-RUN-002", CACHE, "keeps-restarting")),
        (NOT_RUNNING, ("AVL-RUN-003", CACHE, "pods-not-created")),
        (
            ("RST-JOB-001", "CronJob shop/dump", "job-failed"),
            ("AVL-RUN-002", "CronJob shop/dump", "run-failed"),
        ),
    ],
)
def test_a_status_that_confirms_a_known_outage_is_not_news(report, known, status):
    before = report(*failures(known))
    now = report(*failures(known, status))

    assert changes(now, stored(known), "new").new == []
    assert compare(now, before).findings_new == []
    assert exceptions.apply(now, [exception(*known)]).problems == 1


@pytest.mark.parametrize(
    ("known", "status"),
    [
        (("AVL-STA-006", CACHE, "no-node"), ("AVL-RUN-002", CACHE, "unschedulable")),
        (NOT_RUNNING, ("AVL-RUN-002", CACHE, "deletion-stuck")),
        (NOT_RUNNING, ("AVL-RUN-002", DATABASE, "unschedulable")),
    ],
    ids=["a prediction came true", "another cause", "another object"],
)
def test_a_status_that_says_more_is_news(report, known, status):
    now = report(*failures(known, status))

    assert [each.check for each in changes(now, stored(known), "new").new] == ["AVL-RUN-002"]
    assert len(exceptions.apply(now, [exception(*known)]).accepted) == 1
