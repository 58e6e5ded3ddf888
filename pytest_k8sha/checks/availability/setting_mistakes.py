"""Applies the linter's rules for replication, quorums, selectors and annotations to a cluster."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.kubernetes.objects import labels_of, value_at
from pytest_k8sha.core.kubernetes.pod_templates import template_of
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.lint.containers import servers
from pytest_k8sha.lint.engine.finding import severity_of, source_of
from pytest_k8sha.lint.live.objects import LiveObjects, as_finding, cause_code
from pytest_k8sha.lint.relations import evaluation, schema
from pytest_k8sha.models.workloads.controls import REDUNDANCY
from pytest_k8sha.models.workloads.inventory import is_judged

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge

_NO_REPLICATION = "no-replication"
_CAUSES = [
    Cause(
        "no-replication",
        "loss",
        "{object} {runs|run} several database servers without replication",
        code=_NO_REPLICATION,
    ),
    Cause(
        "replication-not-resumed",
        "loss",
        "{object} {does|do} not resume replication after a restart",
        code="not-resumed",
    ),
    Cause(
        "data-outside-volume",
        "loss",
        "{object} may keep data outside the persistent volume",
        code="data-not-on-claim",
    ),
    Cause(
        "even-quorum",
        "loss",
        "{object} {has|have} an even number of voting members",
        code="even-quorum",
    ),
    Cause(
        "replica-counts-conflict",
        "loss",
        "{object} {requires|require} more replicas than are configured",
        code="contradiction",
    ),
    Cause("only-spot-nodes", "loss", "{object} can run only on spot nodes", code="only-spot"),
    Cause(
        "image-removed",
        "loss",
        "{object} {uses|use} an image that its registry no longer has",
        code="image-removed",
    ),
    Cause(
        "version-in-selector",
        "maintenance",
        "{object} {selects|select} pods by their version",
        code="version-in-service",
    ),
    Cause(
        "unknown-annotation",
        "hygiene",
        "{object} {has|have} an annotation that is ignored",
        code="unknown-annotation",
    ),
]
_CODES = {cause.code for cause in _CAUSES}
"""The cause codes of the linter that the check reports."""


@check(
    "AVL-CFG-002",
    "No setting of replication, a quorum, a selector or an Ingress defeats its purpose",
    severity="high",
    impact="observe",
    why="Database pods without replication are ready, but each has other data. Such mistakes show only at the next "
    "failure or update.",
    remedy="Correct the field that the finding names.",
    controls=REDUNDANCY,
    causes=[Cause("setting-mistake", "hygiene", "{object} {has|have} a wrong setting"), *_CAUSES],
    reads=[
        "cronjobs.batch",
        "jobs.batch",
        "ingresses.networking.k8s.io",
        "poddisruptionbudgets.policy",
    ],
    tags=["assumed-by-rehearsals", "data-directory"],
)
def check_settings(cluster: Cluster, namespaces: list[str], judge: Judge) -> None:
    """Database servers without replication (LNT-016) are a problem if one cluster IP leads to all of
    them. The other warnings are suggestions: those of LNT-015, LNT-026, LNT-105, LNT-106 and LNT-118,
    LNT-117 for kinds with a quorum, and LNT-122 for Services.

    Settings in ConfigMaps, and objects that a controller owns, are left out.
    """
    live = LiveObjects(cluster, judge, lambda namespace: is_judged(namespace, namespaces))
    mistakes = [
        *live.object_mistakes("LNT-026", "LNT-105", "LNT-106", "LNT-122"),
        *live.container_warnings(servers.servers, ["Deployment", "StatefulSet"]),
        *_quorum_mistakes(cluster, live),
    ]
    live.report(_finding(live, mistake) for mistake in mistakes if cause_code(mistake) in _CODES)


def _quorum_mistakes(cluster: Cluster, live: LiveObjects) -> Iterator[Finding]:
    """Yields the warnings about the counts of kinds with voting members. An error shows in the object's status."""
    custom_groups = {kind.group for kind in cluster.kinds} - BUILT_IN_GROUPS
    for kinds, relations in schema.declared_for(custom_groups):
        if any(isinstance(relation, schema.Quorum) for relation in relations):
            mistakes = evaluation.count_mistakes(live.selected(kinds), relations)
            yield from (each for each in mistakes if severity_of(each) == "warning")


def _finding(live: LiveObjects, mistake: Finding) -> Finding:
    if mistake.code != _NO_REPLICATION:
        return as_finding(mistake, suggestion=True)

    # Clients that address each pod may use the servers as shards.
    is_balanced = _has_cluster_ip(live, source_of(mistake).obj)
    # The linter's remedy, a single replica, would drop the data of the other pods.
    remedy = "back up each pod, because their data may differ; then configure replication"
    finding = replace(as_finding(mistake, suggestion=not is_balanced), remedy=remedy)

    # A Job may have set up the replication.
    missing = live.note_missing(["Job", "Service"])
    if missing:
        return finding.as_inconclusive(f"it depends on {', '.join(missing)}, which were not read")
    return finding


def _has_cluster_ip(live: LiveObjects, workload: Object) -> bool:
    labels = labels_of(template_of(workload))
    services = live.scope.by_name("", "Service", workload["metadata"]["namespace"])
    for service in services.values():
        selector = value_at(service, "spec.selector")
        is_headless = value_at(service, "spec.clusterIP") == "None"
        if not is_headless and covers(selector, labels):
            return True
    return False
