"""A node is blamed for what it causes, and not for the faults of applications."""

from __future__ import annotations

import pytest

from pytest_k8sha.core.durations import DAY
from tests.unit.models.diagnosis.test_health import HOUR, ago, conditions, judged, make, problems_of

PROBE = {"livenessProbe": {"httpGet": {"port": 80}, "initialDelaySeconds": 10}}


def node(name, text="Ready/True"):
    return make("v1/Node", name, namespace="", status=conditions(text))


def restarting(name, on="busy", *, ran=HOUR, ended=20, ready=True, spec=(), **termination):
    """Returns a pod of the StatefulSet ``name``, whose last run took ``ran`` seconds."""
    times = {"startedAt": ago(ended + ran), "finishedAt": ago(ended)}
    container = {
        "name": "app",
        "ready": ready,
        "restartCount": 20,
        "state": {"running": {"startedAt": ago(ended)}},
        "lastState": {"terminated": {"reason": "Error", "exitCode": 137} | times | termination},
    }
    return make(
        "v1/Pod",
        f"{name}-{on}",
        owner=make("apps/v1/StatefulSet", name),
        spec={"nodeName": on, "containers": [{"name": "app", **dict(spec)}]},
        status=conditions(f"Ready/{ready}") | {"containerStatuses": [container]},
    )


def evictions(age=9 * DAY, **spec):
    status = {"phase": "Failed", "reason": "Evicted"}
    spec["nodeName"] = "busy"
    return [make("v1/Pod", name, spec=spec, status=status, age=age) for name in ("old", "older")]


def causes(*objects):
    """Returns the object that causes each failure, by the name of its subject."""
    failed = [finding for finding in judged(*objects) if finding.is_failed]
    return {f.object.name: f.caused_by and str(f.caused_by.object) for f in failed}


NODES = [node("busy"), node("idle")]
LOOPS = [restarting(name) for name in "abc"]


def test_restarts_on_a_node_that_has_evicted_pods_have_that_node_as_their_cause():
    assert causes(*NODES, *LOOPS, *evictions()) == dict.fromkeys("abc", "Node busy")


@pytest.mark.parametrize(("age", "is_reported"), [(HOUR, True), (9 * DAY, False)])
def test_the_remedy_of_a_node_deletes_the_evicted_pods_that_stay_reported(age, is_reported):
    evicted = evictions(age)

    (remedy,) = {f.caused_by.remedy for f in judged(*NODES, *LOOPS, *evicted) if f.caused_by}

    assert bool(causes(*NODES, *evicted)) is is_reported
    assert ("spec.nodeName=busy,status.phase=Failed" in remedy) is is_reported


@pytest.mark.parametrize(
    ("owner", "is_replaced"),
    [("apps/v1/StatefulSet", True), ("v1/Node", False), ("batch/v1/Job", False), ("", False)],
)
def test_a_pod_that_was_repaired_in_place_is_deleted_only_if_it_is_replaced(owner, is_replaced):
    pod = restarting("web", ran=2, ended=HOUR, exitCode=1)
    pod["metadata"] = make("v1/Pod", "web-0", owner=make(owner) if owner else None)["metadata"]
    pod["metadata"]["creationTimestamp"] = ago(2 * HOUR)
    pod["spec"]["restartPolicy"] = "OnFailure" if "Job" in owner else "Always"

    (finding,) = judged(pod)

    assert finding.is_failed
    assert ("delete pod web-0" in finding.remedy) is is_replaced

    pod["spec"]["volumes"] = [{"name": "data", "emptyDir": {}}]
    assert "delete pod" not in judged(pod)[0].remedy


def test_memory_pressure_and_the_restarts_on_its_node_have_one_cause():
    short = node("busy", "Ready/True MemoryPressure/True")

    assert causes(short, *LOOPS) == dict.fromkeys([*"abc", "busy"], "Node busy")
    assert all("5 minutes" in finding.caused_by.remedy for finding in judged(short, *LOOPS))


@pytest.mark.parametrize(
    "pods",
    [
        pytest.param(LOOPS, id="no shortage"),
        pytest.param([*LOOPS, *evictions(60 * DAY)], id="old evictions"),
        pytest.param(
            [*LOOPS, *evictions(volumes=[{"emptyDir": {"sizeLimit": "1Gi"}}])], id="own limit"
        ),
        pytest.param([*LOOPS[:2], *evictions()], id="two workloads"),
        pytest.param([*LOOPS, *evictions(), restarting("d", "idle")], id="as common elsewhere"),
    ],
)
def test_a_node_is_not_blamed_without_evidence(pods):
    assert set(causes(*NODES, *pods).values()) == {None}


@pytest.mark.parametrize(
    "pods",
    [
        pytest.param([restarting("own", ran=2, exitCode=1)], id="crashes at once"),
        pytest.param([restarting("own", ready=False)], id="is down"),
        pytest.param([restarting("own", ran=40, spec=PROBE)], id="never passes its probe"),
        pytest.param([restarting("own"), restarting("own", "idle")], id="also elsewhere"),
        pytest.param(
            [
                restarting(
                    "own", reason="OOMKilled", spec={"resources": {"limits": {"memory": "1Gi"}}}
                )
            ],
            id="reaches its limit",
        ),
    ],
)
def test_an_overloaded_node_is_not_blamed_for_the_fault_of_an_application(pods):
    found = causes(*NODES, *LOOPS, *evictions(), *pods)

    assert found["a"] == "Node busy"
    assert found["own"] is None


@pytest.mark.parametrize(
    ("fields", "is_reported"),
    [
        pytest.param({"ran": 35, "spec": PROBE}, True, id="when the probe gives up"),
        pytest.param({"ran": 35}, False, id="no probe"),
        pytest.param({"ran": HOUR, "spec": PROBE}, False, id="a worker that exits each hour"),
        pytest.param({"ran": 35, "ended": HOUR, "spec": PROBE}, False, id="has recovered"),
    ],
)
def test_restarts_with_exit_code_0_count_only_if_a_probe_explains_them(fields, is_reported):
    pod = restarting("web", exitCode=0, reason="Completed", **fields)

    assert ("web" in causes(pod)) is is_reported


@pytest.mark.parametrize(
    ("on", "state", "expected"),
    [
        ("dead", {"running": {}}, "Node dead"),
        ("dead", {"waiting": {"reason": "CrashLoopBackOff", "message": "back-off"}}, None),
        ("idle", {"running": {}}, None),
    ],
)
def test_a_dead_node_causes_only_the_outage_of_pods_that_worked_on_it(on, state, expected):
    web = make("apps/v1/Deployment", "web", status=conditions("Available/False"))
    status = conditions("Ready/False") | {"containerStatuses": [{"name": "app", "state": state}]}
    pod = make("v1/Pod", owner=web, spec={"nodeName": on}, status=status)

    found = causes(*NODES, node("dead", "Ready/Unknown"), web, pod)

    assert found == {"dead": "Node dead", "web": expected}


def test_nodes_that_fail_together_are_one_problem():
    dead = [node(name, "Ready/Unknown") for name in ("first", "second")]

    (problem,) = problems_of(judged(*NODES, *dead))

    assert {part.object for part in problem.parts} == {"Node first", "Node second"}
