"""Stops one MinIO server and then a second during writes and reads, unless that is unsafe or its effect is known."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.control_sets import RECOVERY
from pytest_k8sha.checks.availability.networking.pod_access import temporary_volume
from pytest_k8sha.checks.availability.stateful.store_server_loss import (
    RESTART_TIMEOUT,
    Remedies,
    ServerLossTrial,
)
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.writes.data_loss.writer import new_ledger
from pytest_k8sha.extension import Cause, Inconclusive, K8shaError, NotEvaluated, check
from pytest_k8sha.systems.minio.bucket import temporary_bucket
from pytest_k8sha.systems.minio.discovery import Minio, discover

if TYPE_CHECKING:
    from pytest_k8sha.experiments.probes.traffic_thresholds import Thresholds
    from pytest_k8sha.extension import ConnectedCluster, Judge

REMEDIES = Remedies(
    quorum="deploy a new MinIO with four or more servers in one `minio server http://HOST-{0...3}/data` command, each "
    "with a claim and the default parity; copy the objects with `mc mirror` before you change or delete the old pods",
    routing="let the Service select every server, and use /minio/health/ready for the readiness probe: the cluster "
    "endpoints fail on all servers at once",
    durability="keep each drive on its own claim, and check that nothing deletes its files when the container starts",
)


@check(
    "AVL-STO-006",
    "MinIO serves requests when a server is lost, and keeps every acknowledged object when two are lost",
    severity="critical",
    impact="disrupt",
    why="MinIO often holds the backups, and four ready pods do not show that they share their objects.",
    remedy="Run four or more servers as one deployment, each with its own claim and the default parity.",
    controls=RECOVERY,
    requires=["nodes:real"],
    causes=[
        Cause(
            "minio-loses-objects",
            "loss",
            "{object} {does|do} not keep every object available when a server is lost",
        )
    ],
)
def check_server_loss(
    cluster: ConnectedCluster,
    namespaces: list[str],
    thresholds: Thresholds,
    private_folder: Path,
    judge: Judge,
) -> None:
    """The check asks the servers for their erasure sets. Within the time limit of the `objects`
    experiment (60 s), reads and writes must succeed with one server lost, and after the restart.
    With four or more servers it also stops a second one. Reads and writes must then succeed if they
    still have their quorum.

    Every acknowledged object must keep its hash, in each phase that has a read quorum. Four drives
    with the default parity EC:2 need three drives for a write and two for a read. With two servers
    lost, refused writes are therefore correct, and lost objects are not. Your own clients see the
    same outage, for about a minute.

    - No server is stopped if a drive is offline or healing, or if the restart might pull a newer
      image (inconclusive). The check fails at once for a single server, for independent servers
      behind one Service, and for drives on an `emptyDir` or the container's file system.
    - The fault uses only the Kubernetes API. It appends `@stopped-by-k8sha` to the image name in
      the pod, so the kubelet stops the container and cannot start it. The server gets a SIGTERM,
      and keeps its volumes.
    - Credentials stay in the container, where `mc` runs with the server's root user. If the image
      has no `mc`, the check is inconclusive.
    - The test bucket has a random name that starts with `k8sha-`. It is removed at the end. After a
      SIGKILL, `k8sha recover` removes it and restores the image names.
    - A server that hangs is not tested. It can block downloads, because MinIO waits 30 s for its
      drive on each one. A liveness probe on `/minio/health/live` restarts such a server.

    The check finds the pods that run `minio server`, with or without the operator, and connects
    through their Service. It does not test a lost drive, its healing, or site replication.
    """
    lose_servers(cluster, judge, namespaces, thresholds["objects"].within, private_folder)


def lose_servers(
    cluster: ConnectedCluster, judge: Judge, namespaces: Collection[str], limit: float, folder: Path
) -> None:
    """Runs the experiment on each deployment in turn.

    Requests must succeed again within ``limit`` seconds of each fault.
    """
    deployments, errors = discover(cluster, namespaces)
    if not (deployments or errors):
        raise NotEvaluated(
            "no pod runs `minio server`", remedy="select its namespace with --namespace"
        )

    for pod, error in errors.items():
        judge.inconclusive(pod, str(error))

    # Independent servers behind one Service each count as a deployment. The findings of the first cover the others.
    reported: set[tuple[str, str]] = set()
    for minio in deployments:
        try:
            if (minio.namespace, minio.layout.servers[0]) not in reported:
                with ClusterLock(cluster, "minio", 2 * RESTART_TIMEOUT + 9 * limit):
                    independent = _run_experiment(
                        minio, judge.within(minio.namespace), limit, folder
                    )
                reported |= {(minio.namespace, pod) for pod in independent}
        except K8shaError as error:
            judge.inconclusive(minio, str(error))


def _run_experiment(minio: Minio, judge: Judge, limit: float, folder: Path) -> list[str]:
    """Stops servers of one deployment while it is written to, unless that is known to fail.

    Returns the independent servers behind the same Service, which the findings cover too.
    """
    layout = minio.layout
    route = minio.route()
    reasons = list(layout.unhealthy)
    for name in layout.servers:
        if name not in minio.pods:
            reasons.append(f"server {name} is not a pod of the namespace")
    if reasons:
        raise Inconclusive(f"no server was stopped, because {'; '.join(reasons[:3])}")

    # The client runs in a server that is never stopped.
    survivor = next(server for server in layout.servers if server not in layout.victims())
    address = route.address if route else ""
    with temporary_bucket(minio, [survivor], address) as bucket:
        behind_service = route.pods if route else ()
        other_pods = [pod for pod in behind_service if pod not in layout.servers]
        independent = [pod for pod in other_pods if bucket.is_missing_on(pod)]
        problems = dict(_known_problems(minio, independent))
        if problems:
            for code, message in problems.items():
                seen = f"{message}; no server was stopped"
                judge.failed(minio, seen=seen, remedy=REMEDIES.quorum, code=code)
            return independent

        if not route:
            reason = f"no Service leads to its API, so all requests went to {survivor}"
            judge.skipped(f"{minio}: Service", reason, about=minio)

        victims = [(minio.pods[server], minio.container(server)) for server in layout.victims()]
        with new_ledger(folder) as ledger:
            ServerLossTrial(bucket, ledger, judge, limit, REMEDIES).run(minio.cluster, victims)
    return []


def _known_problems(minio: Minio, independent: list[str]) -> Iterator[tuple[str, str]]:
    """Yields the cause code and message of each problem that needs no fault to be seen."""
    first, *other_pods = minio.layout.servers
    if independent:
        missing = f"a bucket that {first} acknowledged does not exist on {', '.join(independent)}"
        yield "independent-servers", f"its Service leads to independent servers: {missing}"
    elif not other_pods:
        yield "one-server", "it has one server, so no object is available while that is down"

    for server, path in minio.layout.paths:
        volume = temporary_volume(minio.pods[server]["spec"], minio.container(server), path)
        if volume:
            yield (
                "drives-not-persistent",
                f"drive {path} of {server} is on {volume}, which is deleted with the pod",
            )
