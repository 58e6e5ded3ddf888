"""Restores the backup of a namespace, and judges it by its outcome."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, WaitFailed, WaitTimeout
from pytest_k8sha.core.kubernetes.conditions import is_condition_true, is_ready
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.backups.namespaces import destination, safeguards
from pytest_k8sha.experiments.backups.namespaces.content import list_objects
from pytest_k8sha.experiments.backups.namespaces.method import RestoreFailed
from pytest_k8sha.experiments.backups.namespaces.objects import moved
from pytest_k8sha.experiments.backups.outcome.state import CLAIM, RestoredState
from pytest_k8sha.experiments.backups.outcome.verdicts import RestoreTarget, RestoreVerdicts
from pytest_k8sha.experiments.backups.outcome.waiting import await_outcome
from pytest_k8sha.experiments.traffic.applied_workloads import is_custom, is_workload

if TYPE_CHECKING:
    from contextlib import ExitStack

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.clock import Deadline
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.isolation.namespaces import RestoreIsolation
    from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent
    from pytest_k8sha.experiments.backups.namespaces.method import SavedNamespace

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_SETTLING = 30.0
"""Seconds for Services and Jobs, once all other workloads are ready."""


def restore(
    saved: SavedNamespace,
    cluster: ConnectedCluster,
    namespace: str,
    cleanup: ExitStack,
    deadline: Deadline,
    *,
    isolated: bool = True,
    allow_kinds: Collection[str] = (),
    report: Callable[[Mapping[str, str]], None],
) -> None:
    """Implements `Cluster.restore`. ``report`` gets the objects that are not restored or evaluated, with reasons."""
    content = saved.content
    saved.permit(cluster, "restore", is_own=content.is_own)
    if content.bound_claims:
        cluster.require_real_pods("restore")

    cluster.client.discovery.forget()
    destination.prepare(saved, cluster, namespace, cleanup, deadline)
    # The logs of other people's applications stay out of the report.
    if content.is_own:
        cluster.note_namespace(namespace)

    # The pods of an operator name images that its custom resources do not.
    cluster.node_images.load_named([*content.restorable.values(), *content.pods])
    guards = safeguards.set_up(saved, cluster, namespace, allow_kinds, isolated=isolated)
    isolation = guards.isolation if guards else None
    left_out = guards.left_out if guards else {}
    if isolation:
        cleanup.callback(isolation.stop_pods)

    # Before the restore, since an object that is left out may be why it fails.
    named = sorted(left_out.keys() & content.restorable.keys())
    report({str(key): f"not restored: {left_out[key]}" for key in named})

    saved.restore(cluster, namespace, cleanup, deadline, guards)
    cluster.snapshot.forget()

    findings = _await_application(content, left_out, cluster, namespace, deadline, isolation)
    if isolation:
        finding = isolation.finding()
        if finding.is_inconclusive:
            raise Inconclusive(f"{finding.subject}: {finding.seen}")
        findings.append(finding)

    report({f.subject: f"not evaluated: {f.seen}" for f in findings if not f.is_passed})


def _await_application(
    content: NamespaceContent,
    left_out: Mapping[Key, str],
    cluster: ConnectedCluster,
    namespace: str,
    deadline: Deadline,
    isolation: RestoreIsolation | None,
) -> list[Finding]:
    """Returns the findings of a restore that works. Raises `RestoreFailed` for any other."""
    omitted = {replace(key, namespace=namespace) for key in left_out}
    omitted_uids = {content.objects[key]["metadata"]["uid"] for key in left_out}
    restorable = moved(content.restorable, namespace)
    expected = {key: obj for key, obj in restorable.items() if key not in omitted}

    live = list_objects(cluster, namespace)
    missing = sorted(expected.keys() - live.keys())
    if missing:
        raise RestoreFailed(
            f"the restore on cluster {cluster.name} did not bring back {listed(missing)}",
            remedy="check that no label or policy excludes them from backups, and that the cluster has their kinds",
        )

    # Unlike `await_outcome`, this ends as soon as a pod cannot start, and shows its log.
    for key, obj in moved(content.objects, namespace).items():
        # Nothing creates the workloads of an object that was left out.
        owner_uid = (controller(obj) or {}).get("uid")
        is_absent = key in omitted or (key not in live and owner_uid in omitted_uids)
        if not is_absent and must_become_ready(obj, is_restored=key in expected):
            try:
                cluster.wait(obj, timeout=deadline.left)
            except (WaitFailed, WaitTimeout) as error:
                problem = f"after the restore on {cluster.name}: {error}"
                raise RestoreFailed(problem, remedy=isolation.advice if isolation else "") from None

    timeout = min(deadline.left, _SETTLING)
    findings = await_outcome(cluster, expected, omitted=omitted, simulate=False, timeout=timeout)
    _fail_for(cluster, (f for f in findings if f.is_failed or f.is_inconclusive))
    return findings


def must_become_ready(obj: Object, *, is_restored: bool) -> bool:
    """Whether a restore waits for an object, which has its status from the time of the backup."""
    if is_custom(obj):
        is_available = is_condition_true(obj, "Available")
        return is_restored and (is_ready(obj) or is_available)
    if not is_workload(obj) or is_being_deleted(obj):
        return False

    # An operator creates its workloads again under the same names, while pods and ReplicaSets may get new ones.
    is_recreated = bool(controller(obj)) and obj["kind"] not in {"Pod", "ReplicaSet"}
    return is_restored or is_recreated


def require_bindable_claims(
    cluster: ConnectedCluster, namespace: str, content: NamespaceContent
) -> None:
    """Raises `RestoreFailed` if a restored claim cannot get a volume, such as without its StorageClass."""
    claims = {key: obj for key, obj in content.restorable.items() if key.qualified == CLAIM}
    state = RestoredState.read(cluster, [namespace])
    verdicts = RestoreVerdicts(moved(claims, namespace), state, RestoreTarget(state.objects.get))
    _fail_for(cluster, (finding for finding in verdicts.findings.values() if finding.is_failed))


def _fail_for(cluster: ConnectedCluster, findings: Iterable[Finding]) -> None:
    unmet = list(findings)
    if unmet:
        reasons = "; ".join(f"{finding.subject}: {finding.seen}" for finding in unmet)
        problem = f"after the restore on {cluster.name}: {reasons}"
        raise RestoreFailed(problem, remedy=unmet[0].remedy)
