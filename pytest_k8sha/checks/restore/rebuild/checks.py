"""Checks a rebuild of the cluster without a standby. The checks need no restore plan, and only read.

The linter imports this module for any input, so the rules are imported only where they apply.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from functools import cache, partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.checks.restore.rebuild.support import RecoveryInput, RecoveryPod, support_for
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, RequestError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.containers import all_containers
from pytest_k8sha.core.kubernetes.objects import labels_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.workloads import inventory

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.checks.restore.rebuild.pod_network import RecoveryNetwork
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.lint.manifest_set import ManifestSet
    from pytest_k8sha.models.network.rules import Rules
    from pytest_k8sha.models.restarts.admission import Admission

_NO_ACCESS = "no-access"
_POD_SECURITY_MINOR = 25
"""Manifests name no version of Kubernetes, so they are judged by the first stable Pod Security Standards."""


def _of_cluster(code: str, what: str) -> Cause:
    """Returns a cause whose findings make one entry for the whole cluster."""
    return Cause(
        f"rebuild-{code}", "loss", "{object} {has|have} " + what, code=code, object="cluster"
    )


@check(
    "RST-CLU-001",
    "Something would recreate the workloads, configuration and keys of a lost cluster",
    severity="high",
    impact="observe",
    why="A rebuild has only what is in Git or in a backup, and can read that only with keys and servers that survived.",
    remedy="Add the objects to Git or to a backup, and keep the keys of both outside the cluster.",
    controls=BACKUP,
    causes=[
        Cause("not-recreated", "loss", "Nothing visible would recreate {object}"),
        _of_cluster("unmanaged-workload", "workloads that nothing visible would recreate"),
        _of_cluster("unmanaged-configuration", "configuration that nothing visible would recreate"),
        _of_cluster("decryption-key", "the only visible copy of a key that decrypts Secrets"),
        _of_cluster("backup-key", "the only visible copy of a backup's password or credentials"),
        _of_cluster("credentials", "the only visible copy of credentials that a rebuild needs"),
        Cause(
            "rebuild-server-in-cluster",
            "loss",
            "A rebuild needs {object}, which would be lost with the cluster",
            code="server-in-cluster",
        ),
    ],
    reads=[*permissions.WORKLOADS, *permissions.ROUTES, "cronjobs.batch"],
    on_copy="configuration",
    needs_cluster="the objects that are in no manifest",
    tags=["recovery-time"],
)
def check_recreation(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """An object passes if Flux or Argo CD applies it, if an operator owns it, or if a recent Velero
    backup outside the cluster includes it. A Secret of External Secrets, Sealed Secrets or
    cert-manager is judged by the object that generates it, and an operator's workload by its
    owner. The check covers:

    - workloads, and the Secrets and ConfigMaps that they and Ingresses require;
    - the settings of Argo CD, and Applications and HelmReleases that were created by hand;
    - sealing keys, SOPS keys, and the credentials of Git repositories and secret stores;
    - the passwords and credentials of Velero, CloudNativePG, VolSync and K8up. Velero's own backups
      do not count for those of Velero;
    - Git servers, registries and Vault servers that run in the cluster.

    Terraform, pipelines, etcd snapshots and password managers are not visible, so most findings are
    suggestions. These are problems: a sealing key that the cluster generated, a backup's key that
    is random or comes from a server in the cluster, and a server that needs itself to start.

    Workloads are judged only if the cluster shows GitOps, Terraform or a Velero backup. An object
    that Terraform or a controller wrote is skipped. Without permission to list Secrets, the check
    uses the inventories of Flux and Argo CD, and skips what a chart or an operator may create.

    With the role of `k8sha rbac --secrets`, it judges those Secrets too, and keeps none of their
    values. A pass does not show that a backup restores.
    """
    from pytest_k8sha.checks.restore.rebuild import unmanaged
    from pytest_k8sha.checks.restore.rebuild.origins import INVISIBLE, Origins
    from pytest_k8sha.checks.restore.rebuild.prerequisites import Prerequisites
    from pytest_k8sha.models.backups.objects import ClusterObjects

    workloads = inventory.read(cluster, namespaces)
    origins = Origins(ClusterObjects(cluster))
    for system, cause in origins.unread.items():
        judge.add([_unread(ObjectRef.for_name(f"the objects of {system}"), cause)])

    prerequisites = Prerequisites(origins, workloads)
    needed: list[Finding] = []
    try:
        needed.extend(prerequisites.objects())
        needed.extend(prerequisites.servers())
    except (NotEvaluated, RequestError) as error:
        judge.add([_unread(ObjectRef.for_name("the keys and servers of a rebuild"), error)])

    for finding in needed:
        # Keys are often in kube-system, which other checks leave out.
        if not namespaces or (finding.object and finding.object.namespace in namespaces):
            judge.add([finding])

    is_selected = partial(inventory.is_judged, chosen=namespaces)
    of_workloads = list(unmanaged.findings(origins, workloads, is_selected))
    judge.add(of_workloads)
    if not of_workloads:
        reason = (
            f"no workload has a GitOps source or a recent backup outside the cluster. {INVISIBLE}"
        )
        if not judge.findings:
            raise NotEvaluated(reason)
        judge.skipped(ObjectRef.for_name("workloads"), reason)

    _require_access(judge.findings)


def _on_manifests(applied: ManifestSet) -> Iterator[Finding]:
    """Yields the certain failures as warnings: other manifests may add a policy, and an overlay may change a value."""
    source = RecoveryInput(applied.inventory.objects)

    def admission() -> Admission:
        from pytest_k8sha.models.restarts.admission import Admission
        from pytest_k8sha.models.restarts.lookup import Lookup

        return Admission(Lookup(source.list), _POD_SECURITY_MINOR)

    def rules() -> Rules:
        from pytest_k8sha.models.network.rules import Rules

        return Rules.of_manifests(manifest.data for manifest in applied.manifests)

    groups = {manifest.group for manifest in applied.manifests}
    for finding in _recoveries(source, groups, admission, rules):
        if finding.is_failed and not finding.suggestion:
            yield replace(finding, severity="warning")


@check(
    "RST-CLU-002",
    "No policy or setting would stop a recovery from a backup",
    severity="high",
    impact="observe",
    why="A recovery uses pods and settings that daily operation never uses, so its faults show only after a loss.",
    remedy="Correct the policy or setting that the finding names, and then test a recovery.",
    controls=BACKUP,
    causes=[
        Cause("recovery-would-stop", "loss", "The recovery of {object} would fail"),
        Cause(
            "recovery-connection-denied",
            "loss",
            "A network policy would stop the recovery of {object}",
            code="connection-denied",
        ),
        Cause(
            "recovery-pod-rejected",
            "loss",
            "Admission would reject the pod that recovers {object}",
            code="pod-rejected",
        ),
        Cause("recreated-empty", "loss", "{object} would be recreated empty", code="starts-empty"),
        Cause(
            "recovery-refused",
            "loss",
            "The recovery of {object} would be refused: the WAL archive is not empty",
            code="archive-not-empty",
        ),
        Cause(
            "recovery-source-outdated",
            "loss",
            "{object} would not be recreated from the latest backup",
            code="outdated-source",
        ),
        Cause(
            "restore-tool-misconfigured",
            "loss",
            "{object} {makes|make} backups, but would fail to restore them",
            code="restore-fails",
        ),
        Cause(
            "restore-as-other-user",
            "loss",
            "{object} could not restore the owners of files",
            code="other-user",
        ),
        Cause(
            "failback-refused",
            "loss",
            "{object} {has|have} a used promotionToken, which blocks a failback",
            code="used-promotion-token",
        ),
    ],
    reads=[
        *permissions.FIXTURES["restarts"],
        *permissions.ROUTES,
        *permissions.of_group(
            "adminnetworkpolicies baselineadminnetworkpolicies clusternetworkpolicies",
            "policy.networking.k8s.io",
        ),
    ],
    on_copy="configuration",
    on_manifests=_on_manifests,
    tags=["backup"],
)
def check_recovery(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """The check models CloudNativePG's recovery Job, the restore pods of VolSync and K8up, and
    Velero's restore helper and data mover. It starts none, and does not show that a backup restores.
    Without a ReplicationDestination or a Restore, a pod has the settings of the backups.

    Each pod must pass Pod Security, LimitRanges, unused ResourceQuotas and
    ValidatingAdmissionPolicies. Webhooks are skipped. Network policies must let it reach the store,
    the cluster DNS and, if it needs that, the API server. Where the address of the store is not
    known, the pod needs the egress rules of the pods that make the backups. Cilium's policies are
    evaluated too, and Calico's between pods.

    A CloudNativePG Cluster with backups fails if GitOps or an owner would recreate it:

    - with `initdb`, and so without its data;
    - from another archive than its own, to a fixed `recoveryTarget`, or from a Backup or
      VolumeSnapshot object. For a Cluster that was applied by hand, this is a suggestion.

    It also fails if it recovers from the folder into which it archives, which the operator refuses.
    Of these settings, the linter reports only the last. Replica clusters are left out.

    A `promotionToken` that remains after the promotion is a suggestion: it blocks a later demotion.

    A ReplicationDestination of VolSync needs the `runAsUser` of its source, unless the namespace
    allows privileged movers. This is a problem if restic would run as root, and else a suggestion.

    Velero 1.16 and later fails if its Deployment is not named `velero`.
    """
    from pytest_k8sha.checks.availability.restarts.checks import admission_of
    from pytest_k8sha.models.backups.objects import ClusterObjects
    from pytest_k8sha.models.network.rules import Rules

    objects = ClusterObjects(cluster)
    source = RecoveryInput(objects.list, objects)
    groups = {group for group, _ in objects.kinds}
    admission = partial(admission_of, cluster)
    for finding in _recoveries(source, groups, admission, partial(Rules.of, cluster)):
        namespace = finding.object.namespace if finding.object else ""
        if not namespace or inventory.is_judged(namespace, namespaces):
            judge.add([finding])

    _require_access(judge.findings)
    if not judge.findings:
        raise NotEvaluated(
            "no backup of CloudNativePG, K8up, Velero or VolSync needs a recovery pod"
        )


def _recoveries(
    source: RecoveryInput,
    groups: Collection[str],
    read_admission: Callable[[], Admission],
    read_rules: Callable[[], Rules],
) -> Iterator[Finding]:
    """Judges the recoveries of each system. The policies are read only if one has a pod."""
    admission = cache(read_admission)

    @cache
    def network() -> RecoveryNetwork:
        from pytest_k8sha.checks.restore.rebuild.pod_network import RecoveryNetwork

        return RecoveryNetwork(source, read_rules())

    for system, support in support_for(groups):
        subject = ObjectRef.for_name(f"the recoveries of {system.name}")
        try:
            yield from support.recovery_settings(source)
            for pod in support.recovery_pods(source):
                yield from _judge_pod(pod, admission, network)
        except (NotEvaluated, RequestError) as error:
            yield _unread(subject, error)
        except AttributeError, KeyError, TypeError, ValueError:
            # No schema has validated the custom resources of manifests, so a field can have any type.
            if source.cluster:
                raise
            yield Finding.inconclusive(subject, "a field is missing, or has an unexpected type")


def _unread(subject: ObjectRef, error: Exception) -> Finding:
    """Skips what the role or the snapshot does not include. Any other error is inconclusive."""
    from pytest_k8sha.models.backups.objects import GRANT_ACCESS, lacks_access

    if not lacks_access(error):
        return Finding.inconclusive(subject, str(error))

    has_remedy = isinstance(error, NotEvaluated)
    reason = str(error) if has_remedy else f"{error}; {GRANT_ACCESS}"
    return replace(Finding.skipped(subject, reason), code=_NO_ACCESS)


def _require_access(findings: Collection[Finding]) -> None:
    """Raises `NotEvaluated` if the check would pass although it lacks access to something."""
    reasons = [finding.seen for finding in findings if finding.code == _NO_ACCESS]
    if reasons and not any(finding.is_failed or finding.is_inconclusive for finding in findings):
        raise NotEvaluated(reasons[0])


def _judge_pod(
    pod: RecoveryPod, admission: Callable[[], Admission], network: Callable[[], RecoveryNetwork]
) -> Iterator[Finding]:
    from pytest_k8sha.checks.restore.rebuild import pod_admission
    from pytest_k8sha.models.backups.objects import REDACTED, is_redacted

    containers = all_containers(pod.template["spec"])
    settings = [(each.get("securityContext"), each.get("resources")) for each in containers]
    if is_redacted(
        [labels_of(pod.template), pod.template["spec"].get("securityContext"), settings]
    ):
        yield Finding.skipped(pod.subject, f"the settings of {pod.name} {REDACTED}")
        return

    try:
        yield from network().findings(pod)
        yield from pod_admission.findings(admission(), pod)
    except (RequestError, Inconclusive, NotEvaluated) as error:
        yield _unread(pod.subject, error)
