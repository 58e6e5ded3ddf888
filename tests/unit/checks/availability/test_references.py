"""What points at workloads: selectors, headless Services, autoscalers; and how many replicas there are."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from pytest_k8sha.checks.availability.networking import selector_targets
from pytest_k8sha.checks.availability.workloads import references
from pytest_k8sha.checks.availability.workloads.scaling import autoscalers
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.workloads.model import require
from tests import detection
from tests.unit.workload_sample import bad, budget, inventory, service, thing, verdicts, workload

POD = {"containers": [{"name": "web", "ports": [{"name": "http", "containerPort": 8080}]}]}


def scaler(
    name: str = "web", *, least: int | None = 2, most: int = 5, **more: Any
) -> dict[str, Any]:
    target = {"kind": "Deployment", "name": "web"}
    bounds = {"maxReplicas": most} | ({"minReplicas": least} if least else {})
    return thing("HorizontalPodAutoscaler", name, **{"scaleTargetRef": target, **bounds, **more})


def test_replicas_count_at_an_autoscalers_minimum() -> None:
    """Five now and one on a quiet day is one; an absent number is one; one scaled to 0 is not meant to run."""
    found = inventory(
        workload(replicas=5),
        workload("a", replicas=None),
        workload("b", replicas=0),
        autoscalers=[scaler(least=None)],
        services=[service(), service("a", "a")],
    )
    assert verdicts(references.replicas(found, 2)) == {
        "Deployment shop/web": Verdict.FAILED,
        "Deployment shop/a": Verdict.FAILED,
        "Deployment shop/b": Verdict.NOT_EVALUATED,
    }
    assert "minReplicas: 2" in bad(references.replicas(found, 2))[0].remedy


def test_a_daemon_set_has_no_replicas() -> None:
    """It has one pod a node, and no number to judge."""
    assert not list(references.replicas(inventory(workload(kind="DaemonSet", replicas=None)), 2))


@pytest.mark.parametrize(
    ("ports", "replicas", "spec", "verdict"),
    [
        pytest.param([8700], 1, {}, Verdict.FAILED, id="another port"),
        pytest.param([8700], 1, {"ports": [{"port": 8080}]}, Verdict.FAILED, id="default target"),
        pytest.param([8700, 8080], 1, {}, Verdict.PASSED, id="a canary"),
        pytest.param([], 1, {}, Verdict.PASSED, id="no declared port"),
        pytest.param([8700], 0, {}, Verdict.PASSED, id="scaled to 0"),
        pytest.param([8700], 1, {"clusterIP": "None"}, Verdict.PASSED, id="headless"),
        pytest.param(
            [8700],
            1,
            {"ports": [{"port": 80, "targetPort": "http"}]},
            Verdict.PASSED,
            id="named target",
        ),
    ],
)
def test_a_service_selects_no_workload_without_its_port(
    ports: list[int], replicas: int, spec: dict[str, Any], verdict: Verdict
) -> None:
    """A second workload with the same label gets connections to a numeric port, whether it has that port or not."""
    pod = {
        "containers": [{"name": "dashboard", "ports": [{"containerPort": port} for port in ports]}]
    }
    found = inventory(
        workload(pod=POD),
        workload("dashboard", replicas=replicas, labels={"app": "web"}, pod=pod),
        services=[service(**{"ports": [{"port": 80, "targetPort": 8080}], **spec})],
    )
    assert verdicts(selector_targets.selectors(found)) == {"Service shop/web": verdict}


def test_a_service_finds_pods_and_ports() -> None:
    """A miss shows the nearest labels; an unknown port name is a breach; without a selector there is no subject."""
    found = inventory(
        workload(pod=POD),
        services=[
            service(),
            service("slip", "wbe"),
            service("port", ports=[{"port": 80, "targetPort": "web"}]),
            thing("Service", "external", type="ExternalName", selector={"app": "x"}),
            thing("Service", "manual"),
        ],
    )
    seen = list(selector_targets.selectors(found))
    assert verdicts(seen) == {
        "Service shop/web": Verdict.PASSED,
        "Service shop/slip": Verdict.FAILED,
        "Service shop/port": Verdict.FAILED,
        "Service shop/external": Verdict.NOT_EVALUATED,
        "Service shop/manual": Verdict.NOT_EVALUATED,
    }
    assert detection.codes(seen) == ["selects-no-pod", "unknown-target-port:web"]
    assert "app=web" in bad(seen)[0].seen


def test_a_service_may_select_pods_of_something_else() -> None:
    """Pods that no workload here makes, such as an operator's, count as found, and their ports are compared too."""
    pod = {"metadata": {"name": "p", "namespace": "shop", "labels": {"app": "db"}}, "spec": POD}
    slip = service("slip", "db", ports=[{"port": 80, "targetPort": "htpt"}])
    seen = bad(
        selector_targets.selectors(inventory(services=[service("db", "db"), slip], pods=[pod]))
    )
    assert [one.subject for one in seen] == ["Service shop/slip"]


