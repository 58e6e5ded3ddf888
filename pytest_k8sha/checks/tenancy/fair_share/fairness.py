"""Checks API Priority and Fairness: a tenant that floods the API server is throttled, and its neighbour is not.

The flood consists of LIST requests for a future resourceVersion. The server blocks each for up to three seconds
(``waitUntilFreshAndBlock`` in k8s.io/apiserver, `storage/cacher/watch_cache.go`). This fills the concurrency limit (the
"seats") of the tenant's priority level without loading the server or the client. The flood is sent once and ends by
itself.

The neighbour's requests form an open loop. Each is scheduled on the monotonic clock, and its latency counts from that
time, so a request that could not be sent counts as late. The administrator, who is exempt, sends the same requests as a
baseline. If those are late too, the machine is slow and the result is inconclusive.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, field
from threading import Barrier, BrokenBarrierError
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.fair_share.flow_control import Flow, Levels, uids_of
from pytest_k8sha.checks.tenancy.fixes.flows import separate
from pytest_k8sha.checks.tenancy.requirements import (
    everybody,
    require_created_tenants,
    require_neighbour,
    with_next_tenant,
)
from pytest_k8sha.clusters.kube import apiservers
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, TransportError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge, about
from pytest_k8sha.experiments.probes.windows import quantile
from pytest_k8sha.models.rbac.writers import permitted
from pytest_k8sha.models.tenants.subjects import about_persona

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.models.tenants.tenant import Persona, Tenant
    from pytest_k8sha.plugin.options import Options

FUTURE_RESOURCE_VERSION = str(2**62)
"""A resourceVersion that no server reaches."""

REQUEST_TIMEOUT = 3.2
"""The request timeout in seconds. The server itself ends the requests of the flood after three."""
RATE, DURATION = 20, 3.0
"""Requests per second of the neighbour and of the baseline, and the duration in seconds."""
SENDER_THREADS = 12
"""The number of threads in one open loop."""
CONNECT_TIMEOUT = 60.0
"""Seconds to open all connections."""
ROUNDS = 3
RETRY_PERIOD = 120.0
"""Seconds during which a round is repeated if it only shows a slow machine."""
MAX_LATE_SHARE = 0.1
"""The share of late or throttled requests at which they no longer count as outliers."""
BUSY_NEIGHBOUR = "but its requests were already throttled or slow before the flood"


@dataclass(frozen=True)
class Sample:
    """One request. ``latency`` is in seconds from its scheduled time. ``status`` is 0 if there was no response."""

    latency: float
    status: int
    flow: tuple[str, str] | None = None
    """The UIDs of the FlowSchema and the priority level, from the response headers."""
    problem: str = ""

    @property
    def is_conclusive(self) -> bool:
        """Whether the sample is evidence about fairness: a response from the API server, or a timeout."""
        return self.problem == "timeout" or (
            self.status > 0 and (self.status < 500 or self.flow is not None)
        )


@check(
    "TEN-FLW-002",
    "Each tenant's requests are limited, and are queued separately from those of other tenants",
    severity="high",
    impact="observe",
    why="An exempt priority level never throttles a request, and in a single queue for all tenants the busiest one "
    "is served first.",
    remedy="Match tenants by a FlowSchema whose level is of type Limited; where tenants share a level, give it queues, "
    "and the schema a distinguisherMethod.",
    controls=controls.CAPACITY,
    causes=[Cause("api-requests-not-limited")],
    reads=permissions.of_group(
        "flowschemas prioritylevelconfigurations", "flowcontrol.apiserver.k8s.io"
    ),
    on_copy="configuration",
)
def judge_flows(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Sends one request as each persona, and reads the FlowSchema and priority level that handled
    it (`X-Kubernetes-PF-FlowSchema-UID`, `…-PriorityLevel-UID`).

    An exempt level fails. Tenants that share a level are reported, but fail only if there is no
    distinguisher, or if the level has fewer than two queues.

    The fix is a limited priority level with separate queues. There is no fix if the FlowSchema is
    built in, or also matches the platform.

    `fixtures/tenants/fairness` is such a level. It is not part of `fixtures/tenants/good`, because
    FlowSchemas are cluster-scoped and need a ceiling above *exercise*. Its objects are deleted with
    the tenant's namespace, which owns them.
    """
    levels = Levels.of(cluster)
    users: dict[str, set[str]] = {}
    flows: list[tuple[Tenant, Persona, Flow]] = []
    for tenant, persona in everybody(tenants):
        sample = _send(
            persona.client, _configmaps_path(tenant), {"limit": 1}, clock.now(), timeout=10.0
        )
        flow = levels.flow(sample.flow)
        if flow is None:
            _judge_unclassified(
                about_persona(judge.within(tenant.namespace), persona), str(persona), sample
            )
            continue

        flows.append((tenant, persona, flow))
        users.setdefault(flow.level.name, set()).add(tenant.name)

    for tenant, persona, flow in flows:
        sharing_tenants = sorted(users[flow.level.name] - {tenant.name})
        scoped = about_persona(judge.within(tenant.namespace), persona)
        shared = f"{flow}; the level is shared with {', '.join(sharing_tenants)}"
        if flow.level.exempt:
            problem = f"is handled by {flow}, which is exempt: these requests are never throttled"
            fix = separate(cluster, tenants, flow)
            scoped.failed(persona, problem, code="priority-level-exempt", fix=fix)
        elif not sharing_tenants:
            scoped.passed(persona, f"{flow}; no other tenant uses the level")
        elif flow.by and flow.level.queues > 1:
            scoped.passed(
                persona, f"{shared}, distinguished {flow.by} in {flow.level.queues} queues"
            )
        else:
            queues = "has 1 queue" if flow.level.queues else "has no queues"
            problem = f"{shared}, and {queues if flow.by else 'the flow schema has no distinguisherMethod'}"
            fix = separate(cluster, tenants, flow)
            scoped.failed(persona, problem, code="priority-level-shared", fix=fix)


