"""Whether the kubelet rejects a pod that admission and the scheduler accept."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import Object, labels_of, value_at
from pytest_k8sha.core.kubernetes.well_known_labels import OPERATING_SYSTEM
from pytest_k8sha.models.restarts.pod_security import SYSCTLS_SINCE

_NAMESPACED_SYSCTLS = (
    "net.",
    "kernel.sem",
    "kernel.shm",
    "kernel.msg",
    "kernel.domainname",
    "fs.mqueue.",
)


def rejections(owner: object, pod: Object, nodes: Iterable[Object]) -> Iterator[Finding]:
    """Yields a finding about ``owner`` for each reason why the kubelet would not start a pod.

    ``pod`` may be a template. ``nodes`` are those that the scheduler may choose, which ignores these fields.
    """

    def rejected(code: str, reason: str, remedy: str, *, certain: bool = True) -> Finding:
        finding = Finding.failed(
            owner, f"the kubelet rejects a new pod: {reason}", code=code, remedy=remedy
        )
        if certain:
            return finding
        return finding.as_inconclusive(f"the kubelet may reject a new pod: {reason}")

    spec = pod["spec"]
    context = pod["spec"].get("securityContext") or {}
    for container in all_containers(spec):
        effective = {**context, **(container.get("securityContext") or {})}
        if effective.get("runAsNonRoot") and effective.get("runAsUser") == 0:
            reason = f"container {container['name']} has runAsNonRoot: true and runAsUser: 0"
            remedy = "set a runAsUser other than 0, or runAsNonRoot: false in a container that needs root"
            yield rejected(f"kubelet-rejects:root:{container['name']}", reason, remedy)

    system = value_at(spec, "os.name") or labels_of(pod).get(OPERATING_SYSTEM)
    if system:
        differs = [labels_of(node).get(OPERATING_SYSTEM, system) != system for node in nodes]
        if any(differs):
            reason = f"it needs {system}, and {sum(differs)} of its {len(differs)} nodes run another operating system"
            yield rejected(
                "kubelet-rejects:os",
                reason,
                f"add {system} nodes, and select them",
                certain=all(differs),
            )

    for name in (sysctl["name"].replace("/", ".") for sysctl in context.get("sysctls") or ()):
        code = f"kubelet-rejects:sysctl:{name}"
        # A namespaced sysctl also applies to the node if the pod shares that Linux namespace with it.
        sharing_field = "hostNetwork" if name.startswith("net.") else "hostIPC"
        if not name.startswith(_NAMESPACED_SYSCTLS) or spec.get(sharing_field):
            yield rejected(
                code, f"sysctl {name} would apply to the whole node", "set it on the nodes instead"
            )
        elif name not in SYSCTLS_SINCE:
            yield rejected(
                code,
                f"sysctl {name} is unsafe, so it must be in allowedUnsafeSysctls",
                "",
                certain=False,
            )
