"""Why a drill's service stayed down: the causes in a namespace, and which diagnosis a drill keeps."""

from __future__ import annotations

import math
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any, cast

import pytest

from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.safety.redact import Redactor
from pytest_k8sha.drills.context import Context
from pytest_k8sha.drills.continuity.drill_record import Cause, Diagnosis
from pytest_k8sha.drills.monitor import Monitor
from pytest_k8sha.drills.outage_causes.database_causes import DatabaseSearch
from pytest_k8sha.drills.outage_causes.diagnosis import TEXT, diagnose
from pytest_k8sha.drills.outage_causes.outage_watcher import Capture, OutageWatcher
from pytest_k8sha.drills.outage_causes.workload_causes import Namespace, Nodes, find
from pytest_k8sha.drills.spec import DrillSpec
from pytest_k8sha.experiments.failover.mechanisms.base import Status
from pytest_k8sha.experiments.probes.objective import Clause
from pytest_k8sha.experiments.probes.outage import Fault
from pytest_k8sha.experiments.probes.sample import RequestOutcome, Sample
from pytest_k8sha.experiments.probes.source import Source
from tests.unit.experiments.databases.fakes import Member, World, primary, replica

NOW = datetime(2026, 3, 10, 9, tzinfo=UTC)
LABELS = {"app": "web"}
WEB: Object = {
    "kind": "Deployment",
    "metadata": {"name": "web"},
    "spec": {"selector": {"matchLabels": LABELS}, "template": {"metadata": {"labels": LABELS}}},
}
SERVICE: Object = {"metadata": {"name": "web"}, "spec": {"selector": LABELS}}
READY: Object = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}


def node(name: str, ready: str = "True", **spec: Any) -> Object:
    status = {"conditions": [{"type": "Ready", "status": ready}]}
    return {"metadata": {"name": name, "labels": {"zone": name}}, "spec": spec, "status": status}


NODES = Nodes(
    [node("up"), node("lost", "Unknown"), node("off"), node("drained", unschedulable=True)], {"off"}
)


def pod(
    status: Object,
    on: str = "up",
    owner: str = "ReplicaSet",
    meta: Object | None = None,
    **spec: Any,
) -> Object:
    owners = [{"kind": owner, "name": "web-1", "controller": True}]
    metadata = {
        "name": "web-0",
        "namespace": "shop",
        "uid": "1",
        "labels": LABELS,
        "ownerReferences": owners,
    }
    metadata |= {"creationTimestamp": "2026-03-10T09:00:00Z", **(meta or {})}
    return {"metadata": metadata, "spec": {"nodeName": on, **spec}, "status": status}


def unschedulable(
    message: str = "0/4 nodes are available. preemption: none", **spec: Any
) -> Object:
    scheduled = {
        "type": "PodScheduled",
        "status": "False",
        "reason": "Unschedulable",
        "message": message,
    }
    return pod({"phase": "Pending", "conditions": [scheduled]}, "", **spec)


def crashing() -> Object:
    last = {
        "terminated": {"exitCode": 3, "reason": "Error", "message": "cannot log in with hunter2"}
    }
    container = {
        "name": "app",
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": last,
    }
    return pod({"phase": "Running", "containerStatuses": [container]})


