"""Findings that one action removes are one problem, and the list starts with what is down."""

from __future__ import annotations

import os

import pytest

from pytest_k8sha.core.finding import RootCause
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.results.fixes import fix_plan, fix_text
from pytest_k8sha.results.problems import first_entries, object_problems, problems, todo_list
from pytest_k8sha.results.problems.affected import affected_names
from tests.unit.cli.test_problem_commands import scale
from tests.unit.results.test_problems import failed, finding
from tests.unit.results.test_ranking import DATABASE, INGRESS, listed, model_of, of, single

WEB = "Deployment shop/web"
SHORTAGE = RootCause("too-few-nodes", "1 more node would be enough", "Add a node.").as_dict()


def root(name, kind, object_name):
    ref = ObjectRef(kind, object_name)
    return RootCause(name, f"{ref} is at fault", f"Repair {ref}.", ref).as_dict()


def dead_nodes(*names):
    """The results for nodes that are not ready, each with a workload that it has stopped."""
    findings = []
    for name in names:
        cause = root("node-not-ready", "Node", name)
        findings.append(finding(f"Node {name}", "node-not-ready", caused_by=cause))
        findings.append(of(f"Deployment shop/on-{name}", "unschedulable", caused_by=cause))

    summary = finding("Cluster prod", "node-not-ready")
    return failed("AVL-RUN-002", *findings), failed("FLT-NOD-001", summary, cluster="")


def test_the_findings_of_three_checks_with_one_root_cause_are_one_problem():
    cause = root("priority-class-missing", "PriorityClass", "high")
    model = model_of(
        failed("APP-REF-001", of(DATABASE, "missing", caused_by=cause)),
        failed("AVL-WIF-002", of(WEB, "rejected", caused_by=cause)),
        failed("AVL-WIF-003", of(DATABASE, "replacement-not-ready", caused_by=cause)),
    )

    (entry,) = todo_list(problems(model))

    (problem,) = entry.problems
    assert (entry.id, entry.title, entry.remedy) == (cause["name"], cause["title"], cause["remedy"])
    assert sorted(part.object for part in problem.affected) == [WEB, DATABASE]
    assert list(problem.parts) == object_problems(model)


@pytest.mark.parametrize("fields", [{"caused_by": SHORTAGE}, {}], ids=["today", "earlier record"])
def test_a_shortage_has_only_the_workloads_that_another_node_would_save(fields):
    without_room = [of(name, "insufficient-capacity", **fields) for name in (WEB, DATABASE)]
    capacity = finding("node capacity", "too-few-nodes", **fields)
    model = model_of(
        failed("AVL-WIF-002", *without_room, capacity),
        failed("AVL-WIF-001", of(DATABASE, "volume-topology")),
    )

    by_object = {problem.object: problem for problem in problems(model)}

    assert by_object.keys() == {"Cluster prod", DATABASE}
    assert [part.object for part in by_object["Cluster prod"].affected] == [WEB]
    assert by_object["Cluster prod"].findings[0].code == "too-few-nodes"


@pytest.mark.parametrize("names", [["a"], ["a", "b"]])
def test_each_dead_node_is_one_problem_and_all_are_one_entry(names):
    (entry,) = todo_list(problems(model_of(*dead_nodes(*names))))

    assert sorted(problem.ref.name for problem in entry.problems) == names
    assert all(f"Node {name}" in entry.title for name in names)
    assert [len(problem.affected) for problem in entry.problems] == [1] * len(names)


def test_one_root_cause_does_not_hide_another_of_the_same_workload():
    findings = [of(WEB, name, caused_by=root("missing", "ConfigMap", name)) for name in "ab"]

    (problem,) = problems(model_of(failed("APP-REF-001", *findings)))

    assert problem.object == WEB


def test_a_workload_with_two_root_causes_joins_one_if_both_are_listed():
    findings = []
    for name in "ab":
        cause = root("missing", "ConfigMap", name)
        findings += [of(each, name, caused_by=cause) for each in (WEB, f"Deployment shop/{name}")]

    assert listed(failed("APP-REF-001", *findings)) == {"missing": ["ConfigMap a", "ConfigMap b"]}


def test_dns_pods_on_one_node_are_one_problem():
    assert listed(
        failed("AVL-DNS-001", finding("Service kube-system/kube-dns", "too-few-nodes:1")),
        failed("AVL-WIF-002", of("Deployment ingress/dns", "replicas-colocated", "dns")),
    ) == {"replicas-colocated": ["Deployment ingress/dns"]}


def test_the_dns_problem_follows_its_workload_to_a_root_cause_that_keeps_other_patches():
    cause = root("replicas-share-node", "Node", "a")
    dns = of("Deployment ingress/dns", "replicas-colocated", "dns", caused_by=cause)
    patch = scale("shop", "web").as_dict()
    model = model_of(
        failed("AVL-DNS-001", finding("Service kube-system/kube-dns", "too-few-nodes:1")),
        failed("AVL-WIF-002", dns, of(WEB, "replicas-colocated", caused_by=cause)),
        failed("AVL-SPR-001", of(WEB, "missing-spread-constraint:node", fix=patch)),
    )

    (problem,) = problems(model)

    plan = fix_plan.plan([problem], model)
    assert plan.decisions == [problem]
    assert [step.problem.object for step in plan.steps] == [WEB]


