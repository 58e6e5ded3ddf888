"""The to-do list starts with what stops the most, and folds the minor problems of add-ons."""

from __future__ import annotations

import re
from dataclasses import replace
from datetime import date

import pytest

from pytest_k8sha.core.text_subjects import parse_ref
from pytest_k8sha.results.exceptions import Rule, apply
from pytest_k8sha.results.model import ClusterView, ReportModel
from pytest_k8sha.results.ownership.selection import Selection
from pytest_k8sha.results.problems import Consequence, problem_lookup, problems, todo_list
from pytest_k8sha.results.problems.titles import title
from pytest_k8sha.results.terminal.overview import Overview
from tests.unit.results.test_problems import failed, finding

TEAMS = {"shop": "shop", "monitoring": "platform", "ingress": "platform"}
DATABASE, INGRESS, GRAFANA = (
    "StatefulSet shop/db",
    "Deployment ingress/nginx",
    "Deployment monitoring/grafana",
)


def of(subject, code, purpose=None, **fields):
    kind, namespace, name = re.split("[ /]", subject)
    ref = {"kind": kind, "namespace": namespace, "name": name}
    return finding(subject, code, object=ref, purpose=purpose, team=TEAMS[namespace], **fields)


def single(*findings):
    return failed("AVL-WRK-001", *findings)


def model_of(*results):
    return ReportModel(
        list(results), [ClusterView("prod", list(results), {"teams": TEAMS})], [], []
    )


def listed(*results):
    return {
        entry.id: [p.object for p in entry.problems]
        for entry in todo_list(problems(model_of(*results)))
    }


def test_dns_entry_points_and_databases_come_after_exposures_and_before_other_outages():
    entries = listed(
        single(
            of("Deployment shop/web", "single-replica"),
            of(DATABASE, "single-replica", "database"),
            of(INGRESS, "single-replica", "entry-point"),
        ),
        failed("AVL-WRK-003", of(DATABASE, "missing-prestop", "database"), severity="medium"),
        failed("TEN-POD-006", finding("Namespace shop")),
        failed("AVL-DNS-001", finding("Service kube-system/kube-dns", "too-few-ready-pods:1")),
    )
    assert list(entries) == [
        "no-pod-security",
        "single-dns-pod",
        "single-replica.node-drain",
        "single-replica.keeps-data",
        "no-graceful-shutdown",
    ]


@pytest.mark.parametrize(("code", "count"), [("volume-topology", 1), ("node-affinity", 2)])
def test_a_single_replica_and_its_zonal_volume_are_one_problem_with_the_same_id(code, count):
    alone = single(of(DATABASE, "single-replica"))
    found = problems(model_of(alone, failed("AVL-WIF-001", of(DATABASE, code))))
    assert len(found) == count
    assert problems(model_of(alone))[0].id in {problem.id for problem in found}


def test_only_minor_problems_of_an_add_on_are_folded():
    results = [
        single(of(GRAFANA, "single-replica"), of("StatefulSet monitoring/loki", "single-replica")),
        failed("AVL-WIF-001", of("StatefulSet monitoring/loki", "volume-topology")),
        failed(
            "AVL-PRB-001",
            of(GRAFANA, "missing-probe"),
            of(DATABASE, "missing-probe"),
            severity="medium",
        ),
        failed("AVL-PDB-002", of(INGRESS, "blocks-eviction")),
    ]
    assert listed(*results) == {
        "single-replica": ["StatefulSet monitoring/loki"],
        "blocks-drain": [INGRESS],
        "missing-probes": [DATABASE],
        "add-on.monitoring": [GRAFANA, GRAFANA],
    }
    selected = model_of(*results)
    selected.selection = Selection.of([], ["monitoring"])
    assert not any(problem.add_on for problem in problems(selected))


def test_the_id_of_an_entry_selects_its_problems():
    found = problems(
        model_of(
            single(
                *(
                    of(name, "single-replica", "database")
                    for name in (DATABASE, "StatefulSet shop/queue")
                )
            ),
            failed("AVL-WIF-001", of(DATABASE, "volume-topology")),
            failed("AVL-PRB-001", of(GRAFANA, "missing-probe"), severity="medium"),
        )
    )
    entries = todo_list(found)
    assert len(entries) == 3
    for entry in entries:
        assert problem_lookup.matching(entry.id, found) == list(entry.problems)


