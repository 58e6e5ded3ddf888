"""Checks that apply a change to a copy of the cluster, and fail for what the change makes worse."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.whatif.change.effects import report, report_fields
from pytest_k8sha.whatif.unread_resources import ADMISSION, NEW_PODS, WORKLOADS, withhold_passes

if TYPE_CHECKING:
    from contextlib import ExitStack
    from pathlib import Path

    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.whatif.change.states import Rehearsal
    from pytest_k8sha.whatif.selection import WhatIf


_MUST_NOT_BE_DELETED = (
    *WORKLOADS,
    "cronjobs.batch",
    "customresourcedefinitions.apiextensions.k8s.io",
    "ingresses.networking.k8s.io",
    "namespaces",
    "persistentvolumes",
)
"""Claims and Services too, without which the check does not start."""


def require_change(whatif: WhatIf) -> Path:
    """Returns the change to rehearse. Raises `NotEvaluated` if there is none."""
    if not whatif.change:
        raise MissingPrerequisite(
            ReasonCode.NOT_REQUESTED,
            "no change was specified",
            remedy="run `k8sha whatif --change DIR`",
        )
    return whatif.change


def rehearse(cluster: Cluster, whatif: WhatIf, stack: ExitStack | None = None) -> Rehearsal:
    """Applies the change to a copy of the cluster, and returns the result that the checks share."""
    from pytest_k8sha.whatif.change import rehearsal

    require_change(whatif)
    journal = _require_journal(cluster)
    base = whatif.base_manifests if whatif.base else None
    return rehearsal.rehearse_manifests(cluster, whatif.manifests, base, journal, stack)


def _require_journal(cluster: Cluster) -> Journal:
    if cluster.journal is None:
        raise NotEvaluated("a copy can only be created in a run that has a journal")
    return cluster.journal


def _withhold_passes(judge: Judge, rehearsal: Rehearsal, resources: Iterable[str]) -> None:
    # The copy neither applies nor prunes the objects of a kind that could not be read.
    withhold_passes(judge, rehearsal.before.snapshot, resources)


@check(
    "AVL-CHG-001",
    "The API server accepts the change",
    severity="high",
    impact="observe",
    why="A deployment that fails halfway leaves a mix of old and new objects.",
    remedy="Correct the manifest. Keep the value of an immutable field, or give a Job, ConfigMap or Secret a new name. "
    "Do not rename a StatefulSet or claim: it would start with empty volumes.",
    controls=REDUNDANCY,
    causes=[
        Cause("change-rejected", "maintenance", "The API server rejects the change to {object}"),
        Cause("release-not-owner", code="not-in-release"),
        Cause("release-resets-replicas", code="replicas-conflict"),
        Cause("release-resets-replicas", code="replicas-reset"),
    ],
    on_copy="rehearsal",
)
def judge_acceptance(judge: Judge, rehearsal: Rehearsal) -> None:
    """Applies each manifest to a copy.

    It fails for an unknown or immutable field, and for a refusal by admission. A changed immutable
    field passes if the deployment tool recreates the object; see AVL-CHG-003. In a Helm release, it
    also fails for an object that Helm cannot take over, and for replicas that an autoscaler has changed.

    It is inconclusive if a custom resource or a webhook changes, a webhook matches a changed
    object, or the copy cannot enforce an admission policy.
    """
    report(judge, rehearsal.applied, "no object is rejected")
    report_fields(judge, rehearsal.changed_fields)
    _withhold_passes(judge, rehearsal, ADMISSION)


@check(
    "AVL-CHG-002",
    "Services keep at least half of their endpoints after the change",
    severity="high",
    impact="observe",
    why="A selector that matches fewer pods sends all traffic to them, although every pod stays healthy.",
    remedy="Make the selector and target ports match the pods. Roll out a new pod label before a Service selects it.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "change-drops-endpoints",
            "maintenance",
            "{object} {loses|lose} most endpoints with the change",
        )
    ],
    on_copy="rehearsal",
)
def judge_endpoints(judge: Judge, rehearsal: Rehearsal) -> None:
    """Counts the ready pods behind each Service before and after the change.

    It fails if a Service keeps less than half of its ready endpoints. It is inconclusive if a port
    or the selector is removed, or no pod declares a new target port.
    """
    from pytest_k8sha.whatif.change import endpoints

    report(judge, endpoints.effects(rehearsal), "every Service keeps its endpoints")
    _withhold_passes(judge, rehearsal, WORKLOADS)


@check(
    "AVL-CHG-003",
    "The change deletes no claim, namespace, CRD, Service or workload",
    severity="critical",
    impact="observe",
    why="Pruning deletes whatever a faulty template no longer renders.",
    remedy="Restore the object or its owner in the manifests. If it is deployed from other manifests, pass --base DIR. "
    "If the deletion is intended, back up its data and record it with `k8sha accept`.",
    controls=REDUNDANCY,
    causes=[Cause("change-deletes", "maintenance", "The change deletes {object}")],
    on_copy="rehearsal",
)
def judge_deletions(judge: Judge, rehearsal: Rehearsal) -> None:
    """Lists the objects that pruning deletes, with their dependents.

    It is inconclusive if a custom resource or a webhook is deleted. Without `--base`, these objects
    are pruned if the manifests lack them:

    - Helm: those of the release, except with `helm.sh/resource-policy: keep`.
    - Argo CD: those of the Application, except CRDs, those with `Prune=false` in their sync options
      or in the Application's, and under an automated sync without `prune`.
    - Flux: those of the Kustomization or HelmRelease, except with `prune: disabled`, `reconcile:
      disabled` or `ssa: Ignore`, or with `spec.prune: false`.
    - `kubectl apply --applyset`: those of the ApplySet, with any of these exceptions.
    - Otherwise: untracked workloads, Services, Ingresses, claims, budgets, autoscalers and
      NetworkPolicies in the same namespaces, except system namespaces, with any of these
      exceptions.

    Without `--base`, it is also inconclusive if the manifests lack a whole release, Application or
    Kustomization of their namespaces. If they have several releases, that holds for all but system
    namespaces.

    Hooks, objects with an owner and the claims of StatefulSets are not pruned, but are deleted with
    their owner or namespace. If an Application or Kustomization is in another cluster or cannot be
    read, it is assumed to prune and to have no other options.

    An object is deleted and created again in these cases:

    - Its update is invalid, and it has Flux's `force: enabled` or `spec.force`, has Argo CD's
      `Force=true` without `ServerSideApply=true`, or is a hook.
    - Any object of its Application changes, and it has `Force=true` with `Replace=true`, or is a
      hook of Argo CD with the default deletion policy. With `ApplyOutOfSyncOnly=true`, the former
      must change itself.

    An annotation counts both in the manifest and on the live object, so the change that removes it
    still recreates the object. `Replace=true` alone is an update. If the new object is invalid as
    well, Flux deletes the old one and creates none. Recreating a claim, volume, namespace, CRD,
    Service or running workload fails, and recreating a custom resource is inconclusive.
    """
    from pytest_k8sha.whatif.change import deletions

    report(judge, deletions.effects(rehearsal), "nothing is deleted")
    _withhold_passes(judge, rehearsal, _MUST_NOT_BE_DELETED)


@check(
    "AVL-CHG-004",
    "Pods keep running and can start after the change",
    severity="high",
    impact="observe",
    why="The API server accepts a workload whose pods cannot start, or start only by preempting other pods.",
    remedy="Do not deploy the change as it is. Each finding has the remedy for its cause.",
    controls=REDUNDANCY,
    causes=[
        Cause("change-stops-pods", "maintenance", "The change keeps pods of {object} from running")
    ],
    on_copy="rehearsal",
)
def judge_rollouts(judge: Judge, rehearsal: Rehearsal) -> None:
    """Lets the controllers and the scheduler of a copy roll the change out.

    It fails if a rollout cannot finish, pods are preempted, no replica remains, or a new pod would
    lack an object or key, or be rejected by admission or the kubelet.

    The copy attaches no volumes and has no kubelets, so two rules apply instead. A rolling update
    fails if the new pod waits for the ReadWriteOnce volume of the old one. The kubelet rejects
    `runAsNonRoot` with `runAsUser: 0`, another operating system than the node's, and a sysctl that
    would apply to the whole node. Whether it allows an unsafe sysctl cannot be read.

    It is inconclusive if it depends on the node whether the kubelet accepts a pod, or if a node
    autoscaler or an operator may provide what is missing. An operator may do so only if a changed
    custom resource owns the object, names it in a field, has a name that is part of the object's
    name, or installs others, as a HelmRelease does. Monitors, rules, routes, network policies and
    autoscalers do not count.
    """
    from pytest_k8sha.whatif.change import rollouts

    report(judge, rollouts.effects(rehearsal), "every rollout finishes, and no pod is preempted")
    _withhold_passes(judge, rehearsal, NEW_PODS)


@check(
    "AVL-CHG-005",
    "The change opens no connection between teams, and closes none that is needed",
    severity="high",
    impact="observe",
    why="A change to a label or NetworkPolicy also affects workloads that the manifests do not mention.",
    remedy="Restore the NetworkPolicy rule or the labels that it selects, or add a rule for the lost connection. If "
    "the effect is intended, record it with `k8sha accept`.",
    controls=REDUNDANCY,
    causes=[
        Cause("change-closes-network", "maintenance", "The change blocks connections to {object}"),
        Cause(
            "change-opens-network",
            "exposed",
            "The change opens {object} to another team",
            code="newly-reachable",
        ),
    ],
    on_copy="rehearsal",
)
def judge_connections(
    judge: Judge, rehearsal: Rehearsal, namespace_teams: Mapping[str, str]
) -> None:
    """Evaluates the network policies between workloads before and after the change. No packets are
    sent.

    It fails if a team newly reaches another team. It also fails if the change blocks DNS, a
    connection that a rule allowed (between teams, by naming the other end), or every port between
    two workloads of a namespace. A finding belongs to the namespace whose NetworkPolicy or labels
    changed.

    It is inconclusive if another connection is blocked, or if a policy of a network plugin or mesh
    may overrule a failure.

    Teams come from the declared tenants and from namespace labels. A namespace without a team
    counts as its own team. New connections from and to platform namespaces do not fail.
    """
    from pytest_k8sha.whatif.change import connections

    report(
        judge,
        connections.effects(rehearsal, namespace_teams),
        "NetworkPolicies allow the same connections",
    )
    _withhold_passes(judge, rehearsal, (*WORKLOADS, "namespaces"))


@check(
    "AVL-CHG-006",
    "Workloads survive a zone loss and a drain as well as before the change",
    severity="high",
    impact="observe",
    why="Fewer replicas, larger requests or a stricter budget show no symptom until nodes are lost or drained.",
    remedy="Keep the replicas and spare capacity in several zones, and let the budget allow one eviction.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "change-needs-every-zone",
            "loss",
            "{object} {does|do} not survive the loss of a zone after the change",
        ),
        Cause(
            "change-blocks-drain",
            "maintenance",
            "{object} {blocks|block} node drains after the change",
            code="blocks-drain",
        ),
    ],
    on_copy="rehearsal",
)
def judge_resilience(judge: Judge, rehearsal: Rehearsal, cluster: Cluster) -> None:
    """Loses each zone and drains all nodes, on copies from before and after the change.

    It is inconclusive if the scheduler's choice decides, or if the last spreading rule is removed.
    """
    from pytest_k8sha.whatif.change import resilience

    report(
        judge,
        resilience.effects(rehearsal, _require_journal(cluster)),
        "no rehearsed loss or drain gets worse",
    )
    _withhold_passes(judge, rehearsal, (*NEW_PODS, "poddisruptionbudgets.policy"))