def test_a_budget_finds_pods() -> None:
    """A budget that selects nothing is told apart from one that does."""
    found = inventory(workload(), budgets=[budget(), budget("slip", "wbe")])
    assert list(verdicts(selector_targets.selectors(found)).values()) == [
        Verdict.PASSED,
        Verdict.FAILED,
    ]


@pytest.mark.parametrize(
    ("name", "services", "code"),
    [
        ("", [], "missing-service-name"),
        ("db", [], "missing-service"),
        ("db", [service("db", "db")], "service-not-headless"),
        ("db", [service("db", "other", clusterIP="None")], "selector-mismatch"),
        ("db", [service("db", "db", clusterIP="None")], ""),
    ],
)
def test_the_service_of_a_stateful_set(
    name: str, services: list[dict[str, Any]], code: str
) -> None:
    """It must be named, exist, be headless, and select the pods; each failure is told apart."""
    found = inventory(workload("db", kind="StatefulSet", serviceName=name), services=services)
    (seen,) = references.stateful_services(found)
    assert seen.verdict is (Verdict.FAILED if code else Verdict.PASSED)
    assert detection.codes([seen]) == ([code] if code else [])


REQUESTS = {"containers": [{"name": "web", "resources": {"requests": {"cpu": "1"}}}]}
WITH_SHIPPER = {"containers": [*REQUESTS["containers"], {"name": "shipper"}]}


def by_container(name: str) -> dict[str, Any]:
    """An autoscaler that measures one container (https://kubernetes.io/docs/tasks/run-application/
    horizontal-pod-autoscale/#container-resource-metrics)."""
    source = {
        "name": "cpu",
        "container": name,
        "target": {"type": "Utilization", "averageUtilization": 60},
    }
    return {"metrics": [{"type": "ContainerResource", "containerResource": source}]}