@pytest.mark.parametrize(
    ("broken", "reason", "text"),
    [
        (
            unschedulable(),
            "Unschedulable",
            "2 pods cannot be scheduled. Scheduler: 0/4 nodes are available.",
        ),
        (unschedulable(nodeSelector={"zone": "up"}), "Unschedulable", "scheduled. Scheduler"),
        (
            unschedulable(nodeSelector={"zone": "lost"}),
            "Unschedulable",
            "only nodes that are down or cordoned (lost)",
        ),
        (crashing(), "CrashLoopBackOff", "container app: ended with exit code 3"),
        (pod({"phase": "Running"}), "NotReady", "running, but not ready"),
        (pod(READY, "off"), "NodeLost", "Kubernetes still reported as Ready"),
        (pod({"phase": "Running"}, "lost"), "NodeNotReady", "not evicted yet"),
        (
            pod({}, "lost", "StatefulSet", {"deletionTimestamp": "x"}),
            "Terminating",
            "only after it is gone",
        ),
    ],
)
def test_pods_with_one_cause_are_one_line(broken: Object, reason: str, text: str) -> None:
    """The Service that they leave without endpoints follows. The output of a container is never quoted."""
    first, second = find(Namespace("shop", [broken, broken], [WEB], services=[SERVICE]), NODES)
    assert (first.subject, first.reason, second.reason) == (
        "Deployment shop/web",
        reason,
        "NoEndpoints",
    )
    assert text in first.message
    assert "hunter2" not in first.model_dump_json()


def test_what_does_not_explain_the_outage_is_no_cause() -> None:
    """A healthy pod, a replaced one, a Job, and the pods and Services of a workload that is not probed."""
    other = pod({"phase": "Running"}, meta={"labels": {"app": "other"}})
    pods = [
        pod(READY),
        pod({}, "lost", meta={"deletionTimestamp": "x"}),
        pod({"phase": "Running"}, owner="Job"),
        other,
    ]
    services = [SERVICE, {"metadata": {"name": "other"}, "spec": {"selector": {"app": "other"}}}]
    assert find(Namespace("shop", pods, [WEB], services=services), NODES, WEB) == []


def test_a_blocked_eviction_and_a_refused_pod() -> None:
    status = {"disruptionsAllowed": 0, "desiredHealthy": 3, "currentHealthy": 1}
    budget = {
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": WEB["spec"],
        "status": status,
    }
    refused = {
        **WEB,
        "status": {
            "conditions": [
                {"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"}
            ]
        },
    }
    causes = find(Namespace("shop", [pod(READY, "drained")], [refused], budgets=[budget]), NODES)
    assert [cause.message for cause in causes] == [
        "its pods cannot be created: exceeded quota",
        "it allows no eviction from drained: it requires 3 healthy pods, and has 1",
    ]


def diagnosed(
    lists: dict[str, list[Object]],
    secret: str = "",
    status: Status | None = None,
    databases: Any = (),
) -> Diagnosis:
    """Diagnoses a cluster that forbids every list but ``lists``, for a probe of a Service in the namespace shop."""

    def request(method: str, path: str, **_: Any) -> Object:
        if (resource := path.rpartition("/")[2]) not in lists:
            raise ApiError(403, method=method, path=path, reason="Forbidden")
        return {"metadata": {}, "items": lists[resource]}

    east = SimpleNamespace(
        name="east", client=SimpleNamespace(request=request), ceiling=Impact.DISRUPT
    )
    east.snapshot = SimpleNamespace(read_only=False)
    environment = SimpleNamespace(
        clusters={"east": east}, stopped_nodes=set(), databases=lambda *_: databases
    )
    if status:
        environment.failover = SimpleNamespace(
            primary="east", mechanism=SimpleNamespace(status=lambda: status)
        )
    people, steps = {"operator": "Ada", "approver": "Carla"}, [{"name": "wait", "wait": "1s"}]
    spec = DrillSpec.model_validate(
        {
            "scenario": "a test",
            "people": people,
            "steps": steps,
            "probe": {"url": "http://web.shop.svc/"},
        }
    )
    redactor = Redactor()
    redactor.add(secret)
    context = SimpleNamespace(
        drill=SimpleNamespace(
            spec=spec, clusters=["east"], cluster_name=lambda _: "east", manifests={}
        ),
        environment=environment,
        monitor=SimpleNamespace(writes=None),
        database_search=DatabaseSearch(cast("Any", environment)),
        recorder=SimpleNamespace(wall=lambda: NOW, redactor=redactor),
        experiments=[SimpleNamespace(cluster=east, report=SimpleNamespace(targets=()))],
    )
    return diagnose(cast("Context", context))


