"""Checks that each running workload would start again.

A running pod hides many problems: its ConfigMap may be deleted, or a new policy may reject its
replacement. `Restarts` predicts the next pod of each workload, and each check applies one rule to
those pods. Nothing is restarted.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.restarts import required_objects
from pytest_k8sha.checks.availability.restarts.anti_affinity import REPELLED
from pytest_k8sha.checks.availability.restarts.class_defaults import (
    WithClassDefaults,
    policy_reads_priority,
    quota_reads_priority,
)
from pytest_k8sha.checks.availability.restarts.cold_start import ColdStart
from pytest_k8sha.checks.availability.restarts.earlier_templates import (
    replacement_pods,
    without_repeats,
)
from pytest_k8sha.checks.availability.restarts.placement import Placement
from pytest_k8sha.checks.availability.restarts.registries import Registries, read_credentials
from pytest_k8sha.clusters.kube.listing.data_keys import cached_keys
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, RequestError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.kubernetes.versions import server_minor
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.models.admission import webhooks
from pytest_k8sha.models.restarts.admission import Admission
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.models.restarts.next_pods import NextPod, predict
from pytest_k8sha.models.workloads import unmanaged_pods
from pytest_k8sha.models.workloads.controls import CAPACITY, REDUNDANCY
from pytest_k8sha.models.workloads.inventory import is_judged
from pytest_k8sha.models.workloads.results import require
from pytest_k8sha.models.workloads.unread_kinds import AUTOSCALER, WORKLOADS

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.providers.twin.provider import About
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory


class Restarts:
    """The next pods of a cluster's workloads, and the objects that they need."""

    def __init__(self, cluster: Cluster, inventory: Inventory, namespaces: Collection[str]) -> None:
        self.cluster = cluster
        self.inventory = inventory
        self.lookup = Lookup(partial(list_kind, cluster))

        # The predictions are shared, so they would tell only the first check what is missing.
        inventory.unread.need_as_subjects(*WORKLOADS, AUTOSCALER)
        predictions = cluster.snapshot.derived(
            (NextPod, frozenset(namespaces), tuple(inventory.unread.refusals)),
            lambda: [
                *predict(inventory, partial(is_judged, chosen=namespaces)),
                *unmanaged_pods.unjudged(inventory),
            ],
            large=True,
        )
        require(predictions, "workload")
        self.pods = [prediction for prediction in predictions if isinstance(prediction, NextPod)]
        self.skipped = [prediction for prediction in predictions if isinstance(prediction, Finding)]

    @property
    def read_at(self) -> float:
        """The time that the objects show: now, or when a copy's source was read."""
        source = _source_of_copy(self.cluster)
        if source:
            return seconds_of(source.taken)
        return clock.epoch()

    def apply(self, judge: Judge, rule: Callable[[NextPod], Iterable[Finding]]) -> None:
        """Applies a rule to each pod. An error affects only the workloads that need the failed request."""
        for pod in self.pods:
            try:
                judge.add(replacement_pods(self.inventory, pod).judge(rule))
            except (Inconclusive, RequestError) as error:
                judge.inconclusive(pod.workload, str(error))
        judge.add(self.skipped)

    def admission(self) -> Admission:
        """Returns the admission rules for this cluster. They use dry runs only if the run's ceiling allows that."""
        return admission_of(self.cluster, self.lookup)


def admission_of(cluster: Cluster, lookup: Lookup | None = None) -> Admission:
    """Returns the admission rules of a cluster, or of the source of a copy."""
    source = _source_of_copy(cluster)
    if source:
        version = source.version
    else:
        version = cluster.snapshot.derived(
            "gitVersion", lambda: cluster.client.get("/version")["gitVersion"]
        )

    dry_run = partial(cluster.resource("v1", "Pod").create, dry_run=True)
    return Admission(
        lookup or Lookup(partial(list_kind, cluster)),
        minor=server_minor(version),
        dry_run=dry_run if cluster.ceiling >= Impact.REHEARSE else None,
        is_copy=source is not None,
        relaxed=source.unenforced_policies if source else (),
    )


def _source_of_copy(cluster: Cluster) -> About | None:
    """Returns what a copy knows about the cluster that it was made from, or None for any other cluster."""
    if cluster.state.provider != "twin":
        return None
    from pytest_k8sha.clusters.providers.twin.provider import about

    return about(cluster.state)


