"""Starts the copy on which scenarios run. It has no workload controllers, so it can be reset between them."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube.etcd import Etcd, EtcdAccess
from pytest_k8sha.clusters.kube.objects import group_of, is_terminated, name_of, owner_of
from pytest_k8sha.clusters.providers.local import nodes
from pytest_k8sha.clusters.providers.local.commands import APISERVER, CONTROLLER_MANAGER, SCHEDULER
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import control_plane
from pytest_k8sha.clusters.providers.twin.policies import BINDINGS, POLICIES
from pytest_k8sha.clusters.providers.twin.resources import DEFINITIONS
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot, remedy_for
from pytest_k8sha.clusters.providers.twin.store import Store
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.whatif import stripped_objects
from pytest_k8sha.whatif.placement import Placement
from pytest_k8sha.whatif.pod_watch import TIMEOUT

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.resources import Object
    from pytest_k8sha.clusters.providers.base import Faults
    from pytest_k8sha.core.safety.journal import Journal
    from pytest_k8sha.whatif.replicas import Source

_REQUIRED = (
    "namespaces",
    "persistentvolumes",
    "persistentvolumeclaims",
    "deployments.apps",
    "replicasets.apps",
    "statefulsets.apps",
    "poddisruptionbudgets.policy",
)
_OPTIONAL = (
    POLICIES,
    BINDINGS,
    "limitranges",
    "replicationcontrollers",
    *(f"{plural}.storage.k8s.io" for plural in ("storageclasses", "csinodes", "csidrivers")),
)
_SOCKET = "etcd:1"
"""etcd listens on this socket in its private working folder, because writes cost much more CPU on its TLS port."""


class _LiveStore(Store):
    """Writes one object at a time. The objects of a transaction share a resourceVersion, so a watch that reconnects in
    the middle of them would miss the rest."""

    def _send(self, operations: Iterable[dict[str, Any]]) -> None:
        for operation in operations:
            super()._send([operation])


@contextmanager
def start(source: Source, journal: Journal) -> Iterator[tuple[Placement, Faults]]:
    """The controller manager, which only drains need, is left stopped. Raises `Inconclusive` if the snapshot lacks a
    resource that decides where pods go."""
    snapshot, provider = source.snapshot, LocalProvider()
    if unread := [resource for resource in _REQUIRED if resource in snapshot.unread]:
        reason = snapshot.unread[unread[0]]
        raise Inconclusive(f"{', '.join(unread)} could not be read ({reason})", remedy=remedy_for(reason))
    disabled = [plugin for resource, plugin in control_plane.ADMISSION_PLUGINS.items() if resource in snapshot.unread]
    options = LocalOptions.model_validate(
        {
            "nodes": 0,
            "audit": "none",
            "leader_elect": False,
            "admission_off": ("ResourceQuota", *disabled),
            "etcd_args": (f"listen-client-urls=unix://{_SOCKET}", f"advertise-client-urls=unix://{_SOCKET}"),
            "apiserver_args": (
                "enable-priority-and-fairness=false",
                "max-mutating-requests-inflight=0",
                f"etcd-servers=unix://{_SOCKET}",
                *(f"etcd-{name}=" for name in ("cafile", "certfile", "keyfile")),
            ),
            "controller_manager_args": ("controllers=disruption,serviceaccount",),
        }
    )
    with control_plane.temporary(journal, lambda r: control_plane.start(r, snapshot.version, options)) as state:
        etcd = Etcd(EtcdAccess((f"unix://{state.place}/logs/{_SOCKET}",)), Impact.DISRUPT)
        faults = provider.faults(state)
        client = nodes.connect(Path(state.kubeconfig), Path(state.place) / "config")
        placement, store = Placement(source, client, _LiveStore(etcd)), Store(etcd)
        with etcd.keep_alive(0, timeout=TIMEOUT):
            for component in (CONTROLLER_MANAGER, SCHEDULER, APISERVER):
                faults.kill(component)
            _load(store, snapshot)
            store.put("pods", placement.original_pods(source.replicas))
            store.put("pods", _finished_pods(source))
            faults.start(APISERVER)
            eventually(lambda: client.get("/readyz"), what="the copy is ready", timeout=TIMEOUT, interval=0.02)
            faults.start(SCHEDULER)
            placement.open()
            with closing(placement):
                yield placement, faults


def _finished_pods(source: Source) -> Iterator[Object]:
    """A budget without an integer ``minAvailable`` needs the scale of their owners too. The scheduler ignores them."""
    for number, pod in enumerate(filter(is_terminated, source.snapshot["pods"])):
        if any(not isinstance(b["spec"].get("minAvailable"), int) for b in source.inventory.budgets_of_pod(pod)):
            yield stripped_objects.pod(pod, f"k8sha-finished-{number}") | {"status": {"phase": pod["status"]["phase"]}}


def _load(store: Store, snapshot: ClusterSnapshot) -> None:
    """Of the custom resources, it loads the owners of pods, which budgets count, and the parameters of policies."""
    references = [owner_of(obj) for resource in ("pods", "replicasets.apps") for obj in snapshot[resource]]
    references += [policy["spec"].get("paramKind") or {} for policy in snapshot[POLICIES]]
    kinds = {(group_of(reference), reference.get("kind")) for reference in references}
    crds = [crd for crd in snapshot[DEFINITIONS] if (crd["spec"]["group"], crd["spec"]["names"]["kind"]) in kinds]
    store.put(DEFINITIONS, crds)
    for resource in (*_REQUIRED, *control_plane.ADMISSION_PLUGINS, *_OPTIONAL, *map(name_of, crds)):
        store.put(resource, snapshot[resource])
    store.put("nodes", map(stripped_objects.node, snapshot["nodes"]))
