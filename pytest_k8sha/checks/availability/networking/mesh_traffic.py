"""Checks that a service mesh splits traffic by weight, and keeps serving without its control plane."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from math import sqrt
from statistics import NormalDist
from threading import Event
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.control_sets import RECOVERY, REDUNDANCY
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.finding import Subject
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.experiments.faults.lock import ClusterLock
from pytest_k8sha.experiments.faults.stopped_containers import stopped
from pytest_k8sha.experiments.meshes.callers import Caller, Reply, summary
from pytest_k8sha.experiments.meshes.mesh import CALLERS
from pytest_k8sha.experiments.meshes.testbed import (
    BATCH,
    INTERVAL,
    REQUIRES,
    run_trial,
    served_by,
    settle,
    time_limit,
)
from pytest_k8sha.experiments.probes.interval import Interval

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.meshes.testbed import Testbed

WEIGHTS = {"a": 70, "b": 30}
REQUESTS = 2000
CONFIDENCE = 0.999
"""With `REQUESTS`, a share is known to about 3.4 percentage points, and a correct mesh fails once in 1000 runs."""
RESTART_TIMEOUT = 300.0


def share_interval(count: int, total: int) -> Interval:
    """Returns the Wilson score interval of a share, in percent."""
    z = NormalDist().inv_cdf((1 + CONFIDENCE) / 2)
    center = count + z * z / 2
    radius = z * sqrt(count * (total - count) / total + z * z / 4)
    return Interval(100 * (center - radius), 100 * (center + radius)) / (total + z * z)


@check(
    "AVL-MSH-001",
    "The service mesh splits traffic by the configured weights",
    severity="high",
    impact="exercise",
    why="If weights have no effect, a canary gets as many requests as any other pod, and a version cannot be drained.",
    remedy="Check that the settings of the mesh let the callers' proxies see the routes of their own namespace.",
    controls=REDUNDANCY,
    requires=REQUIRES,
    causes=[
        Cause(
            "mesh-ignores-weights",
            "maintenance",
            "{object} {does|do} not split traffic by the configured weights",
        )
    ],
)
def check_weights(cluster: Cluster, judge: Judge, request: Any) -> None:
    """The check passes if weight 0 gets no request, and weight 70 is within the 99.9 % Wilson interval
    of the share of 2000 requests. As the positive control, both versions serve without weights.
    """
    run_trial(cluster, judge, time_limit(request.config), weights_trial)


def weights_trial(testbed: Testbed, judge: Judge) -> None:
    """Sends requests to two versions of a test Service: with the weights 100 and 0, then with `WEIGHTS`.

    After the first split, the first reply from version ``b`` shows that the second has taken
    effect.
    """
    mesh = testbed.mesh
    caller = testbed.caller()
    server_a = testbed.server("a")
    drained = mesh.split(testbed.service, {"a": 100, "b": 0})
    weighted = mesh.split(testbed.service, WEIGHTS)
    with testbed.running([*WEIGHTS]):
        if not testbed.reaches(judge, caller, *WEIGHTS):
            return

        testbed.configure(drained)
        replies = settle(
            lambda: caller.send(BATCH), lambda batch: served_by(batch, [server_a]), testbed.limit
        )
        subject = Subject(f"{mesh.name}: weights 100 and 0", ObjectRef.for_name(mesh.name))
        if _all_served(judge, subject, replies):
            is_drained = served_by(replies, [server_a])
            judge.that(
                is_drained,
                subject,
                seen=summary(replies),
                name=mesh.name,
                code="weight-zero-ignored",
            )

        testbed.configure(weighted)
        servers = [*map(testbed.server, WEIGHTS)]
        settle(lambda: caller.send(BATCH), lambda batch: served_by(batch, servers), testbed.limit)
        judge_share(judge, mesh.name, caller.send(REQUESTS), server_a)


def judge_share(judge: Judge, mesh: str, replies: Sequence[Reply], server: str) -> None:
    """Compares the share of the server of version ``a`` with its weight."""
    subject = Subject(
        f"{mesh}: weights {WEIGHTS['a']} and {WEIGHTS['b']}", ObjectRef.for_name(mesh)
    )
    if not _all_served(judge, subject, replies):
        return

    count = sum(reply.server == server for reply in replies)
    total = len(replies)
    share = 100 * count / total
    interval = share_interval(count, total)
    judge.measure(
        f"{mesh}: share of the version with weight {WEIGHTS['a']}",
        share,
        "%",
        interval.lo,
        interval.hi,
    )
    observation = (
        f"the version with weight {WEIGHTS['a']} served {share:.1f} % of {total} requests "
        f"({CONFIDENCE:.1%} confidence interval: {interval.lo:.1f} to {interval.hi:.1f} %)"
    )
    judge.that(WEIGHTS["a"] in interval, subject, seen=observation, name=mesh, code="share-differs")


def _all_served(judge: Judge, subject: str, replies: Sequence[Reply]) -> bool:
    """Returns whether every request was answered. If not, reports the subject as inconclusive."""
    failed = [reply for reply in replies if not reply.server]
    if failed:
        judge.inconclusive(
            subject, f"the shares are unknown, because requests failed: {summary(failed)}"
        )
    return not failed


@check(
    "AVL-MSH-002",
    "Traffic in the service mesh continues while its control plane is down",
    severity="critical",
    impact="disrupt",
    why="If proxies need the control plane for each connection, its outage or upgrade stops every service at once.",
    remedy="Let workload certificates live longer than an outage of the control plane, let proxies cache a Service for "
    "longer than the pauses between requests, and keep the control plane out of their probes and request paths.",
    controls=RECOVERY,
    requires=REQUIRES,
    causes=[
        Cause(
            "mesh-needs-control-plane",
            "loss",
            "Requests in {object} fail without the control plane of the service mesh",
            object="cluster",
        )
    ],
)
def check_control_plane_loss(cluster: Cluster, judge: Judge, request: Any) -> None:
    """The check passes if no request fails while all pods of the control plane are stopped, also from
    a caller that has sent none before. As the positive control, the callers are served with the
    control plane. During the check, no new pod can join the mesh.
    """
    config = request.config
    if config.getoption("k8sha_team") or config.getini("k8sha_teams"):
        raise NotEvaluated(
            "all teams share the control plane of a mesh", remedy="run the check without --team"
        )
    run_trial(cluster, judge, time_limit(config), control_plane_trial)


def control_plane_trial(testbed: Testbed, judge: Judge) -> None:
    """Stops the mesh's control plane, and checks that the requests of two callers still succeed.

    The second caller sends its first request at the end of the outage, so its proxy has no
    connection to reuse.
    """
    mesh = testbed.mesh.name
    cluster = testbed.service.cluster
    busy, idle = map(testbed.caller, CALLERS)
    victims = testbed.mesh.control_plane(cluster)
    if not victims:
        raise NotEvaluated(f"no pod of its control plane runs in cluster {cluster.name}")

    with (
        testbed.running(["a"], CALLERS),
        ClusterLock(cluster, "mesh", RESTART_TIMEOUT + 4 * testbed.limit),
    ):
        if not testbed.reaches(judge, busy, "a"):
            return

        with ExitStack() as faults:
            with kept_busy(busy):
                for pod, container in victims:
                    faults.enter_context(stopped(cluster, pod, container))

            outage = clock.Deadline(testbed.limit)
            replies = busy.send(BATCH)
            while not outage.passed:
                clock.pause(INTERVAL)
                replies += busy.send(BATCH)
            first_replies = idle.send(BATCH)

        pods = [pod for pod, _ in victims]
        helper_pods.wait_for(
            cluster, pods, what="the mesh's control plane is ready again", timeout=RESTART_TIMEOUT
        )
        judge_outage(judge, mesh, "a caller with earlier requests", replies, testbed.limit)
        # The idle caller could have no positive control before the outage. Its failures count only
        # if it is served once the control plane is back.
        if all(reply.server for reply in first_replies) or testbed.reaches(judge, idle, "a"):
            caller = "a caller without earlier requests"
            by_design = testbed.mesh.discovers_on_first_use
            judge_outage(judge, mesh, caller, first_replies, testbed.limit, by_design=by_design)


@contextmanager
def kept_busy(caller: Caller) -> Iterator[None]:
    """Sends requests during the block, because a proxy may forget a Service that is not used for a few seconds."""
    ended = Event()

    def send() -> None:
        while not ended.wait(INTERVAL):
            caller.send()

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(send)
        try:
            yield
        finally:
            ended.set()

    sending.result()


def judge_outage(
    judge: Judge,
    mesh: str,
    caller: str,
    replies: Sequence[Reply],
    seconds: float,
    *,
    by_design: bool = False,
) -> None:
    """Checks that no request of a caller failed during the outage.

    With ``by_design``, no setting of the mesh prevents the failures, so they are reported as
    skipped.
    """
    failed = [reply for reply in replies if not reply.server]
    judge.measure(f"{mesh}: failed requests of {caller}", len(failed), "requests")
    observation = f"{len(failed)} of {len(replies)} requests failed while the control plane was down for {seconds:g} s"
    description = f"{observation}: {summary(failed)}" if failed else observation
    subject = Subject(f"{mesh}: {caller}", ObjectRef.for_name(mesh))
    if failed and by_design:
        judge.skipped(
            subject,
            f"{description}; no setting prevents this, so run several replicas of the control plane",
        )
    else:
        judge.that(not failed, subject, seen=description, code="needs-control-plane")
