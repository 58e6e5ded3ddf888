"""What the verbs of a cluster make of objects: conditions, fields, readiness, images, expressions."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from pytest_k8sha.clusters.verbs import conditions, images, sources
from pytest_k8sha.core.errors import ProgramUnavailable, UsageError

DEPLOYMENT: dict[str, Any] = {
    "apiVersion": "apps/v1",
    "kind": "Deployment",
    "metadata": {"name": "shop", "generation": 2},
    "spec": {"replicas": 2},
    "status": {
        "observedGeneration": 2,
        "replicas": 2,
        "updatedReplicas": 2,
        "availableReplicas": 2,
        "conditions": [
            {"type": "Available", "status": "True", "reason": "MinimumReplicasAvailable"}
        ],
    },
}


def deployment(**status: Any) -> dict[str, Any]:
    return {**DEPLOYMENT, "status": {**DEPLOYMENT["status"], **status}}


@pytest.mark.parametrize(
    ("text", "status", "reached"),
    [
        ("", {}, True),
        ("", {"observedGeneration": 1}, False),
        ("", {"replicas": 3}, False),
        ("", {"updatedReplicas": 1}, False),
        ("available", {}, True),
        ("condition=Available=false", {}, False),
        ("Progressing", {}, False),
        ("available", {"observedGeneration": 1}, False),
        ("create", {}, True),
        ("delete", {}, False),
        (".status.replicas=2", {}, True),
        ("jsonpath={.status.replicas}=3", {}, False),
        ("{.status.conditions[0].status}=True", {}, True),
        ('jsonpath={.status.conditions[?(@.type=="Available")].status}=True', {}, True),
        ("jsonpath='{.status.conditions[?(@.type != \"Available\")].status}'=True", {}, False),
        ("jsonpath={.status.conditions[?(@.reason)].type}='Available'", {}, True),
        ("jsonpath={.status.conditions[*].type}=Available", {}, True),
        ("jsonpath={.status.conditions[-1]['type']}=Available", {}, True),
        ("status.replicas=2", {}, True),
        (r".status.example\.com/key=a=b", {"example.com/key": "a=b"}, True),
        (".status.paused=false", {"paused": False}, True),
        (
            "condition=example.com/gate",
            {"conditions": [{"type": "example.com/gate", "status": "True"}]},
            True,
        ),
        ("available", {"observedGeneration": "1"}, False),
        ("available", {"observedGeneration": "7d9f6c"}, True),
        (".status.absent", {}, False),
        (".status.replicas", {}, True),
        (lambda obj: obj["status"]["replicas"] == 2, {}, True),
        (lambda obj: obj["status"]["absent"], {}, False),
    ],
)
def test_conditions(text: Any, status: dict[str, Any], reached: bool) -> None:
    """Each form that `kubectl wait --for` takes, and a function, judge the object as it is."""
    assert conditions.parse(text).judge(deployment(**status))[0] is reached


def test_an_object_that_is_not_there() -> None:
    """It is neither ready nor in any condition, and it is gone."""
    for text in ("", "available", ".status.phase=Bound", "create"):
        assert conditions.parse(text).judge(None) == (False, conditions.ABSENT)
    assert conditions.parse("delete").judge(None)[0]


def test_a_custom_resource_without_a_status_is_not_ready() -> None:
    """Its operator has not begun; a ConfigMap, which never has a status, is ready when it exists."""
    certificate = {
        "apiVersion": "cert-manager.io/v1",
        "kind": "Certificate",
        "metadata": {"name": "web"},
    }
    assert not conditions.readiness(certificate)[0]
    ready = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    assert conditions.readiness({**certificate, **ready})[0]
    assert conditions.readiness(
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}}
    )[0]


@pytest.mark.parametrize(
    "text", ["{range .items[*]}", "{..phase}", "{.a[0:2]}", "{.a[?(@.b>1)]}", "condition="]
)
def test_a_condition_that_cannot_be_meant(text: str) -> None:
    """It is refused before any wait begins."""
    with pytest.raises(UsageError, match="unknown condition"):
        conditions.parse(text)


def test_a_jsonpath_with_several_values() -> None:
    """It is refused, as kubectl refuses it, and does not pass because one of the values matches."""
    both = deployment(conditions=[{"status": "True"}, {"status": "False"}])
    with pytest.raises(UsageError, match="2 values"):
        conditions.parse("{.status.conditions[*].status}=True").judge(both)


def states(**statuses: str) -> dict[str, Any]:
    return {"conditions": [{"type": name, "status": status} for name, status in statuses.items()]}


def parent(**statuses: str) -> dict[str, Any]:
    return {"parents": [{"parentRef": {"name": "edge"}, **states(**statuses)}]}


GATEWAYS = "gateway.networking.k8s.io/v1"
CANARY = {
    "replicas": 3,
    "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 1}},
}
ON_DELETE = {"replicas": 3, "updateStrategy": {"type": "OnDelete"}}
UPDATING = {
    "observedGeneration": 2,
    "readyReplicas": 3,
    "currentRevision": "a",
    "updateRevision": "b",
}


@pytest.mark.parametrize(
    ("api", "kind", "spec", "status", "ready"),
    [
        ("apps/v1", "StatefulSet", CANARY, {**UPDATING, "updatedReplicas": 1}, False),
        ("apps/v1", "StatefulSet", CANARY, {**UPDATING, "updatedReplicas": 2}, True),
        ("apps/v1", "StatefulSet", ON_DELETE, {**UPDATING, "updatedReplicas": 2}, False),
        ("apps/v1", "StatefulSet", ON_DELETE, {**UPDATING, "updatedReplicas": 3}, True),
        (
            "argoproj.io/v1alpha1",
            "Rollout",
            {},
            {"observedGeneration": "2", "phase": "Healthy"},
            True,
        ),
        (
            "argoproj.io/v1alpha1",
            "Rollout",
            {},
            {"observedGeneration": "1", "phase": "Healthy"},
            False,
        ),
        (
            "argoproj.io/v1alpha1",
            "Rollout",
            {},
            {"phase": "Paused", **states(Available="True")},
            False,
        ),
        ("argoproj.io/v1alpha1", "Application", {}, {"health": {"status": "Healthy"}}, False),
        ("rbac.authorization.k8s.io/v1", "Role", {}, {}, True),
        ("flowcontrol.apiserver.k8s.io/v1", "FlowSchema", {}, states(Dangling="False"), True),
        ("monitoring.coreos.com/v1", "ServiceMonitor", {}, {}, True),
        ("snapshot.storage.k8s.io/v1", "VolumeSnapshot", {}, {"readyToUse": False}, False),
        ("snapshot.storage.k8s.io/v1", "VolumeSnapshot", {}, {"readyToUse": True}, True),
        ("example.com/v1", "Deployment", {"replicas": {"min": 1}}, states(Ready="True"), True),
        (GATEWAYS, "Gateway", {}, states(Accepted="True", Programmed="True"), True),
        (GATEWAYS, "Gateway", {}, states(Accepted="True", Programmed="False"), False),
        (GATEWAYS, "HTTPRoute", {}, {}, False),
        (GATEWAYS, "HTTPRoute", {}, parent(Accepted="True", ResolvedRefs="True"), True),
        (GATEWAYS, "HTTPRoute", {}, parent(Accepted="True", ResolvedRefs="False"), False),
        (GATEWAYS, "HTTPRoute", {"parentRefs": [{}, {}]}, parent(Accepted="True"), False),
    ],
)
def test_readiness_by_kind(
    api: str, kind: str, spec: dict[str, Any], status: dict[str, Any], ready: bool
) -> None:
    """Each kind is ready according to the status that its own controller writes."""
    obj = {
        "apiVersion": api,
        "kind": kind,
        "metadata": {"name": "x", "generation": 2},
        "spec": spec,
        "status": status,
    }
    assert conditions.readiness(obj)[0] is ready


def pod(image: str, **container: Any) -> dict[str, Any]:
    return {
        "kind": "Pod",
        "metadata": {"name": "p"},
        "spec": {"containers": [{"image": image, **container}]},
    }


def test_images_are_found_and_replaced() -> None:
    """By their name with or without the tag, in a copy; a name that no container has is a mistake."""
    job = {
        "kind": "CronJob",
        "metadata": {"name": "c"},
        "spec": {"jobTemplate": {"spec": {"template": pod("a:1")}}},
    }
    assert images.named_in([job, pod("localhost:5000/b"), pod("a:1")]) == [
        "a:1",
        "localhost:5000/b",
    ]
    changed = images.replaced(
        [job, pod("localhost:5000/b:2")], {"a:1": "a:2", "localhost:5000/b": "b:dev"}
    )
    assert images.named_in(changed) == ["a:2", "b:dev"]
    assert images.named_in([job]) == ["a:1"]
    with pytest.raises(UsageError, match="no container has this image"):
        images.replaced([job], {"A": "a:2"})


def test_dictionaries_keep_their_order(tmp_path: Path) -> None:
    """With files among them all are put into an order in which they can be applied."""
    service, claim = pod("a"), {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "m"}}

    def read(*what: Any) -> list[str]:
        return [
            o["kind"] for o in sources.read(what, folders=[tmp_path], namespace=lambda: "default")
        ]

    assert read(service, claim) == ["Pod", "ConfigMap"]
    (tmp_path / "n.yaml").write_text("{apiVersion: v1, kind: Namespace, metadata: {name: shop}}")
    assert read(service, claim, "n.yaml") == ["Namespace", "ConfigMap", "Pod"]


def test_a_missing_program_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A chart needs helm: the message says so, and where it comes from."""
    (tmp_path / "Chart.yaml").write_text("name: shop")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(ProgramUnavailable, match=r"needs the program helm.*https://helm.sh"):
        sources.read(".", folders=[tmp_path], namespace=lambda: "default")
