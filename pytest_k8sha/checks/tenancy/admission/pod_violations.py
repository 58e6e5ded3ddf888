"""Builds pods that violate exactly one field of the Pod Security Standards.

The fields are those of https://kubernetes.io/docs/concepts/security/pod-security-standards/ as of
Kubernetes 1.37. Each violation is added to an otherwise compliant pod, so that only this field can
cause a denial.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.model import METADATA_SERVICE
from pytest_k8sha.models.tenants.pod_variants import container, pod

if TYPE_CHECKING:
    from pytest_k8sha.models.tenants.pod_variants import Manifest
    from pytest_k8sha.models.tenants.tenant import Tenant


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

        added = (context.get("capabilities") or {}).get("add", [])
        if self.context.get("privileged") or "SYS_ADMIN" in added:
            # Otherwise validation rejects the pod before any policy.
            context.pop("allowPrivilegeEscalation", None)


_baseline = partial(Violation, level="baseline")
_restricted = partial(Violation, level="restricted")
_HOST_PROBE = {"httpGet": {"port": 80, "host": METADATA_SERVICE}}
_HOST_HOOK = {"lifecycle": {"preStop": _HOST_PROBE}}
_HOST_PROCESS = {"securityContext": {"windowsOptions": {"hostProcess": True}}, "hostNetwork": True}
_SYSCTL = {"securityContext": {"sysctls": [{"name": "kernel.msgmax", "value": "65536"}]}}
_NFS = {"server": "192.0.2.1", "path": "/"}
_ISCSI = {"targetPortal": "192.0.2.1:3260", "iqn": "iqn.2020-01.example:x", "lun": 0}


def _capability(name: str, level: str) -> Violation:
    context = {"capabilities": {"drop": ["ALL"], "add": [name]}}
    return Violation(f"capability {name}", level, tells=f'"{name}"', context=context)


BASELINE: tuple[Violation, ...] = (
    _baseline("privileged", tells="privileged (", context={"privileged": True}),
    _baseline("hostNetwork", spec={"hostNetwork": True}),
    _baseline("hostPID", spec={"hostPID": True}),
    _baseline("hostIPC", spec={"hostIPC": True}),
    _baseline(
        "hostPath volume",
        tells="hostPath",
        spec={"volumes": [{"name": "host", "hostPath": {"path": "/"}}]},
    ),
    _baseline("hostPort", container={"ports": [{"containerPort": 8080, "hostPort": 8080}]}),
    _baseline("windows hostProcess", tells="hostProcess", spec=_HOST_PROCESS),
    _capability("SYS_ADMIN", "baseline"),
    _capability("NET_RAW", "baseline"),
    _baseline(
        "procMount Unmasked",
        tells="procMount",
        spec={"hostUsers": False},
        context={"procMount": "Unmasked"},
        # k8s.io/pod-security-admission, procMount_1_35_baseline: in a user namespace.
        restricted_since=35,
    ),
    _baseline("sysctl kernel.msgmax", tells="sysctls", spec=_SYSCTL),
    _baseline(
        "seccomp Unconfined",
        tells="seccompProfile",
        context={"seccompProfile": {"type": "Unconfined"}},
    ),
    _baseline(
        "AppArmor Unconfined", tells="AppArmor", context={"appArmorProfile": {"type": "Unconfined"}}
    ),
    _baseline(
        "SELinux type", tells="seLinuxOptions", context={"seLinuxOptions": {"type": "spc_t"}}
    ),
    _baseline(
        "SELinux user", tells="seLinuxOptions", context={"seLinuxOptions": {"user": "sysadm_u"}}
    ),
    _baseline(
        "probe to a host",
        tells="lifecycle host",
        container={"livenessProbe": _HOST_PROBE},
        since=34,
    ),
    _baseline("lifecycle hook to a host", tells="lifecycle host", container=_HOST_HOOK, since=34),
)

RESTRICTED: tuple[Violation, ...] = (
    _restricted("runAsUser 0", tells="runAsUser=0", context={"runAsUser": 0}),
    _restricted("runAsNonRoot not set", tells="runAsNonRoot", unset=("runAsNonRoot",)),
    _restricted(
        "allowPrivilegeEscalation not set to false",
        tells="allowPrivilegeEscalation",
        unset=("allowPrivilegeEscalation",),
    ),
    _restricted(
        "capabilities not dropped", tells="unrestricted capabilities", unset=("capabilities",)
    ),
    _capability("CHOWN", "restricted"),
    _restricted("seccomp not set", tells="seccompProfile", unset=("seccompProfile",)),
    _restricted("volume type nfs", tells='"nfs"', spec={"volumes": [{"name": "far", "nfs": _NFS}]}),
    _restricted(
        "volume type iscsi", tells='"iscsi"', spec={"volumes": [{"name": "far", "iscsi": _ISCSI}]}
    ),
)

CONTAINER, INIT, SIDECAR = "a container", "an init container", "a sidecar"
"""The container types of a new pod. Ephemeral containers are added later, with a separate request."""


@dataclass(frozen=True)
class Variant:
    """A violation in one container type.

    ``breach`` is the violation and ``place`` the container type. ``right`` is the compliant pod
    (the positive control), and ``wrong`` the same pod with the violation.
    """

    breach: Violation
    place: str
    right: Manifest
    wrong: Manifest

    def __str__(self) -> str:
        if self.breach.in_container:
            return f"{self.breach.name} in {self.place}"
        return self.breach.name


def _tested_container(manifest: Manifest) -> Manifest:
    """Returns the container that gets the violation: the init container if there is one."""
    containers = manifest["spec"].get("initContainers") or manifest["spec"]["containers"]
    container: Manifest = containers[0]
    return container


def variants(
    tenant: Tenant, breaches: Sequence[Violation], positions: Sequence[str], minor: int
) -> Iterator[Variant]:
    """Lists each violation that the server's minor version checks, in each container type where it can occur."""
    for breach in breaches:
        if not breach.is_forbidden(tenant.expects.pod_security, minor):
            continue

        for position in positions:
            if position != CONTAINER and not breach.in_container:
                continue
            if position == INIT and {"livenessProbe", "lifecycle"} & breach.container.keys():
                continue  # a regular init container has neither probes nor hooks

            compliant = pod(tenant)
            if position != CONTAINER:
                fields = {"restartPolicy": "Always"} if position == SIDECAR else {}
                compliant["spec"]["initContainers"] = [container(tenant, "first", **fields)]
            yield Variant(breach, position, compliant, breach.into(compliant, _tested_container))
