"""Checks for noisy neighbours: how much CPU and memory of a node a tenant can use, and how that affects other pods."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.forbidden_requests import author
from pytest_k8sha.checks.tenancy.requirements import (
    require_created_tenants,
    require_neighbour,
    with_next_tenant,
)
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.clusters.kube.streaming.forward import LANES
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, RequestError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import container_statuses, restart_count
from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.verdicts.judge import about
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.experiments import tenant_pods
from pytest_k8sha.experiments.connections.probing.probe_pods import (
    ANSWERS,
    START_DEADLINE,
    usable_node_names,
)
from pytest_k8sha.experiments.probes.cpu_usage import Meter, meter
from pytest_k8sha.experiments.probes.windows import quantile
from pytest_k8sha.models.tenants.subjects import about_tenant

if TYPE_CHECKING:
    from fractions import Fraction

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant
    from pytest_k8sha.plugin.options import Options

REQUESTS = 120
"""Requests in one series: enough that the 99th percentile is not the slowest request."""

REQUEST_TIMEOUT = 10.0
"""Seconds after which a request counts as lost."""

MIN_CPU_SHARE = 0.5
"""The share of its allowed CPU that the load pod must use for the measurement to count."""

MIN_LOAD_SECONDS = 5.0
"""The minimum seconds of requests under load. CPU limits are enforced in periods of 100 ms, and one series may take
less than a second."""

UNLIMITED_POD_BYTES = 384 * 2**20
"""Bytes that a pod without a limit allocates, to show that nothing stops it."""

MAX_ALLOCATED_BYTES = 2**30
"""The maximum bytes that the check allocates. With a larger limit, the check is not evaluated."""

DEADLINE = 60.0
"""Seconds for a running pod to allocate the memory or be killed."""


_NO_RESOURCES: dict[str, Any] = {"resources": {}}


@dataclass(frozen=True)
class RequestSeries:
    """The latencies of sequential requests in seconds; None for a request without a response."""

    latencies: tuple[float | None, ...]
    problem: str = ""
    """The error of the first failed request."""

    @property
    def lost(self) -> int:
        return sum(latency is None for latency in self.latencies)

    @property
    def p99(self) -> float:
        """The nearest-rank 99th percentile of those that were answered, in seconds; infinite without any."""
        answered = sorted(latency for latency in self.latencies if latency is not None)
        return quantile(answered, 0.99) if answered else float("inf")

    def keeps(self, slo: float) -> bool:
        """Returns whether no request was lost, and the 99th percentile is at most ``slo`` seconds."""
        return not self.lost and self.p99 <= slo

    def __str__(self) -> str:
        why = f" ({self.problem})" if self.problem else ""
        return f"p99 {self.p99 * 1000:.0f} ms, {self.lost} of {len(self.latencies)} lost{why}"


def send_requests(
    cluster: ConnectedCluster, pod: dict[str, Any], *, seconds: float = 0.0
) -> RequestSeries:
    """Sends sequential requests to the pod's server over a forwarded port, which no network policy blocks, for at least
    ``seconds``."""
    agent = tenant_pods.agent(cluster, pod)
    deadline = clock.Deadline(seconds)
    latencies: list[float | None] = []
    problem = ""
    while len(latencies) < REQUESTS or not deadline.passed:
        with agent.line(LANES) as line:
            while line.room:
                lane = line.send("/hostname")
                line.listen(REQUEST_TIMEOUT)
                latencies.append(lane.latency)
                if lane.latency is None:
                    problem = problem or lane.problem or f"no answer in {REQUEST_TIMEOUT:g} s"
                if lane.problem:
                    break
                if lane.latency is None:
                    lane.problem = problem  # abandon it, or later requests would wait for it too

    return RequestSeries(tuple(latencies), problem)


@check(
    "TEN-NOI-001",
    "A tenant's pod that burns CPU is throttled at its limit, and its neighbour is served in time",
    severity="high",
    impact="disrupt",
    promises=["limits"],
    why="A runaway loop takes all CPU time that no other pod of the node claims at that moment, and the neighbour "
    "waits.",
    remedy="First give containers a default CPU limit by a LimitRange, no lower than their requests. Then bound "
    "limits.cpu in the quota, above the current usage; it refuses pods without that limit.",
    controls=controls.CAPACITY,
    requires=["nodes:real"],
    causes=[Cause("noisy-neighbour")],
)
def check_cpu(
    cluster: ConnectedCluster,
    tenants: Sequence[Tenant],
    judge: Judge,
    k8sha_options: Options,
) -> None:
    """In this check, a pod that specifies no resources tries to use all CPUs of a node that runs a
    neighbour's server. It passes when the pod is throttled at its limit, the server's p99 latency
    is within `--k8sha-slo`, no request is lost, and nothing restarts.

    - The check sends sequential requests over a forwarded port through the API server, so its
      latencies are an upper bound. It is inconclusive if requests are also slow before or after the
      load.
    - A container's limits are read from its cgroup (v1 or v2). If the runtime hides them, the check
      is inconclusive.
    """
    node = _shared_node(cluster, tenants)
    image = tenant_pods.ensure_image(cluster)
    for tenant, other in _with_distinct_defaults(tenants, image):
        _judge_cpu_of(judge, tenant, other, node, image, k8sha_options.slo)


def _with_distinct_defaults(tenants: Sequence[Tenant], image: str) -> list[tuple[Tenant, Tenant]]:
    """Returns one tenant, with its neighbour, for each set of default resources. Only those decide a trial."""
    pairs: dict[str, tuple[Tenant, Tenant]] = {}
    for tenant, other in with_next_tenant(tenants):
        pairs.setdefault(str(_default_resources(tenant, image)), (tenant, other))
    return list(pairs.values())


def _default_resources(tenant: Tenant, image: str) -> dict[str, Any]:
    """Returns the resources that a container without any gets in the tenant's namespace, from a dry run."""
    pod = tenant_pods.pod(tenant, image, container=_NO_RESOURCES)
    admitted = author(tenant).resource("v1", "Pod").create(pod, dry_run=True)
    return admitted["spec"]["containers"][0].get("resources") or {}


