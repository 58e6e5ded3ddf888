"""Decides whether a test applies to the run and to a cluster, from what its check or its markers require."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.capabilities import remedy as capability_remedy
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.plugin.item_state import Needs
    from pytest_k8sha.plugin.session import Session


def unfit_for(session: Session, needs: Needs) -> NotEvaluated | None:
    """Returns the reason why a test does not apply to this run. This is decided before any cluster is created."""
    if needs.clusters > len(session.names):
        problem = f"needs {needs.clusters} clusters, and {len(session.names)} are specified"
        return NotEvaluated(problem, remedy="add clusters to the fleet")

    limit = session.options.impact
    if not (needs.impact and limit and needs.impact > limit):
        return None

    if session.config.getoption("k8sha_nightly", default=False):
        problem = f"has the impact {needs.impact}, but a nightly run only reads"
        remedy = f"run it with `k8sha run`, on a cluster with ceiling={needs.impact}"
    else:
        problem = f"has the impact {needs.impact}, but this run is limited to {limit}"
        remedy = f"set the impact of the run to {needs.impact}"
    return NotEvaluated(problem, remedy=remedy)


def require_of_cluster(session: Session, name: str, needs: Needs) -> None:
    """Raises `NotEvaluated` if the cluster does not meet a test's requirements, and `Inconclusive` if that is
    unknown."""
    cluster = session.cluster(name)
    if needs.impact and needs.impact > cluster.ceiling:
        problem = (
            f"has the impact {needs.impact}, but the impact ceiling of {name} is {cluster.ceiling}"
        )
        remedy = f"specify the cluster with ceiling={needs.impact}"
        if not cluster.state.made:
            remedy += " and its uid"
        raise NotEvaluated(problem, remedy=remedy)

    if needs.requires:
        _require_capabilities(cluster, name, needs.requires)

    if needs.promises:
        unpromised = session.unpromised(name, needs.promises)
        if unpromised:
            raise NotEvaluated(f"cluster {name}: " + "; ".join(unpromised))


def _require_capabilities(cluster: Cluster, name: str, required: tuple[str, ...]) -> None:
    """Raises `NotEvaluated` if the cluster lacks a capability, and `Inconclusive` if that is unknown.

    A capability that is known to be missing comes first: the test then does not apply, whatever the others are.
    """
    capabilities = cluster.capabilities
    undecided = capabilities.undecided(required)
    decided = [requirement for requirement in required if requirement not in undecided]
    missing = capabilities.missing(decided)
    if missing:
        problem = f"cluster {name}: " + "; ".join(missing)
        error_type = capabilities.error_type(decided)
        raise error_type(problem, remedy=capability_remedy(required))

    if undecided:
        raise Inconclusive(f"cluster {name}: " + "; ".join(capabilities.missing(undecided)))
