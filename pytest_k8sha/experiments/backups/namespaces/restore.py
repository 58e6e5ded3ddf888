"""Runs the restore of a test, which ends with an error as soon as the application cannot come back."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive, WaitFailed, WaitTimeout
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.backups.isolation.namespaces import SUBJECT
from pytest_k8sha.experiments.backups.manifests.apply import RestoreFailed
from pytest_k8sha.experiments.backups.manifests.completeness import Class
from pytest_k8sha.experiments.backups.outcome.state import CLAIM, RestoredState
from pytest_k8sha.experiments.backups.outcome.verdicts import RestoreTarget, RestoreVerdicts
from pytest_k8sha.experiments.backups.restore.driver import Restore
from pytest_k8sha.experiments.backups.restore.safeguards import Exemptions
from pytest_k8sha.experiments.traffic.applied_workloads import is_workload
from pytest_k8sha.models.network import unevaluated

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.namespaces.content import NamespaceContent
    from pytest_k8sha.experiments.backups.namespaces.method import SavedNamespace
    from pytest_k8sha.experiments.backups.restore.destination import Destination

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

_SETTLING = 30.0
"""Seconds for Services and Jobs, once all other workloads are ready."""


def restore(
    saved: SavedNamespace,
    destination: Destination,
    timeout: float,
    *,
    isolated: bool,
    allow_kinds: Collection[str],
    report: Callable[[Mapping[str, str]], None],
) -> None:
    """Implements `Cluster.restore`. ``report`` gets the objects that are not restored or evaluated, with reasons."""
    content = saved.content
    cluster = destination.cluster
    saved.permit(cluster, "restore", is_own=content.is_own)
    if content.bound_claims:
        cluster.require_real_pods("restore")

    # If the original accepts all connections, so does the copy, which the test may send traffic to.
    cluster.client.discovery.forget()
    allowed: dict[str, list[Object]] = {} if _has_policies(content, cluster) else {"ingress": [{}]}
    exemptions = Exemptions(allow_kinds, isolated, "call restore(…, isolated=False)", allowed)
    attempt = Restore(saved, destination, exemptions, timeout)
    attempt.prepare()

    # Before the objects are created, since one that is left out may be why that fails.
    report({finding.subject: finding.seen for finding in attempt.left_out})
    # The logs of other people's applications stay out of the report.
    if content.is_own:
        cluster.note_namespace(destination.namespaces[content.namespace])
    # The pods of an operator name images that its custom resources do not.
    cluster.node_images.load_named([*content.restorable.values(), *content.pods])

    attempt.create()
    _require_objects(attempt, cluster)
    # The application may have changed an object itself, also while Velero saved it, so only the test can judge this.
    different = attempt.comparison.of(Class.DIFFERENT)
    report(
        {str(key): f"it differs from the original in {paths}" for key, paths in different.items()}
    )

    _require_ready(attempt, cluster)
    attempt.await_application(min(attempt.deadline.left, _SETTLING))
    _require_outcome(attempt.outcome, cluster)
    report({f.subject: f"not evaluated: {f.seen}" for f in attempt.outcome if not f.is_passed})


def _has_policies(content: NamespaceContent, cluster: ConnectedCluster) -> bool:
    policy_kinds = {
        (kind.group, kind.kind) for kind in cluster.kinds if unevaluated.effect_of(kind)
    }
    return any((key.group, key.kind) in policy_kinds for key in content.objects)


def _require_objects(attempt: Restore, cluster: ConnectedCluster) -> None:
    for key, reason in attempt.comparison.of(Class.UNKNOWN).items():
        raise Inconclusive(
            f"after the restore on {cluster.name}: {key}: {reason}",
            remedy="grant permission to list its kind, or repair its APIService",
        )

    missing = sorted(attempt.expected.keys() - attempt.present().keys())
    if missing:
        raise RestoreFailed(
            f"the restore on cluster {cluster.name} did not bring back {listed(missing)}",
            remedy="check that no label or policy excludes them from backups, and that the cluster has their kinds",
        )


def _require_ready(attempt: Restore, cluster: ConnectedCluster) -> None:
    """Waits for all pods of each workload, since the test may have made its backup before they were ready. This ends
    as soon as a pod cannot start, and shows its log."""
    workloads = [obj for obj in attempt.expected.values() if is_workload(obj)]
    isolation = attempt.safeguards.isolation
    for obj in [*workloads, *attempt.operated_objects().values()]:
        try:
            cluster.wait(obj, timeout=attempt.deadline.left)
        except (WaitFailed, WaitTimeout) as error:
            problem = f"after the restore on {cluster.name}: {error}"
            raise RestoreFailed(problem, remedy=isolation.advice if isolation else "") from None


def _require_outcome(outcome: Iterable[Finding], cluster: ConnectedCluster) -> None:
    unmet = [finding for finding in outcome if finding.is_failed or finding.is_inconclusive]
    _fail_for(cluster, [finding for finding in unmet if finding.object != SUBJECT])
    for finding in unmet:
        raise Inconclusive(f"{finding.subject}: {finding.seen}")


def require_bindable_claims(destination: Destination, content: NamespaceContent) -> None:
    """Raises `RestoreFailed` if a restored claim cannot get a volume, such as without its StorageClass."""
    claims = {key: obj for key, obj in content.restorable.items() if key.qualified == CLAIM}
    state = RestoredState.read(destination.cluster, destination.namespaces.values())
    verdicts = RestoreVerdicts(destination.moved(claims), state, RestoreTarget(state.objects.get))
    _fail_for(destination.cluster, [f for f in verdicts.findings.values() if f.is_failed])


def _fail_for(cluster: ConnectedCluster, unmet: list[Finding]) -> None:
    if unmet:
        reasons = "; ".join(f"{finding.subject}: {finding.seen}" for finding in unmet)
        problem = f"after the restore on {cluster.name}: {reasons}"
        raise RestoreFailed(problem, remedy=unmet[0].remedy)
