"""Sets the Pod Security labels of a namespace.

A read-only run may not send a dry run, so the standards are evaluated here. Only what every Kubernetes version admits
counts as compliant (https://kubernetes.io/docs/concepts/security/pod-security-standards/).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.clusters.kube.objects import annotations_of, labels_of, name_of
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.rules.tenancy.fixes import pod_specs

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster

    Object = Mapping[str, Any]

PREFIX = "pod-security.kubernetes.io/"
CAPABILITIES = frozenset(
    "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETFCAP SETGID SETPCAP SETUID "  # noqa: SIM905
    "SYS_CHROOT".split()
)
SYSCTLS = frozenset(
    {
        "kernel.shm_rmid_forced",
        "net.ipv4.ip_local_port_range",
        "net.ipv4.ip_unprivileged_port_start",
        "net.ipv4.ping_group_range",
        "net.ipv4.tcp_syncookies",
    }
)
VOLUMES = frozenset(
    {
        "configMap",
        "csi",
        "downwardAPI",
        "emptyDir",
        "ephemeral",
        "persistentVolumeClaim",
        "projected",
        "secret",
    }
)
SELINUX_TYPES = frozenset({"", "container_t", "container_init_t", "container_kvm_t"})
CONFINED = frozenset({"RuntimeDefault", "Localhost"})


def set_labels(cluster: Cluster, namespace: Object, levels: Mapping[str, str]) -> dict[str, Fix]:
    """Returns one fix for the modes in ``levels``, by each mode that it sets. It leaves out ``enforce`` unless all pods
    and templates meet that level."""
    levels = dict(levels)
    if "enforce" in levels:
        templates = pod_specs.read(cluster, name_of(namespace))
        if templates is None or not all(
            meets(template, levels["enforce"]) for template in templates.values()
        ):
            del levels["enforce"]

    desired = {PREFIX + mode: level for mode, level in levels.items()}
    desired |= {f"{PREFIX}{mode}-version": "latest" for mode in levels}
    labels = {
        key: value for key, value in desired.items() if labels_of(namespace).get(key) != value
    }
    effect = (
        f"all current pods and templates meet {levels['enforce']}, and new pods that do not are refused"
        if "enforce" in levels
        else "no pod is refused"
    )
    modes = ", ".join(f"{mode}={level}" for mode, level in levels.items())
    summary = (
        f"Set Pod Security of namespace {name_of(namespace)} to {modes}, version latest; {effect}."
    )
    return dict.fromkeys(
        levels, Fix(summary, (changes.patch(namespace, {"metadata": {"labels": labels}}, "merge"),))
    )


def meets(template: Object, level: str) -> bool:
    """Whether Pod Security admits a pod or pod template at the level ``baseline`` or ``restricted``."""
    return _is_baseline(template) and (level == "baseline" or _is_restricted(template))


def _context(holder: Object) -> Object:
    return holder.get("securityContext") or {}


def _is_baseline(template: Object) -> bool:
    spec = template["spec"]
    containers = pod_specs.containers(template)
    handlers = [
        c.get(probe) or {}
        for c in containers
        for probe in ("livenessProbe", "readinessProbe", "startupProbe")
    ]
    handlers += [
        hook
        for c in containers
        for hook in (c.get("lifecycle") or {}).values()
        if isinstance(hook, dict)
    ]
    profiles = [
        value
        for key, value in annotations_of(template).items()
        if key.startswith("container.apparmor.")
    ]
    return not (
        any(spec.get(field) for field in ("hostNetwork", "hostPID", "hostIPC"))
        or any("hostPath" in volume for volume in spec.get("volumes") or ())
        or any(
            port.get("hostPort")
            for container in containers
            for port in container.get("ports") or ()
        )
        or any(
            (handler.get(action) or {}).get("host")
            for handler in handlers
            for action in ("httpGet", "tcpSocket")
        )
        or any(not profile.startswith(("runtime/default", "localhost/")) for profile in profiles)
    ) and all(_is_baseline_context(_context(holder)) for holder in (spec, *containers))


def _is_baseline_context(context: Object) -> bool:
    selinux = context.get("seLinuxOptions") or {}
    return (
        not (context.get("privileged") or (context.get("windowsOptions") or {}).get("hostProcess"))
        and CAPABILITIES.issuperset((context.get("capabilities") or {}).get("add") or ())
        and SYSCTLS.issuperset(sysctl["name"] for sysctl in context.get("sysctls") or ())
        and context.get("procMount", "Default") == "Default"
        and all(
            context[key].get("type") in CONFINED
            for key in ("seccompProfile", "appArmorProfile")
            if key in context
        )
        and selinux.get("type", "") in SELINUX_TYPES
        and not (selinux.get("user") or selinux.get("role"))
    )


def _is_restricted(template: Object) -> bool:
    pod = _context(template["spec"])
    contexts = [{**pod, **_context(container)} for container in pod_specs.containers(template)]
    return (
        all(volume.keys() - {"name"} <= VOLUMES for volume in template["spec"].get("volumes") or ())
        and pod.get("runAsNonRoot") is not False
        and pod.get("runAsUser") != 0
        and all(
            context.get("allowPrivilegeEscalation") is False
            and context.get("runAsNonRoot")
            and context.get("runAsUser") != 0
            and context.get("seccompProfile")
            and "ALL" in ((context.get("capabilities") or {}).get("drop") or ())
            and {*(context["capabilities"].get("add") or ())} <= {"NET_BIND_SERVICE"}
            for context in contexts
        )
    )
