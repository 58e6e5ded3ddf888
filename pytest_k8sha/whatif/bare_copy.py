"""Starts the copy on which scenarios run. It has no workload controllers, so it can be reset between them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import group_of, is_terminated, name_of, owner_of
from pytest_k8sha.clusters.providers.local import nodes
from pytest_k8sha.clusters.providers.local.commands import (
    APISERVER,
    CONTROLLER_MANAGER,
    KWOK,
    SCHEDULER,
)
from pytest_k8sha.clusters.providers.local.control import Control
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import control_plane, definitions
from pytest_k8sha.clusters.providers.twin.options import TwinOptions
from pytest_k8sha.clusters.providers.twin.policies import BINDINGS, POLICIES
from pytest_k8sha.clusters.providers.twin.provider import TwinProvider
from pytest_k8sha.clusters.providers.twin.resources import DEFINITIONS
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot, remedy_for
from pytest_k8sha.clusters.providers.twin.store import Store
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.whatif import stripped_objects
from pytest_k8sha.whatif.placement import Placement
from pytest_k8sha.whatif.pod_watch import TIMEOUT

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.clusters.providers.base import ClusterState, Faults
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.whatif.replicas import Source

_WORKLOADS = ("deployments.apps", "replicasets.apps", "statefulsets.apps")
_REQUIRED = (
    "namespaces",
    "persistentvolumes",
    "persistentvolumeclaims",
    *_WORKLOADS,
    "poddisruptionbudgets.policy",
)
_ADMISSION = ("namespaces", "limitranges", POLICIES, BINDINGS, *control_plane.ADMISSION_PLUGINS)
"""The API server caches them for admission."""
_SCHEDULING = (
    *_REQUIRED[1:],
    "replicationcontrollers",
    *(f"{plural}.storage.k8s.io" for plural in ("storageclasses", "csinodes", "csidrivers")),
)
_MUTATING = "mutatingadmissionpolicies.admissionregistration.k8s.io"
_ABSENT = (
    *(_MUTATING, "resourcequotas", "services", "deviceclasses.resource.k8s.io"),
    *("csistoragecapacities.storage.k8s.io", "volumeattachments.storage.k8s.io"),
)
"""Admission or the scheduler would read them in a used copy."""
_NO_EVENTS = "runtime-config=/v1/events=false,events.k8s.io/v1=false"
"""The scheduler would write an event for each pod."""


@dataclass
class UsedCopy:
    """A running twin that is no longer needed otherwise, and the objects that it has."""

    state: ClusterState
    snapshot: ClusterSnapshot


@contextmanager
def start(
    source: Source, journal: Journal, used: UsedCopy | None = None
) -> Iterator[tuple[Placement, Faults]]:
    """Takes over the control plane of ``used``, or else creates one. The controller manager, which only drains need, is
    left stopped. Raises `Inconclusive` if the snapshot lacks a resource that decides where pods go."""
    snapshot = source.snapshot
    unread = [resource for resource in _REQUIRED if resource in snapshot.unread]
    if unread:
        reason = snapshot.unread[unread[0]]
        raise Inconclusive(
            f"{', '.join(unread)} could not be read ({reason})", remedy=remedy_for(reason)
        )

    options = TwinOptions().local(snapshot, rehearsal=True)
    options = options.model_copy(update={"apiserver_args": (*options.apiserver_args, _NO_EVENTS)})
    create = partial(control_plane.start, version=snapshot.version, options=options, etcd_only=True)
    with nullcontext(used.state) if used else control_plane.temporary(journal, create) as state:
        etcd = control_plane.etcd(state)
        faults = (TwinProvider() if used else LocalProvider()).faults(state)
        client = nodes.connect(Path(state.kubeconfig), Path(state.place) / "config")
        placement = Placement(source, client, Store(etcd, batch=1))
        store = Store(etcd)
        with etcd.keep_alive(0, timeout=TIMEOUT):
            for component in (CONTROLLER_MANAGER, SCHEDULER, KWOK):
                faults.kill(component)

            order = partial(
                Control(Path(state.place)).order, component=CONTROLLER_MANAGER, member=0
            )
            order("flag", name="controllers", value="disruption,serviceaccount")
            objects = _for_admission(snapshot)
            if used and not used.snapshot[_MUTATING] and objects == _for_admission(used.snapshot):
                objects = {}
            elif used:
                faults.kill(APISERVER)
                used.snapshot = replace(snapshot, objects={**snapshot.objects, _MUTATING: []})

            objects |= {
                name: [] if name in _ABSENT else snapshot[name] for name in (*_ABSENT, *_SCHEDULING)
            }
            objects["nodes"] = list(map(stripped_objects.node, snapshot["nodes"]))
            if not any(
                group_of(policy["spec"].get("paramKind") or {}) == "apps"
                for policy in snapshot[POLICIES]
            ):
                objects |= {
                    name: list(map(stripped_objects.workload, snapshot[name]))
                    for name in _WORKLOADS
                }

            for resource, items in objects.items():
                store.replace(resource, items)

            store.replace(
                "pods", chain(placement.original_pods(source.replicas), _finished_pods(source))
            )
            control_plane.start_api_server(state, client)
            for kind in client.discovery.preferred if used else ():
                # A consistent read waits for the watch cache.
                if kind.qualified in {*objects, "pods"}:
                    client.get(kind.path(), limit=1)

            faults.start(SCHEDULER)
            placement.open()
            with closing(placement):
                yield placement, faults


def _finished_pods(source: Source) -> Iterator[Object]:
    """A budget without an integer ``minAvailable`` needs the scale of their owners too. The scheduler ignores them."""
    for number, pod in enumerate(filter(is_terminated, source.snapshot["pods"])):
        if any(
            not isinstance(b["spec"].get("minAvailable"), int)
            for b in source.inventory.budgets_of_pod(pod)
        ):
            yield stripped_objects.pod(pod, f"k8sha-finished-{number}") | {
                "status": {"phase": pod["status"]["phase"]}
            }


def _for_admission(snapshot: ClusterSnapshot) -> dict[str, list[Object]]:
    """Includes the custom resources that own pods, which budgets count, and the parameters of policies."""
    snapshot = definitions.with_schemas(snapshot, ())
    references = [
        owner_of(obj) for resource in ("pods", "replicasets.apps") for obj in snapshot[resource]
    ]
    references += [policy["spec"].get("paramKind") or {} for policy in snapshot[POLICIES]]
    kinds = {(group_of(reference), reference.get("kind")) for reference in references}
    crds = [
        crd
        for crd in snapshot[DEFINITIONS]
        if (crd["spec"]["group"], crd["spec"]["names"]["kind"]) in kinds
    ]
    return {
        DEFINITIONS: crds,
        **{resource: snapshot[resource] for resource in (*_ADMISSION, *map(name_of, crds))},
    }
