"""The parts of a cluster that a plan can make fail, and the experiment for each."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.cleanup.undo_names import ACTION
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.network import http_request
from pytest_k8sha.experiments.failover.mechanisms.commands import perform
from pytest_k8sha.experiments.faults.engine import Observation
from pytest_k8sha.experiments.faults.engines.cluster import ClusterEngine, PlannedFault
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.spec import COMPONENTS, experiment_spec

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.plan import Loss

TIMEOUT = 30.0
"""Timeout in seconds for an action of the plan."""

_PROBE_TIMEOUT = 1.0


@dataclass(frozen=True)
class ClusterPart:
    """A part of a cluster that can fail: control-plane ``components``, and the ``fault`` that the plan defines."""

    name: str
    title: str
    components: tuple[str, ...] = ()
    fault: str = ""


CLUSTER = ClusterPart("cluster", "the loss of the whole cluster", COMPONENTS, "workload")
SERVERS = ClusterPart("servers", "the loss of its API servers", ("kube-apiserver",))
WORKLOAD = ClusterPart("workload", "the loss of the service in it", fault="workload")
PATH = ClusterPart("path", "the loss of the network to it", fault="path")
ANSWERS = ClusterPart("answers", "the loss of the way back from it", fault="answers")
PARTS = {part.name: part for part in (CLUSTER, SERVERS, WORKLOAD, PATH, ANSWERS)}


def experiment(
    cluster: ConnectedCluster,
    part: ClusterPart,
    planned: Mapping[str, PlannedFault],
    *,
    hold: float = 0.0,
) -> Experiment:
    """Returns the experiment that makes a part of a cluster fail, with the ``planned`` faults."""
    spec = experiment_spec(
        f"lose-{part.name}",
        "kill",
        cluster={"components": part.components, "title": part.title},
        blastRadius="100%",
        accept=["outage", "foreign"],  # the plan is the consent
        hold=text_of(hold),
    )
    return Experiment(cluster, spec, ClusterEngine(cluster, planned))


def planned_faults(
    member: str, part: ClusterPart, loss: Loss | None, folder: Path
) -> dict[str, PlannedFault]:
    """Returns what a plan in ``folder`` does to lose a part of a member. ``loss`` is its entry for `ClusterPart.fault`.

    Raises `NotEvaluated` if the part needs that entry, and the plan has none.
    """
    if not part.fault:
        return {}
    if loss is None:
        raise NotEvaluated(
            f"the plan does not define the {part.fault} fault for {member}",
            remedy=f"members.{member}.{part.fault}: {{lose: …, restore: …, shows: …}}",
        )

    is_reachable = partial(_responds, f"{part.fault} of {member}", loss.shows)
    return {part.fault: by_commands(loss.lose, loss.restore, folder, is_reachable)}


def by_commands(
    lose: Sequence[str],
    restore: Sequence[str],
    folder: Path,
    is_reachable: Callable[[], Observation],
) -> PlannedFault:
    """Returns the fault that two actions of a plan inject and undo. Programs run in ``folder``."""
    return PlannedFault(
        lose=partial(perform, lose, timeout=TIMEOUT, folder=folder),
        restore=partial(perform, restore, timeout=TIMEOUT, folder=folder),
        undo_spec={"of": ACTION, "action": list(restore), "folder": str(folder)},
        is_reachable=is_reachable,
    )


def _responds(subject: str, url: str) -> Observation:
    try:
        responds = http_request.ask("GET", url, timeout=_PROBE_TIMEOUT).status == 200
    except OSError:
        responds = False
    return Observation(responds, f"{subject} {'is' if responds else 'is not'} reachable")
