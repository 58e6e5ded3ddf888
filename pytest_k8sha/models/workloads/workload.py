"""A workload: an object of any kind that runs pods."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from pytest_k8sha.core.kubernetes.containers import native_sidecars
from pytest_k8sha.core.kubernetes.objects import Object, annotations_of, group_of, labels_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.ports import host_ports
from pytest_k8sha.core.kubernetes.selectors import is_label_selector
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.admission.injectors import proxy_names

KINDS = ("Deployment", "StatefulSet", "DaemonSet")
"""The built-in kinds of workloads."""


@dataclass(frozen=True)
class Workload:
    """A Deployment, StatefulSet or DaemonSet, or another owner of pods, such as the custom resource of an
    operator. All properties are valid for every kind. Only the first field is needed for an object that has
    ``spec.replicas``, ``spec.selector`` and ``spec.template``."""

    obj: Object
    """The object. Has only its kind and metadata if the user may not read it."""
    template: Object | None = None
    """The pod template, if the object does not have it: that of a ``workloadRef``, or one derived from the pods."""
    template_source: str = ""
    """``Kind namespace/name`` of the ``workloadRef``."""
    count: int | None = None
    """The replica count, if it is not in ``spec.replicas``."""
    replicas_field: str = "spec.replicas"
    """The field of the object that holds the replica count; empty if there is none."""
    counted: str = ""
    """Why `replicas` is the number of existing pods instead of a declared number; empty if it is declared."""
    controllers: tuple[str, ...] = ()
    """The uids of the owners of its pods (above their ReplicaSets), if they are not the object itself."""
    role: str = ""
    """The `role_of` its pods, if their owner also has pods in other roles."""
    suffix: str = ""
    """Distinguishes the names of several workloads of one object."""
    top_owner: Mapping[str, Any] | None = None
    """The reference to the last object in its chain of owners, if that was followed."""

    @cached_property
    def kind(self) -> str:
        return str(self.obj.get("kind", ""))

    @cached_property
    def group(self) -> str:
        return group_of(self.obj)

    @cached_property
    def name(self) -> str:
        return str(self.obj["metadata"]["name"])

    @cached_property
    def namespace(self) -> str:
        return str(self.obj["metadata"].get("namespace", ""))

    @cached_property
    def uid(self) -> str:
        return str(self.obj["metadata"].get("uid", ""))

    @cached_property
    def ref(self) -> ObjectRef:
        """The reference to its object. Workloads of one object have references that are equal, but not identical."""
        return ObjectRef(self.kind, self.name, self.namespace, self.obj.get("apiVersion", ""))

    def __str__(self) -> str:
        name = f"{self.kind} {self.namespace}/{self.name}"
        return f"{name} ({self.suffix})" if self.suffix else name

    @cached_property
    def builtin(self) -> bool:
        """Whether it is one of `KINDS`. Other API groups have a StatefulSet and a DaemonSet too."""
        return self.kind in KINDS and "." not in self.group

    @property
    def derived(self) -> bool:
        """Whether its template and selector are derived from its pods, as the object declares none."""
        return self.template is not None and not self.template_source

    @property
    def operator(self) -> Mapping[str, Any]:
        """The reference to the resource from which an operator generates the pods, and which users edit instead of a
        pod template. Empty for a workload that users edit directly."""
        reference = {
            "apiVersion": self.obj.get("apiVersion", ""),
            "kind": self.kind,
            "name": self.name,
        }
        if self.derived and self.replicas_field:
            return reference

        owner = self.top_owner or owner_of(self.obj)
        if "." in group_of(owner):
            return owner

        return reference if self.derived else {}

    @property
    def spec(self) -> Object:
        """The object's spec, with a LabelSelector in ``selector``. A custom resource without a template has no other
        field, since its fields have their own meaning."""
        spec = {} if self.derived else dict(self.obj.get("spec") or {})
        selector = spec.get("selector")
        if self.template is not None and not selector:
            spec["selector"] = {"matchLabels": self.labels}
        elif selector and not self.builtin and not is_label_selector(selector):
            spec["selector"] = {"matchLabels": selector}  # a ReplicationController
        return spec

    @property
    def replicas(self) -> int:
        """The desired number of replicas; the API server's default is 1."""
        replicas = self.count
        if replicas is None:
            replicas = (self.obj.get("spec") or {}).get("replicas")
        return 1 if replicas is None else int(replicas)

    @cached_property
    def scalable(self) -> bool:
        """Whether the workload has a number of replicas; a DaemonSet runs one pod on each node."""
        return "DaemonSet" not in self.kind

    @property
    def labels(self) -> dict[str, str]:
        """The labels of its template; without one, the labels that all its pods have."""
        return dict(labels_of(self._template))

    @property
    def annotations(self) -> dict[str, str]:
        """The annotations of its pods."""
        return dict(annotations_of(self._template))

    @property
    def pod(self) -> Object:
        """The pod spec of its template; without one, that of its newest pod."""
        return dict(self._template.get("spec") or {})

    @property
    def containers(self) -> list[Object]:
        return list((self._template.get("spec") or {}).get("containers") or [])

    @property
    def sidecars(self) -> list[Object]:
        """Native sidecars: init containers that keep running."""
        return native_sidecars(self.pod)

    @property
    def default_containers(self) -> list[Object]:
        """The container that ``kubectl.kubernetes.io/default-container`` names, or the first."""
        name = self.annotations.get("kubectl.kubernetes.io/default-container", "")
        return [c for c in self.containers if c.get("name") == name] or self.containers[:1]

    @property
    def host_ports(self) -> list[int]:
        """The ports of the node that each of its pods occupies."""
        return [number for number, _, _ in host_ports(self.pod)]

    @property
    def _template(self) -> Object:
        return self.template or (self.obj.get("spec") or {}).get("template") or {}


def role_of(pod: Mapping[str, Any]) -> str:
    """Distinguishes the different programs that one owner runs: the pod's component label, or its main container."""
    names = [
        str(container.get("name")) for container in (pod.get("spec") or {}).get("containers") or []
    ]
    main = next((name for name in names if name not in proxy_names()), "")
    return labels_of(pod).get("app.kubernetes.io/component") or main or "pod"


def has_template(obj: Mapping[str, Any]) -> bool:
    """Whether an object has a selector and a complete pod template, as a Deployment has."""
    spec = obj.get("spec")
    if not isinstance(spec, dict) or not isinstance(spec.get("selector"), dict):
        return False
    pod = spec["template"].get("spec") if isinstance(spec.get("template"), dict) else None
    return (
        isinstance(pod, dict)
        and bool(pod.get("containers"))
        and isinstance(spec.get("replicas", 1), int)
    )