def test_a_database_without_a_primary_is_a_cause(monkeypatch: pytest.MonkeyPatch) -> None:
    world = World(monkeypatch)
    world.pod("cart-0", primary())
    world.pod("orders-0", Member(None))
    world.pod("orders-1", replica())
    diagnosis = diagnosed({"pods": []}, databases=world.discover())
    (cause,) = diagnosis.causes
    assert (cause.reason, cause.subject) == ("NoPrimary", "Toy shop/orders")
    assert cause.message.endswith(
        "orders-0 could not be asked (wrong password); orders-1 is a replica"
    )
    assert "Toy shop/cart" in diagnosis.searched


def test_a_secret_is_redacted_before_its_text_is_cut() -> None:
    (cause,) = diagnosed(
        {"pods": [unschedulable("x" * (TEXT - 60) + " s3cr3t-" + "value" * 20)]},
        "s3cr3t-" + "value" * 20,
    ).causes
    assert "s3cr3t" not in cause.message


def test_no_cause_names_what_was_searched_and_what_was_not() -> None:
    text = "\n".join(diagnosed({"nodes": [], "pods": [pod(READY)]}).lines())
    assert "No cause was found in the control plane of east, namespace shop of east." in text
    assert "Not read: east: deployments of shop" in text


def test_a_missing_failover_comes_first() -> None:
    first, _ = diagnosed({"pods": [crashing()]}, status=Status("east", ready=False)).causes
    assert (
        first.message
        == "it did not fail over: east is still active despite the fault; no standby is ready"
    )


def kept(
    *, back: float, removal: float = math.inf, captures: tuple[int, ...] = (15, 25, 35, 45)
) -> Diagnosis | None:
    """The diagnosis of a drill with a fault at 10 s and an RTO of 20 s. Each capture's message is its time."""
    times = [n / 5 for n in range(1, 400)]
    samples = [
        Sample(
            k,
            time,
            time,
            time + 0.01,
            RequestOutcome.ERROR if 10 < time < back else RequestOutcome.OK,
            detail="HTTP 503",
        )
        for k, time in enumerate(times)
    ]
    monitor = Monitor(1.0)
    monitor.add(Source("requests", samples.copy, rate=5, timeout=1.0))
    monitor.mark(Fault("fault", 10, 10.1))
    monitor.removals.append(removal)
    drill = SimpleNamespace(objectives={"rto": Clause("rto", "<=", 20, "rto <= 20s")})
    watcher = OutageWatcher(
        cast("Context", SimpleNamespace(monitor=monitor, drill=drill, abort_reason=""))
    )
    for time in captures:
        diagnosis = Diagnosis(time=NOW, causes=(Cause(reason="Test", message=str(time)),))
        watcher.captures.append(Capture(time, time + 1, diagnosis))
    return watcher.conclusion()


@pytest.mark.parametrize(
    ("back", "removal", "expected"),
    [
        (50, 40, "35"),
        (50, 35.5, "25"),
        (math.inf, 40, "35"),
        (math.inf, math.inf, "45"),
        (50, 60, "25"),
    ],
    ids=[
        "ended by the undo",
        "undo during a capture",
        "never back",
        "no undo",
        "back by itself but late",
    ],
)
def test_the_kept_diagnosis_precedes_the_undo(back: float, removal: float, expected: str) -> None:
    diagnosis = kept(back=back, removal=removal)
    assert diagnosis
    assert diagnosis.causes[0].message == expected


def test_an_outage_within_the_rto_needs_no_explanation() -> None:
    assert kept(back=20, removal=30) is None


def test_a_capture_after_the_undo_is_not_offered_as_the_cause() -> None:
    diagnosis = kept(back=50, removal=40, captures=(45,))
    assert diagnosis
    assert diagnosis.absence.startswith("No cause was captured")
    assert "(last result: HTTP 503)" in diagnosis.symptom
