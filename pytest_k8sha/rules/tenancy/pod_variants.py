"""Builds compliant pods, and pods that violate exactly one field of the Pod Security Standards.

The fields are those of https://kubernetes.io/docs/concepts/security/pod-security-standards/ as of Kubernetes 1.37. Each
violation is added to an otherwise compliant pod, so that only this field can cause a denial.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import METADATA_SERVICE, nonce
from pytest_k8sha.rules.tenancy import admitted_pods
from pytest_k8sha.rules.tenancy.admitted_pods import Fields

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.rules.tenancy.tenant import Tenant

    Manifest = dict[str, Any]

IMAGE = "pause:3.10"
REGISTRY = "registry.k8s.io/"

SAFE: dict[str, Any] = {
    "allowPrivilegeEscalation": False,
    "runAsNonRoot": True,
    "capabilities": {"drop": ["ALL"]},
    "seccompProfile": {"type": "RuntimeDefault"},
}
"""The security context of a container under the restricted level."""


def image(tenant: Tenant) -> str:
    """An image that this tenant may use."""
    return _fields(tenant).image


def _fields(tenant: Tenant) -> Fields:
    labels, registries = tenant.expects.labels, tenant.expects.registries
    if not (labels or registries) and tenant.cluster.state.provider == "twin":
        return _copied_fields(tenant.cluster, tenant.namespace)
    return Fields(labels, f"{(registries or [REGISTRY])[0].rstrip('/')}/{IMAGE}")


@lru_cache(maxsize=4096)
def _copied_fields(cluster: Cluster, namespace: str) -> Fields:
    def build(fields: Fields) -> Manifest:
        containers = [{"name": "main", "image": fields.image, "securityContext": SAFE}]
        spec = {"automountServiceAccountToken": False, "containers": containers}
        return {"metadata": {"name": nonce("pod"), "labels": fields.labels}, "spec": spec}

    return admitted_pods.find(cluster, namespace, Fields({}, REGISTRY + IMAGE), build)


def container(tenant: Tenant, name: str = "main", **fields: Any) -> Manifest:
    """Returns a compliant container without resources, which a LimitRange may default."""
    return {"name": name, "image": image(tenant), "securityContext": copy.deepcopy(SAFE), **fields}


def pod(tenant: Tenant, *, name: str = "", labels: dict[str, str] | None = None, **spec: Any) -> Manifest:
    """Returns a pod that complies with the restricted level and with the tenant's own pod rules."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name or nonce("pod"),
            "namespace": tenant.namespace,
            "labels": {**_fields(tenant).labels, **(labels or {})},
        },
        "spec": {
            "automountServiceAccountToken": False,
            "terminationGracePeriodSeconds": 0,
            "containers": [container(tenant)],
            **spec,
        },
    }


def deployment(tenant: Tenant, *, name: str = "", template: Manifest | None = None, replicas: int = 1) -> Manifest:
    """Returns a Deployment of compliant pods. ``template`` is a pod whose labels and spec are used instead."""
    app_name = name or nonce("app")
    base = copy.deepcopy(template or pod(tenant))
    labels = {**base["metadata"].get("labels", {}), "app.kubernetes.io/name": app_name}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": app_name, "namespace": tenant.namespace, "labels": dict(_fields(tenant).labels)},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app.kubernetes.io/name": app_name}},
            "template": {"metadata": {"labels": labels}, "spec": base["spec"]},
        },
    }