def test_an_entry_has_no_remedy_that_is_wrong_for_a_member():
    findings = [of(f"Deployment shop/{name}", "other", remedy=f"remedy of {name}") for name in "ab"]
    model = model_of(failed("AVL-WRK-005", *findings, remedy="the remedy of the check"))
    (entry,) = todo_list(problems(model))
    assert entry.remedy == ""
    assert "    fix for Deployment shop/a: remedy of a" in Overview(model).details()


@pytest.mark.parametrize("rows", [12, 20, 45])
def test_each_problem_is_listed_or_counted(rows):
    urgent = [failed(f"APP-OUT-{number:03}", of(DATABASE, "")) for number in range(14)]
    minor = failed(
        "AVL-PRB-001",
        of(GRAFANA, "missing-probe"),
        of(DATABASE, "missing-probe"),
        severity="medium",
    )
    lines = Overview(model_of(*urgent, minor)).lines(rows)
    shown = sum(bool(re.match(r"[ 1]\d\. ", line)) for line in lines)
    (footer,) = [line for line in lines if ": k8sha findings;" in line]
    assert 1 <= shown <= 10
    assert list(map(int, re.findall(r"\d+ ", footer))) == [14 - shown, 2]


def test_a_rehearsal_that_could_not_start_has_its_own_line():
    other = failed("AVL-API-001", verdict="inconclusive", reason="no route")
    copy = failed("AVL-WIF-001", verdict="inconclusive", reason="etcd is not installed")
    text = "\n".join(Overview(model_of(other, copy)).lines())
    assert "no route" in text
    assert "etcd is not installed" in text


@pytest.mark.parametrize(
    ("results", "place"),
    [
        (
            [
                ("AVL-PLC-001", "replicas-colocated:zone"),
                ("AVL-PLC-002", "no-replica-remains:zone"),
            ],
            "in one zone",
        ),
        (
            [
                ("AVL-PLC-001", "replicas-colocated:zone"),
                ("AVL-PLC-002", "no-replica-remains:node"),
            ],
            "on one node",
        ),
        ([("AVL-WIF-001", "replicas-colocated")], "in one zone"),
        (
            [("AVL-WIF-001", "replicas-colocated"), ("AVL-WIF-002", "replicas-colocated")],
            "on one node",
        ),
    ],
)
@pytest.mark.parametrize(
    "constraint", ["", "missing-spread-constraint:node", "missing-spread-constraint:zone"]
)
def test_a_title_says_whether_the_replicas_share_a_node_or_only_a_zone(results, place, constraint):
    results = [*results, ("AVL-SPR-001", constraint)] if constraint else results
    (problem,) = problems(model_of(*(failed(check, of(DATABASE, code)) for check, code in results)))
    assert problem.title.endswith(f"all replicas {place}")


def labels(*modes):
    fields = (f"metadata.labels[pod-security.kubernetes.io/{mode}]" for mode in modes)
    return failed(
        "TEN-POD-006",
        *(finding("Namespace shop", field, location={"field": field}) for field in fields),
    )


def denials(*directions):
    return failed(
        "TEN-LIF-002",
        *(finding("Namespace shop", f"no-default-deny:{name}") for name in directions),
    )


@pytest.mark.parametrize(
    ("lesser", "full"),
    [
        (labels("audit", "warn"), labels("enforce", "warn")),
        (denials("Egress"), denials("Ingress", "Egress")),
    ],
)
def test_a_namespace_that_lacks_only_warnings_or_egress_rules_is_not_open(lesser, full):
    (minor,), (exposed,) = problems(model_of(lesser)), problems(model_of(full))
    assert (minor.minor, minor.consequence, exposed.consequence) == (
        True,
        Consequence.HYGIENE,
        Consequence.EXPOSED,
    )
    assert minor.id == exposed.id
    assert minor.title != exposed.title
    (entry,) = todo_list([minor, replace(minor, ref=parse_ref("Namespace other"))])
    assert entry.title.split()[-3:] == minor.title.split()[-3:]
    rule = Rule(problem=minor.cause, namespace="shop", reason="by design", until=date(2999, 1, 1))
    assert apply(model_of(lesser), [rule]).problems == 1


@pytest.mark.parametrize(
    ("field", "expected"), [("status.active", Consequence.BROKEN), ("", Consequence.MAINTENANCE)]
)
def test_a_job_whose_pod_is_pending_is_broken_now(field, expected):
    job = of("Job shop/backup", "volume-affinity", location={"field": field})
    assert [problem.consequence for problem in problems(model_of(failed("AVL-STA-006", job)))] == [
        expected
    ]


