"""What the way back needs to be allowed, and what it does where Chaos Mesh itself is gone."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.core.errors import ApiError, Inconclusive, NotEvaluated
from pytest_k8sha.experiments.faults.chaos_mesh import install
from pytest_k8sha.experiments.faults.chaos_mesh.forced_recovery import ForcedRecovery, take_back
from pytest_k8sha.experiments.faults.chaos_mesh.install import Installation
from pytest_k8sha.experiments.faults.chaos_mesh.manifest import MeshObject
from pytest_k8sha.experiments.faults.chaos_mesh.recovery_steps import NotUndone
from pytest_k8sha.experiments.faults.manifests import spec_from_manifest
from tests.unit.experiments.faults.chaos_mesh.test_manifest import PARTITION, SCHEDULE, WORKFLOW


@pytest.mark.parametrize(
    ("manifest", "kinds"),
    [
        (PARTITION, []),
        (SCHEDULE, ["podchaos", "schedules", "workflownodes"]),
        (WORKFLOW, ["networkchaos", "podchaos", "schedules", "workflownodes"]),
    ],
    ids=lambda value: value["kind"] if isinstance(value, dict) else "",
)
def test_what_is_started_must_be_found_and_ended(
    monkeypatch: pytest.MonkeyPatch, manifest: dict[str, Any], kinds: list[str]
) -> None:
    """A login that may end a Workflow alone would leave its faults: nothing is begun, and each missing right is
    named."""
    mesh = MeshObject.of(spec_from_manifest(manifest))
    own = {(verb, install.plural(mesh.sent), "shop") for verb in install.VERBS}
    own |= {(verb, mesh.sent.lower(), "shop") for verb in ("create", "update")}
    monkeypatch.setattr(install, "find", lambda _: Installation("chaos-mesh", 1, 1))
    monkeypatch.setattr(install, "_may", lambda _, *right: right in own)
    none: Any = None  # a cluster is not asked for anything here
    usable = lambda: install.usable(none, "x", mesh.sent, "shop", ["shop"], (), mesh.starts)  # noqa: E731
    if not kinds:
        assert usable()
        return
    with pytest.raises(Inconclusive) as caught:
        usable()
    wanted = [
        f"{verb} {kind} in shop" for kind in kinds for verb in ("list", "get", "patch", "delete")
    ]
    assert str(caught.value).partition("no permission to ")[2] == ", ".join(wanted)


class Pods:
    """The pods of a cluster, of which none serves."""

    def __init__(self, *pods: dict[str, Any]) -> None:
        self.there = {pod["metadata"]["name"]: pod for pod in pods}
        self.patches: dict[str, Any] = {}

    def find(self, name: str, _: str) -> dict[str, Any] | None:
        return self.there.get(name)

    def patch(self, name: str, body: Any, _: str, **__: str) -> None:
        self.patches[name] = body

    def delete(self, name: str, _: str, **__: str) -> None:
        del self.there[name]


def pod(name: str, *, owned: bool = True, **annotations: str) -> dict[str, Any]:
    owners = [{"kind": "ReplicaSet", "name": "web", "controller": True}] if owned else []
    meta = {
        "name": name,
        "namespace": "shop",
        "uid": name,
        "ownerReferences": owners,
        "annotations": annotations,
    }
    return {"metadata": meta, "spec": {"containers": [{"name": "web", "image": "pause"}]}}


def without(pods: Pods) -> Any:
    """A cluster that does not know the kinds of Chaos Mesh any more."""

    def resource(api_version: str, kind: str) -> Pods:
        if kind != "Pod":
            raise NotEvaluated(f"the cluster does not offer {api_version} {kind}")
        return pods

    return SimpleNamespace(client=SimpleNamespace(resource=resource))


def way(kind: str, *pods: str) -> dict[str, Any]:
    return {
        "kind": kind,
        "namespace": "shop",
        "name": "x-1",
        "pods": [f"shop/{name}" for name in pods],
    }


def test_a_pod_is_helped_though_chaos_mesh_is_gone() -> None:
    """Its kinds went with all objects, and the image of pod-failure is still on the pod: it gets its own back."""
    key = "chaos-mesh-x-1-pod-failure-web-normal-image"
    pods = Pods(pod("web-0", **{key: "nginx"}), pod("web-1"))
    assert "Pod shop/web-0 has its original images again" in take_back(
        without(pods), way("PodChaos", "web-0", "web-1")
    )
    assert {name: body["spec"] for name, body in pods.patches.items()} == {
        "web-0": {"containers": [{"name": "web", "image": "nginx"}]}
    }


def test_leftover_rules_go_with_their_pod() -> None:
    """A pod that nothing would make anew is told, and the others make way all the same."""
    pods = Pods(pod("bare", owned=False), pod("web-0"))
    with pytest.raises(
        NotUndone, match="the pod shop/bare may still be affected: Chaos Mesh was removed"
    ):
        take_back(without(pods), way("NetworkChaos", "bare", "web-0", "gone"))
    assert list(pods.there) == ["bare"]


def test_unreadable_faults_of_a_workflow_are_not_called_gone(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A Workflow that is gone may have left its faults."""

    def listed(_: str) -> None:
        raise ApiError(403, method="GET", path="/podchaos", message="podchaos is forbidden")

    client: Any = SimpleNamespace(
        resource=lambda *_: SimpleNamespace(find=lambda *_: None, list=listed)
    )
    with pytest.raises(
        NotUndone, match=r"its child experiments may still be running.*podchaos is forbidden"
    ):
        ForcedRecovery(client, "Workflow", "shop", "x-1").force_recovery()
