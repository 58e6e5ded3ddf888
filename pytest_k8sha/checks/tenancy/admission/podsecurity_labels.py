"""Checks the Pod Security Admission labels of tenant namespaces."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fixes import pod_specs
from pytest_k8sha.checks.tenancy.fixes.pod_security import (
    PREFIX,
    decision,
    meets,
    next_step,
    node_access,
    set_labels,
)
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.kubernetes.owners import controller_name
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.core.kubernetes.versions import minor_of
from pytest_k8sha.models.rbac.rbac_rules import RbacRules
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

LEVELS = ("privileged", "baseline", "restricted")
_CAUTION = "; first correct the pods that `kubectl label --dry-run=server` warns about, or their replacements fail"
_REMOVE_ACCESS = (
    "Remove that access from the pod template, or move the workload to a namespace of the platform. Do not delete "
    "the pod first: unless it is exempt, Pod Security rejects its replacement."
)

_ENABLED_SINCE = 23
"""The first minor release in which Pod Security Admission is on by default."""
_UPGRADE_FIRST = (
    f"upgrade Kubernetes first: before 1.{_ENABLED_SINCE}, the labels have no effect by default"
)

MAX_VERSION_LAG = 3
"""A pinned version that is this many minor releases behind the cluster misses the restrictions added since."""


@check(
    "TEN-POD-006",
    "Each namespace has the enforce, audit and warn labels of Pod Security, at a current version",
    severity="high",
    impact="observe",
    promises=["pod-security"],
    why="A namespace that only warns admits everything; one pinned to an old version admits what newer releases "
    "refuse.",
    remedy="Set audit and warn first, and correct the pods that they report, because enforce refuses their "
    "replacements. Then set enforce. Use version latest for all three.",
    controls=controls.POD_SECURITY,
    causes=[
        Cause("no-pod-security"),
        Cause(
            "pod-violates-pod-security",
            "exposed",
            "{object} {has|have} a pod with access to its node, although Pod Security forbids that",
            code="pod-has-node-access",
            object="namespace",
            remedy=_REMOVE_ACCESS,
        ),
    ],
    on_copy="configuration",
    tags=["pod-security-labels"],
)
def judge_labels(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Each namespace must enforce the promised level, audit and warn at the restricted level, and
    pin no old version. A label does not affect the pods that already run, so none of them may have
    access to its node.

    The fix sets the labels at version `latest`. It leaves out `enforce` if a pod or pod template
    does not meet the level. There is no fix for `enforce` if a program, such as an operator or a CI
    runner, creates pods in the namespace, or if the roles and bindings cannot be read.

    `enforce: privileged` is a suggestion if a DaemonSet of the namespace needs it, and no user has a
    RoleBinding there.
    """
    minor = minor_of(_kubernetes_version(cluster)) or 0

    for tenant in tenants:
        minimums = {
            "enforce": tenant.expects.pod_security,
            "audit": "restricted",
            "warn": "restricted",
        }
        for namespace in tenant.namespaces:
            obj = cluster.snapshot.namespace(namespace)
            labels = labels_of(obj)
            levels = _levels_to_set(labels, minimums, minor)
            fixes = set_labels(cluster, obj, levels) if levels else {}
            workload, access = (
                _with_node_access(cluster, namespace) if "enforce" in levels else ("", "")
            )
            # All findings share the remedy, so that their problem shows it.
            remedy = decision(cluster, namespace, levels) or next_step(
                cluster, namespace, levels, workload
            )
            if 0 < minor < _ENABLED_SINCE:
                fixes = {}
                remedy = _UPGRADE_FIRST

            title = _title(labels, minimums["enforce"], workload, access)
            agent = _privileged_agent(cluster, namespace, labels)

            for mode, minimum in minimums.items():
                fix = fixes.get(mode)
                _judge_mode(
                    judge, namespace, labels, mode, minimum, minor, fix, remedy, agent, title
                )

            if "enforce" not in levels and _is_strict(labels, "enforce", "baseline"):
                _judge_running_pods(judge, cluster, namespace)


def _judge_running_pods(judge: Judge, cluster: Cluster, namespace: str) -> None:
    """Reports a pod with access to its node, which is older than the label of its namespace or exempt from it."""
    try:
        cluster.snapshot.current("v1", "Pod", namespace)
    except K8shaError as error:
        judge.gaps.add("Pods", error)
        return

    workload, access = _with_node_access(cluster, namespace)
    if workload:
        about_namespace(judge, namespace).failed(
            f"{namespace}: running pods",
            seen=f"{workload} {access}",
            remedy=_REMOVE_ACCESS,
            code="pod-has-node-access",
            title=f"{{object}} {{enforces|enforce}} Pod Security, but {workload} still {access}",
        )