@pytest.mark.parametrize(
    ("given", "pod", "code", "value"),
    [
        ({}, REQUESTS, "", ""),
        ({"least": None}, REQUESTS, "min-replicas-too-low", "minReplicas 1"),
        ({"least": 5}, REQUESTS, "no-scaling-range", "maxReplicas 5"),
        (
            {"scaleTargetRef": {"kind": "Deployment", "name": "x"}},
            REQUESTS,
            "missing-target",
            "Deployment x",
        ),
        ({"scaleTargetRef": {"kind": "Rollout", "name": "x"}}, REQUESTS, "", ""),
        ({}, POD, "missing-request", "cpu"),
        ({"metrics": [{"type": "External"}]}, POD, "", ""),
        (
            {
                "metrics": [
                    {
                        "type": "Resource",
                        "resource": {"name": "memory", "target": {"type": "Utilization"}},
                    }
                ]
            },
            REQUESTS,
            "missing-request",
            "memory",
        ),
        (by_container("web"), WITH_SHIPPER, "", ""),
        (by_container("shipper"), WITH_SHIPPER, "missing-request", "shipper"),
        (by_container("wbe"), WITH_SHIPPER, "missing-container", "wbe"),
        ({}, WITH_SHIPPER, "missing-request", "shipper"),
        ({}, {**WITH_SHIPPER, "resources": {"requests": {"cpu": "2"}}}, "", ""),
        (
            {},
            {**REQUESTS, "initContainers": [{"name": "proxy", "restartPolicy": "Always"}]},
            "missing-request",
            "proxy",
        ),
        ({}, {**REQUESTS, "initContainers": [{"name": "migrate"}]}, "", ""),
    ],
)
def test_what_an_autoscaler_needs(
    given: dict[str, Any], pod: dict[str, Any], code: str, value: str
) -> None:
    """A minimum of two, room to grow, a target, and a request for what it measures; a foreign kind is not judged."""
    (seen,) = autoscalers.autoscalers(
        inventory(workload(pod=pod), autoscalers=[scaler(**given)], services=[service()]), real=True
    )
    assert seen.verdict is (Verdict.FAILED if code else Verdict.PASSED)
    assert detection.codes([seen]) == ([f"autoscaler:{code}"] if code else [])
    assert value in seen.seen


@pytest.mark.parametrize(
    ("reason", "seconds", "real", "verdict"),
    [
        ("FailedGetResourceMetric", 3600, True, Verdict.FAILED),
        ("FailedGetResourceMetric", 3600, False, Verdict.PASSED),  # simulated pods have no metrics
        ("FailedGetResourceMetric", 10, True, Verdict.INCONCLUSIVE),
        ("ScalingDisabled", 3600, True, Verdict.PASSED),  # its target is scaled to 0
    ],
)
def test_an_autoscaler_that_cannot_measure(
    reason: str, seconds: int, real: bool, verdict: Verdict
) -> None:
    """Its own status says so: a breach where pods really run, and open while the first metrics may be on their way."""
    since = (clock.wall() - timedelta(seconds=seconds)).isoformat()
    condition = {
        "type": "ScalingActive",
        "status": "False",
        "reason": reason,
        "lastTransitionTime": since,
    }
    blind = {
        **scaler(),
        "status": {"conditions": [{**condition, "message": "no metrics returned"}]},
    }
    (seen,) = autoscalers.autoscalers(
        inventory(workload(pod=REQUESTS), autoscalers=[blind]), real=real
    )
    assert seen.verdict is verdict
    assert seen.is_passed or "FailedGetResourceMetric: no metrics returned" in seen.seen


@pytest.mark.parametrize("real", [True, False])
def test_an_autoscaler_whose_foreign_target_is_not_there(real: bool) -> None:
    """No list of workloads has it: the autoscaler itself says that it finds nothing to scale."""
    since = (clock.wall() - timedelta(hours=1)).isoformat()
    condition = {
        "type": "AbleToScale",
        "status": "False",
        "reason": "FailedGetScale",
        "lastTransitionTime": since,
    }
    lost = {
        **scaler(scaleTargetRef={"kind": "Rollout", "name": "x"}),
        "status": {"conditions": [{**condition, "message": 'rollouts.argoproj.io "x" not found'}]},
    }
    (seen,) = autoscalers.autoscalers(
        inventory(workload(pod=REQUESTS), autoscalers=[lost]), real=real
    )
    assert (seen.verdict, seen.code) == (Verdict.FAILED, "autoscaler:not-able-to-scale")
    assert "FailedGetScale" in seen.seen


def test_a_cluster_without_autoscalers_leaves_nothing_open() -> None:
    """A rule about optional objects does not apply there; it is neither passed nor inconclusive."""
    require(inventory(autoscalers=[scaler()]).autoscalers, "HorizontalPodAutoscaler")
    with pytest.raises(NotEvaluated, match="there is no HorizontalPodAutoscaler"):
        require(inventory().autoscalers, "HorizontalPodAutoscaler")
