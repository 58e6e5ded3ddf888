"""Decides whether a test applies to the run and to a cluster, from what its check or its markers require."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.clusters.capabilities import remedy as capability_remedy
from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.plugin.item_state import Needs
    from pytest_k8sha.plugin.session import Session


_WRITES = {
    Impact.REHEARSE: "needs write access for dry runs, which change nothing",
    Impact.EXERCISE: "needs write access to create its own namespaces and pods",
    Impact.DISRUPT: "needs write access to inject faults, such as the loss of a pod or a node",
}
_OUTAGE_WARNING = ". Use a test cluster: in production, these faults can cause an outage"


def unfit_for(session: Session, needs: Needs) -> NotEvaluated | None:
    """Returns the reason why a test does not apply to this run. This is decided before any cluster is created."""
    if needs.clusters > len(session.names):
        problem = f"needs {needs.clusters} clusters, and the run has {len(session.names)}"
        remedy = "repeat --cluster, or add clusters to the fleet file"
        return MissingPrerequisite(ReasonCode.NEEDS_CLUSTERS, problem, remedy=remedy)

    limit = session.options.impact
    if not (needs.impact and limit and needs.impact > limit):
        return None

    if is_nightly(session):
        obstacle = "a nightly run only reads"
        remedy = f"run it with `k8sha run`, on a cluster with ceiling={needs.impact}"
    else:
        obstacle = f"this run is limited to {limit}"
        command = commands.command("k8sha run --impact {}", str(needs.impact))
        remedy = f"use `{command}`"
    return _above_limit(needs.impact, limit, obstacle, remedy)


def is_nightly(session: Session) -> bool:
    return bool(session.config.getoption("k8sha_nightly", default=False))


def copy_not_requested(
    session: Session, code: ReasonCode = ReasonCode.NOT_REQUESTED
) -> NotEvaluated:
    """Returns the reason for a check that needs a copy, in a run that starts none."""
    remedy = "run `k8sha whatif`, or add --k8sha-whatif"
    if is_nightly(session):
        remedy = "add --whatif to `k8sha nightly`"
    return MissingPrerequisite(code, "no rehearsal on a copy was requested", remedy=remedy)


def _above_limit(impact: Impact, limit: Impact, obstacle: str, remedy: str) -> NotEvaluated:
    """Returns the reason for a test that would change more than the run or the cluster allows."""
    if impact is Impact.DISRUPT:
        remedy += _OUTAGE_WARNING

    may_write = limit >= Impact.EXERCISE
    code = ReasonCode.NEEDS_DISRUPTION if may_write else ReasonCode.NEEDS_WRITE_ACCESS
    problem = f"{_WRITES[impact]} (impact {impact}), but {obstacle}"
    return MissingPrerequisite(code, problem, remedy=remedy)


def require_of_cluster(session: Session, name: str, needs: Needs) -> None:
    """Raises `NotEvaluated` if the cluster does not meet a test's requirements, and `Inconclusive` if that is
    unknown."""
    cluster = session.cluster(name)
    if needs.impact and needs.impact > cluster.ceiling:
        obstacle = f"the impact ceiling of {name} is {cluster.ceiling}"
        remedy = f"specify the cluster with ceiling={needs.impact}"
        if not cluster.state.made:
            remedy += " and its uid"
        raise _above_limit(needs.impact, cluster.ceiling, obstacle, remedy)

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
