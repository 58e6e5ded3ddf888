"""Rules say when a violation has no consequence, and name the real reason of one that has."""

from __future__ import annotations

import pytest

from pytest_k8sha.checks.availability.networking.selector_targets import selectors
from pytest_k8sha.checks.availability.workloads import references
from pytest_k8sha.checks.availability.workloads.disruptions import budgets
from pytest_k8sha.checks.availability.workloads.pod_placement import spread
from pytest_k8sha.checks.availability.workloads.pod_specs import container_shutdown
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from tests.unit.workload_sample import bad, budget, inventory, nodes, pods, service, thing, workload

REDUNDANCY_RULES = [
    lambda state: references.replicas(state, 3),
    budgets.satisfiable,
    spread.spread_constraints,
    spread.placement,
    spread.losses,
]


def with_priority(priority, **more):
    filler = workload(replicas=2)
    running = pods(filler, "node-0", "node-0")
    for pod in running:
        pod["spec"]["priority"] = priority
    return inventory(filler, pods=running, **{"budgets": [budget(minAvailable=0)], **more})


@pytest.mark.parametrize("rule", REDUNDANCY_RULES)
def test_pods_that_exist_to_be_evicted_need_no_redundancy(rule):
    assert not bad(rule(with_priority(-10)))
    assert bad(rule(with_priority(0)))
    assert bad(rule(with_priority(-10, services=[service()])))


def test_a_placeholder_needs_no_budget_but_its_budget_can_block_a_drain():
    assert not bad(budgets.coverage(with_priority(-10, budgets=[])))
    assert bad(budgets.satisfiable(with_priority(-10, budgets=[budget(maxUnavailable=0)])))


def test_a_placeholder_without_pods_is_known_by_its_priority_class():
    state = inventory(workload(pod={"priorityClassName": "low", "containers": []}))
    assert bad(budgets.coverage(state))

    state.objects = lambda _, kind: (
        [{"metadata": {"name": "low"}, "value": -1}] if kind == "PriorityClass" else []
    )
    assert not bad(budgets.coverage(state))


@pytest.mark.parametrize(
    ("minimums", "lowest"), [((3, 2), 2), ((2, 3), 2), ((3, None), 1), ((3, 0), 1)]
)
def test_the_lowest_minimum_of_several_autoscalers_counts(minimums, lowest):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    scalers = [
        thing("HorizontalPodAutoscaler", name, scaleTargetRef=target, minReplicas=minimum)
        for name, minimum in zip("ab", minimums, strict=True)
    ]
    web = workload(replicas=4)

    assert inventory(web, autoscalers=scalers).wanted(web) == lowest


@pytest.mark.parametrize(("replicas", "variant"), [(4, "autoscaler"), (2, "")])
def test_a_budget_that_blocks_only_at_the_minimum_names_the_autoscaler(replicas, variant):
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    scaler = thing("HorizontalPodAutoscaler", "by-load", scaleTargetRef=target, minReplicas=2)
    state = inventory(
        workload(replicas=replicas), budgets=[budget(minAvailable=2)], autoscalers=[scaler]
    )

    (finding,) = bad(budgets.satisfiable(state))
    assert (finding.code, finding.variant) == ("blocks-eviction", variant)
    assert ("by-load" in finding.seen) == bool(variant)


def test_the_remedy_for_a_missing_budget_selects_no_version():
    labels = {"app": "web", "version": "1.2"}
    web = workload(labels=labels, selector={"matchLabels": {"app": "web"}})

    (finding,) = bad(budgets.coverage(inventory(web)))
    assert "app=web" in finding.remedy
    assert "version" not in finding.remedy


@pytest.mark.parametrize(("others", "is_suggestion"), [([], False), ([budget("real")], True)])
def test_an_idle_budget_is_a_problem_if_a_similar_workload_lacks_one(others, is_suggestion):
    state = inventory(workload(), budgets=[budget("idle", "wbe"), *others])

    (finding,) = bad(selectors(state))
    assert finding.suggestion == is_suggestion


@pytest.mark.parametrize(
    ("ports", "cluster_ip", "is_suggestion"),
    [
        (["http", "rpc"], "None", True),
        (["http", "metrics"], "10.0.0.1", True),
        (["http", "rpc"], "10.0.0.1", False),
        (["http", "healthcare-api"], "10.0.0.1", False),
        (["rpc"], "None", False),
    ],
)
def test_a_wrong_target_port_is_a_problem_if_a_client_may_need_it(ports, cluster_ip, is_suggestion):
    container = {"name": "web", "ports": [{"name": "http", "containerPort": 80}]}
    entries = [{"port": 80 + n, "targetPort": name} for n, name in enumerate(ports)]
    state = inventory(
        workload(pod={"containers": [container]}),
        services=[service(ports=entries, clusterIP=cluster_ip)],
    )

    (finding,) = bad(selectors(state))
    assert finding.suggestion == is_suggestion


