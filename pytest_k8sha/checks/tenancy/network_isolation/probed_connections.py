"""Connects to the running pods of tenants that allow it, from a probe in each of their namespaces. Changes no
policy."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.remedies import ISOLATE_INGRESS
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.owners import controller_name
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.kubernetes.ports import tcp_ports
from pytest_k8sha.experiments.connections.probing import client_pods, probe_pods
from pytest_k8sha.models.network import unevaluated
from pytest_k8sha.models.network.connectivity_matrix import ConnectionOutcome, ProbeResult
from pytest_k8sha.models.network.endpoints import TCP, Namespace, Pod, namespaces_of
from pytest_k8sha.models.network.openings import is_visitor
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.connections.probing.client_pods import ClientPod
    from pytest_k8sha.models.tenants.tenant import Tenant

MAX_PARALLEL = 4
DEADLINE = 600.0
"""Seconds for all connections. Those not probed by then are inconclusive."""
POLICY_DELAY = 5
"""The minimum seconds for the network to apply its policies to the new probes."""
DISCARD = 9
"""A port on which nothing listens. If a connection to it succeeds, a proxy accepts all connections."""


@dataclass(frozen=True)
class Target:
    """A TCP port that a workload declares, at one of its ready pods. ``control`` is the probe in its namespace."""

    name: str
    pod: Pod
    port: int
    control: ClientPod


@dataclass(frozen=True)
class ProbedConnection:
    """A connection from a probe to the target of another tenant."""

    source: Pod
    target: Target
    result: ProbeResult
    control: ProbeResult
    """The positive control: the result of connecting from the target's own namespace."""