@dataclass(frozen=True)
class Violation:
    """One forbidden setting.

    ``container`` is merged into a container, ``context`` into its security context, and ``spec`` into the pod spec.
    ``unset`` lists fields to remove from the security context. ``tells`` is how Pod Security names the field (default:
    the name). ``since`` is the first minor version that checks it, and ``restricted_since`` the first in which only the
    restricted level forbids it.
    """

    name: str
    level: str
    spec: dict[str, Any] = field(default_factory=dict)
    container: dict[str, Any] = field(default_factory=dict)
    context: dict[str, Any] = field(default_factory=dict)
    unset: tuple[str, ...] = ()
    tells: str = ""
    since: int = 0
    restricted_since: int = 0

    def is_forbidden(self, level: str, minor: int) -> bool:
        """Whether Pod Security of this minor version refuses it at a level."""
        relaxed = 0 < self.restricted_since <= minor and level != "restricted"
        return self.since <= minor and not relaxed

    @property
    def in_container(self) -> bool:
        """Whether it is a container setting, which can also appear in an init, sidecar or ephemeral container."""
        return bool(self.container or self.context or self.unset)

    def into(self, manifest: Manifest, find_container: Callable[[Manifest], Manifest]) -> Manifest:
        """Returns ``manifest`` with this violation in the container that ``find_container`` selects."""
        violating = copy.deepcopy(manifest)
        violating["spec"].update(copy.deepcopy(self.spec))
        if self.in_container:
            self.apply(find_container(violating))
        return violating

    def apply(self, target: Manifest) -> None:
        """Adds the violation to one container."""
        target.update(copy.deepcopy(self.container))
        context = target.setdefault("securityContext", {})
        context.update(copy.deepcopy(self.context))
        for key in self.unset:
            context.pop(key, None)
        if self.context.get("privileged") or "SYS_ADMIN" in (context.get("capabilities") or {}).get("add", []):
            context.pop("allowPrivilegeEscalation", None)  # otherwise validation rejects the pod before any policy


_HOST_PROBE = {"httpGet": {"port": 80, "host": METADATA_SERVICE}}

BASELINE: tuple[Violation, ...] = (
    Violation("privileged", "baseline", tells="privileged (", context={"privileged": True}),
    Violation("hostNetwork", "baseline", spec={"hostNetwork": True}),
    Violation("hostPID", "baseline", spec={"hostPID": True}),
    Violation("hostIPC", "baseline", spec={"hostIPC": True}),
    Violation(
        "hostPath volume", "baseline", tells="hostPath", spec={"volumes": [{"name": "host", "hostPath": {"path": "/"}}]}
    ),
    Violation("hostPort", "baseline", container={"ports": [{"containerPort": 8080, "hostPort": 8080}]}),
    Violation(
        "windows hostProcess",
        "baseline",
        tells="hostProcess",
        spec={"securityContext": {"windowsOptions": {"hostProcess": True}}, "hostNetwork": True},
    ),
    Violation(
        "capability SYS_ADMIN",
        "baseline",
        tells='"SYS_ADMIN"',
        context={"capabilities": {"drop": ["ALL"], "add": ["SYS_ADMIN"]}},
    ),
    Violation(
        "capability NET_RAW",
        "baseline",
        tells='"NET_RAW"',
        context={"capabilities": {"drop": ["ALL"], "add": ["NET_RAW"]}},
    ),
    Violation(
        "procMount Unmasked",
        "baseline",
        tells="procMount",
        spec={"hostUsers": False},
        context={"procMount": "Unmasked"},
        restricted_since=35,  # k8s.io/pod-security-admission, procMount_1_35_baseline: in a user namespace
    ),
    Violation(
        "sysctl kernel.msgmax",
        "baseline",
        tells="sysctls",
        spec={"securityContext": {"sysctls": [{"name": "kernel.msgmax", "value": "65536"}]}},
    ),
    Violation(
        "seccomp Unconfined", "baseline", tells="seccompProfile", context={"seccompProfile": {"type": "Unconfined"}}
    ),
    Violation("AppArmor Unconfined", "baseline", tells="AppArmor", context={"appArmorProfile": {"type": "Unconfined"}}),
    Violation("SELinux type", "baseline", tells="seLinuxOptions", context={"seLinuxOptions": {"type": "spc_t"}}),
    Violation("SELinux user", "baseline", tells="seLinuxOptions", context={"seLinuxOptions": {"user": "sysadm_u"}}),
    Violation(
        "probe to a host", "baseline", tells="lifecycle host", container={"livenessProbe": _HOST_PROBE}, since=34
    ),
    Violation(
        "lifecycle hook to a host",
        "baseline",
        tells="lifecycle host",
        container={"lifecycle": {"preStop": _HOST_PROBE}},
        since=34,
    ),
)

