"""`Cluster.break_calls` and `Cluster.observe_calls`, and the proxy that they share with a search."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.api.running_test import RunningTest, never_skipped
from pytest_k8sha.core.model import Impact
from pytest_k8sha.experiments.calls.engine import experiment_of, require_effect
from pytest_k8sha.experiments.calls.fault import CallFault
from pytest_k8sha.experiments.calls.proxy import Proxy

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


def proxy_of(
    test: RunningTest, cluster: ConnectedCluster, verb: str, namespaces: Iterable[str]
) -> Proxy:
    """Returns the test's proxy. It runs until the test ends, because open connections end with it."""
    test.permit(cluster, verb, Impact.DISRUPT)
    cluster.require_real_pods(verb)
    if cluster.name not in test.proxies:
        test.proxies[cluster.name] = Proxy(cluster)
        test.require_request().addfinalizer(lambda: test.proxies.pop(cluster.name).stop())

    proxy = test.proxies[cluster.name]
    proxy.add_namespaces([*filter(None, namespaces), *test.ready_namespaces(cluster)])
    return proxy


@contextmanager
def broken(
    test: RunningTest, cluster: ConnectedCluster, lines: tuple[str, ...], namespace: str
) -> Iterator[None]:
    """Injects faults into calls during the block, and requires an effect."""
    faults = list(map(CallFault.parse, lines))
    proxy = proxy_of(test, cluster, "break_calls", [namespace])
    since = len(proxy.calls())
    experiment = experiment_of(cluster, proxy, faults)
    with never_skipped("break_calls"), experiment.announced(" and ".join(lines), is_block=False):
        yield

    require_effect(faults, proxy.calls(since))


@contextmanager
def observed(test: RunningTest, cluster: ConnectedCluster, namespace: str) -> Iterator[set[str]]:
    """Yields a set, which has the dependencies of the test's workloads when the block has ended."""
    proxy = proxy_of(test, cluster, "observe_calls", [namespace])
    names = set[str]()
    since = len(proxy.calls())
    proxy.open = set()
    with never_skipped("observe_calls"), proxy.observing():
        yield names

    dependencies = proxy.open | {call.dependency for call in proxy.calls(since)}
    names.update(map(str, dependencies))
    edges = [proxy.edge(dependency, test.nodeid) for dependency in sorted(dependencies)]
    test.record_edges(cluster, edges, proxy.application.namespaces)
