"""The control plane: each API server by itself, and the leaders. Read-only."""

from pytest_k8sha import Cluster, Judge, check
from pytest_k8sha.probes import control_plane, managed_control_plane
from pytest_k8sha.suites.availability import leader_election
from pytest_k8sha.workloads.model import report

REDUNDANCY = ["SOC2:A1.2", "ISO-27001:A.8.14", "NIST-800-53r5:CP-2", "NIST-800-53r5:SI-13", "DORA:7", "DORA:11"]


@check(
    "AVL-API-001",
    "Every API server is live and ready, and passes each of its health checks",
    severity="critical",
    impact="observe",
    why="A load balancer hides a broken API server: a share of the requests fails, and the next failure is an outage.",
    remedy=(
        "Read the log of the kube-apiserver that the finding names, and remove it from the endpoints of "
        "default/kubernetes until it is ready."
    ),
    controls=REDUNDANCY,
)
def test_each_api_server_is_healthy(cluster: Cluster, judge: Judge) -> None:
    found = control_plane.known(cluster)
    said = control_plane.answers(cluster, found)
    what = "an API server answers at its own address, not the stable one"
    if judge.control(control_plane.reachable(said), what, remedy=control_plane.UNREACHABLE):
        report(judge, control_plane.judge_health(found, said))


@check(
    "AVL-API-002",
    "Every API server renews its own Lease",
    severity="high",
    impact="observe",
    why=(
        "An API server that cannot write stops renewing its Lease first, and one without a Lease is missing from "
        "the count of API servers."
    ),
    remedy="Check the API server that holds the Lease; delete the Lease of an API server that was retired.",
    controls=REDUNDANCY,
)
def test_each_api_server_has_a_fresh_lease(cluster: Cluster, judge: Judge) -> None:
    now, leases = control_plane.server_time(cluster), control_plane.identity_leases(cluster)
    if service := managed_control_plane.find(cluster):
        report(judge, managed_control_plane.judge_identities(service, leases, now))
    else:
        report(judge, control_plane.judge_identities(control_plane.endpoints(cluster), leases, now))


@check(
    "AVL-API-003",
    "The control plane has three API servers or more",
    severity="high",
    impact="observe",
    why="With one or two members, the loss or upgrade of one member ends the quorum of etcd or the service of the API.",
    remedy="Run three control-plane members, in three zones, behind one load balancer.",
    controls=REDUNDANCY,
)
def test_three_api_servers(cluster: Cluster, judge: Judge) -> None:
    servers, service = control_plane.endpoints(cluster), managed_control_plane.find(cluster)
    managed = service and managed_control_plane.judge_number(service, servers)
    report(judge, managed or control_plane.judge_number(servers))


@check(
    "AVL-LDR-001",
    "The scheduler and the controller manager elect leaders, which renew their Leases in time",
    severity="high",
    impact="observe",
    why=(
        "Without leader election no other instance takes over when the running one dies; with a long lease "
        "duration the takeover is late."
    ),
    remedy="Start both with --leader-elect=true and the default durations of 15 s, 10 s and 2 s.",
    controls=REDUNDANCY,
)
def test_leaders_are_elected(cluster: Cluster, judge: Judge) -> None:
    service = managed_control_plane.find(cluster)
    leases, now = leader_election.renewed_leases(cluster)
    report(judge, control_plane.judge_leaders(leases, now, operator=service.name if service else ""))
    leader_election.judge_flags(judge, cluster.resource("v1", "Pod").list("kube-system", labels="tier=control-plane"))
