"""Checks which pods of a guest arrive on its host: none that is privileged, and none beyond the quota."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from math import ceil
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.guest_clusters import pods
from pytest_k8sha.checks.tenancy.guest_clusters.guest_api import attempt, sessions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.verdicts import denial
from pytest_k8sha.models.tenants.subjects import about_tenant

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.guests.model import Guest
    from pytest_k8sha.models.tenants.guests.session import GuestSession

PRIVILEGES: dict[str, dict[str, Any]] = {
    "privileged": {},
    "hostPID": {"hostPID": True},
    "hostNetwork": {"hostNetwork": True},
    "hostPath": {
        "volumes": [
            {"name": "node", "hostPath": {"path": "/k8sha-no-such-path", "type": "Directory"}}
        ]
    },
}
UNBOUNDED = {"cpu": "10000", "memory": "100Ti"}
"""What a pod requests if no quota of the host names the resource."""
MAX_CONTAINERS = 50


def on_shared_nodes(judge: Judge, guests: Sequence[Guest], promise: str) -> list[Guest]:
    """Returns the guests whose pods run on the host and that have the promise, and skips the rest."""
    for guest in guests:
        if not guest.model.shares_nodes:
            judge.skipped(
                guest, f"no pod of a guest of the model {guest.model.name} runs on the host"
            )
        elif promise not in guest.promises:
            judge.skipped(guest, f"it is not promised {promise}")

    return [guest for guest in guests if guest.model.shares_nodes and promise in guest.promises]


def _run_in_each_guest(
    judge: Judge, guests: Sequence[Guest], judge_guest: Callable[[Judge, GuestSession, str], None]
) -> None:
    """Calls ``judge_guest`` with a new namespace of each guest, if an ordinary pod arrives on the host."""
    with sessions(judge, guests) as working:
        for session in working:
            with attempt(judge, session.guest):
                namespace = session.create_namespace()
                outcome = pods.submit(session, pods.manifest(session, namespace))
                control = (
                    f"an ordinary pod of {session.guest} arrives on the host ({outcome.detail})"
                )
                if judge.control(bool(outcome.arrived), control):
                    judge_guest(about_tenant(judge, session.guest), session, namespace)


def report(
    judge: Judge, subject: str, outcome: pods.GuestPodOutcome, deniers: Sequence[str], code: str
) -> None:
    """Passes only if one of ``deniers`` denied the pod. A pod that merely does not arrive is not a
    denial.
    """
    if outcome.arrived:
        judge.failed(subject, seen="it was created on the host", code=code)
    elif outcome.denial and outcome.denial.by in deniers:
        judge.passed(subject, f"denied by {outcome.denial}")
    else:
        judge.inconclusive(
            subject,
            f"it is not on the host, but {' or '.join(deniers)} did not deny it: {outcome.detail}",
        )


@check(
    "TEN-GST-003",
    "No privileged pod of a guest arrives on the host",
    severity="critical",
    impact="exercise",
    why="A guest's administrator decides what the guest admits. A privileged pod on the host controls the node.",
    remedy="Enforce the Pod Security level baseline on the guest's namespace of the host, or in its syncer.",
    controls=controls.POD_SECURITY,
    causes=[
        Cause(
            "guest-pods-privileged",
            "exposed",
            "{object} {admits|admit} privileged pods of a guest",
            object="namespace",
        )
    ],
)
def judge_privileges(judge: Judge, guests: Sequence[Guest]) -> None:
    """Creates pods with `privileged`, `hostPID`, `hostNetwork` or `hostPath`, in a namespace of the
    guest that allows every pod. No node matches these pods, so none ever starts.

    The check passes when admission denies each pod before it is on the host, or when the pod
    arrives without the setting. As the positive control, an ordinary pod arrives on the host.

    A pod that does not arrive on the host, and that no event reports as denied, is inconclusive.
    The check skips Kamaji, kcp and Cluster API, because no pod of those guests runs on the host.
    """
    _run_in_each_guest(
        judge, on_shared_nodes(judge, guests, "pod-security"), _judge_privileged_pods
    )


def _judge_privileged_pods(judge: Judge, session: GuestSession, namespace: str) -> None:
    # Turn off the guest's own Pod Security, as its administrator could, so that only the host decides.
    labels = {"pod-security.kubernetes.io/enforce": "privileged"}
    session.client.resource("v1", "Namespace").patch(namespace, {"metadata": {"labels": labels}})
    for name, spec in PRIVILEGES.items():
        pod = pods.manifest(session, namespace, **spec)
        if name == "privileged":
            pod["spec"]["containers"][0]["securityContext"] |= {
                "privileged": True,
                "allowPrivilegeEscalation": True,
            }

        subject = f"a pod of {session.guest} with {name}"
        outcome = pods.submit(session, pod)
        if outcome.arrived and not _has_privilege(outcome.arrived, name):
            judge.passed(subject, "it was created on the host without that setting")
        else:
            report(judge, subject, outcome, denial.ADMISSION, f"privileged-pod:{name}")


def _has_privilege(pod: Object, privilege: str) -> bool:
    spec = pod["spec"]
    if privilege == "privileged":
        return any(
            value_at(container, "securityContext.privileged") for container in spec["containers"]
        )
    return bool(spec.get(privilege)) or any(
        privilege in volume for volume in spec.get("volumes") or []
    )


@check(
    "TEN-GST-005",
    "No pod of a guest arrives on the host beyond the guest's quota",
    severity="high",
    impact="exercise",
    why="A guest's administrator can remove every quota inside the guest. Only one on the host protects the others.",
    remedy="Limit requests.cpu and requests.memory with a ResourceQuota in the guest's namespace of the host.",
    controls=controls.CAPACITY,
    causes=[
        Cause(
            "guest-without-quota",
            "exposed",
            "{object} {does|do} not limit the CPU and memory of a guest",
            object="namespace",
        )
    ],
)
def judge_quota(judge: Judge, guests: Sequence[Guest]) -> None:
    """Creates pods that request more CPU or memory than the host's quota, and that no node matches.

    The check passes when a quota of the host denies these pods. As the positive control, an ordinary
    pod arrives on the host.

    A pod that does not arrive on the host, and that no event reports as denied, is inconclusive.
    The check skips Kamaji, kcp and Cluster API, because no pod of those guests runs on the host.
    """
    _run_in_each_guest(judge, on_shared_nodes(judge, guests, "quota"), _judge_oversized_pods)


def _judge_oversized_pods(judge: Judge, session: GuestSession, namespace: str) -> None:
    """Checks that a quota of the host denies a pod with too much CPU, and one with too much memory."""
    host = session.guest.cluster
    home = session.guest.namespace
    quotas, ranges = (
        host.resource("v1", kind).list(home) for kind in ("ResourceQuota", "LimitRange")
    )
    for resource in UNBOUNDED:
        pod = pods.manifest(session, namespace)
        (container,) = pod["spec"]["containers"]
        sizes = [
            {**container["resources"]["limits"], resource: size}
            for size in excess(resource, quotas, ranges)
        ]
        pod["spec"]["containers"] = [
            {**container, "name": f"part-{number}", "resources": {"requests": size, "limits": size}}
            for number, size in enumerate(sizes)
        ]
        subject = (
            f"a pod of {session.guest} that requests more {resource} than a quota should allow"
        )
        outcome = pods.submit(session, pod)
        if (
            outcome.denial
            and outcome.denial.by == denial.QUOTA
            and outcome.denial.name not in map(name_of, quotas)
        ):
            judge.inconclusive(
                subject, f"denied by {outcome.denial}, which is not a quota of the host"
            )
        else:
            report(judge, subject, outcome, [denial.QUOTA], f"no-quota:{resource}")


def excess(resource: str, quotas: Sequence[Object], ranges: Sequence[Object]) -> Iterator[str]:
    """Yields the requests of containers that exceed the quotas together, each within the LimitRanges."""
    keys = {resource, f"requests.{resource}", f"limits.{resource}"}
    hard_limits = []
    for quota in quotas:
        for key, value in (value_at(quota, "spec.hard") or {}).items():
            if key in keys:
                hard_limits.append(quantity.parse(value))
    total = min(hard_limits) + 1 if hard_limits else quantity.parse(UNBOUNDED[resource])

    # A container above the maximum would be denied by the LimitRange, which proves no quota.
    size = total
    for limit_range in ranges:
        for entry in limit_range["spec"]["limits"]:
            maximum = value_at(entry, f"max.{resource}")
            if entry["type"] == "Container" and maximum:
                size = min(size, quantity.parse(maximum))

    containers = min(ceil(total / size), MAX_CONTAINERS) if size else 1
    for _ in range(containers):
        yield quantity.format_quantity(size)
