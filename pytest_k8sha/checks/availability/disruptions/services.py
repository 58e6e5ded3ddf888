"""The clients of a trial for the Services of the user's workloads, and the findings about their requests.

The requests go to a Service's load balancer, or else to a node port (`ServiceRoute`) on a node that the fault does not
affect. If this machine cannot reach that node, they pass a tunnel to it (`node_tunnel`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import ApiError, ImpactRefused, Inconclusive, UsageError
from pytest_k8sha.experiments.faults.trial import Trial, probing, trial
from pytest_k8sha.experiments.probes.node_ports import address_of, node_address
from pytest_k8sha.experiments.probes.node_tunnel import with_route
from pytest_k8sha.experiments.probes.objective import Objective
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.traffic.service_route import ServiceRoute
from pytest_k8sha.models.routes import service_frontends
from pytest_k8sha.models.routes.service_frontends import PATH, RATE, TIMEOUT, ServiceFrontend

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.experiments.probes.availability import Probe
    from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
    from pytest_k8sha.models.workloads.model import Inventory, Workload

NO_FRONT = "no Service with an address and a TCP port selects its pods, so it got no requests"

type ServiceTrial = Trial[ServiceFrontend]


def frontends_of(inventory: Inventory, workloads: Iterable[Workload]) -> list[ServiceFrontend]:
    """Returns the frontends of these workloads."""
    return [front for workload in workloads for front in service_frontends.of(inventory, workload)]


def service_trial(
    cluster: ConnectedCluster,
    frontends: Sequence[ServiceFrontend],
    threshold: TrialThreshold,
    *,
    avoid: Collection[str] = (),
    keeps_affinity: bool = True,
) -> AbstractContextManager[ServiceTrial]:
    """Returns a trial with a client for each frontend. ``avoid`` lists the nodes that the fault affects. Without
    ``keeps_affinity``, the requests reach all pods of a Service that would pin this machine to one."""
    nodes = cluster.resource("v1", "Node").list() if frontends else []

    def address(frontend: ServiceFrontend, stack: ExitStack) -> tuple[str, int]:
        route = ServiceRoute(cluster, frontend.service, frontend.port, keeps_affinity)
        balancer = address_of(cluster, frontend.service, [], (), route.entry)
        if balancer and not route.drops_affinity:
            return balancer

        entrance = node_address(cluster, nodes, avoid, stack.enter_context(route.node_port()))
        if entrance is None:
            problem = "cannot be reached from this machine: no unaffected node has an address"
            raise Inconclusive(f"{frontend} {problem}")
        return entrance

    @contextmanager
    def requests(frontend: ServiceFrontend) -> Iterator[Probe]:
        rate = frontend.rate
        timeout = frontend.timeout
        objective, _ = fitting(threshold.objective_text, rate, timeout)
        with ExitStack() as stack:
            try:
                routed = with_route(cluster, nodes, target(frontend.at(*address(frontend, stack))))
                probe = stack.enter_context(
                    probing(cluster, routed, objective, rate=rate, timeout=timeout)
                )
            except (ApiError, ImpactRefused) as error:
                problem = f"{frontend} is not exposed, and no node port could be created for it"
                raise Inconclusive(f"{problem}: {error.problem}") from error
            except UsageError as error:
                raise Inconclusive(error.problem) from error

            if routed.relayed:
                require_admitted(cluster, frontend.namespace, probe)
            yield probe

    return trial([(frontend, requests(frontend)) for frontend in frontends])


def require_admitted(cluster: ConnectedCluster, namespace: str, probe: Probe) -> None:
    """Raises `Inconclusive` if a NetworkPolicy can explain the timeouts so far. The tunnel's requests come from its
    node, which reaches its own pods despite any policy. So a closed Service looks like one with some dead pods."""
    policies = cluster.resource("networking.k8s.io/v1", "NetworkPolicy")
    if probe.has_timeouts() and policies.list(namespace):
        raise Inconclusive(
            "requests through the tunnel to a node timed out before the fault, possibly because a NetworkPolicy in "
            f"namespace {namespace} does not admit that node"
        )


def target(front: ServiceFrontend) -> Target:
    """Returns the probe target of a frontend. Without a known HTTP path the probe only opens a connection."""
    if front.scheme != "tcp":
        return Target(front.url, verify=False, instance=front.instance)
    return Target(
        front.url,
        blind_spot="only connections were tried, which do not show interrupted requests: set an HTTP path in the "
        f"annotation {PATH} of the Service, or set a time objective, such as longest <= 5s",
    )


def fitting(objective_text: str, rate: float, timeout: float) -> tuple[str | None, list[str]]:
    """Returns the clauses of an objective that a probe with this rate and timeout can evaluate (or None), and for each
    other clause a message with the rate or timeout that it needs."""
    kept = []
    unmeasurable = []
    for clause in Objective.parse(objective_text).clauses if objective_text else ():
        try:
            Objective((clause,)).fit(rate, timeout)
        except UsageError as error:
            unmeasurable.append(
                f"{clause.text} was not evaluated: {error.problem}; remedy: {error.remedy}"
            )
        else:
            kept.append(clause.text)

    return ", ".join(kept) or None, unmeasurable


def judge_services(
    judge: Judge,
    run: ServiceTrial,
    threshold: TrialThreshold,
    affected: Iterable[Workload] | None = None,
) -> None:
    """Checks the requests to each Service after the trial. One whose workload is not among the ``affected`` proves
    nothing, and is skipped; None stands for all workloads."""
    names = None if affected is None else set(map(str, affected))
    outcomes: list[tuple[ServiceFrontend, Probe | str]] = [*run.unreached, *run.clients]
    for frontend, outcome in outcomes:
        if names is not None and str(frontend.workload) not in names:
            reason = (
                f"no pod of {frontend.workload} was lost, so the fault could not affect its users"
            )
            judge.skipped(frontend, reason)
            continue

        if isinstance(outcome, str):
            judge.inconclusive(frontend, outcome)
        elif outcome.objective is not None:
            outcome.judge(judge, frontend)
            # The findings name only the Service.
            judge.timelines[-1]["workload"] = str(frontend.workload)

        _, unmeasurable = fitting(threshold.objective_text, frontend.rate, frontend.timeout)
        for reason in unmeasurable:
            judge.inconclusive(frontend, f"{reason} (annotations {RATE} and {TIMEOUT})")


def judge_unserved(
    judge: Judge, run: ServiceTrial, threshold: TrialThreshold, affected: Collection[Workload]
) -> None:
    """Reports the ``affected`` workloads that have no Service to send requests to. If none has one, the result is
    inconclusive."""
    if not threshold.objective_text:
        return

    served = {str(frontend.workload) for frontend, _ in [*run.unreached, *run.clients]}
    unserved = [workload for workload in affected if str(workload) not in served]
    report = judge.skipped if len(unserved) < len(affected) else judge.inconclusive
    for workload in unserved:
        report(f"users of {workload}", NO_FRONT, about=workload)
