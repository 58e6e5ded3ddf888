"""The Pod Security Standards, as ``k8s.io/pod-security-admission/policy`` of Kubernetes 1.37 evaluates them.

Each helper yields all requirements of one part of a pod, violated or not, such as ``("hostPID: false", True)``. The
numbers in the tables and conditions are the minor versions of Kubernetes that introduced a rule or allowed a value.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import Object, annotations_of, value_at

_CAPABILITIES = {
    "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP",
    "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
}  # fmt: skip
_VOLUME_FIELDS = {
    "name", "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim", "projected",
    "secret",
}  # fmt: skip
_IPV4_SYSCTLS = {
    0: ("ip_local_port_range", "ip_unprivileged_port_start", "ping_group_range", "tcp_syncookies"),
    27: ("ip_local_reserved_ports",),
    29: ("tcp_fin_timeout", "tcp_keepalive_intvl", "tcp_keepalive_probes", "tcp_keepalive_time"),
    32: ("tcp_rmem", "tcp_wmem"),
    37: ("tcp_notsent_lowat", "tcp_slow_start_after_idle"),
}
SYSCTLS_SINCE = {"kernel.shm_rmid_forced": 0}
SYSCTLS_SINCE |= {
    f"net.ipv4.{name}": minor for minor, names in _IPV4_SYSCTLS.items() for name in names
}
_SELINUX_TYPES_SINCE = {
    "": 0,
    "container_t": 0,
    "container_init_t": 0,
    "container_kvm_t": 0,
    "container_engine_t": 31,
}
_HANDLERS = (
    "livenessProbe",
    "readinessProbe",
    "startupProbe",
    "lifecycle.postStart",
    "lifecycle.preStop",
)
_PROFILES = {None, "RuntimeDefault", "Localhost"}

_Requirement = tuple[str, Any]
"""What the standard requires, and a value that is true if the pod violates it."""


def violations(pod: Object, level: str, minor: int) -> list[str]:
    """The requirements of a level that a pod does not meet, in version 1.``minor`` of the standards."""
    if level == "privileged":
        return []

    spec = pod["spec"]
    restricted = level != "baseline"
    parts = {}
    parts["the pod"] = [
        *_pod(pod, minor, restricted=restricted),
        *_context(spec, spec, minor, restricted=restricted),
    ]
    for container in all_containers(spec):
        requirements = [
            *_context(container, spec, minor, restricted=restricted),
            *_baseline_container(container, minor),
        ]
        if restricted:
            requirements += _restricted_container(container, spec, minor)
        parts[f"container {container['name']}"] = requirements

    messages = []
    for part, requirements in parts.items():
        unmet = dict.fromkeys(text for text, is_violated in requirements if is_violated)
        if unmet:
            messages.append(f"{part} needs {', '.join(unmet)}")
    return messages


def _may_be_root(spec: Object, minor: int) -> bool:
    """Whether the pod has a user namespace, in which root is not the node's root, and the standards allow for that."""
    return minor >= 35 and spec.get("hostUsers") is False


def _pod(pod: Object, minor: int, *, restricted: bool) -> Iterator[_Requirement]:
    """The requirements for host namespaces, volumes, sysctls and annotations."""
    spec = pod["spec"]
    for field in ("hostNetwork", "hostPID", "hostIPC"):
        yield f"{field}: false", spec.get(field)

    for volume in spec.get("volumes") or ():
        for source in volume.keys() - _VOLUME_FIELDS:
            yield f"no {source} volume", restricted or source == "hostPath"

    for sysctl in value_at(spec, "securityContext.sysctls") or ():
        yield f"no sysctl {sysctl['name']}", SYSCTLS_SINCE.get(sysctl["name"], minor + 1) > minor

    for key, value in annotations_of(pod).items():
        # Before 1.19, seccomp profiles were set by annotations.
        seccomp = (
            minor < 19
            and "seccomp.security.alpha.kubernetes.io/" in key
            and value != "docker/default"
        )
        if seccomp or key.startswith("container.apparmor.security.beta.kubernetes.io/"):
            yield (
                f"{key}: runtime/default",
                value not in {"", "runtime/default"} and not value.startswith("localhost/"),
            )


def _context(part: Object, spec: Object, minor: int, *, restricted: bool) -> Iterator[_Requirement]:
    """The requirements for the security context of a pod or of a container."""
    context = part.get("securityContext") or {}
    selinux = context.get("seLinuxOptions") or {}
    yield "privileged: false", context.get("privileged")
    yield "windowsOptions.hostProcess: false", value_at(context, "windowsOptions.hostProcess")
    yield (
        "appArmorProfile.type: RuntimeDefault",
        value_at(context, "appArmorProfile.type") not in _PROFILES,
    )
    seccomp = value_at(context, "seccompProfile.type")
    yield "seccompProfile.type: RuntimeDefault", minor >= 19 and seccomp not in _PROFILES
    yield "no SELinux user or role", selinux.get("user") or selinux.get("role")
    yield (
        "seLinuxOptions.type: container_t",
        _SELINUX_TYPES_SINCE.get(selinux.get("type", ""), minor + 1) > minor,
    )
    if restricted or not _may_be_root(spec, minor):
        yield "procMount: Default", context.get("procMount", "Default") != "Default"
    if restricted and not _may_be_root(spec, minor):
        yield "runAsNonRoot: true", context.get("runAsNonRoot") is False
        yield "a runAsUser other than 0", minor >= 23 and context.get("runAsUser") == 0


def _baseline_container(container: Object, minor: int) -> Iterator[_Requirement]:
    yield "no hostPort", any(port.get("hostPort") for port in container.get("ports") or ())
    for capability in value_at(container, "securityContext.capabilities.add") or ():
        yield f"no capability {capability}", capability not in _CAPABILITIES
    if minor >= 34:
        for handler in _HANDLERS:
            yield (
                f"no host in {handler}",
                any(value_at(container, f"{handler}.{a}.host") for a in ("httpGet", "tcpSocket")),
            )


def _restricted_container(container: Object, spec: Object, minor: int) -> Iterator[_Requirement]:
    context = {**(spec.get("securityContext") or {}), **(container.get("securityContext") or {})}
    yield "runAsNonRoot: true", not (context.get("runAsNonRoot") or _may_be_root(spec, minor))
    # The remaining fields exist only on Linux.
    if minor >= 25 and value_at(spec, "os.name") == "windows":
        return

    yield (
        "allowPrivilegeEscalation: false",
        minor >= 8 and context.get("allowPrivilegeEscalation") is not False,
    )
    yield "seccompProfile.type: RuntimeDefault", minor >= 19 and not context.get("seccompProfile")
    if minor >= 22:
        yield (
            "capabilities.drop: [ALL]",
            "ALL" not in (value_at(context, "capabilities.drop") or ()),
        )
        for capability in value_at(context, "capabilities.add") or ():
            yield f"no capability {capability}", capability != "NET_BIND_SERVICE"