def test_a_cluster_of_one_node_gets_no_patch_for_replicas_and_keeps_its_data_loss():
    model = model_of(
        single(
            of(WEB, "single-replica", fix=scale("shop", "web").as_dict()),
            of(DATABASE, "single-replica", "database-without-volume"),
        ),
        failed("AVL-API-003", finding("Cluster prod", "too-few-api-servers:1")),
    )
    model.clusters[0].facts.update(nodes=1, made=False)

    data, node = problems(model)

    assert (data.object, node.cause) == (DATABASE, "single-node")
    assert fix_plan.plan([node], model).steps == []


def test_the_same_change_in_one_namespace_is_one_problem_that_keeps_each_patch():
    stateless = [
        of(f"Deployment shop/{name}", "single-replica", fix=scale("shop", name).as_dict())
        for name in "abcd"
    ]
    database = of(DATABASE, "single-replica", "database")
    of_other_team = of(WEB, "single-replica") | {"team": "guests"}
    model = model_of(single(*stateless, database, of_other_team))

    found = problems(model)

    assert {problem.object for problem in found} == {"Namespace shop", DATABASE, WEB}
    assert [step.changes[0].name for step in fix_plan.plan(found, model).steps] == list("abcd")


def test_the_patch_of_a_combined_problem_is_partial_if_a_part_has_none():
    patched = [
        of(f"Deployment shop/{name}", "single-replica", fix=scale("shop", name).as_dict())
        for name in "abc"
    ]

    (problem,) = problems(model_of(single(*patched, of(WEB, "single-replica"))))

    assert len(problem.fix.changes) == 3
    assert [item.subject for item in fix_text.unresolved(problem)] == [WEB]


def test_the_loss_of_the_quorum_leads_the_workloads_that_it_stops():
    findings = of(WEB, "control-plane"), finding("control plane", "control-plane")

    (problem,) = problems(model_of(failed("AVL-WIF-001", *findings)))

    assert problem.findings[0].subject == "control plane"


def test_an_entry_states_a_specific_fact_only_of_the_objects_that_have_it():
    result = failed(
        "APP-ACC-001",
        of("Deployment shop/a", "x", title="{object} {reads|read} Secrets"),
        of("Deployment shop/b", "x", title="{object} {deletes|delete} pods"),
        of("Deployment shop/c", "x", title="{object} {reads|read} Secrets"),
    )

    (entry,) = todo_list(problems(model_of(result)))

    assert entry.title == "shop/a and shop/c read Secrets; shop/b deletes pods"


def test_the_order_is_down_degraded_data_tenants_and_the_next_failure():
    entries = listed(
        single(of(INGRESS, "single-replica", "entry-point")),
        failed("TEN-POD-006", finding("Namespace shop"), severity="critical"),
        failed("RST-COV-001", of(DATABASE, "no-backup")),
        failed("AVL-RUN-002", of(INGRESS, "keeps-restarting", "entry-point")),
        failed("AVL-PLC-002", of(WEB, "no-ready-replica:node")),
    )

    assert list(entries) == [
        "no-ready-replica",
        "pod-keeps-restarting",
        "no-backup",
        "no-pod-security",
        "single-replica",
    ]


def test_many_exposures_leave_room_for_the_next_failure_in_a_short_list():
    exposures = [failed(f"TEN-OWN-{number:03}", of(WEB, "open")) for number in range(12)]
    entries = todo_list(problems(model_of(*exposures, single(of(WEB, "single-replica")))))

    assert first_entries(entries, 10) == [*entries[:9], entries[-1]]
    assert first_entries(entries, 1) == entries[:1]


def test_the_root_causes_of_a_fleet_are_found_for_each_cluster_in_linear_time():
    findings = [
        of(f"Deployment shop/app-{number}", "insufficient-capacity", caused_by=SHORTAGE)
        for number in range(20)
    ]
    results = [failed("AVL-WIF-002", *findings, cluster=f"c{number}") for number in range(200)]
    problems(model_of(results[0]))  # reads the table of causes

    started = os.times().user
    for start in range(0, 200, 20):
        todo_list(problems(model_of(*results[start : start + 20])))
    halfway = os.times().user
    (entry,) = todo_list(problems(model_of(*results)))

    assert os.times().user - halfway < 4 * (halfway - started)
    assert len(entry.problems) == 200


def test_the_affected_objects_start_with_the_dns_and_mark_an_entry_point():
    cause = root("replicas-share-node", "Node", "a")
    dns = finding("Service kube-system/kube-dns", "too-few-nodes:1", caused_by=cause)
    web = of(WEB, "replicas-colocated", "entry-point", caused_by=cause)
    model = model_of(failed("AVL-DNS-001", dns), failed("AVL-WIF-002", web))

    (entry,) = todo_list(problems(model))

    assert affected_names(entry) == "the cluster DNS and shop/web (entry point)"