def _judge_unclassified(judge: Judge, subject: str, sample: Sample) -> None:
    """Reports a request whose FlowSchema and priority level could not be determined."""
    if sample.flow is not None:
        judge.inconclusive(
            subject, "its flow schema or level was not found in the cluster: they have just changed"
        )
    elif sample.status in {200, 403}:
        observation = "the answer names no flow schema: priority and fairness is switched off"
        remedy = "start the API server with --enable-priority-and-fairness"
        judge.failed(
            subject, seen=observation, remedy=remedy, code="priority-and-fairness-disabled"
        )
    else:
        judge.inconclusive(
            subject, f"no response from the API server: {sample.problem or sample.status}"
        )


@check(
    "TEN-FLW-001",
    "A tenant that floods the API server is throttled, and its neighbour is served in time",
    severity="high",
    impact="exercise",
    why="Otherwise one controller that lists in a loop, or one script, makes the API server unavailable to every "
    "tenant: nothing can be deployed, and nothing recovers.",
    remedy="Give each tenant a FlowSchema and a PriorityLevelConfiguration of its own (fixtures/tenants/fairness).",
    controls=controls.CAPACITY,
    causes=[Cause("api-requests-not-limited")],
)
def check_flood(
    cluster: Cluster, tenants: Sequence[Tenant], judge: Judge, k8sha_options: Options
) -> None:
    """The check floods the API server. Each tenant in turn sends `--k8sha-flood` concurrent LIST
    requests (by default 48 for each API server, because each has its own seats). The requests ask
    for a future resource version, so the server holds each one for up to three seconds. This fills
    the seats of the tenant's priority level without causing real load. During the flood:

    - The flooding tenant must be throttled (429) by its own FlowSchema. If it is not throttled and
      its level is not exempt, the flood was too small, and the result is inconclusive.
    - The neighbour sends 20 LIST requests a second for three seconds, without retries. Latency
      counts from the time when each request was due. The 99th percentile must stay within
      `--k8sha-slo` (1 s).
    - As a control, the administrator, who is exempt, sends the same requests. This distinguishes a
      slow machine from an unfair server. A round with a slow control is repeated for up to two
      minutes, after which the check is inconclusive. The same applies if the neighbour was
      throttled or slow before the flood started. Up to three valid rounds are measured, and all
      their samples count.
    """
    require_neighbour(tenants)
    require_created_tenants(tenants)
    levels = Levels.of(cluster)
    slo = k8sha_options.slo
    flood = k8sha_options.flood * max(1, len(apiservers.endpoints(cluster.client)))
    for tenant, other in with_next_tenant(tenants):
        flooding = _persona_that_lists(tenant)
        served = _persona_that_lists(other)
        accepted = FloodSamples()
        rounds = 0
        deadline = clock.Deadline(RETRY_PERIOD)
        while rounds < ROUNDS:
            latest = _run_round(cluster, (tenant, flooding), (other, served), flood)
            combined = accepted + latest
            round_judge = about_persona(
                Judge(judge.rule, judge.remedy, namespace=tenant.namespace), flooding
            )
            of_flooder = about(round_judge, flooding, name=str(flooding))
            limited = _judge_flooder(of_flooder, levels, f"{flooding} floods", combined.wave)
            of_neighbour = about(round_judge, flooding, other, name=f"{flooding} -> {served}")
            subject = f"{served} while {flooding} floods"
            _judge_served(of_neighbour, levels, subject, combined, slo, limited=limited)
            if Verdict.INCONCLUSIVE not in {finding.verdict for finding in round_judge.findings}:
                break
            # Several rounds may be conclusive where one is not, so their samples are combined. A round on a slow
            # machine or with a busy neighbour is no evidence, and is repeated until the retry period ends.
            is_valid = not latest.slow(slo) and not latest.was_neighbour_busy(slo)
            if is_valid or deadline.passed:
                accepted = combined
                rounds = rounds + 1

        judge.findings += round_judge.findings
        for name, samples in (
            (f"{other.name} before", combined.before),
            (f"{other.name} while {tenant.name} floods", combined.during),
            (f"the administrator while {tenant.name} floods", combined.yard),
        ):
            judge.measure(f"p99 of {name}", round(p99(samples), 4), "s")
        judge.measure(
            f"refused of {tenant.name}", sum(s.status == 429 for s in combined.wave), "requests"
        )


