"""Checks that a standby could take over the workloads of a lost cluster."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.networking.ingress_references import ingress_findings
from pytest_k8sha.checks.availability.restarts.checks import list_kind
from pytest_k8sha.checks.failover import standbys
from pytest_k8sha.clusters.dependencies.declared import declared_map
from pytest_k8sha.clusters.usage.reader import read_usage
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import EnvironmentFailure, Inconclusive, NotEvaluated, RequestError
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.models.routes import route_apis
from pytest_k8sha.models.workloads import inventory
from pytest_k8sha.models.workloads.controls import REDUNDANCY

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory
    from pytest_k8sha.whatif.standby.model import ClusterView
    from pytest_k8sha.whatif.sweep import Sweep

_COMPARED_KINDS = {
    "Deployment": "apps",
    "StatefulSet": "apps",
    "Service": "",
    "Ingress": "networking.k8s.io",
}


@dataclass(frozen=True)
class Primaries:
    """The clusters for which the checked one is the standby, or may be."""

    names: Sequence[str]
    is_declared: bool
    open: Callable[[str], Cluster]


def _cause(code: str, title: str, about: str = "", absorbs: Sequence[str] = ()) -> Cause:
    return Cause(f"standby-{code}", "loss", title, code=code, object=about, absorbs=tuple(absorbs))


@check(
    "AVL-WIF-008",
    "A standby cluster can run the workloads of its primary",
    severity="high",
    impact="observe",
    why="A standby that is scaled down shows no symptom until the primary is lost.",
    remedy="Give the standby what each finding names.",
    controls=REDUNDANCY,
    causes=[
        Cause(
            "standby-cannot-start",
            "loss",
            "{object} could not start in the standby",
            absorbs=["required-object-missing", "required-secret-missing", "pull-secret-missing"],
        ),
        _cause("workload-missing", "{object} lacks workloads of its primary", "cluster"),
        _cause("no-room", "The nodes of {object} are too small for a failover", "cluster"),
        _cause("quota", "A quota of {object} is too small for a failover", "namespace"),
        _cause(
            "webhook-down", "A webhook of {object} would reject the pods of a failover", "cluster"
        ),
        _cause("autoscaler-maximum", "{object} cannot scale to the size of the primary"),
        _cause("overloaded", "The limits of {object} are too low for the load of the primary"),
        _cause("preempted", "{object} would be preempted in a failover"),
        _cause(
            "route-missing", "{object} {lacks|lack} Services or routes of the primary", "namespace"
        ),
        _cause(
            "no-backend",
            "{object} would not serve requests after a failover",
            absorbs=["missing-backend"],
        ),
        _cause("registry-in-primary", "{object} needs a registry in its primary", "cluster"),
        _cause("calls-primary", "{object} {calls|call} an address that is lost with the primary"),
        _cause(
            "data-missing",
            "{object} has no volumes for some data of its primary",
            "cluster",
        ),
        _cause(
            "data-out-of-reach",
            "{object} may be unable to use the volumes of its primary",
            "cluster",
        ),
    ],
    reads=[*permissions.ROUTES, "cronjobs.batch", "secrets"],
    on_copy="rehearsal",
    tags=["standby-rehearsal"],
)
def judge_standby(
    judge: Judge,
    cluster: Cluster,
    primaries: Primaries,
    start_sweep: Callable[[], Sweep],
    namespaces: Sequence[str],
) -> None:
    """On a copy of the standby, gives each workload the replicas that it has in the primary, all at
    once. The real API server and scheduler decide. A workload also fails for a missing object or
    key, a claim that gets no volume, a quota, the maximum of its autoscaler, a registry that the
    primary serves, and limits or nodes that are too small for the primary's measured usage. Its
    Services, Ingresses and Gateway API routes must exist, be exposed as in the primary, have its
    hosts and paths, and lead to a pod.

    A standby is declared with `--standby`, the key `standby_for`, or the priorities of a failover
    plan. It must have every workload of the primary, except add-ons. The replica of a database may
    have another name; its Services are then not compared.

    Any other object that it lacks is inconclusive. So is a policy or custom resource that differs or
    that only the standby has, and a kind that cannot be listed. Kinds that do not decide a takeover
    are exempt, such as CronJobs, backups and monitoring. Of add-ons, only gateways and policies
    count, and of cluster-scoped objects, only network policies.

    In any other cluster, only the workloads at 0 replicas count. These are left out: what KEDA,
    Knative, kube-downscaler, kube-green or a CronJob of its namespace scales, and what has a word
    such as `staging` in the name of one cluster, in a host, or in a label `env`, `environment` or
    `stage`. Failures are only suggestions if the images or hosts differ, if most of the cluster's
    Deployments run, or if it has kube-green, a downscaler or such a CronJob anywhere,
    unless the clusters share a host or the name has a word such as `dr` or `standby`.
    With more than five clusters, `k8sha nightly --whatif` compares only declared standbys.

    These are suggestions too: data that has no volume in the standby, or whose zone, class or
    driver is missing there; calls to an address of the primary; and preempted pods of other
    workloads. A Pending pod for which a node autoscaler may add a node is inconclusive.

    No container runs on the copy. So a workload other than a database is inconclusive if it has
    another image, command or probe than in the primary, or lacks a container, a variable, or a key
    of a ConfigMap or Secret. Registries, arguments and values may differ.
    """
    from pytest_k8sha.whatif.standby import rehearsal

    answers = []
    for pairing, primary in _pairings(judge, cluster, primaries, namespaces):
        standby = _view(cluster, namespaces)
        references = _route_findings(cluster, standby.inventory, namespaces)
        answer = rehearsal.rehearse(
            pairing, primary, standby, start_sweep(), references, namespaces
        )
        judge.add(answer.findings())
        answers.append(answer)

    if answers:
        judge.table(rehearsal.SUMMARY, [answer.summary_row() for answer in answers])
        judge.table(rehearsal.WORKLOADS, [row for a in answers for row in a.workload_rows()])
    elif primaries.is_declared:
        raise NotEvaluated(f"{primaries.names[0]} has no workload that could be compared")
    else:
        raise NotEvaluated(
            f"{cluster.name} does not appear to be a standby, so its workloads were not compared",
            remedy="if it is one, declare that with --standby or the key standby_for",
        )


def _pairings(
    judge: Judge, cluster: Cluster, primaries: Primaries, namespaces: Sequence[str]
) -> Iterator[tuple[standbys.Pairing, ClusterView]]:
    """Yields each primary from which the cluster would take over a workload."""
    own = _inventory(cluster, namespaces)
    if not primaries.is_declared and not standbys.may_be_standby(own):
        return

    groups = sorted({kind.group for kind in cluster.client.discovery.preferred})
    for name in primaries.names:
        try:
            primary = primaries.open(name)
            workloads = _inventory(primary, namespaces)
        except (EnvironmentFailure, Inconclusive, RequestError) as error:
            if primaries.is_declared:
                raise Inconclusive(f"the primary {name} could not be read: {error}") from error
            judge.skipped(ObjectRef.for_name(f"cluster {name}"), str(error))
            continue

        pairing = standbys.pair(
            name,
            workloads,
            cluster.name,
            own,
            is_declared=primaries.is_declared,
            standby_api_groups=groups,
        )
        if pairing.missing:
            from pytest_k8sha.checks.failover.replicas import links

            found = list(links.between(primary, cluster))
            pairing = standbys.pair(
                name, workloads, cluster.name, own, is_declared=True, links=found
            )

        if pairing.pairs or pairing.missing:
            yield pairing, _view(primary, namespaces)


def _inventory(cluster: Cluster, namespaces: Sequence[str]) -> Inventory:
    """Reads the workloads of those of the namespaces that the cluster has."""
    # This raises for a kind that a snapshot lacks, which would otherwise look as if it had no objects.
    for kind, group in _COMPARED_KINDS.items():
        list_kind(cluster, group, kind)
    if not namespaces:
        return inventory.read(cluster)

    existing = {obj["metadata"]["name"] for obj in list_kind(cluster, "", "Namespace")}
    selected = existing.intersection(namespaces)
    objects = inventory.read(cluster, selected)
    return objects if selected else replace(objects, workloads=[])


def _view(cluster: Cluster, namespaces: Sequence[str]) -> ClusterView:
    from pytest_k8sha.whatif.standby.model import ClusterView

    return ClusterView(
        cluster.name,
        _inventory(cluster, namespaces),
        Lookup(partial(list_kind, cluster)),
        declared_map(cluster.snapshot),
        read_usage(cluster.snapshot),
        cluster.client.discovery.preferred,
        partial(list_kind, cluster),
    )


def _route_findings(
    cluster: Cluster, objects: Inventory, namespaces: Sequence[str]
) -> Iterator[Finding]:
    yield from route_apis.references(cluster, namespaces)
    if objects.ingresses:
        yield from ingress_findings(objects)
