"""The steps of `can_reach`: wait for both ends, start the probes, connect, and run the positive controls."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.verbs.conditions import ABSENT, Goal
from pytest_k8sha.clusters.verbs.pods import pods_of
from pytest_k8sha.clusters.verbs.references import ObjectName
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving
from pytest_k8sha.core.wait import wait_at_most
from pytest_k8sha.experiments.connections.probing import probe_pods
from pytest_k8sha.experiments.connections.reach import (
    attempts,
    controls,
    loopholes,
    sources,
    targets,
)
from pytest_k8sha.experiments.connections.reach.conclusion import conclude
from pytest_k8sha.models.network.endpoints import TCP, Namespace
from pytest_k8sha.models.network.port_ranges import LAST
from pytest_k8sha.models.network.rules import Rules
from pytest_k8sha.models.rbac.request_names import require_namespace
from pytest_k8sha.models.tenants.tenant import Tenant

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.verbs.references import Reference
    from pytest_k8sha.core.assertions.answers import ReachResult
    from pytest_k8sha.core.kubernetes.objects import Object

RETRY_TIMEOUT = 10.0
"""Seconds for the network to apply its policies, and for a controller to create an object."""
ADDON_DELAY = 5.0
"""Seconds for an add-on to apply its policies. Their outcome is unknown, so it cannot be waited for."""


@dataclass(frozen=True)
class ReachSpec:
    """The arguments of `can_reach`."""

    source: Tenant | Reference
    target: Reference
    namespace: str
    port: int | str
    timeout: float
    source_namespace: str = ""


def can_reach(cluster: ConnectedCluster, spec: ReachSpec) -> ReachResult:
    """Implements `Cluster.can_reach` and `Tenant.can_reach`."""
    port = _valid_port(spec.port)
    target_object = _find(cluster, spec.target, spec.namespace, "namespace")
    probe_pods.ensure_image(cluster)

    with ExitStack() as stack:
        if isinstance(spec.source, Tenant):
            probes = sources.TenantProbes(spec.source, stack)  # they start while the target does
            target = _await_ready(cluster, target_object, spec.timeout)
            rules = Rules.of(cluster)
            senders = probes.senders(rules, target.pods)
            return _measure(cluster, rules, spec.source, senders, target, port=port)

        source_object = _find(cluster, spec.source, spec.source_namespace, "source_namespace")
        source = _await_ready(cluster, source_object, spec.timeout)
        target = _await_ready(cluster, target_object, spec.timeout)

        # Policies treat pods with the same labels alike.
        distinct = {frozenset(pod.labels.items()): pod for pod in source.pods}
        senders = [sources.inside(cluster, pod) for pod in distinct.values()]
        return _measure(cluster, Rules.of(cluster), source, senders, target, port=port)


def _measure(
    cluster: ConnectedCluster,
    rules: Rules,
    source: Tenant | targets.ReadyPods,
    senders: Sequence[sources.Sender],
    target: targets.ReadyPods,
    *,
    port: int | str,
) -> ReachResult:
    destinations = targets.destinations_of(target, port)
    undeclared = [] if port else list(_opened_by_policies(rules, senders, target))
    planned = attempts.plan(rules, senders, targets.unique(destinations + undeclared))

    # One way in breaks a tenant's isolation, while a workload needs each port of what it calls.
    needs_all = not isinstance(source, Tenant)
    start_delay = source.expects.start_delay if isinstance(source, Tenant) else 0
    retry_timeout = max(RETRY_TIMEOUT, start_delay)

    # This comes first, because some networks drop all packets of a pod that has just started.
    for sender in senders:
        controls.require_sending(cluster, rules, sender, retry_timeout)
    if any(attempt.overruling for attempt in planned):
        clock.pause(max(ADDON_DELAY, start_delay))

    sent = attempts.send(planned, retry_timeout, needs_all=needs_all)
    opened = [attempt for attempt in sent if attempt.is_open]
    if opened:
        controls.require_no_proxy(opened[0])
    else:
        controls.require_answering(cluster, target, destinations)

    not_sent = [attempt for attempt in planned if attempt.destination.protocol != TCP]
    name = f"port {port} of {target}" if port else str(target)
    result = conclude(str(source), name, sent + not_sent, needs_all=needs_all)
    if opened:
        return result

    # If a fault or an add-on blocks what the policies allow, their ranges say nothing.
    are_denied = not any(each.decision.allowed for each in sent if each.destination.is_primary)
    if are_denied and not port:
        loopholes.require_no_open_range(rules, senders, target.pods)
    if isinstance(source, Tenant):
        loopholes.require_fixed_policies(source, rules, sent)
        loopholes.require_no_other_way(source, target, sent)
    return result


def _opened_by_policies(
    rules: Rules, senders: Sequence[sources.Sender], target: targets.ReadyPods
) -> Iterator[targets.Destination]:
    """Yields the single TCP ports that a rule opens. A server can listen on a port that its pod does not declare."""
    for _, pod, start, end in loopholes.open_tcp_ranges(rules, senders, target.pods):
        # On the host network, such a port may belong to any program of the node.
        if start == end and not pod.host_network:
            yield from targets.at_pod(pod, TCP, start, is_primary=False)


def _valid_port(port: int | str) -> int | str:
    if isinstance(port, str) and not port.isdecimal():
        return port
    if not str(port).isdecimal() or int(port) > LAST:
        raise UsageError(f"a port is a name, or a number from 1 to {LAST}", value=port)
    return int(port)


def _find(cluster: ConnectedCluster, reference: Reference, namespace: str, argument: str) -> Object:
    """Returns an end of the connection. ``argument`` is the parameter for its namespace."""
    if not isinstance(reference, str | dict):
        raise UsageError(
            "an object is named as TYPE/NAME", value=reference, remedy="such as service/shop"
        )

    name = ObjectName.parse(cluster.client, reference, namespace)
    if not name.namespace:
        name = ObjectName.parse(cluster.client, reference, cluster.namespace)
    require_namespace(cluster.client, name.namespace)

    if not wait_at_most(name.find, timeout=RETRY_TIMEOUT):
        in_fixtures = replace(name, fixture_namespaces=tuple(cluster.fixture_namespaces))
        raise UsageError(
            f"namespace {name.namespace} has no such {name.kind}",
            value=name.name,
            allowed=map(name_of, name.resource.list(name.namespace)),
            remedy=in_fixtures.elsewhere()
            or f"apply it or wait for it first, or pass {argument}=…",
        )
    return name.get()


def _await_ready(cluster: ConnectedCluster, obj: Object, timeout: float) -> targets.ReadyPods:
    def has_ready_pods(current: Object) -> list[Object]:
        return list(filter(is_serving, pods_of(cluster.client, current)))

    def judge(current: Object | None) -> tuple[bool, str]:
        if current is None:
            return False, ABSENT

        pods = pods_of(cluster.client, current)
        state = f"none of its {len(pods)} pods is ready" if pods else "it has no pod"
        return any(map(is_serving, pods)), state

    deadline = clock.Deadline(timeout)
    name = ObjectName.parse(cluster.client, obj, "")
    goal = Goal("has a ready pod", judge)
    cluster._wait(name, goal, timeout)  # noqa: SLF001 - `wait` takes no description
    cluster.await_applied()  # the other replicas may be on other nodes, or have other labels

    current = cluster.get(obj)
    cluster._await_routing([current], deadline.left)  # noqa: SLF001 - not for tests

    namespace = Namespace.of(cluster.snapshot.namespace(obj["metadata"]["namespace"]))
    ready = targets.ReadyPods(current, namespace, sorted(has_ready_pods(current), key=name_of))
    if not ready.objects:
        raise Inconclusive(f"the pods of {ready} were ready only for a moment")
    return ready
