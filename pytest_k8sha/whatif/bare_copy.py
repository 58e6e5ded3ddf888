"""Starts the copy on which scenarios run. It has no workload controllers, so it can be reset between them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.local import nodes
from pytest_k8sha.clusters.providers.local.commands import (
    APISERVER,
    CONTROLLER_MANAGER,
    KWOK,
    SCHEDULER,
)
from pytest_k8sha.clusters.providers.local.control import Control
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import changeable, control_plane, definitions, loader
from pytest_k8sha.clusters.providers.twin.options import TwinOptions
from pytest_k8sha.clusters.providers.twin.policies import BINDINGS, POLICIES
from pytest_k8sha.clusters.providers.twin.provider import TwinProvider
from pytest_k8sha.clusters.providers.twin.resources import DEFINITIONS, RBAC
from pytest_k8sha.clusters.providers.twin.store import Store
from pytest_k8sha.core.kubernetes.disruption_budgets import needs_scale
from pytest_k8sha.core.kubernetes.objects import group_of, name_of
from pytest_k8sha.core.kubernetes.owners import owner_of
from pytest_k8sha.core.kubernetes.pod_status import is_terminated
from pytest_k8sha.whatif import stripped_objects, unread_resources
from pytest_k8sha.whatif.placement import Placement
from pytest_k8sha.whatif.pod_watch import TIMEOUT

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.providers.base import ClusterState, Faults
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.whatif.replicas import Source

_WORKLOADS = ("deployments.apps", "replicasets.apps", "statefulsets.apps")
_REQUIRED = ("namespaces", *_WORKLOADS)
"""A scenario is inconclusive if one of these resources could not be read."""
_ADMISSION = ("namespaces", "limitranges", POLICIES, BINDINGS, *control_plane.ADMISSION_PLUGINS)
"""The resources that the API server caches for admission."""
_SCHEDULING = (
    *unread_resources.VOLUMES,
    *_WORKLOADS,
    unread_resources.BUDGETS,
    "replicationcontrollers",
    *(f"{plural}.storage.k8s.io" for plural in ("storageclasses", "csinodes", "csidrivers")),
)
_MUTATING = "mutatingadmissionpolicies.admissionregistration.k8s.io"
_ABSENT = (
    *(_MUTATING, "resourcequotas", "services", "deviceclasses.resource.k8s.io"),
    "csistoragecapacities.storage.k8s.io",
    "volumeattachments.storage.k8s.io",
)
"""The resources that are emptied, because admission or the scheduler would read those left in a used copy."""
REPLACED = (*_ABSENT, *_SCHEDULING, "nodes", "pods")
"""The resources whose objects `start` replaces in every used copy."""
_NO_EVENTS = "runtime-config=/v1/events=false,events.k8s.io/v1=false"
"""The API server flag that turns events off. The scheduler would write one for each pod."""
_SCHEDULER_ROLE = "system:kube-scheduler"


@dataclass
class UsedCopy:
    """A running copy that is no longer needed otherwise, and the objects that it has."""

    state: ClusterState
    snapshot: ClusterSnapshot


@contextmanager
def start(
    source: Source, journal: Journal, used: UsedCopy | None = None
) -> Iterator[tuple[Placement, Faults]]:
    """Starts a copy of the source, on the control plane of ``used`` or else on a new one.

    The controller manager, which only drains need, is left stopped. Raises `Inconclusive` if the snapshot lacks a
    resource that decides where pods go.
    """
    snapshot = source.snapshot
    unread_resources.require(snapshot, _REQUIRED)

    options = TwinOptions().local(snapshot, rehearsal=True)
    options = options.model_copy(update={"apiserver_args": (*options.apiserver_args, _NO_EVENTS)})
    create = partial(control_plane.start, version=snapshot.version, options=options, etcd_only=True)
    running = nullcontext(used.state) if used else control_plane.temporary(journal, create)
    with running as state:
        etcd = control_plane.etcd(state)
        provider = LocalProvider() if state.provider == LocalProvider.name else TwinProvider()
        faults = provider.faults(state)
        client = nodes.connect(Path(state.kubeconfig), Path(state.place) / "config")
        placement = Placement(source, client, Store(etcd, batch=1), state)
        store = Store(etcd)
        with etcd.keep_alive(0, timeout=TIMEOUT):
            for component in (CONTROLLER_MANAGER, SCHEDULER, KWOK):
                faults.kill(component)

            # Drains need the disruption controller. No controller that replaces pods may run.
            flags = {"controllers": "disruption,serviceaccount"}
            control = Control(Path(state.place))
            control.order("restart", component=CONTROLLER_MANAGER, member=0, flags=flags)

            # A running API server stays only if what it has cached for admission is still right.
            objects = _for_admission(snapshot)
            if used and not used.snapshot[_MUTATING] and objects == _for_admission(used.snapshot):
                objects = {}
            elif used:
                faults.kill(APISERVER)
                used.snapshot = replace(snapshot, objects={**snapshot.objects, _MUTATING: []})

            objects |= _for_scheduling(snapshot)
            for resource, items in objects.items():
                store.replace(resource, items)

            pods = chain(placement.original_pods(source.replicas), _finished_pods(source))
            store.replace("pods", pods)

            if not used:  # a used copy has them; the dry runs of the isolation checks need them
                loader.write(state, snapshot, RBAC, run=False)

            control_plane.start_api_server(state, client)
            if used:
                _refuse_scheduler_events(client)
                await_watch_caches(client, {*objects, "pods"})

            faults.start(SCHEDULER)
            placement.open()
            with closing(placement):
                yield placement, faults


def without_absent(snapshot: ClusterSnapshot) -> ClusterSnapshot:
    """Returns the snapshot without the resources that a copy for scenarios must not have."""
    emptied: dict[str, list[Object]] = {resource: [] for resource in _ABSENT}
    return replace(snapshot, objects=snapshot.objects | emptied)


def _for_scheduling(snapshot: ClusterSnapshot) -> dict[str, list[Object]]:
    """Returns what the scheduler and the disruption controller read, except for the pods."""
    objects: dict[str, list[Object]] = {resource: [] for resource in _ABSENT}
    objects |= {resource: snapshot[resource] for resource in _SCHEDULING}
    objects["nodes"] = [stripped_objects.node(node) for node in snapshot["nodes"]]
    budgets = "poddisruptionbudgets.policy"
    objects[budgets] = [changeable.without_managers(budget) for budget in snapshot[budgets]]

    # An admission policy that has a workload as its parameter may read any field of it.
    parameter_kinds = [policy["spec"].get("paramKind") or {} for policy in snapshot[POLICIES]]
    if not any(group_of(kind) == "apps" for kind in parameter_kinds):
        for resource in _WORKLOADS:
            objects[resource] = [stripped_objects.workload(obj) for obj in snapshot[resource]]
    return objects


def _refuse_scheduler_events(client: Client) -> None:
    """Does for a used copy what `_NO_EVENTS` does for a new one. Its API server serves events, as changes need them."""
    roles = client.resource("rbac.authorization.k8s.io/v1", "ClusterRole")
    rules = roles.get(_SCHEDULER_ROLE)["rules"]
    other_rules = [rule for rule in rules if rule.get("resources") != ["events"]]
    roles.patch(_SCHEDULER_ROLE, {"rules": other_rules})


def await_watch_caches(client: Client, resources: set[str]) -> None:
    """Waits until the API server has seen what was written to etcd. A consistent read waits for the watch cache."""
    for kind in client.discovery.preferred:
        if kind.qualified in resources:
            client.get(kind.path(), limit=1)


def _finished_pods(source: Source) -> Iterator[Object]:
    """Yields the terminated pods that matter to a budget. The scheduler ignores them.

    A budget with ``maxUnavailable`` or a percentage needs the scale of the owners of all its pods.
    """
    for number, pod in enumerate(filter(is_terminated, source.snapshot["pods"])):
        if any(map(needs_scale, source.inventory.budgets_of_pod(pod))):
            stripped = stripped_objects.pod(pod, f"k8sha-finished-{number}")
            yield stripped | {"status": {"phase": pod["status"]["phase"]}}


def _for_admission(snapshot: ClusterSnapshot) -> dict[str, list[Object]]:
    """Returns what admission reads, with the parameters of policies and the custom resources that own pods."""
    snapshot = definitions.with_schemas(snapshot, ())
    references = [owner_of(obj) for obj in (*snapshot["pods"], *snapshot["replicasets.apps"])]
    references += [policy["spec"].get("paramKind") or {} for policy in snapshot[POLICIES]]
    kinds = {(group_of(reference), reference.get("kind")) for reference in references}

    crds = []
    for crd in snapshot[DEFINITIONS]:
        if (crd["spec"]["group"], crd["spec"]["names"]["kind"]) in kinds:
            crds.append(crd)

    objects = {DEFINITIONS: crds}
    for resource in (*_ADMISSION, *map(name_of, crds)):
        objects[resource] = snapshot[resource]
    return objects