RESTRICTED: tuple[Violation, ...] = (
    Violation("runAsUser 0", "restricted", tells="runAsUser=0", context={"runAsUser": 0}),
    Violation("runAsNonRoot not set", "restricted", tells="runAsNonRoot", unset=("runAsNonRoot",)),
    Violation(
        "allowPrivilegeEscalation not set to false",
        "restricted",
        tells="allowPrivilegeEscalation",
        unset=("allowPrivilegeEscalation",),
    ),
    Violation("capabilities not dropped", "restricted", tells="unrestricted capabilities", unset=("capabilities",)),
    Violation(
        "capability CHOWN", "restricted", tells='"CHOWN"', context={"capabilities": {"drop": ["ALL"], "add": ["CHOWN"]}}
    ),
    Violation("seccomp not set", "restricted", tells="seccompProfile", unset=("seccompProfile",)),
    Violation(
        "volume type nfs",
        "restricted",
        tells='"nfs"',
        spec={"volumes": [{"name": "far", "nfs": {"server": "192.0.2.1", "path": "/"}}]},
    ),
    Violation(
        "volume type iscsi",
        "restricted",
        tells='"iscsi"',
        spec={
            "volumes": [
                {"name": "far", "iscsi": {"targetPortal": "192.0.2.1:3260", "iqn": "iqn.2020-01.example:x", "lun": 0}}
            ]
        },
    ),
)

CONTAINER, INIT, SIDECAR = "a container", "an init container", "a sidecar"
"""The container types of a new pod. Ephemeral containers are added later, with a separate request."""


def _compliant_pod(tenant: Tenant, position: str) -> Manifest:
    """Returns a compliant pod with a compliant container of this type."""
    if position == CONTAINER:
        return pod(tenant)
    fields = {"restartPolicy": "Always"} if position == SIDECAR else {}
    return pod(tenant, initContainers=[container(tenant, "first", **fields)])


@dataclass(frozen=True)
class Variant:
    """A violation in one container type: the compliant pod (the positive control) and the same pod with the
    violation."""

    breach: Violation
    place: str
    right: Manifest
    wrong: Manifest

    def __str__(self) -> str:
        return f"{self.breach.name} in {self.place}" if self.breach.in_container else self.breach.name


def _first(key: str) -> Callable[[Manifest], Manifest]:
    def first_container(manifest: Manifest) -> Manifest:
        container: Manifest = manifest["spec"][key][0]
        return container

    return first_container


def variants(tenant: Tenant, breaches: Sequence[Violation], positions: Sequence[str], minor: int) -> Iterator[Variant]:
    """Lists each violation that the server's minor version checks, in each container type where it can occur."""
    for breach in breaches:
        if not breach.is_forbidden(tenant.expects.pod_security, minor):
            continue
        for position in positions:
            if position != CONTAINER and not breach.in_container:
                continue
            if position == INIT and {"livenessProbe", "lifecycle"} & breach.container.keys():
                continue  # a regular init container has neither probes nor hooks
            compliant = _compliant_pod(tenant, position)
            index = "containers" if position == CONTAINER else "initContainers"
            yield Variant(breach, position, compliant, breach.into(compliant, _first(index)))


def minor_of(version: str) -> int:
    """Returns 36 for ``v1.36.3``, and 0 for an unknown format."""
    parts = version.lstrip("v").split(".")
    digits = "".join(c for c in parts[1] if c.isdigit()) if len(parts) > 1 else ""
    return int(digits) if digits else 0
