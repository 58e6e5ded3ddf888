"""Judges the status of all clusters of a fleet.

The fixture `fleet_overview` reads every cluster once, and all checks share it. Its ``statuses`` hold one
`ClusterStatus` for each cluster. A check names the parts of the status that it needs, and
`readable_clusters` reports a cluster as inconclusive if one of them could not be read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.identity import duplicates as find_duplicates
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.probes.cluster_health.leader_leases import leaderless_remedy
from pytest_k8sha.models.fleet import overview, table
from pytest_k8sha.models.fleet.cluster_status import HEALTH, IDENTITY, LEADERS, NODES, ClusterStatus
from pytest_k8sha.models.fleet.overview import IMBALANCE, SLOW, SOON, Overview

_OWN_ACCOUNTS = ("system:serviceaccount:k8sha:", "system:serviceaccount:k8sha-")

if TYPE_CHECKING:
    from pytest_k8sha.core.verdicts.judge import Judge

FLEET_CONTROLS = [
    "SOC2:A1.2",
    "ISO-27001:A.8.14",
    "NIST-800-53r5:CP-2",
    "NIST-800-53r5:CP-10",
    "DORA:11",
]


@check(
    "FLT-API-001",
    "Every cluster of the fleet answers",
    severity="critical",
    impact="observe",
    why="A cluster that does not answer goes unnoticed until the failover needs it.",
    remedy="Reach the server that the finding names with kubectl, and repair the network, the login or the cluster.",
    controls=FLEET_CONTROLS,
    causes=[Cause("cluster-unreachable", "broken", "{object} {does|do} not respond")],
)
def check_reachable(fleet_overview: Overview, judge: Judge) -> None:
    """The check fails when a cluster is unreachable, the login fails, or the cluster does not exist.
    All clusters are read in parallel, with a shared timeout of 20 seconds.

    The timeout also covers a credential plugin that waits for a login. A cluster that does not
    respond, or whose context is missing from the kubeconfig, is inconclusive for every other check.
    So is anything that a context may not read. Each cluster is read once, so a flapping cluster may
    look healthy. Checks that compare clusters are not evaluated if there is only one.
    """
    judge.table(table.NAME, table.rows(fleet_overview, clock.epoch()))
    judge.table(table.RIGHTS, table.rights(fleet_overview))
    for status in fleet_overview.statuses:
        observation = status.failure or f"responded; its UID is {status.uid or 'unknown'}"
        judge.that(status.is_reachable, status.subject, seen=observation, code="unreachable")


@check(
    "FLT-API-002",
    "Every API server responds within a second",
    severity="medium",
    impact="observe",
    why="Controllers, deployments and a failover wait for each request.",
    remedy="Check the load of the API servers and the path to them.",
    controls=FLEET_CONTROLS,
    causes=[Cause("cluster-slow", "hygiene", "The API of {object} responds slowly")],
)
def check_latency(fleet_overview: Overview, judge: Judge) -> None:
    """The check fails when the median of five requests on an open connection takes more than 1,000 ms."""
    for status in readable_clusters(judge, fleet_overview, "version and latency"):
        delay = status.delay
        if delay is None:
            judge.inconclusive(status.subject, "no latency was measured")
            continue

        judge.measure(
            f"latency of {status.name}", delay, "s", min(status.latency), max(status.latency)
        )
        observation = f"answers in {1000 * delay:.0f} ms, {1000 * SLOW:.0f} ms allowed"
        judge.that(delay <= SLOW, status.subject, seen=observation, code="high-latency")


@check(
    "FLT-API-003",
    "The core components of every cluster are healthy",
    severity="critical",
    impact="observe",
    why="A standby with a broken component cannot take over.",
    remedy="Correct the error that the log or the events of the named component show.",
    controls=FLEET_CONTROLS,
    causes=[Cause("cluster-unhealthy", "broken", "{object} {has|have} unhealthy core components")],
)
def check_health(fleet_overview: Overview, judge: Judge) -> None:
    """The check fails when a `/readyz` check fails, the scheduler or controller manager has no leader,
    or a Deployment or DaemonSet in kube-system is missing ready pods.
    """
    for status in readable_clusters(judge, fleet_overview, HEALTH, has_problem=lambda s: s.failing):
        summary = (
            ", ".join(status.failing)
            or "every check of /readyz and every system workload is healthy"
        )
        code = cause_code("unhealthy-component", map(_component, status.failing))
        remedy = _repair(status) if status.failing else ""
        judge.that(not status.failing, status.subject, seen=summary, code=code, remedy=remedy)


def _repair(status: ClusterStatus) -> str:
    """Returns the remedy for the first failure, since the others may follow from it. ``/readyz`` covers only the API
    server: it passes while the scheduler or a system workload is down."""
    failure = status.failing[0]
    name = _component(failure)
    if_managed = "If a provider runs the control plane, contact its support"

    if failure.startswith("readyz: "):
        # ``/readyz?verbose`` withholds the reason, and the default log does not name the check.
        reason = command("kubectl get --raw {}", f"/readyz/{name}")
        return f"correct the error that `{reason}` shows. {if_managed}"
    if name in LEADERS:
        return f"{leaderless_remedy(name)}. {if_managed}"
    return (
        f"find a pod of {name} that is not ready with `kubectl -n kube-system get pods`, and correct the cause that "
        "its events or its log show; if a pod is missing, read the events of its ReplicaSet or DaemonSet"
    )


@check(
    "FLT-NOD-001",
    "Every node of every cluster is ready",
    severity="high",
    impact="observe",
    why="A failover needs the capacity of nodes that are ready.",
    remedy="Read the conditions and events of the node (kubectl describe node). If it does not recover, add a node "
    "first, then drain and remove this one; data on its local volumes is lost with it.",
    controls=FLEET_CONTROLS,
    causes=[Cause("nodes-not-ready", "broken", "{object} {has|have} nodes that are not ready")],
)
def check_nodes(fleet_overview: Overview, judge: Judge) -> None:
    """The check skips a node for 15 minutes while it joins or leaves the cluster. It is
    inconclusive if neither the status nor the Lease of a ready node shows a heartbeat in the last hour.
    """
    for status in readable_clusters(
        judge, fleet_overview, NODES, has_problem=lambda s: s.not_ready
    ):
        for node, transition in status.transitional.items():
            reason = f"it is not ready because it is {transition}"
            judge.skipped(f"Node {node} of {status.subject}", reason, about=ObjectRef("Node", node))

        if not status.nodes:
            judge.inconclusive(
                status.subject, f"it has no {'ready ' if status.transitional else ''}node"
            )
            continue

        if status.stale_nodes and not status.not_ready:
            reason = (
                f"no heartbeat of {', '.join(status.stale_nodes)} was found in the last hour, so the "
                "status Ready may be stale; check the kubelets and kube-controller-manager"
            )
            judge.inconclusive(status.subject, reason)
            continue

        summary = f"{len(status.not_ready)} of {len(status.nodes)} nodes are not ready: {', '.join(status.not_ready)}"
        observation = summary if status.not_ready else f"{len(status.nodes)} nodes are ready"
        code = cause_code("node-not-ready", status.not_ready)
        judge.that(not status.not_ready, status.subject, seen=observation, code=code)


@check(
    "FLT-CRD-001",
    "The credentials of every context are valid for two weeks or more",
    severity="high",
    impact="observe",
    why="Credentials can expire unnoticed, and a failover that needs them then fails.",
    remedy="Renew the certificate or the token of the context.",
    controls=FLEET_CONTROLS,
    causes=[Cause("credentials-expire", "maintenance", "The credentials for {object} expire soon")],
)
def check_credentials(fleet_overview: Overview, judge: Judge) -> None:
    """The check reads the expiry of the client certificate or the token (`exp` of a JWT). It skips
    contexts that use a credential plugin or a password, because their expiry is unknown. It also
    skips a token that was issued for at most a day, if the run has only one cluster or the token is
    of k8sha's own account.
    """
    now = clock.epoch()
    for status in readable_clusters(judge, fleet_overview):
        user = status.short_lived_user
        if user and (len(fleet_overview.statuses) == 1 or user.startswith(_OWN_ACCOUNTS)):
            judge.skipped(status.subject, "this run uses a token that was issued for at most a day")
        elif status.credentials_expiry is None:
            judge.skipped(
                status.subject,
                f"its credentials have no expiry date: {status.credentials or status.credentials_type}",
            )
        else:
            left = status.credentials_expiry - now
            summary = f"the {status.credentials} expires in {left / HOUR:.1f} h, {SOON / HOUR:.0f} h are required"
            judge.that(left >= SOON, status.subject, seen=summary, code="credentials-expire")


@check(
    "FLT-CRD-002",
    "The certificate of every API server is valid for two weeks or more",
    severity="high",
    impact="observe",
    why="Once it has expired, every client that verifies it is locked out: nodes, pipelines and the failover.",
    remedy=(
        "Renew the serving certificate (`kubeadm certs renew apiserver`), and restart the API servers one at a time."
    ),
    controls=FLEET_CONTROLS,
    causes=[Cause("certificate-expires")],
)
def check_certificates(fleet_overview: Overview, judge: Judge) -> None:
    now = clock.epoch()
    for status in readable_clusters(judge, fleet_overview, "certificate"):
        expires_at = status.certificate_expiry
        if expires_at is None:
            judge.skipped(status.subject, "the connection does not use TLS")
            continue

        left = expires_at - now
        summary = (
            f"its certificate expires in {left / HOUR:.1f} h, {SOON / HOUR:.0f} h are required"
        )
        judge.that(left >= SOON, status.subject, seen=summary, code="certificate-expires")


@check(
    "FLT-RBA-001",
    "Every context has the same permissions",
    severity="high",
    impact="observe",
    why="An operator who fails over needs the same permissions in the other cluster as in this one.",
    remedy="Bind the same roles in every cluster; the table `rights` shows the differences.",
    controls=FLEET_CONTROLS,
    clusters=2,
    causes=[
        Cause(
            "permissions-differ",
            "loss",
            "The context of {object} lacks permissions that the others have",
        )
    ],
)
def check_permissions(fleet_overview: Overview, judge: Judge) -> None:
    """Permissions are compared for six kinds in the `default` namespace, and for nodes and namespaces.
    Differences for other kinds are not reported. The table `rights` of the report holds the matrix.
    """
    statuses = list(readable_clusters(judge, fleet_overview, "rights"))
    require_two_clusters(statuses)
    judge.table(table.RIGHTS, table.rights(fleet_overview))
    for status in statuses:
        missing = overview.missing_permissions(status, statuses)
        summary = f"lacks what other contexts have: {', '.join(missing)}"
        observation = summary if missing else "has every permission that another context has"
        judge.that(
            not missing,
            status.subject,
            seen=observation,
            code=cause_code("missing-permission", missing),
        )


@check(
    "FLT-LBS-001",
    "Every load balancer has an address",
    severity="high",
    impact="observe",
    why="Traffic cannot be sent to a load balancer without an address.",
    remedy="See the events of the Service, and the quota of the provider's addresses.",
    controls=FLEET_CONTROLS,
    causes=[
        Cause(
            "load-balancer-pending",
            "broken",
            "{object} {has|have} a load balancer without an address",
        )
    ],
)
def check_load_balancers(fleet_overview: Overview, judge: Judge) -> None:
    for status in readable_clusters(judge, fleet_overview, "load balancers"):
        if not status.balancers:
            judge.skipped(status.subject, "it has no load balancer")
        elif not status.pending_balancers:
            judge.passed(status.subject, f"{status.balancers} have an address")

        for path in status.pending_balancers:
            namespace, _, name = path.partition("/")
            service = Subject(
                f"Service {path} on {status.subject}", ObjectRef("Service", name, namespace, "v1")
            )
            code = f"load-balancer-pending:{path}"
            judge.failed(
                service,
                seen="its load balancer has no address",
                name=str(status.subject),
                code=code,
            )


@check(
    "FLT-BAL-001",
    "The clusters have similar resource utilization",
    severity="medium",
    impact="observe",
    why="A full cluster cannot take over the load of a lost one.",
    remedy="Move workloads, or add nodes to the fuller cluster.",
    controls=FLEET_CONTROLS,
    clusters=2,
    causes=[
        Cause(
            "unbalanced-clusters",
            "hygiene",
            "Resource utilization is uneven across {object}",
            object="cluster",
        )
    ],
)
def check_balance(fleet_overview: Overview, judge: Judge) -> None:
    """The check fails when the clusters' requested CPU or memory, as a share of their capacity,
    differs by more than 30 percentage points. It counts the requests of unscheduled pods as well as
    running pods.
    """
    statuses = list(readable_clusters(judge, fleet_overview, NODES))
    for resource in ("cpu", "memory"):
        measured = [status for status in statuses if resource in status.share]
        for status in statuses:
            if status not in measured:
                judge.inconclusive(status.subject, f"its nodes report no allocatable {resource}")

        require_two_clusters(measured)
        low = min(measured, key=lambda s: s.share[resource])
        high = max(measured, key=lambda s: s.share[resource])
        most = high.share[resource]
        least = low.share[resource]
        summary = f"{high.name} has {most:.0%} of its {resource} requested, {low.name} {least:.0%}"
        subject = Subject(f"{resource} of the fleet", ObjectRef.for_name(resource))
        judge.that(
            most - least <= IMBALANCE,
            subject,
            seen=summary,
            name=resource,
            code="unbalanced-requests",
        )


@check(
    "FLT-IDN-001",
    "Every cluster name refers to a different cluster",
    severity="critical",
    impact="observe",
    why="Two names for one cluster look like redundancy until that cluster is lost.",
    remedy="Correct the context that points to the wrong cluster.",
    controls=FLEET_CONTROLS,
    clusters=2,
    causes=[
        Cause(
            "duplicate-cluster",
            "loss",
            "{object} {is|are} the same as another cluster of the fleet",
        )
    ],
)
def check_identity(fleet_overview: Overview, judge: Judge) -> None:
    """A cluster is identified by the uid of its kube-system namespace."""
    duplicates = find_duplicates({status.name: status.uid for status in fleet_overview.statuses})
    for status in readable_clusters(judge, fleet_overview, IDENTITY):
        other = duplicates.get(status.name)
        observation = f"is the same cluster as {other}" if other else f"is {status.uid}"
        judge.that(other is None, status.subject, seen=observation, code="duplicate-cluster")


def cause_code(cause: str, values: Iterable[str]) -> str:
    """Returns a finding's code that names what is affected, such as ``node-not-ready:node-1,node-2``."""
    return f"{cause}:{','.join(sorted(set(values)))}"


def _component(failure: str) -> str:
    """Returns the component name in an entry of `ClusterStatus.failing`, such as ``readyz: etcd`` or ``deployment
    coredns: 1 of 2 ready``."""
    return failure.removeprefix("readyz: ").partition(":")[0].rpartition(" ")[2]


def readable_clusters(
    judge: Judge,
    fleet_overview: Overview,
    *parts: str,
    has_problem: Callable[[ClusterStatus], object] = lambda _: False,
) -> Iterator[ClusterStatus]:
    """Yields the clusters for which ``parts`` were read, or enough of them to show a problem. Reports the others as
    inconclusive, with the reason."""
    for status in fleet_overview.statuses:
        if not status.is_reachable:
            judge.inconclusive(status.subject, f"did not answer: {status.failure}")
            continue

        unread = [status.unread[part] for part in parts if part in status.unread]
        if unread and not has_problem(status):
            judge.inconclusive(status.subject, f"could not be read: {unread[0]}")
        else:
            yield status


def require_two_clusters(statuses: list[ClusterStatus]) -> None:
    if len(statuses) < 2:
        raise Inconclusive("there is nothing to compare: fewer than two clusters could be read")