def list_kind(cluster: Cluster, group: str, kind: str) -> list[Object]:
    """Lists the objects of a kind; for Secrets and ConfigMaps, only their keys.

    Raises `Inconclusive` if they were not copied or their API is unavailable, because an empty list
    would mean that they do not exist.
    """
    source = _source_of_copy(cluster)
    if source:
        # The copy may not serve the kind, so its plural is derived from its name.
        resource = f"{plural_of(kind.lower())}.{group}".rstrip(".")
        reason = source.unread.get(resource) or source.unread.get(f"*.{group}")
        if reason:
            raise Inconclusive(f"they were not copied ({reason})")
    if kind in {"Secret", "ConfigMap"}:
        return cached_keys(cluster.snapshot, kind)

    objects = cluster.snapshot.of_kind(group, kind)
    for api_version, reason in cluster.client.discovery.unavailable.items():
        if not objects and api_version.rpartition("/")[0] == group:
            raise Inconclusive(f"{api_version} is unavailable: {reason}")
    return objects


@check(
    "AVL-STA-001",
    "The ConfigMaps, claims, service accounts and classes that a new pod needs exist",
    severity="critical",
    impact="observe",
    why="A pod keeps running when an object that it refers to is deleted, but its replacement does not start.",
    remedy="Restore the object or key before a pod restarts.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "required-object-missing",
            "maintenance",
            "{object} would not start again: a required object or key is missing",
        ),
        Cause(
            "claim-unusable",
            "maintenance",
            "{object} would not start again: a claim is being deleted or has lost its volume",
            code="claim-terminating",
        ),
        Cause("claim-unusable", code="claim-lost"),
    ],
    on_copy="configuration",
    tags=["references"],
)
def check_objects(restarts: Restarts, judge: Judge) -> None:
    """The check fails if one of these is missing: a ConfigMap or key, a claim, a ServiceAccount, a
    PriorityClass, a RuntimeClass, a ResourceClaim or its template, a SecretProviderClass of the
    Secrets Store CSI Driver, or the CSIDriver or StorageClass of an ephemeral volume. It also fails
    if a claim is terminating or lost. References with `optional: true` are not required.

    The AVL-STA checks cover Deployments, StatefulSets, DaemonSets, CronJobs, active Jobs and the
    pods of operators. They skip suspended workloads, those scaled to 0, and pods without a
    controller. They predict the next pod as follows:

    - It is like the newest pod of the current template, so injected sidecars count. An injector may
      have changed since, and an operator may recreate a missing object.
    - If there is no such pod, the template is used. A violation that a mutating webhook could
      correct is then inconclusive.
    - The pods of a paused Deployment, and those below a StatefulSet's partition, are judged by the
      earlier template that recreates them. So are the old pods of a Deployment that has exceeded
      its progress deadline, and of a StatefulSet whose `RollingUpdate` strategy has no parameters.
    - LimitRanges, the RuntimeClass and the default PriorityClass count as they are today.
    """
    restarts.apply(judge, partial(required_objects.objects, restarts.lookup))


@check(
    "AVL-STA-002",
    "The Secrets and keys that a new pod needs exist",
    severity="critical",
    impact="observe",
    why="A pod keeps running when its Secret is deleted, but its replacement does not start.",
    remedy="Restore the Secret or key before a pod restarts.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "required-secret-missing",
            "maintenance",
            "{object} would not start again: a Secret or key is missing",
        )
    ],
    reads=["secrets"],
    on_copy="configuration",
    tags=["references"],
)
def check_secrets(restarts: Restarts, judge: Judge) -> None:
    """The check includes the Secrets of CSI volumes. It keeps only the names and keys of Secrets. If
    the user may not list them, each workload that needs a Secret is inconclusive.

    The API server sends the values too. The check discards them page by page. The role of
    `k8sha rbac --no-secrets` may not list Secrets.
    """
    restarts.apply(judge, partial(required_objects.secrets, restarts.lookup))


@check(
    "AVL-STA-003",
    "The image pull secrets of workloads and their service accounts exist",
    severity="medium",
    impact="observe",
    why="Without its pull secret, a private image starts only on nodes that have cached it.",
    remedy="Restore the Secret, or remove the reference if no image needs it.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "pull-secret-missing",
            "maintenance",
            "{object} {refers|refer} to a pull secret that does not exist",
        )
    ],
    reads=["secrets"],
    on_copy="configuration",
)
def check_pull_secrets(restarts: Restarts, judge: Judge) -> None:
    """The check covers the pull secrets of the template, its service account and injectors. A pull
    secret that only the running pod has counts if a mutating webhook or policy matches the pod. If
    it could also come from an earlier version of the service account, a dry run decides. Without
    one, the result is inconclusive.
    """
    restarts.apply(judge, partial(required_objects.pull_secrets, restarts.admission()))