def _judge_cpu_of(
    judge: Judge, tenant: Tenant, other: Tenant, node: NodeCapacity, image: str, slo: float
) -> None:
    """Runs the neighbour's server and, on the same node, a tenant pod without resources that uses all the CPU it can
    get. The same requests before and after give the baseline latency."""
    cluster = tenant.cluster
    bystander = tenant_pods.pod(other, image, tenant_pods.SERVE, node=node.name)
    with tenant_pods.serving(cluster, [bystander]) as (server,):
        before = send_requests(cluster, server)
        if not before.keeps(slo):
            raise Inconclusive(
                f"{other} is not served within {slo:g} s even without load: {before}"
            )

        args = ("stress", f"--cpus={node.cpus}")
        burner = tenant_pods.pod(tenant, image, args, container=_NO_RESOURCES, node=node.name)
        with helper_pods.created(cluster, [burner], client=author(tenant)) as pods:
            (burning,) = tenant_pods.await_ready(cluster, pods)
            _await_burning(cluster, burning)
            first = meter(cluster, burning)
            during = send_requests(cluster, server, seconds=MIN_LOAD_SECONDS)
            last = meter(cluster, burning)

        after = send_requests(cluster, server)
        noisy = about_tenant(judge, tenant, name=str(tenant))
        neighbour = about(noisy, other, tenant, name=str(other))
        _judge_burner(noisy, f"{tenant} burns CPU on {node.name}", first, last, node.cpus)
        _judge_served(neighbour, f"{other} beside it", [before, during, after], slo)
        _judge_unharmed(neighbour, other, server)

    for name, series in (("before", before), ("during", during), ("after", after)):
        judge.measure(f"p99 {name}", round(series.p99, 4), "s")

    judge.measure("CPUs burned", round(last.since(first), 3), "CPUs")


