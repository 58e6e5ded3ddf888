"""`Cluster.partitioned`, `Cluster.delayed` and `Cluster.packets_lost`: turns their arguments into an experiment."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.api.running_test import never_skipped
from pytest_k8sha.clusters.cluster import ConnectedCluster
from pytest_k8sha.clusters.faults import InjectedFault
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of
from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.faults.blocks import failover
from pytest_k8sha.experiments.faults.blocks.members import validate
from pytest_k8sha.experiments.faults.blocks.pods import await_workload, spec_of
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.namespaces import with_fields
from pytest_k8sha.experiments.faults.network.engine import NetworkEngine
from pytest_k8sha.experiments.faults.network.other_side import OtherSide
from pytest_k8sha.experiments.faults.preflight import workload_key
from pytest_k8sha.experiments.faults.selection import Nodes, Pods
from pytest_k8sha.models.nodes.node_roles import is_control_plane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.verbs.references import Reference
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.blocks.members import Members, WorkloadMembers
    from pytest_k8sha.experiments.faults.spec import ExperimentSpec

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

type Peer = Reference | ConnectedCluster | list[Reference]

API_SERVER = "apiserver"
_OPPOSITE = {"both": "both", "ingress": "egress", "egress": "ingress"}


@dataclass
class _Sides:
    """The ``fields`` of a spec that select both sides, the ``names`` of its targets, and both sides in words."""

    fields: dict[str, Any]
    names: list[str]
    subject: str
    other: str
    workload: WorkloadMembers | None = None
    may_elect: bool = True
    """Whether both sides can have members of one group, which may elect another leader."""


@contextmanager
def injected(
    cluster: ConnectedCluster,
    verb: str,
    workload_of: Callable[[Reference], WorkloadMembers],
    reference: Reference | ConnectedCluster | None,
    members: Members | None,
    peer: Peer | None,
    **fields: Any,
) -> Iterator[list[str]]:
    """Keeps the fault of the method ``verb`` in effect during the block. ``fields`` are those of an experiment file."""
    spec = spec_of(verb, **fields)
    validate(members)
    kind = _kind(reference)
    peers = peer if isinstance(peer, list) else [peer] if peer else []
    if any(_kind(each) != kind for each in peers) or (members and kind != "workload"):
        raise UsageError(
            f"`{verb}` needs two sides of the same kind, and only a workload has members",
            allowed=["two workloads", "two zones", "two clusters"],
            remedy=f"for two clusters, write east.{verb}(east, …, peer=west)",
        )

    with never_skipped(verb):
        if kind == "workload":
            sides = _between_pods(spec, workload_of, reference, members, peers)
        elif kind == "zone":
            sides = _between_zones(spec, cluster, str(reference), peers)
        else:
            sides = _between_clusters(cluster, reference, peers)

        others = {each.name: each for each in peers if isinstance(each, ConnectedCluster)}
        engine = NetworkEngine(cluster, others)
        experiment = Experiment(cluster, with_fields(spec, sides.fields), engine)
        until_failover: AbstractContextManager[None] = nullcontext()
        if spec.spec.action == "partition" and sides.may_elect:
            until_failover = failover.awaited(sides.workload, members, sides.names)

        with experiment.announced(_title(spec, sides)), until_failover:
            for other in others.values():  # the fault also counts for what is measured there
                other.injected_faults.append(InjectedFault())
            yield sides.names

        if sides.workload:
            await_workload(sides.workload)


def _kind(reference: object) -> str:
    if reference is None or isinstance(reference, ConnectedCluster):
        return "cluster"
    return "zone" if isinstance(reference, str) and reference.startswith("zone/") else "workload"


def _between_pods(
    spec: ExperimentSpec,
    workload_of: Callable[[Reference], WorkloadMembers],
    reference: Any,
    members: Members | None,
    peers: list[Any],
) -> _Sides:
    workload = workload_of(reference)
    others = [workload_of(peer) for peer in peers if peer != API_SERVER]
    is_among_members = not peers or any(str(other) == str(workload) for other in others)
    default = 1 if spec.spec.action == "partition" and is_among_members else "all"
    targets = workload.select(members or default)
    names = list(map(name_of, targets))

    uids = {pod["metadata"]["uid"] for pod in targets}
    matching = [pod for other in (others if peers else [workload]) for pod in other.pods()]
    pods = [pod for pod in matching if pod["metadata"]["uid"] not in uids]
    if others and not pods:
        raise UsageError("`peer` has no running pod besides the targets", value=listed(names))

    fields: dict[str, Any] = {"pods": _selection(targets)}
    words = [f"pods {listed(list(map(name_of, pods)))}"] if pods else []
    if API_SERVER in peers:
        words.append("the API server")
    if words:
        other_side = {"pods": _selection(pods) if pods else None, "apiServer": API_SERVER in peers}
        fields["other_side"] = OtherSide.model_validate(other_side)

    # A side can also be a single pod, or the custom resource of the other side's workload.
    shares_workload = not set(map(workload_key, targets)).isdisjoint(map(workload_key, pods))
    subject = f"{'pod' if len(names) == 1 else 'pods'} {listed(names)}"
    return _Sides(
        fields,
        names,
        subject,
        " and ".join(words) or "the other members",
        workload,
        is_among_members or shares_workload or API_SERVER in peers,
    )


def _selection(pods: list[Object]) -> Pods:
    namespaces = {pod["metadata"]["namespace"] for pod in pods}
    names = [f"{pod['metadata']['namespace']}/{name_of(pod)}" for pod in pods]
    return Pods.model_validate({"namespaces": sorted(namespaces), "names": names})


def _between_zones(
    spec: ExperimentSpec, cluster: ConnectedCluster, zone: str, peers: list[Any]
) -> _Sides:
    nodes = cluster.resource("v1", "Node").list()
    zones = {name_of(node): f"zone/{labels_of(node).get(ZONE, '')}" for node in nodes}
    existing = set(zones.values()) - {"zone/"}
    for name in (zone, *peers):
        if name not in existing:
            raise UsageError(
                f"cluster {cluster.name} has no such zone", value=name, allowed=existing
            )

    other_zones = set(peers or zones.values()) - {zone}
    names = [name for name in zones if zones[name] == zone]
    near, far = names, [name for name in zones if zones[name] in other_zones]
    if not far:
        raise UsageError("the other side has no node", value=zone, allowed=existing - {zone})

    # The rules of a partition cannot be on the control plane, and have the same effect on the other side.
    direction: str = spec.spec.direction
    if any(is_control_plane(node) for node in nodes if name_of(node) in near):
        near, far, direction = far, near, _OPPOSITE[direction]

    other_side = OtherSide.model_validate({"nodes": {"names": far}})
    targets = Nodes.model_validate({"names": near})
    fields = {"pods": None, "nodes": targets, "other_side": other_side, "direction": direction}
    return _Sides(fields, names, zone, listed(peers) if peers else "the other zones")


def _between_clusters(cluster: ConnectedCluster, reference: Any, peers: list[Any]) -> _Sides:
    if len(peers) != 1 or (reference is not None and reference.name != cluster.name):
        raise UsageError(
            f"name a workload or a zone, or else cluster {cluster.name} and one other cluster as `peer`"
        )

    other_side = OtherSide.model_validate({"cluster": peers[0].name})
    fields = {"pods": None, "nodes": Nodes.model_validate({}), "other_side": other_side}
    names = list(map(name_of, cluster.resource("v1", "Node").list()))
    return _Sides(fields, names, f"cluster {cluster.name}", f"cluster {peers[0].name}")


def _title(order: ExperimentSpec, sides: _Sides) -> str:
    spec = order.spec
    path = {
        "both": f"between {sides.subject} and {sides.other}",
        "ingress": f"from {sides.other} to {sides.subject}",
        "egress": f"from {sides.subject} to {sides.other}",
    }[spec.direction]
    if "other_side" not in sides.fields and len(sides.names) > 1:
        path = f"between {sides.subject}"

    if spec.action == "delay":
        return f"packets {path} are delayed by {text_of(spec.latency or 0.0)}"
    share = f"{spec.loss:g}% of the" if spec.loss else "all"
    return f"{share} packets {path} are dropped"