def _with_node_access(cluster: Cluster, namespace: str) -> tuple[str, str]:
    """Returns the name of a running workload that has access to its node, and that access. Empty if none is known."""
    try:
        pods = cluster.snapshot.current("v1", "Pod", namespace)
    except K8shaError:
        return "", ""

    for pod in pods:
        access = node_access(pod)
        if access and not is_terminated(pod):
            return f"{namespace}/{controller_name(pod)}", access
    return "", ""


def _title(labels: Mapping[str, str], minimum: str, workload: str, access: str) -> str:
    """Returns the title for a namespace that enforces less than ``minimum``; empty for any other."""
    if _is_strict(labels, "enforce", minimum):
        return ""

    level = labels.get(f"{PREFIX}enforce")
    title = "{object} {has|have} no label that enforces Pod Security"
    if level:
        title = (
            f"{{object}} {{enforces|enforce}} the Pod Security level {level} instead of {minimum}"
        )
    return f"{title}, and {workload} {access}" if workload else title


def _privileged_agent(cluster: Cluster, namespace: str, labels: Mapping[str, str]) -> str:
    """Returns the DaemonSet for which a namespace is privileged on purpose. Empty if it has none, or if a RoleBinding
    gives a user or another namespace's account any permission there."""
    if labels.get(f"{PREFIX}enforce") != "privileged":
        return ""

    try:
        subjects = RbacRules.of_cluster(cluster).bound_in(namespace)
    except K8shaError:
        return ""
    if not all(name.startswith(f"system:serviceaccount:{namespace}:") for name in subjects):
        return ""

    for name, template in (pod_specs.read(cluster, namespace) or {}).items():
        if name.startswith("DaemonSet ") and not meets(template, "baseline"):
            return name
    return ""


def _kubernetes_version(cluster: Cluster) -> str:
    """Returns the version of the cluster; for a copy, that of its source."""
    version = cluster.capabilities.version
    if cluster.state.provider == "twin":
        from pytest_k8sha.clusters.providers.twin.provider import about

        version = about(cluster.state).version
    return version


def _levels_to_set(
    labels: Mapping[str, str], minimums: Mapping[str, str], minor: int
) -> dict[str, str]:
    """Returns the level for each mode whose labels need a fix."""
    levels = {}
    for mode, minimum in minimums.items():
        if not _is_strict(labels, mode, minimum):
            levels[mode] = minimum
        elif _releases_behind(labels, mode, minor) >= MAX_VERSION_LAG:
            # Only the version is old. The level may be stricter than the minimum, and stays.
            levels[mode] = labels[PREFIX + mode]
    return levels


def _judge_mode(
    judge: Judge,
    namespace: str,
    labels: Mapping[str, str],
    mode: str,
    minimum: str,
    minor: int,
    fix: Fix | None,
    remedy: str,
    agent: str,
    title: str = "",
) -> None:
    """Checks the level and the version of one mode: enforce, audit or warn. ``remedy`` replaces the usual ones, and
    ``agent`` is the DaemonSet that needs the level privileged. ``title`` is for a weak level of enforce."""
    judge = about_namespace(judge, namespace)
    field = f"metadata.labels[{PREFIX}{mode}]"
    caution = _CAUTION if mode == "enforce" else ""

    level = labels.get(PREFIX + mode, "")
    seen = f"the level is {level}" if level else "is not set"
    if agent:
        seen += f"; {agent} needs privileges, and no user has a RoleBinding there"

    judge.that(
        _is_strict(labels, mode, minimum),
        f"{namespace}: {PREFIX}{mode}",
        seen=seen,
        remedy=remedy or f"set {PREFIX}{mode}={minimum}{caution}",
        code=f"pod-security-level:{level or 'unset'}",
        title=title if mode == "enforce" else "",
        field=field,
        fix=fix,
        suggestion=bool(agent),
    )

    version = labels.get(f"{PREFIX}{mode}-version", "latest")
    if version != "latest" and not minor:
        reason = f"it is {version}, and the Kubernetes version of the cluster is not known"
        judge.inconclusive(f"{namespace}: {PREFIX}{mode}-version", reason)
        return

    behind = _releases_behind(labels, mode, minor)
    judge.that(
        behind < MAX_VERSION_LAG,
        f"{namespace}: {PREFIX}{mode}-version",
        seen=f"{version}, {behind} minor releases behind the cluster",
        remedy=remedy
        or f"set {PREFIX}{mode}-version=latest, or to the cluster's own version{caution}",
        code="pod-security-version-old",
        field=field,
        fix=fix,
        suggestion=bool(agent),
    )


def _is_strict(labels: Mapping[str, str], mode: str, minimum: str) -> bool:
    return labels.get(PREFIX + mode) in LEVELS[LEVELS.index(minimum) :]


def _releases_behind(labels: Mapping[str, str], mode: str, minor: int) -> int:
    version = labels.get(f"{PREFIX}{mode}-version", "latest")
    if version == "latest":
        return 0
    return minor - (minor_of(version) or 0)
