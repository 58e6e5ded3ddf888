"""The checks of what the cluster itself reports as broken: in the status of any object, and in events."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability import cluster_state, control_sets
from pytest_k8sha.clusters.providers.twin.resources import is_built_in
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.catalogue.permissions import FIXTURES
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.diagnosis import findings, openshift, unknown_status

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.diagnosis.state import ClusterState


_READS = (
    *FIXTURES["inventory"],
    "apiservices.apiregistration.k8s.io",
    "cronjobs.batch",
    "jobs.batch",
    "storageclasses.storage.k8s.io",
    "volumeattachments.storage.k8s.io",
)
_LISTED_GROUPS = 8


def _broken(name: str, code: str, title: str) -> Cause:
    return Cause(name, "broken", f"{{object}} {title}", code=code)


@check(
    "AVL-RUN-002",
    "No object of any kind reports a lasting failure",
    severity="high",
    impact="observe",
    why="A controller records a failure in an object's status, where it stays unnoticed unless an alert covers it.",
    remedy="Correct the cause that the finding quotes. `kubectl describe` shows the message without redaction.",
    controls=control_sets.STEADY_STATE,
    causes=[
        _broken("unhealthy-object", "", "{reports|report} a failure"),
        Cause(
            "api-service-unavailable",
            "broken",
            "{object} {is|are} unavailable, so no namespace can be deleted",
            code="api-unavailable",
            cluster_wide=True,
        ),
        _broken("autoscaler-at-maximum", "at-maximum", "{is|are} at the maximum"),
        _broken("claim-pending", "claim-pending", "{stays|stay} Pending"),
        _broken("deletion-stuck", "deletion-stuck", "{has|have} a deletion that does not finish"),
        _broken("last-run-failed", "run-failed", "failed, and {has|have} not succeeded since"),
        _broken("node-not-ready", "node-not-ready", "{is|are} not ready"),
        _broken("node-unhealthy", "node-unhealthy", "{is|are} under pressure or unhealthy"),
        _broken("pod-cannot-start", "cannot-start", "{has|have} a container that cannot start"),
        _broken(
            "pod-keeps-restarting",
            "keeps-restarting",
            "{has|have} a container that keeps restarting",
        ),
        _broken("pod-unschedulable", "unschedulable", "cannot get a pod scheduled"),
        _broken("pods-evicted", "evicted", "lost pods that the kubelet evicted or rejected"),
        _broken("pods-not-created", "pods-not-created", "cannot create pods"),
        Cause(
            "upgrade-blocked",
            "maintenance",
            "{object} {blocks|block} the upgrade to the next minor version",
            code="not-upgradeable",
            cluster_wide=True,
        ),
    ],
    reads=_READS,
    on_copy="configuration",
    needs_cluster="the status of objects",
    tags=["object-health", "reads-all-kinds"],
)
def check_status(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """The check reads every kind that the login may list, also in system namespaces, and names the others. It
    fails for a failed condition or phase, a deletion that does not finish, a pod that is not scheduled, cannot start
    or keeps being killed, a failed run, a Pending claim, an unhealthy node, and an autoscaler at its maximum.

    A symptom is reported once it has lasted this long:

    - At once: three restarts, two if memory ran out, or two evictions, the last within a day; a
      failed Job or other run without a later success; a backup that has run for two days.
    - 10 seconds: `Stalled=True`, or a symptom whose cause other objects prove, such as a missing
      Service or StorageClass, or anti-affinity that excludes every node.
    - 2 minutes, or 30 seconds on simulated nodes: a failed condition or phase; a pod that gets no
      node or cannot start; a node that is not ready or is under pressure.
    - 15 minutes, or 30 seconds on simulated nodes: a deletion; a Pending claim; a batch pod that
      waits for room; an autoscaler that needs more than its maximum; a new object that is not
      ready.
    - 15 minutes: `Reconciling=True`, `Ready=Unknown` or a reason such as `Creating`; a change that
      the controller has not observed; an operator's pod that stays unready; a cordoned node that is
      down; a pod for which an autoscaler may add a node.

    A symptom that is too recent or too rare is not evaluated. That keeps an earlier finding open,
    so a retry does not make it new on the next night. It also stays open for a week after the last
    restart, and while an autoscaler has more than 60 % of its maximum. On a copy, a symptom has the
    age that it had in the snapshot.

    An object is not broken if it is paused, suspended, scaled to zero or finished. Neither is a
    claim that waits for its first pod, or a Pending pod with a scheduling gate or a negative
    priority.

    A symptom is reported under the problem that explains it: one that another check found, or one
    of an object that the unhealthy one owns or refers to. Pods and Jobs are reported under their
    Deployment, CronJob or other owner.

    A node is named as the cause of restarts if it is low on memory or has evicted two pods in 30 days, three
    workloads keep restarting only there, and that is three times as common as on other nodes. A container that is
    down, crashes at its start or reaches its own memory limit does not count. Outside a crash loop, exit code 0
    counts only if the container ends when its liveness or startup probe would give up.

    A condition of an unknown type counts only if its name or reason shows a failure. A custom resource is not
    reported while its owner, of the same operator, is ready. A failed run without a schedule counts for a week,
    unless it has an owner or a generated name. The reports of scanners, leases, endpoints and
    CertificateSigningRequests are not read.

    Custom resources are also judged by fields such as `updateStatus`, `healthy` and `errorMessage`, and by the
    states one level below the status, except in histories. If a status shows neither health nor a failure, its
    kind is named as not evaluated. So is an unknown node condition that is `True`.

    On OpenShift, `Upgradeable=False` is reported after 15 minutes. The failed parts of an operator that OLM installs
    are one problem, and the copies of its ClusterServiceVersion are ignored.
    """
    state = cluster_state.read(cluster, namespaces)
    judge.add(openshift.corrected(state, findings.of_status(state)))
    _judge_unread(state, judge)

    unknown = list(unknown_status.custom_resources(state))
    _judge_unknown(state, unknown, judge)

    count = sum(map(len, state.objects.values())) - len(unknown)
    if count:
        judge.passed(ObjectRef.for_name("the other objects"), f"{count} objects were read")


@check(
    "AVL-RUN-003",
    "No Warning event keeps recurring",
    severity="high",
    impact="observe",
    why="Some failures show only in events, such as a StatefulSet, DaemonSet or Job whose pods are rejected.",
    remedy="Correct the cause that the finding quotes. `kubectl describe` shows the events without redaction.",
    controls=control_sets.STEADY_STATE,
    causes=[
        _broken("recurring-warning", "", "{keeps|keep} getting a warning"),
        Cause("pods-not-created", code="pods-not-created"),
    ],
    reads=_READS,
    needs_cluster="events",
    tags=["reads-all-kinds"],
)
def check_events(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """Three warnings with one reason count if the object still lacks pods, is Pending or is not ready. Otherwise it
    takes ten over at least 15 minutes, on average one in 10 minutes, and one in the last 10 minutes.

    Warnings are ignored if their object was deleted, has finished or has become ready since. So are deprecations,
    audit results, and what AVL-RUN-002 reads from a status.

    A warning is reported after 15 minutes, or after 2 if a workload cannot create pods. On
    simulated nodes, 10 to 30 seconds are enough if the status confirms it. A snapshot has no
    events.
    """
    state = cluster_state.read(cluster, namespaces)
    if state.copied_at:
        raise NotEvaluated(
            "a copy lacks the events of its source", remedy="run the check on the source"
        )

    warnings = cluster_state.warnings(cluster, namespaces)
    judge.add(findings.of_events(state, warnings))
    judge.passed(
        ObjectRef.for_name("the other objects"), f"{len(warnings)} Warning events were read"
    )


def _judge_unknown(state: ClusterState, resources: list[Object], judge: Judge) -> None:
    """Names the kinds and the node conditions that show neither health nor a failure."""
    kinds = {f"{obj['kind']}.{group_of(obj)}" for obj in resources}
    names_by_subject = {
        "custom resources with an unknown status": kinds,
        "unknown node conditions": unknown_status.node_condition_types(state),
    }
    for subject, names in names_by_subject.items():
        if names:
            reason = f"k8sha cannot tell whether they report a failure: {', '.join(sorted(names))}"
            judge.skipped(ObjectRef.for_name(subject), reason)


def _judge_unread(state: ClusterState, judge: Judge) -> None:
    """Names the kinds that were not read: built-in ones by their resource, and others by their API group."""
    for reason, resources in grouped((why, name) for name, why in state.unread.items()).items():
        names = set()
        for resource in resources:
            plural, _, group = resource.partition(".")
            names.add(plural if is_built_in(resource) else f"*.{group}")
        judge.skipped(ObjectRef.for_name(listed(sorted(names), _LISTED_GROUPS)), reason)

    for resource, error in state.errors.items():
        judge.inconclusive(ObjectRef.for_name(resource), f"they could not be listed: {error}")

    for description, count in state.omitted.items():
        reason = f"the source has {count} more than its copy keeps; run the check on the source to see all"
        judge.inconclusive(ObjectRef.for_name(description), reason)