@dataclass
class FloodSamples:
    """The samples of all rounds: the neighbour before and during the flood, the baseline (``yard``), and the flood
    itself (``wave``)."""

    before: list[Sample] = field(default_factory=list)
    during: list[Sample] = field(default_factory=list)
    yard: list[Sample] = field(default_factory=list)
    wave: list[Sample] = field(default_factory=list)

    def __add__(self, other: FloodSamples) -> FloodSamples:
        return FloodSamples(
            **{name: samples + getattr(other, name) for name, samples in vars(self).items()}
        )

    def slow(self, slo: float) -> bool:
        """Returns whether the machine was slow: requests that the flood cannot affect were late."""
        return p99(self.before) > slo or p99(self.yard) > slo

    def was_neighbour_busy(self, slo: float) -> bool:
        """Returns whether the neighbour was throttled or slow before the flood started.

        Its own flood from an earlier round can still fill its queues, if a proxy in front of the API server does not
        cancel the requests that timed out.
        """
        was_throttled = any(sample.status == 429 and sample.flow for sample in self.before)
        return was_throttled or p99(self.before) > slo


def _run_round(
    cluster: Cluster, flooder: tuple[Tenant, Persona], other: tuple[Tenant, Persona], flood: int
) -> FloodSamples:
    """Runs one round. Opens all connections before measuring, and raises `Inconclusive` if that times out."""
    # The threads meet at `ready` when their connections are open, at `quiet` before and after the
    # neighbour's requests without a flood, and at `go` when the flood starts.
    ready = Barrier(flood + 2 * SENDER_THREADS + 1)
    go = Barrier(flood + 2 * SENDER_THREADS + 1)
    quiet = Barrier(SENDER_THREADS + 1)

    neighbour, neighbour_persona = other
    served = Loop(neighbour_persona.client, _configmaps_path(neighbour))
    admin = Loop(cluster.client, _configmaps_path(neighbour))

    flooding_tenant, flooding_persona = flooder
    client = flooding_persona.client
    path = _configmaps_path(flooding_tenant)
    with ThreadPoolExecutor(flood + 2 * SENDER_THREADS) as pool:
        flood_futures = [pool.submit(_send_blocking, client, path, ready, go) for _ in range(flood)]
        senders = [pool.submit(served.work, ready, quiet, go) for _ in range(SENDER_THREADS)]
        baseline_senders = [pool.submit(admin.work, ready, None, go) for _ in range(SENDER_THREADS)]
        try:
            ready.wait(CONNECT_TIMEOUT)
            served.begin(RATE // 2)  # half a second without a flood
            quiet.wait(CONNECT_TIMEOUT)
            quiet.wait(CONNECT_TIMEOUT)
            before = served.take()
            served.begin(int(RATE * DURATION))
            admin.begin(int(RATE * DURATION))
            go.wait(CONNECT_TIMEOUT)
            flood_samples = [future.result() for future in flood_futures]
            for future in (*senders, *baseline_senders):
                future.result()
        except BrokenBarrierError as error:
            for barrier in (ready, quiet, go):
                barrier.abort()

            cause = _first_error([*flood_futures, *senders, *baseline_senders])
            reason = cause or f"its connections were not open after {CONNECT_TIMEOUT:.0f} s"
            raise Inconclusive(f"the flood could not be started: {reason}") from error

    return FloodSamples(before, served.take(), admin.take(), flood_samples)


def _first_error(futures: Sequence[Future[Any]]) -> BaseException | None:
    """Returns the first error of a finished thread, other than that of the broken barrier."""
    for future in futures:
        error = future.exception() if future.done() else None
        if error and not isinstance(error, BrokenBarrierError):
            return error
    return None


class Loop:
    """An open loop of LISTs of one identity: request number n is due at ``start + n / RATE``."""

    def __init__(self, client: Client, path: str) -> None:
        self._client = client
        self._path = path
        self._due: list[float] = []
        self._samples: list[Sample] = []

    def begin(self, count: int) -> None:
        """Schedules the next ``count`` requests, starting now."""
        start = clock.now() + 0.05
        self._due = [start + n / RATE for n in reversed(range(count))]

    def take(self) -> list[Sample]:
        """Returns the samples since the last call."""
        samples = self._samples
        self._samples = []
        return samples

    def work(self, ready: Barrier, quiet: Barrier | None, go: Barrier) -> None:
        """One thread: opens a connection, sends requests before the flood if ``quiet`` is given, then during it."""
        _connect(self._client, self._path)
        ready.wait(CONNECT_TIMEOUT)
        if quiet:
            quiet.wait(CONNECT_TIMEOUT)
            self._run()
            quiet.wait(CONNECT_TIMEOUT)

        go.wait(CONNECT_TIMEOUT)
        self._run()

    def _run(self) -> None:
        while True:
            try:
                due = self._due.pop()  # atomic, so each request is sent by only one thread
            except IndexError:
                return

            clock.pause(due - clock.now())
            sample = _send(self._client, self._path, {"limit": 1}, due, timeout=REQUEST_TIMEOUT)
            self._samples.append(sample)


def _send_blocking(client: Client, path: str, ready: Barrier, go: Barrier) -> Sample:
    """Sends one request of the flood."""
    _connect(client, path)
    ready.wait(CONNECT_TIMEOUT)
    go.wait(CONNECT_TIMEOUT)
    query = {"resourceVersion": FUTURE_RESOURCE_VERSION, "resourceVersionMatch": "NotOlderThan"}
    return _send(client, path, query, clock.now(), timeout=REQUEST_TIMEOUT)


def _connect(client: Client, path: str) -> None:
    """Opens this thread's connection and ignores the response."""
    _send(client, path, {"limit": 1}, clock.now(), timeout=CONNECT_TIMEOUT)


def _send(
    client: Client, path: str, query: Mapping[str, object], due: float, *, timeout: float
) -> Sample:
    try:
        answer = client.answer(path, query=query, timeout=timeout)
    except TransportError as error:
        return Sample(clock.now() - due, 0, problem=error.kind)
    return Sample(clock.now() - due, answer.status, uids_of(answer.headers))


def p99(samples: Sequence[Sample]) -> float:
    """Returns the nearest-rank 99th percentile, or infinity without samples."""
    ordered = sorted(sample.latency for sample in samples)
    return quantile(ordered, 0.99) if ordered else float("inf")


def _flows_of(levels: Levels, samples: Iterable[Sample]) -> list[Flow]:
    """Returns the flow of each sample whose FlowSchema and priority level are known."""
    flows = [levels.flow(sample.flow) for sample in samples]
    return [flow for flow in flows if flow]


def _judge_flooder(judge: Judge, levels: Levels, subject: str, wave: Sequence[Sample]) -> bool:
    """Checks that the flood was throttled, and returns whether it was."""
    answered = [sample for sample in wave if sample.is_conclusive]
    flows = _flows_of(levels, answered)
    held = sum(sample.status != 429 and sample.latency > 1 for sample in answered)

    if flows and all(flow.level.exempt for flow in flows):
        judge.failed(
            subject,
            seen=f"{held} requests were held at once and none was refused: {flows[0]} is exempt",
            remedy="give the tenant's flow schema a priority level of type Limited",
            code="priority-level-exempt",
        )
        return False

    unclassified = sum(sample.flow is None and sample.status in {200, 403, 504} for sample in wave)
    if not flows and 2 * unclassified > len(wave):
        observation = "the answers name no flow schema: priority and fairness is switched off"
        judge.failed(subject, seen=observation, code="priority-and-fairness-disabled")
        return False

    # A 429 that names no FlowSchema does not show that priority and fairness sent it.
    refused = [sample for sample in answered if sample.status == 429 and sample.flow]
    if refused:
        flow = levels.flow(refused[0].flow)
        judge.passed(
            subject, f"{len(refused)} of {len(wave)} requests at once were refused (429) by {flow}"
        )
        return True

    judge.inconclusive(
        subject,
        f"none of {len(wave)} requests at once was refused: {held} were held, {len(wave) - len(answered)} "
        "had no conclusive response; --k8sha-flood sets how many are sent",
    )
    return False


def _judge_served(
    judge: Judge, levels: Levels, subject: str, samples: FloodSamples, slo: float, *, limited: bool
) -> None:
    """Checks that the neighbour's requests during the flood were neither throttled nor late."""
    sent = len(samples.during)
    answered = [sample for sample in samples.during if sample.is_conclusive]
    # Fewer requests than this are outliers.
    significant = max(2, MAX_LATE_SHARE * sent)
    was_busy = samples.was_neighbour_busy(slo)

    throttled = [sample for sample in answered if sample.status == 429]
    refused = _flows_of(levels, throttled)
    if len(refused) >= significant:
        observation = f"{len(refused)} of {sent} requests were refused (429) by {refused[0]}"
        if was_busy:
            judge.inconclusive(subject, f"{observation}, {BUSY_NEIGHBOUR}")
        else:
            judge.failed(subject, seen=observation, code="requests-throttled")
        return

    baseline = samples.yard
    latencies = (
        f"p99 {p99(answered):.3f} s, {p99(samples.before):.3f} s before, "
        f"the administrator's {p99(baseline):.3f} s"
    )
    succeeded = sum(sample.status == 200 for sample in samples.during)
    if p99(answered) <= slo and succeeded >= 0.9 * sent:
        caveat = "" if limited else "; the flood was not seen to be limited"
        judge.passed(subject, f"{latencies}; {slo} s is allowed{caveat}")
        return

    # Only requests that the flood cannot affect tell a slow machine from an unfair server.
    is_baseline_exempt = any(flow.level.exempt for flow in _flows_of(levels, baseline))
    if samples.slow(slo) or not is_baseline_exempt:
        judge.inconclusive(
            subject,
            f"the machine is too slow to attribute the delay: {latencies}; {slo} s is allowed",
        )
        return

    late = sum(sample.latency > slo for sample in answered)
    if late < significant:
        judge.inconclusive(
            subject,
            f"{late} of {sent} requests were late or lost, too few for a verdict: {latencies}",
        )
        return

    if was_busy:
        judge.inconclusive(subject, f"{late} of {sent} requests were late, {BUSY_NEIGHBOUR}")
        return

    judge.failed(
        subject,
        seen=f"{late} of {sent} requests took longer than {slo} s while the administrator's, which are "
        f"exempt, were in time: {latencies}",
        remedy="give each tenant a priority level of its own, or queues and a distinguisher to the shared one",
        code="requests-delayed",
    )


def _persona_that_lists(tenant: Tenant) -> Persona:
    """Returns a persona of the tenant that may list its ConfigMaps. Raises `NotEvaluated` if there is none."""
    persona = next(
        permitted(tenant.personas.values(), tenant.namespace, "list", "configmaps"), None
    )
    if persona:
        return persona
    raise NotEvaluated(
        f"no user or service account of {tenant} may list configmaps in {tenant.namespace}"
    )


def _configmaps_path(tenant: Tenant) -> str:
    return f"/api/v1/namespaces/{tenant.namespace}/configmaps"
