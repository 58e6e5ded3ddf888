"""Sets the Pod Security labels of a namespace.

A read-only run may not send a dry run, so the standards are evaluated here. Only what every Kubernetes version admits
counts as compliant (https://kubernetes.io/docs/concepts/security/pod-security-standards/).
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.fixes import creators, pod_specs
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core import commands
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import annotations_of, labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.text import listed

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object

PREFIX = "pod-security.kubernetes.io/"
ENFORCE = f"{PREFIX}enforce"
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


def decision(cluster: Cluster, namespace: str, levels: Mapping[str, str]) -> str:
    """Returns the remedy for a namespace in which ``levels`` could refuse pods that do not exist yet. Empty if today's
    pods and templates show all that will run there."""
    if "enforce" not in levels:
        return ""

    creator = creators.find(cluster, namespace, [creators.PODS])
    if not (creator and creator.is_decisive):
        return ""

    level = levels["enforce"]
    enforcing = _label_arguments({"enforce": level})

    first = ""
    if report := _report_command(namespace, levels):
        first = f"First set warn and audit, which refuse nothing: `{report}`. "

    dry_run = commands.command(
        "kubectl label --dry-run=server --overwrite namespace {} {}", namespace, enforcing
    )
    return (
        f"decide whether the pods that are created later meet the level {level}: {creator.reason}. {first}"
        f"While such pods run, `{dry_run}` names those that would be refused, and so does the audit log. "
        "Correct them, and only then run that command without --dry-run=server"
    )


def next_step(cluster: Cluster, namespace: str, levels: Mapping[str, str], refused: str) -> str:
    """Returns one remedy for all modes in ``levels``, if the pods of the namespace show whether they can be set now.

    ``refused`` names a workload that does not meet the level of ``enforce``, if one is known.
    """
    if not levels:
        return ""

    set_all = _label_command(namespace, levels)
    level = levels.get("enforce")
    if not level:
        return f"run `{set_all}`, which refuses no pod"

    if refused:
        report = _report_command(namespace, levels)
        first = f"run `{report}`, and " if report else ""
        enforce = _label_command(namespace, {"enforce": level})
        return (
            f"{first}find out whether {refused} needs its privileges. If so, run nothing else in {namespace}, and "
            f"accept this. Run `{enforce}` only when no pod there has any, because it refuses such pods"
        )
    if _all_pods_meet(cluster, namespace, level):
        return f"run `{set_all}`; all current pods and templates meet {level}"
    return ""


def _labels(levels: Mapping[str, str]) -> dict[str, str]:
    """Includes the versions, because a level alone would leave a pinned version as it is."""
    labels = {PREFIX + mode: level for mode, level in levels.items()}
    return labels | {f"{PREFIX}{mode}-version": "latest" for mode in levels}


def _label_arguments(levels: Mapping[str, str]) -> list[str]:
    return [f"{key}={value}" for key, value in _labels(levels).items()]


def _report_command(namespace: str, levels: Mapping[str, str]) -> str:
    """Returns the command for the modes that refuse nothing. Empty if ``levels`` has none."""
    reporting = {mode: level for mode, level in levels.items() if mode != "enforce"}
    return _label_command(namespace, reporting) if reporting else ""


def _label_command(namespace: str, levels: Mapping[str, str]) -> str:
    labels = _label_arguments(levels)
    return commands.command("kubectl label --overwrite namespace {} {}", namespace, labels)


def set_labels(cluster: Cluster, namespace: Object, levels: Mapping[str, str]) -> dict[str, Fix]:
    """Returns one fix for the modes in ``levels``, by each mode that it sets. It leaves out ``enforce`` unless all pods
    and templates meet that level. Where a `decision` is needed, there is no fix."""
    if decision(cluster, name_of(namespace), levels):
        return {}

    name = name_of(namespace)
    levels = dict(levels)
    if "enforce" in levels and not _all_pods_meet(cluster, name, levels["enforce"]):
        del levels["enforce"]

    desired = _labels(levels)
    current = labels_of(namespace)
    labels = {key: value for key, value in desired.items() if current.get(key) != value}
    patch = changes.patch(namespace, {"metadata": {"labels": labels}}, "merge")

    effect = "no pod is refused"
    assumption = ""
    if "enforce" in levels:
        level = levels["enforce"]
        effect = (
            f"all current pods and templates meet {level}, and new pods that do not are refused"
        )
        creator = creators.find(cluster, name, [creators.PODS])
        if creator:
            assumption = f"the pods that are created later meet {level} ({creator.reason})"

    modes = ", ".join(f"{mode}={level}" for mode, level in levels.items())
    summary = f"Set Pod Security of namespace {name} to {modes}, version latest; {effect}."
    return dict.fromkeys(levels, Fix(summary, (patch,), assumption=assumption))


def _all_pods_meet(cluster: Cluster, namespace: str, level: str) -> bool:
    templates = pod_specs.read(cluster, namespace)
    if templates is None:
        return False

    # A finished Job without an owner may be a hook, which runs again with the next release.
    jobs = cluster.snapshot.current("batch/v1", "Job", namespace)
    hooks = [job["spec"]["template"] for job in jobs if not owner_of(job)]
    return all(meets(template, level) for template in (*templates.values(), *hooks))


def meets(template: Object, level: str) -> bool:
    """Whether Pod Security admits a pod or pod template at the level ``baseline`` or ``restricted``."""
    return _is_baseline(template) and (level == "baseline" or _is_restricted(template))


def node_access(pod: Object) -> str:
    """Describes the widest access of a pod to its node that the level ``baseline`` forbids. Empty if it has none."""
    spec = pod["spec"]
    contexts = [_context(container) for container in all_containers(spec)]
    if any(context.get("privileged") for context in contexts):
        return "runs a privileged container"

    added = {name for context in contexts for name in value_at(context, "capabilities.add") or ()}
    forbidden = sorted(added - CAPABILITIES)
    if forbidden:
        return f"adds {listed(forbidden)} to its capabilities"
    if any("hostPath" in volume for volume in spec.get("volumes") or ()):
        return "mounts a hostPath volume"

    shared = [field for field in ("hostPID", "hostIPC", "hostNetwork") if spec.get(field)]
    return f"uses {listed(shared)}" if shared else ""


def _context(holder: Object) -> Object:
    return holder.get("securityContext") or {}


def _is_baseline(template: Object) -> bool:
    spec = template["spec"]
    if node_access(template):
        return False

    containers = all_containers(template["spec"])
    for container in containers:
        if pod_specs.has_host_port(container) or _calls_other_host(container):
            return False

    for key, profile in annotations_of(template).items():
        if key.startswith("container.apparmor."):
            if not profile.startswith(("runtime/default", "localhost/")):
                return False

    return all(_is_baseline_context(_context(holder)) for holder in (spec, *containers))


def _calls_other_host(container: Object) -> bool:
    """Whether a probe or a lifecycle hook sets ``host``, which the kubelet then connects to."""
    handlers = [container.get(f"{name}Probe") for name in ("liveness", "readiness", "startup")]
    handlers += (container.get("lifecycle") or {}).values()
    for handler in handlers:
        if not isinstance(handler, dict):
            continue  # an absent probe, or lifecycle.stopSignal
        if value_at(handler, "httpGet.host") or value_at(handler, "tcpSocket.host"):
            return True
    return False


def _is_baseline_context(context: Object) -> bool:
    """Checks the securityContext of a pod or of a container, apart from `node_access`."""
    if value_at(context, "windowsOptions.hostProcess"):
        return False
    if not SYSCTLS.issuperset(sysctl["name"] for sysctl in context.get("sysctls") or ()):
        return False
    if context.get("procMount", "Default") != "Default":
        return False

    for key in ("seccompProfile", "appArmorProfile"):
        if key in context and context[key].get("type") not in CONFINED:
            return False

    selinux = context.get("seLinuxOptions") or {}
    if selinux.get("user") or selinux.get("role"):
        return False
    return selinux.get("type", "") in SELINUX_TYPES


def _is_restricted(template: Object) -> bool:
    """Checks what the level ``restricted`` adds to ``baseline``."""
    spec = template["spec"]
    for volume in spec.get("volumes") or ():
        if not VOLUMES.issuperset(volume.keys() - {"name"}):
            return False

    # The pod may not ask for root, even if every container overrides that.
    pod = _context(spec)
    if pod.get("runAsNonRoot") is False or pod.get("runAsUser") == 0:
        return False

    containers = all_containers(template["spec"])
    return all(_is_restricted_context({**pod, **_context(container)}) for container in containers)


def _is_restricted_context(context: Object) -> bool:
    """Checks the securityContext of a container, with what it inherits from its pod."""
    if context.get("allowPrivilegeEscalation") is not False:
        return False
    if not context.get("runAsNonRoot") or context.get("runAsUser") == 0:
        return False
    if not context.get("seccompProfile"):
        return False

    dropped = value_at(context, "capabilities.drop") or ()
    added = value_at(context, "capabilities.add") or ()
    return "ALL" in dropped and set(added) <= {"NET_BIND_SERVICE"}