@check(
    "AVL-STA-004",
    "Pod Security, LimitRanges and ResourceQuotas admit a replacement for each pod",
    severity="critical",
    impact="observe",
    why="Admission applies only to new pods, so a stricter rule causes an outage at the next drain or update.",
    remedy="Make the pod template comply, or relax the rule until it does.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "rejected-by-resource-policy",
            "maintenance",
            "{object} would not start again: a quota or LimitRange rejects new pods",
        ),
        Cause(
            "rejected-by-pod-security",
            "maintenance",
            "{object} would not start again: Pod Security rejects new pods",
            code="pod-security",
        ),
    ],
    on_copy="configuration",
)
def check_built_in_admission(restarts: Restarts, judge: Judge) -> None:
    """Pod Security is evaluated from the namespace's `enforce` and `enforce-version` labels, and a
    LimitRange with its current defaults. At the ceiling `rehearse` or higher, a dry run confirms
    each of these violations. A ResourceQuota is evaluated with its scopes, after the old pod has
    released its share.

    Pod Security defaults and exemptions in the API server's configuration cannot be read. An exempt
    workload is reported unless a dry run is allowed, or `managedFields` show that one of its pods
    was admitted under the current label.
    """
    rule = restarts.admission().built_in
    restarts.apply(judge, WithClassDefaults(restarts.lookup, rule, quota_reads_priority))


@check(
    "AVL-STA-005",
    "Admission policies and webhooks admit a replacement for each pod",
    severity="critical",
    impact="observe",
    why="A new policy does not affect running pods, but it denies their replacements.",
    remedy="Make the pod template comply, or let the policy only warn until it does.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "rejected-by-admission-policy",
            "maintenance",
            "{object} would not start again: an admission policy denies new pods",
        )
    ],
    on_copy="configuration",
    tags=["pod-admission"],
)
def check_policies(restarts: Restarts, judge: Judge) -> None:
    """At the ceiling `observe`, a ValidatingAdmissionPolicy is evaluated if it has no parameters and
    uses only field access, `variables`, `has`, `in`, comparisons, logical operators, `all`,
    `exists`, `startsWith`, `endsWith` and `contains`. Other policies and all webhooks are skipped
    and named.

    At the ceiling `rehearse` or higher, a dry run decides, unless the policy depends on the user.
    Webhooks see your user instead of the pod's controller.

    The message of a webhook or a `messageExpression` is not recorded, because it can quote secret
    values. The remedy has a kubectl command that shows it.

    A copy runs policies with any CEL expression, and sends no dry run to its source. It cannot
    decide webhooks, or policies that read values that are not copied.
    """
    admission = restarts.admission()
    unasked: set[str] = set()

    def rule(pod: NextPod) -> Iterator[Finding]:
        unasked.update(admission.unasked_mutators(pod))
        return admission.configured(pod)

    restarts.apply(judge, WithClassDefaults(restarts.lookup, rule, policy_reads_priority))

    # An injector often matches every pod. If the workloads were skipped, none of their findings would ever close.
    for webhook in sorted(unasked):
        judge.skipped(webhook, f"it mutates pods, and may deny one; {admission.hint}")


@check(
    "AVL-STA-006",
    "A node matches the selectors, tolerations and volumes of each workload",
    severity="critical",
    impact="observe",
    why="A pod keeps running if its node loses a label or gets a NoSchedule taint, but its replacement stays Pending.",
    remedy="Add a matching node, or correct the node selector, affinity or tolerations.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "no-node-for-replacement",
            "maintenance",
            "{object} would not start again: no node matches",
        ),
        Cause(
            "rejected-by-kubelet",
            "maintenance",
            "The kubelet rejects new pods of {object}",
            code="kubelet-rejects",
        ),
        Cause(
            REPELLED,
            "broken",
            "{object} cannot run: the anti-affinity of other pods leaves no node",
            code=REPELLED,
        ),
    ],
    on_copy="configuration",
)
def check_matching_nodes(restarts: Restarts, judge: Judge) -> None:
    """The check fails if no schedulable node matches the pod's node selector, node affinity,
    tolerations and volumes. It also fails if the kubelet rejects the pod for `runAsNonRoot` with
    `runAsUser: 0`, another operating system, or a sysctl for the whole node. An unsafe sysctl is
    inconclusive unless a pod is ready, because the kubelet's `allowedUnsafeSysctls` cannot be read.
    A Job or CronJob also fails if the required anti-affinity of running pods keeps it off every
    matching node.

    A workload is skipped if it uses another scheduler, or if Karpenter or Cluster Autoscaler may
    add a node for it. No new node helps with a local volume, or with a zone outside the node pools.
    A pod whose volume only a future node would reach is inconclusive.
    """
    rule = Placement(restarts.inventory, restarts.lookup).matching
    restarts.apply(judge, WithClassDefaults(restarts.lookup, rule))


