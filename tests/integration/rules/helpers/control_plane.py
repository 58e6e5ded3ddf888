"""Compares our answers for generated objects with those of a real control plane."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core.errors import ApiError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.denial import attribute
from pytest_k8sha.core.wait import eventually

DEADLINE = 150.0
CONTAINER = {"name": "main", "image": "registry.example.com/app:1"}
READY = {
    "phase": "Running",
    "startTime": "2020-01-01T00:00:00Z",
    "conditions": [{"type": "Ready", "status": "True"}],
}
VERSIONS = {
    **dict.fromkeys(("DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"), "apps/v1"),
    **dict.fromkeys(
        ("ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding"),
        "admissionregistration.k8s.io/v1",
    ),
    "CustomResourceDefinition": "apiextensions.k8s.io/v1",
    "HorizontalPodAutoscaler": "autoscaling/v2",
    "PodDisruptionBudget": "policy/v1",
    "PodMetrics": "metrics.k8s.io/v1beta1",
    "PriorityClass": "scheduling.k8s.io/v1",
}


def manifest(
    kind: str, name: str, namespace: str = "", labels: Mapping[str, str] | None = None, **spec: Any
) -> Object:
    metadata = {"name": name, "namespace": namespace, "labels": dict(labels or {})}
    return {"apiVersion": VERSIONS.get(kind, "v1"), "kind": kind, "metadata": metadata} | (
        {"spec": spec} if spec else {}
    )


def workload(
    kind: str, name: str, namespace: str, pod: Object | None = None, **spec: Any
) -> Object:
    """No scheduler looks at its pods, unless ``pod`` names one."""
    labels = {"app": name}
    pod_spec = {
        "containers": [CONTAINER],
        "schedulerName": "none",
        "automountServiceAccountToken": False,
    }
    template = {"metadata": {"labels": labels}, "spec": pod_spec | (pod or {})}
    return manifest(
        kind, name, namespace, labels, selector={"matchLabels": labels}, template=template, **spec
    )


def pod_of(owner: Object, number: int = 0) -> Object:
    """A pod of a workload's template; the workload controls it if the server has stored the workload."""
    meta = owner["metadata"]
    pod = manifest("Pod", f"{meta['name']}-{number}", meta["namespace"], {"app": meta["name"]})
    if "uid" in meta:
        reference = {
            "apiVersion": "apps/v1",
            "kind": owner["kind"],
            "name": meta["name"],
            "uid": meta["uid"],
        }
        pod["metadata"]["ownerReferences"] = [{**reference, "controller": True}]
    return pod | {"spec": owner["spec"]["template"]["spec"]}


def each(function: Callable[[Any], Any], items: Iterable[Any]) -> list[Any]:
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(function, items))


@dataclass
class ControlPlane:
    """``compared`` has the number of cases by rule."""

    cluster: Cluster
    compared: dict[str, int] = field(default_factory=dict)

    def resource(self, kind: str) -> Any:
        return self.cluster.resource(VERSIONS.get(kind, "v1"), kind)

    def namespace(self, labels: Mapping[str, str] | None = None) -> str:
        name = nonce("rules")
        self.resource("Namespace").create(manifest("Namespace", name, labels=labels))
        return name

    def create(self, objects: Iterable[Object]) -> list[Object]:
        return each(lambda obj: self.resource(obj["kind"]).create(obj), objects)

    def by_name(self, kind: str, namespace: str) -> dict[str, Object]:
        return {obj["metadata"]["name"]: obj for obj in self.resource(kind).list(namespace)}

    def patch(self, obj: Object, patch: Object, **options: Any) -> Any:
        meta = obj["metadata"]
        return self.resource(obj["kind"]).patch(
            meta["name"], patch, meta.get("namespace", ""), **options
        )

    def make_ready(self, pods: Iterable[Object]) -> None:
        each(lambda pod: self.patch(pod, {"status": READY}, subresource="status"), pods)

    def denies(self, by: str, obj: Object, patch: Object | None = None) -> bool:
        """Whether this plugin refuses a dry run of the creation, or of the patch. Any other error is no answer."""
        try:
            if patch:
                self.patch(obj, patch, dry_run=True)
            else:
                self.resource(obj["kind"]).create(obj, dry_run=True)
        except ApiError as error:
            if (denial := attribute(error)) and denial.by == by:
                return True
            raise AssertionError(error) from error
        return False

    def compare(
        self, rule: str, cases: Sequence[Any], ours: Sequence[Any], observe: Callable[[], list[Any]]
    ) -> None:
        """Waits until the control plane has our answer for each case: controllers and caches take a moment. ``observe``
        gives None for a case that the control plane has not decided yet."""
        assert len({*map(repr, ours)}) > 1, (
            f"{rule}: all cases have the same answer, which proves little"
        )
        differences = ["nothing was observed"]

        def agree() -> bool:
            answers = zip(cases, ours, observe(), strict=True)
            differences[:] = [
                f"we: {our}, Kubernetes: {real}, for {case}"
                for case, our, real in answers
                if our != real
            ]
            return not differences

        with suppress(WaitTimeout):
            eventually(agree, what=rule, timeout=DEADLINE, interval=1)
        examples = "\n".join(sorted(differences, key=len)[:4])
        assert not differences, (
            f"{rule}: {len(differences)} of {len(cases)} cases differ, such as\n{examples}"
        )
        self.compared[rule] = self.compared.get(rule, 0) + len(cases)