@pytest.mark.parametrize(
    ("replicas", "strategy", "is_suggestion"),
    [
        (0, "RollingUpdate", True),
        (1, "Recreate", True),
        (1, "RollingUpdate", False),
        (2, "RollingUpdate", False),
    ],
)
def test_a_prestop_hook_matters_if_another_pod_can_take_over(replicas, strategy, is_suggestion):
    web = workload(replicas=replicas, strategy={"type": strategy})

    (finding,) = bad(container_shutdown.shutdown(inventory(web, services=[service()])))
    assert finding.suggestion == is_suggestion


@pytest.mark.parametrize(
    ("image", "cluster_ip", "is_shared", "is_suggestion"),
    [
        ("app:1", "None", True, True),
        ("app:1", "None", False, False),
        ("app:1", "10.0.0.1", True, False),
        ("redis:7", "None", True, False),
        ("memcached:1", "10.0.0.1", False, True),
    ],
)
def test_a_single_replica_matters_if_clients_need_it(image, cluster_ip, is_shared, is_suggestion):
    single = workload(replicas=1, pod={"containers": [{"name": "main", "image": image}]})
    peers = [workload("peer", labels={"app": "web"})] if is_shared else []
    state = inventory(single, *peers, services=[service(clusterIP=cluster_ip)])

    (finding,) = bad(references.replicas(state, 2))
    assert finding.suggestion == is_suggestion


@pytest.mark.parametrize("rule", [spread.placement, spread.losses])
@pytest.mark.parametrize("selector", [{}, {ZONE: "zone-0"}])
def test_replicas_in_one_zone_are_a_symptom_only_if_they_cannot_leave_it(rule, selector):
    web = workload(replicas=2, pod={"containers": [], "nodeSelector": selector})
    state = inventory(web, nodes=nodes(6), pods=pods(web, "node-0", "node-3"))

    (finding,) = bad(rule(state))
    assert finding.symptom_of == ("lost-with-zone" if selector else "")


def server_and_agent(ingress_backend):
    container = {"name": "web", "ports": [{"name": "http", "containerPort": 80}]}
    agent = workload("agent", kind="DaemonSet", labels={"app": "web", "part": "agent"})
    agent.obj["status"] = {"desiredNumberScheduled": 3}
    return inventory(
        workload(pod={"containers": [container]}),
        agent,
        services=[service()],
        ingresses=[thing("Ingress", defaultBackend={"service": {"name": ingress_backend}})],
    )


def test_selected_pods_without_the_named_port_need_no_prestop_hook():
    (finding,) = bad(container_shutdown.shutdown(server_and_agent("web")))

    assert finding.object.kind == "Deployment"


def test_selected_pods_without_the_named_port_are_a_suggestion_behind_an_ingress():
    (finding,) = bad(selectors(server_and_agent("web")))

    assert (finding.object.kind, finding.related[0].name) == ("Service", "agent")
    assert finding.suggestion
    assert not bad(selectors(server_and_agent("other")))


@pytest.mark.parametrize(
    ("rule", "field", "since"),
    [
        (container_shutdown.shutdown, "sleep.seconds", 30),
        (spread.spread_constraints, "matchLabelKeys", 27),
        (spread.spread_constraints, "topologySpreadConstraints", 18),
    ],
)
def test_a_remedy_names_only_fields_that_the_cluster_has(rule, field, since):
    def remedy(minor):
        status = {"nodeInfo": {"kubeletVersion": f"v1.{minor}.0"}}
        versioned = [{**node, "status": status} for node in nodes()]
        return bad(rule(inventory(workload(), services=[service()], nodes=versioned)))[0].remedy

    assert field in remedy(since)
    assert field not in remedy(since - 1)


@pytest.mark.parametrize("hook", [None, {"exec": {"command": ["sleep", "0"]}}])
def test_a_hook_without_a_delay_is_removed_before_another_handler_is_set(hook):
    container = {"name": "web", "image": "web:1", "lifecycle": {"preStop": hook}}
    web = workload(pod={"containers": [container]})

    (finding,) = bad(container_shutdown.shutdown(inventory(web, services=[service()])))

    assert finding.remedy.startswith("remove") is bool(hook)