@check(
    "TEN-NET-016",
    "A probe in a tenant's namespace reaches no running pod of another tenant",
    severity="critical",
    impact="exercise",
    promises=["network"],
    why="Even correct policies isolate nothing where the network plugin does not enforce them.",
    remedy=ISOLATE_INGRESS,
    controls=controls.NETWORK_SEGMENTATION,
    requires=["nodes:real"],
    causes=[Cause("network-not-isolated")],
    tags=["network-probe"],
)
def judge_probed(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """Connects from a probe pod in each tenant's namespaces to the running pods of the others.

    Only tenants with `allowProbes` in the mapping or the fleet file are probed. The check passes
    only if all have it.

    - Each namespace gets one probe pod (200m CPU, 128Mi) with the tenant's required labels. The pod
      listens on no port, has no token, and never becomes ready. No policy is changed. Set
      `K8SHA_PROBE_IMAGE` to use a copy of agnhost from an allowed registry.
    - The probe connects to each declared TCP port of one ready pod of each workload, and sends no
      data. A database may log an aborted connection.
    - A blocked port passes only if the probe in the target's own namespace can reach it. Otherwise
      it is not evaluated.
    - After a successful connection, the probe also tries port 9. If that succeeds too, a proxy is
      accepting the connections, and the result is inconclusive.
    - Rules for pods with other labels are not tested. `TEN-NET-015` evaluates them.
    """
    consenting = [tenant for tenant in tenants if client_pods.are_allowed(tenant)]
    if len(consenting) < 2:
        raise NotEvaluated(
            "fewer than two tenants allow probes",
            remedy="set allowProbes: true where their owners agree",
        )
    for tenant in tenants:
        if tenant not in consenting:
            judge.require(tenant)  # the other tenants cannot stand for this one
            judge.skipped(tenant, "it does not allow probes")

    probe_pods.ensure_image(cluster)
    rules = Rules.of(cluster)
    spaces = {name_of(obj): Namespace.of(obj) for obj in cluster.resource("v1", "Namespace").list()}
    probed_spaces = (spaces[name] for tenant in consenting for name in tenant.namespaces)
    judge.add(rules.skipped(probed_spaces, external=False))

    with ExitStack() as stack:
        probes = _start_probes(stack, consenting)
        sources = {probe: _pod_of(probe, spaces[probe.namespace]) for probe in probes}

        targets: list[Target] = []
        for probe in probes:
            targets.extend(_find_targets(judge, probe, spaces[probe.namespace]))

        for connection in _dial_all(stack, sources, targets):
            _judge_connection(judge, rules, connection)


def _start_probes(stack: ExitStack, tenants: Sequence[Tenant]) -> list[ClientPod]:
    """Runs a probe in each namespace until ``stack`` closes, and gives the policies time to apply."""
    probes = []
    for tenant in tenants:
        for namespace in tenant.namespaces:
            probes.append(stack.enter_context(client_pods.created(tenant, namespace)))

    for probe in probes:
        probe.await_running()

    start_delays = [tenant.expects.start_delay for tenant in tenants]
    clock.pause(max(POLICY_DELAY, *start_delays))
    return probes


def _pod_of(probe: ClientPod, namespace: Namespace) -> Pod:
    """Returns a running probe as the policies see it."""
    pod = probe.tenant.cluster.resource("v1", "Pod").get(probe.name, probe.namespace)
    return Pod.of(pod, namespace)


def _find_targets(judge: Judge, probe: ClientPod, namespace: Namespace) -> Iterator[Target]:
    """Yields each TCP port of one ready pod of each workload, and skips workloads without one."""
    pods = probe.tenant.cluster.resource("v1", "Pod").list(namespace.name)
    workloads = {
        controller_name(pod): pod
        for pod in pods
        if is_serving(pod) and not pod["spec"].get("hostNetwork")
    }
    for name, pod in workloads.items():
        ports = set(tcp_ports(pod["spec"]["containers"]))
        if not ports:
            about_namespace(judge, namespace.name).skipped(
                f"{namespace.name}/{name}", "its containers declare no TCP port"
            )

        for port in sorted(ports):
            yield Target(
                f"{namespace.name}/{name}, TCP {port}", Pod.of(pod, namespace), port, probe
            )


def _dial_all(
    stack: ExitStack, sources: Mapping[ClientPod, Pod], targets: Sequence[Target]
) -> Iterator[ProbedConnection]:
    """Connects to each target from the probes of other tenants and from its control. Yields the results in order."""
    deadline = clock.Deadline(DEADLINE)
    pool = ThreadPoolExecutor(MAX_PARALLEL)
    # The stack unwinds in reverse, so the connections end before the probes are deleted.
    stack.callback(pool.shutdown, cancel_futures=True)

    jobs = {}
    control_jobs = {}
    for target in targets:
        for probe in sources:
            if probe.tenant is not target.control.tenant:
                jobs[probe, target] = pool.submit(_dial, probe, target, deadline)
        control_jobs[target] = pool.submit(_dial, target.control, target, deadline)

    for (probe, target), job in jobs.items():
        control = control_jobs[target]
        yield ProbedConnection(
            sources[probe], target, result=job.result(), control=control.result()
        )


def _dial(probe: ClientPod, target: Target, deadline: clock.Deadline) -> ProbeResult:
    """Connects from a probe to a target. A success counts only if a port without a server does not answer too."""
    if deadline.passed:
        return ProbeResult(
            ConnectionOutcome.UNSEEN,
            f"it was not probed within {DEADLINE:g} s; probe fewer tenants in one run",
        )

    result = probe.connect(target.pod.ip, target.port)
    if (
        result.outcome.through
        and target.port != DISCARD
        and probe.connect(target.pod.ip, DISCARD).outcome.through
    ):
        return ProbeResult(
            ConnectionOutcome.UNSEEN,
            "a proxy, such as that of a service mesh, accepts connections to every port",
        )
    return result


def _judge_connection(judge: Judge, rules: Rules, connection: ProbedConnection) -> None:
    """Reports a connection between tenants. A blocked one passes only if its control is open."""
    source = connection.source
    target = connection.target
    outcome = connection.result.outcome
    judge = about_namespace(judge, target.pod.namespace.name, *namespaces_of([source]))
    subject = f"{source.namespace.name} → {target.name}"

    if _is_expected(source, target):
        judge.skipped(subject, "the tenant expects this visitor")
    elif outcome.through:
        _report_open(judge, rules, subject, source, target)
    elif not outcome.known:
        judge.inconclusive(subject, f"not observed: {connection.result.detail}")
    elif not connection.control.outcome.known:
        judge.inconclusive(subject, f"not observed: {connection.control.detail}")
    elif connection.control.outcome.through:
        judge.passed(subject, f"{outcome}, and open from its own namespace")
    else:
        judge.skipped(subject, f"{outcome}, but from its own namespace too, so nothing is proved")


def _is_expected(source: Pod, target: Target) -> bool:
    """Returns whether the target's tenant declares the source as a visitor of that port."""
    visitors = target.control.tenant.expects.visitors
    return any(visitor.port == target.port and is_visitor(source, visitor) for visitor in visitors)


def _report_open(judge: Judge, rules: Rules, subject: str, source: Pod, target: Target) -> None:
    """Reports an open connection, and whether the policies or their enforcement are at fault."""
    decision = rules.evaluator().evaluate(source, target.pod, TCP, target.port)
    policies = "as the policies allow" if decision else "although the policies forbid it"
    seen = f"open, {policies}: {'; '.join(decision.why)}"
    enforce = (
        "make the network plugin enforce NetworkPolicies; check its own kinds of policies as well"
    )

    overruling = rules.overruling(source, target.pod, allowed=bool(decision))
    if overruling:
        names = unevaluated.names(overruling)
        seen += f"; not evaluated: {names}"
        enforce = f"check whether {names} allows the connection; if not, {enforce}"

    judge.failed(subject, seen, remedy="" if decision else enforce, code="connection-open")