@pytest.mark.parametrize(
    ("check", "code"), [("AVL-WRK-006", "surge-pod-blocked:quota"), ("AVL-SPR-002", "min-domains")]
)
def test_a_pod_that_can_never_start_is_neither_minor_nor_an_outage_of_an_entry_point(check, code):
    (problem,) = problems(
        model_of(failed(check, of(INGRESS, code, "entry-point"), severity="medium"))
    )
    assert (problem.minor, problem.add_on, problem.purpose) == (False, "", None)


@pytest.mark.parametrize(("code", "count"), [("budget-not-counted", 1), ("autoscaler-blocked", 2)])
def test_a_budget_that_cannot_count_its_pods_is_one_problem(code, count):
    results = (
        failed("AVL-PDB-002", of(DATABASE, "sync-failed")),
        failed("AVL-WIF-003", of(DATABASE, code)),
    )
    assert len(problems(model_of(*results))) == count


def test_a_single_replica_with_only_one_possible_node_is_one_problem():
    losses = (
        failed(check, of(INGRESS, "node-affinity")) for check in ("AVL-WIF-001", "AVL-WIF-002")
    )
    (problem,) = problems(model_of(single(of(INGRESS, "single-replica")), *losses))
    assert problem.cause == "single-replica"
    assert "volume" not in problem.title


def test_a_webhook_that_blocks_its_own_pods_absorbs_the_losses_in_its_namespace():
    down = [of(name, "webhook-unavailable") for name in ("Deployment shop/hook", GRAFANA)]
    hook = failed("AVL-WBH-001", of("Service shop/hook", "blocks-own-pods"))
    assert listed(hook, *(failed(f"AVL-WIF-00{number}", *down) for number in range(1, 4))) == {
        "webhook-blocks-writes": ["Service shop/hook"],
        "lost-in-upgrade": [GRAFANA],
    }


def test_a_title_puts_no_other_kind_before_a_workload():
    assert (
        title("{object}", [parse_ref("PodDisruptionBudget shop/all"), parse_ref(DATABASE)])
        == "shop/db and PodDisruptionBudget shop/all"
    )


@pytest.mark.parametrize(
    ("first", "expected"),
    [("a; then restart", "a; also b; then restart"), ("restart", "b; then restart")],
)
def test_the_last_step_of_two_remedies_is_given_once(first, expected):
    findings = [
        of(DATABASE, "x", remedy=first, name="a"),
        of(DATABASE, "y", remedy="b; then restart", name="b"),
    ]
    assert [problem.remedy for problem in problems(model_of(failed("AVL-PLC-001", *findings)))] == [
        expected
    ]


def test_a_remedy_that_is_a_sentence_stays_one():
    findings = [
        of(DATABASE, "x", remedy="add a node", name="a"),
        of(DATABASE, "y", remedy="Spread the replicas.", name="b"),
    ]

    (problem,) = problems(model_of(failed("AVL-PLC-001", *findings)))

    assert problem.remedy == "add a node. Spread the replicas."


def test_the_manifests_that_a_run_applied_are_no_add_on():
    model = model_of(single(of(GRAFANA, "single-replica")))
    assert [problem.add_on for problem in problems(model)] == ["monitoring"]
    model.clusters[0].facts["applied_namespaces"] = ["monitoring"]
    assert [(problem.add_on, problem.minor) for problem in problems(model)] == [("", False)]


@pytest.mark.parametrize(("purpose", "mentions"), [(None, 2), ("entry-point", 1)])
def test_an_outage_is_stated_only_of_the_workloads_that_cause_it(purpose, mentions):
    """The title names the entry point again if the other workload is none."""
    findings = [
        of(INGRESS, "replicas-colocated:node", "entry-point"),
        of("Deployment shop/web", "replicas-colocated:node", purpose),
    ]

    (entry,) = todo_list(problems(model_of(failed("AVL-PLC-001", *findings))))

    assert entry.title.count("ingress/nginx") == mentions
    assert entry.title.count("shop/web") == 1


@pytest.mark.parametrize(("teams", "owner"), [(["a", "b"], "platform"), (["a", "a"], "a")])
def test_a_cluster_role_binding_for_several_teams_belongs_to_the_platform(teams, owner):
    binding = {"kind": "ClusterRoleBinding", "name": "readers"}
    findings = [
        finding(f"user {number}", "excess-permissions", object=binding, team=team)
        for number, team in enumerate(teams)
    ]

    (problem,) = problems(model_of(failed("TEN-ACC-001", *findings)))

    assert problem.team == owner