@check(
    "AVL-STA-007",
    "Each replica fits on another node",
    severity="high",
    impact="observe",
    why="A replica that fits on no other node stays Pending while its node is drained or down.",
    remedy="Add a node, or lower requests that exceed the real usage.",
    controls=CAPACITY,
    causes=[
        Cause(
            "fits-on-no-other-node",
            "maintenance",
            "{object} {has|have} a replica that fits on no other node",
        )
    ],
    on_copy="configuration",
    needs_cluster="pods and nodes",
)
def check_room(restarts: Restarts, judge: Judge) -> None:
    """The check fails if a replica fits on no other matching node, even with preemption. The volume
    limits of CSI drivers count too. It is inconclusive if the pods of one node may not all fit
    elsewhere. It skips a workload if that holds for a zone, or if its scheduling constraints may
    leave only full nodes.

    A workload is skipped if it uses another scheduler, or if Karpenter or Cluster Autoscaler may
    add a node for it. No new node helps with a local volume, or with a zone outside the node pools.
    A pod whose volume only a future node would reach is inconclusive.

    The check places one replica at a time, without pod affinity, topology spread or host ports.
    `k8sha whatif` asks the real scheduler.
    """
    rule = Placement(restarts.inventory, restarts.lookup).room
    restarts.apply(judge, WithClassDefaults(restarts.lookup, rule))


@check(
    "AVL-STA-008",
    "No cycle among webhooks, DNS and storage stops a cold start",
    severity="critical",
    impact="observe",
    why="Components that need each other to start keep running, but do not recover once all their pods are gone.",
    remedy="Exclude DNS and storage pods from webhooks that depend on them.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "cold-start-cycle",
            "maintenance",
            "{object} would not recover from a cold start because of a dependency cycle",
            cluster_wide=True,
        )
    ],
    reads=[
        *permissions.WORKLOADS,
        "mutatingwebhookconfigurations.admissionregistration.k8s.io",
        "validatingwebhookconfigurations.admissionregistration.k8s.io",
    ],
    needs_cluster="pods and volumes",
    tags=["reads-uncopied-values"],
)
def check_cold_start(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """The check follows three kinds of dependency: a fail-closed webhook must admit a pod; a pod
    mounts a volume of a CSI driver or of an NFS server in the cluster; or a pod has a `.svc`
    address in its arguments or environment, and so needs DNS. AVL-WBH-001 reports cycles that
    consist only of webhooks.

    A DaemonSet runs a CSI driver if its plugin directory, arguments or environment name the driver.
    A cycle through a kubelet plugin that names no driver is inconclusive.

    Dependencies in configuration files, on CSI controllers, and on registries in the cluster are
    not found. For registries, see [what recovery needs](whatif.md#what-recovery-needs).
    """
    pods = cluster.snapshot.list("v1", "Pod")
    services = cluster.snapshot.list("v1", "Service")
    components = ColdStart(
        Lookup(partial(list_kind, cluster)), list(webhooks.read_all(cluster)), pods, services
    )
    results = list(components.results(namespaces))
    require(results, "pod of a fail-closed webhook, cluster DNS or a CSI driver")
    judge.add(results)


@check(
    "AVL-STA-009",
    "The registries still have the images of running workloads",
    severity="critical",
    impact="observe",
    why="An image that was deleted from its registry starts only on nodes that have cached it.",
    remedy="Push the image again, and exclude images in use from the registry's retention policy.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "image-deleted",
            "maintenance",
            "{object} would not start on a new node: the registry no longer has an image",
        )
    ],
    reads=["secrets"],
    tags=["connects"],
)
def check_images(registries: Registries, restarts: Restarts, judge: Judge) -> None:
    """The check runs only with `--check-registry`. The value `all` allows every host that an image or
    its registry names, except `localhost` and `127.x.x.x`. Requests use HTTPS (HTTP on loopback),
    without a proxy or redirects.

    Pull secrets are not used. For private images, set `REGISTRY_AUTH_FILE` to a Docker
    configuration file with `auths` entries. An image is missing only if the registry responds with
    404 and a matching error code. A timeout, 401, 403, 429 or 5xx is inconclusive.

    A token service on another host must be named too. Use `all` only if you trust the users who
    create pods. Registry mirrors that are configured on nodes are not known.
    """
    pods = list(restarts.pods)
    skipped = list(restarts.skipped)
    for pod in restarts.pods:
        replacements = replacement_pods(restarts.inventory, pod)
        pods += [other for other in replacements.pods if other.earlier_origin]
        skipped += replacements.skipped

    judge.add([*without_repeats(registries.results(pods)), *skipped])


def allowed_registries(hosts: Collection[str]) -> Registries:
    """Returns the registries that may be contacted, with the credentials of ``REGISTRY_AUTH_FILE``.

    Raises `NotEvaluated` unless the user allowed a registry.
    """
    if not hosts:
        raise NotEvaluated(
            "registries are contacted only on request", remedy="add --check-registry HOST"
        )
    path = os.environ.get("REGISTRY_AUTH_FILE")
    return Registries(hosts, read_credentials(Path(path)) if path else {})