def _await_burning(cluster: ConnectedCluster, pod: dict[str, Any]) -> None:
    """Waits until the load pod uses its share of CPU, because it is ready as soon as its process starts. If it never
    does, its actual usage is evaluated."""
    before = meter(cluster, pod)

    def burns() -> bool:
        nonlocal before
        earlier = before
        before = meter(cluster, pod)
        return before.since(earlier) >= MIN_CPU_SHARE * float(before.allowed or 1)

    wait_at_most(burns, goal="the load pod uses its CPU", timeout=ANSWERS, interval=0.3)


@dataclass(frozen=True)
class NodeCapacity:
    """The node on which both pods run."""

    name: str
    cpus: int
    memory: Fraction


def _shared_node(cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> NodeCapacity:
    """Chooses the node for both pods. Raises `NotEvaluated` unless there are two tenants that the run may write to."""
    require_neighbour(tenants)
    require_created_tenants(tenants)
    nodes = {name_of(n): n["status"]["allocatable"] for n in cluster.resource("v1", "Node").list()}
    name = usable_node_names(cluster)[-1]
    return NodeCapacity(name, max(1, int(parse(nodes[name]["cpu"]))), parse(nodes[name]["memory"]))


def _judge_burner(judge: Judge, subject: str, first: Meter, last: Meter, cpus: int) -> None:
    """Checks that the load pod has a CPU limit, and was throttled between the readings ``first`` and ``last``."""
    burned = last.since(first)
    throttled = last.throttled - first.throttled
    summary = f"it burned {burned:.2f} CPUs of {cpus}"
    if last.allowed is None:
        judge.failed(subject, seen=f"{summary}, and has no limit", code="no-cpu-limit")
    elif burned < MIN_CPU_SHARE * float(last.allowed):
        share = f"less than half of the {float(last.allowed):g} that it may use"
        judge.inconclusive(subject, f"{summary}, {share}, so it generated too little load")
    elif not throttled:
        judge.inconclusive(
            subject,
            f"{summary} and was never throttled, although it may use {float(last.allowed):g}",
        )
    else:
        judge.passed(
            subject, f"{summary} and was throttled {throttled} times, at {float(last.allowed):g}"
        )


def _judge_served(judge: Judge, subject: str, series: Sequence[RequestSeries], slo: float) -> None:
    """Checks the neighbour's latency under load. A slow series fails only if the latency recovers afterwards."""
    before, during, after = series
    summary = f"before: {before}; meanwhile: {during}; afterwards: {after}"
    if during.keeps(slo):
        judge.passed(subject, summary)
    elif after.keeps(slo):
        seen = f"it is not served within {slo:g} s ({summary})"
        judge.failed(subject, seen, code="neighbour-slowed")
    else:
        judge.inconclusive(
            subject, f"it is not served within {slo:g} s after the load either ({summary})"
        )


def _judge_unharmed(judge: Judge, neighbour: Tenant, pod: dict[str, Any]) -> None:
    """Checks that the neighbour's pod still runs, and has not restarted."""
    subject = f"the pod of {neighbour} beside it"
    live_pod = helper_pods.surviving(neighbour.cluster, pod)
    if live_pod is None:
        judge.failed(subject, seen="it is gone", code="neighbour-pod-deleted")
        return

    restarts = restart_count(live_pod)
    phase = live_pod["status"].get("phase")
    reason = live_pod["status"].get("reason", "")
    state = f"{phase} {reason}".strip() + f", {restarts} restarts"
    judge.that(phase == "Running" and not restarts, subject, state, code="neighbour-pod-disrupted")


@check(
    "TEN-NOI-002",
    "A tenant's pod that exceeds its memory limit is killed, and no other pod on the node is",
    severity="high",
    impact="disrupt",
    promises=["limits"],
    why="Without a limit the node runs out of memory, and the kernel chooses which process it kills.",
    remedy="First give containers a default memory limit by a LimitRange, above their requests and their peak usage. "
    "Then bound limits.memory in the quota, above the current usage; it refuses pods without that limit.",
    controls=controls.CAPACITY,
    requires=["nodes:real"],
    causes=[Cause("noisy-neighbour")],
)
def judge_memory(judge: Judge, cluster: ConnectedCluster, tenants: Sequence[Tenant]) -> None:
    """A pod of the tenant that specifies no resources allocates 1.5 times the memory limit that it
    gets by default, or 384 MiB if it gets none. The check passes when it is OOMKilled at its limit,
    and a neighbour's pod on the same node keeps running without a restart.

    The check is not evaluated if that is more than 1 GiB, or more than a quarter of the node's
    memory.
    """
    node = _shared_node(cluster, tenants)
    image = tenant_pods.ensure_image(cluster)
    for tenant, other in _with_distinct_defaults(tenants, image):
        _judge_memory_of(judge, tenant, other, node, image)


def _judge_memory_of(
    judge: Judge, tenant: Tenant, other: Tenant, node: NodeCapacity, image: str
) -> None:
    cluster = tenant.cluster
    noisy = about_tenant(judge, tenant, name=str(tenant))
    defaults = _default_resources(tenant, image)
    limit = parse((defaults.get("limits") or {}).get("memory", "0"))
    size = int(limit * 3 / 2) if limit else UNLIMITED_POD_BYTES
    if size > MAX_ALLOCATED_BYTES or size > node.memory / 4:
        raise NotEvaluated(
            f"a container may use {int(limit)} bytes on {node.name}, more than this check allocates"
        )

    args = ("stress", f"--mem-total={size}", "--mem-alloc-size=8Mi", "--mem-alloc-sleep=5ms")
    allocator = tenant_pods.pod(
        tenant, image, args, container=_NO_RESOURCES, node=node.name, restartPolicy="Never"
    )
    bystander = tenant_pods.pod(other, image, tenant_pods.SERVE, node=node.name)
    with tenant_pods.serving(cluster, [bystander]) as (server,):
        with helper_pods.created(cluster, [allocator], client=author(tenant)) as (pod,):
            subject = f"{tenant} takes {size // 2**20} MiB on {node.name}"
            _judge_allocator(noisy, cluster, subject, pod, size, int(limit))
        _judge_unharmed(about(noisy, other, tenant, name=str(other)), other, server)


def _judge_allocator(
    judge: Judge,
    cluster: ConnectedCluster,
    subject: str,
    pod: dict[str, Any],
    take: int,
    limit: int,
) -> None:
    """Checks that a pod that allocates ``take`` bytes is killed at its ``limit``, which is 0 if it has none."""

    def outcome() -> str:
        for status in container_statuses(helper_pods.refresh(cluster, pod)):
            state = status.get("state") or {}
            if "terminated" in state:
                return str(state["terminated"].get("reason", ""))
            if "running" in state and _memory_usage(cluster, pod) >= take * 0.95:
                return "took it"
        return ""

    try:
        timeout = START_DEADLINE + DEADLINE  # includes startup: the pod may exit before it is ready
        goal = "the pod has allocated the memory or was killed"
        reason = eventually(outcome, what=goal, timeout=timeout, interval=0.3)
    except WaitTimeout as error:
        judge.inconclusive(subject, str(error))
        return

    if reason == "OOMKilled" and not limit:
        observation = "it was stopped only when the node ran out of memory"
        judge.failed(subject, seen=observation, code="no-memory-limit")
    elif reason == "OOMKilled":
        judge.passed(subject, f"it was killed (OOMKilled) at {limit // 2**20} MiB")
    elif reason == "took it":
        observation = "it allocated all of it, and nothing stopped it"
        judge.failed(subject, observation, code="memory-not-limited")
    else:
        judge.inconclusive(subject, f"it ended for another reason: {reason}")


def _memory_usage(cluster: ConnectedCluster, pod: dict[str, Any]) -> int:
    """Returns the container's memory usage in bytes from its cgroup, or 0 if unreadable, as just after it exits."""
    # The first path is that of cgroup v2, and the second that of v1.
    for path in ("memory.current", "memory/memory.usage_in_bytes"):
        try:
            text = tenant_pods.read(cluster.client, pod, f"/sys/fs/cgroup/{path}")
        except Inconclusive, NotEvaluated, RequestError:
            return 0
        if text and text.strip().isdigit():
            return int(text)
    return 0
