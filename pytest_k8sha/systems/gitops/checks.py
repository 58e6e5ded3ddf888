"""Checks the order in which Flux and Argo CD would deploy to an empty cluster. Read-only."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.controls import BACKUP
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.extension import Cause, check
from pytest_k8sha.models.backups.objects import ClusterObjects
from pytest_k8sha.systems.gitops.first_sync.model import SYNC_KINDS

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge


@check(
    "RST-CLU-003",
    "Nothing that Flux or Argo CD deploys needs something that is deployed only after it",
    severity="high",
    impact="observe",
    why="A running cluster has every CRD, namespace and Secret already. An order that cannot work shows only when the "
    "cluster is rebuilt, and then stops the recovery.",
    remedy="Deploy what is needed earlier, or what needs it later.",
    controls=BACKUP,
    causes=[
        Cause(
            "first-sync-blocked",
            "loss",
            "The order of {object} blocks the first sync of a new cluster",
        ),
        Cause(
            "first-sync-race",
            "loss",
            "{object} may run out of retries in the first sync of a new cluster",
            code="retries-may-run-out",
        ),
    ],
    reads=[
        "applications.argoproj.io",
        "applicationsets.argoproj.io",
        "certificates.cert-manager.io",
        "clusterissuers.cert-manager.io",
        "clusters.postgresql.cnpg.io",
        "clustersecretstores.external-secrets.io",
        "customresourcedefinitions.apiextensions.k8s.io",
        "externalsecrets.external-secrets.io",
        "helmreleases.helm.toolkit.fluxcd.io",
        "issuers.cert-manager.io",
        "jobs.batch",
        "kustomizations.kustomize.toolkit.fluxcd.io",
        "mutatingwebhookconfigurations.admissionregistration.k8s.io",
        "priorityclasses.scheduling.k8s.io",
        "secretstores.external-secrets.io",
        "storageclasses.storage.k8s.io",
        "validatingwebhookconfigurations.admissionregistration.k8s.io",
    ],
    on_copy="configuration",
    tags=["recovery-time"],
)
def check_first_sync(cluster: ConnectedCluster, judge: Judge) -> None:
    """The check follows the inventories of Flux and `status.resources` of Argo CD from an empty
    cluster, and fails for what waits in a cycle. What a retry resolves passes. LNT-125 does the same
    for a repository.

    An object needs its CRD, its namespace and the servers of its webhooks. To become healthy, it
    needs its Secrets, ConfigMaps, service account, claims and classes. A Secret can come from an
    ExternalSecret, a SealedSecret, a Certificate or a CloudNativePG Cluster.

    Flux applies CRDs and namespaces, then classes, and then all other objects, each stage only if
    all of it passes a dry run. It waits for `dependsOn`, `substituteFrom`, `valuesFrom`, sources,
    `wait` and `healthChecks`.

    Argo CD applies nothing of an Application with an unknown kind, unless that has the CRD or
    `SkipDryRunOnMissingResource`. It waits for each hook and wave. It waits for a child Application
    only if `argocd-cm` has a health check for Applications, and for those of an ApplicationSet only
    in a RollingSync.

    Terraform, scripts and pipelines are not visible: what no sync deploys is assumed to be there,
    and manual and suspended syncs are assumed to be started. A finding is a suggestion if the
    needed object is older than the sync that manages it, or if an Application with limited retries
    needs a CRD or a namespace that no earlier wave has.

    A sync that has no inventory is skipped. So is an Application that has not yet created an object
    whose content affects the order, such as a Deployment.

    The check is not evaluated if more than 100,000 objects are deployed to the cluster itself.
    """
    objects = ClusterObjects(cluster)
    if not any(objects.serves(*kind) for kind in SYNC_KINDS):
        raise NotEvaluated("the cluster has neither Flux nor Argo CD")

    from pytest_k8sha.systems.gitops.first_sync.findings import (
        findings_of,
    )  # most clusters do not need the model

    judge.add(findings_of(objects))


CHECKS = [check_first_sync]
