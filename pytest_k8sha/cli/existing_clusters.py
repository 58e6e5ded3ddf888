"""Opens clusters that exist already: those that `k8sha up` keeps, and the contexts of a kubeconfig."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.base import ClusterState, Progress, Request
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.core import clock, commands, temporary
from pytest_k8sha.core.durations import HOUR
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Impact, Run, nonce
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.settings import Settings

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.spec import ClusterSpec


def provisioner(progress: Progress = lambda _: None) -> ClusterProvisioner:
    return ClusterProvisioner(Settings.from_environment(), Registry(), progress)


@contextmanager
def opened(
    states: Mapping[str, ClusterState], ceiling: Impact = Impact.OBSERVE
) -> Iterator[dict[str, Cluster]]:
    """Opens the clusters read-only, unless ``ceiling`` allows more."""
    from pytest_k8sha.api.cluster import Cluster

    registry = Registry()
    run = Run(nonce("command"), "k8sha-command", int(clock.epoch()) + HOUR)
    with temporary.folder() as private:
        yield {
            name: Cluster(
                state, registry.get(state.provider), run=run, private=private, ceiling=ceiling
            )
            for name, state in states.items()
        }


@contextmanager
def find(name: str, order: ClusterSpec) -> Iterator[Cluster | None]:
    """Opens the cluster of a spec read-only. Yields None if it does not exist yet.

    Raises `K8shaError` if its provider cannot find it.
    """
    with temporary.folder() as private:
        if order.provider == "context":
            states = {name: _attach(name, order, private)}
        else:
            states = {key: state for key, state in provisioner().kept().items() if key == name}

        with opened(states) as clusters:
            yield clusters.get(name)


@contextmanager
def require(name: str, order: ClusterSpec) -> Iterator[Cluster]:
    """Like `find`, but raises `UsageError` if the cluster does not exist."""
    with find(name, order) as cluster:
        if cluster is None:
            remedy = commands.command("k8sha up --cluster {}=…", name)
            raise UsageError("this cluster does not exist", value=name, remedy=remedy)
        yield cluster


def _attach(name: str, order: ClusterSpec, private: Path) -> ClusterState:
    registry = Registry()
    folder = private / name
    folder.mkdir(mode=0o700)
    journal = Journal(private / f"{name}.jsonl", run="look", label="look")
    keys = order.provider_options(registry)
    request = Request(name, order.argument, keys, folder, journal, lambda _: None, None)
    state = registry.get(order.provider).create(request)
    journal.close(clean=True)
    return state
