"""Finds and opens the clusters for which another one may be the standby."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.base import Request
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.model import Impact
from pytest_k8sha.whatif.checks.rehearsed_standby import Primaries

if TYPE_CHECKING:
    from pytest_k8sha.plugin.session import Session

_LARGEST_NIGHTLY_FLEET = 5
"""The processes of a nightly run share no lists, so in a larger fleet they do not read every other cluster."""


def primaries_of(session: Session, standby: str) -> Primaries:
    """Returns the declared primary, or else the other clusters. Raises `NotEvaluated` if there is none."""
    open_cluster = partial(_open, session)
    if standby in session.primaries:
        return Primaries([session.primaries[standby]], is_declared=True, open=open_cluster)

    names = list(session.whole_fleet.clusters)
    if len(names) > _LARGEST_NIGHTLY_FLEET:
        names = session.names

    others = [name for name in names if name != standby and name not in session.primaries]
    if not others:
        raise NotEvaluated(
            f"{standby} is not declared as the standby of another cluster",
            remedy="if it is one, check both clusters, with --standby or the key standby_for",
        )
    return Primaries(others, is_declared=False, open=open_cluster)


def _open(session: Session, name: str) -> Cluster:
    if name in session.names:
        return session.cluster(name)

    # Another process of the nightly run checks this cluster.
    spec = session.whole_fleet.clusters[name]
    if spec.provider != "context":
        remedy = "compare the clusters with `k8sha check`"
        raise Inconclusive("a nightly run reads a primary only through a context", remedy=remedy)

    folder = session.folder
    provider = session.registry.get(spec.provider)
    options = spec.provider_options(session.registry)
    request = Request(
        name, spec.argument, options, folder.place(name), folder.journal, session.progress, None
    )
    state = provider.create(request)
    return Cluster(state, provider, run=folder.run, private=folder.private, ceiling=Impact.OBSERVE)
