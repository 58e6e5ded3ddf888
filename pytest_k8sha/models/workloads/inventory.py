"""Reads the workloads of a cluster into an `Inventory`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, MutableMapping
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, NoReturn, cast

from pytest_k8sha.core.errors import ApiError, UsageError, WaitTimeout
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.autoscalers import scale_target
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.node_status import is_schedulable
from pytest_k8sha.core.kubernetes.objects import Object, labels_of, value_at
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.workloads import owners, starting
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.models.workloads.namespaces import has_own_name, is_managed
from pytest_k8sha.models.workloads.workload import KINDS as KINDS

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.verdicts.judge import Judge

SYSTEM = frozenset({"kube-system", "kube-public", "kube-node-lease", "local-path-storage"})
"""The cluster's own namespaces, whose workloads the distribution is responsible for. The namespaces of add-ons are
checked (`pytest_k8sha.models.workloads.namespaces` lists them)."""

SETTLE = 20.0
"""The maximum number of seconds to wait for new workloads, and for those that recover from a fault."""


def read(cluster: ConnectedCluster, namespaces: Collection[str] = ()) -> Inventory:
    """Reads the workloads of the given namespaces, or of all but the system's, from the cluster's snapshot.

    Skips k8sha's own namespaces. Raises `UsageError` for a given namespace that does not exist.
    """
    chosen = frozenset(namespaces)
    return cluster.snapshot.derived(
        (Inventory, chosen), partial(_read, cluster, chosen), large=True
    )


def _read(cluster: ConnectedCluster, chosen: frozenset[str]) -> Inventory:
    inventory = list_objects(cluster, chosen, KINDS)
    cluster.snapshot.list("v1", "Service")  # raises if it is refused: nearly every caller needs it

    # Other workloads are found through these lists. The rules that need none of them can run all the same.
    needed = (inventory.pods, inventory.replica_sets, inventory.budgets)
    if any(isinstance(objects, _Forbidden) for objects in needed):
        return inventory

    return with_owners(cluster, chosen, inventory)


def list_objects(
    cluster: ConnectedCluster, chosen: frozenset[str], kinds: Iterable[str]
) -> Inventory:
    """Returns an inventory whose only workloads are those of the given built-in kinds."""
    if chosen:
        _require_namespaces(cluster, chosen)

    def listed(api_version: str, kind: str) -> list[Object]:
        return _visible(cluster, api_version, kind, partial(_is_selected, chosen))

    workloads = []
    for kind in kinds:
        workloads += [Workload(obj) for obj in listed("apps/v1", kind)]

    def is_judged_service(service: Object) -> bool:
        # The Service of the API server has this label, and selects no pods.
        return _is_selected(chosen, service) and labels_of(service).get("provider") != "kubernetes"

    return Inventory(
        workloads=workloads,
        services=_visible(cluster, "v1", "Service", is_judged_service),
        budgets=listed("policy/v1", "PodDisruptionBudget"),
        autoscalers=listed("autoscaling/v2", "HorizontalPodAutoscaler"),
        limits=listed("v1", "LimitRange"),
        replica_sets=listed("apps/v1", "ReplicaSet"),
        pods=listed("v1", "Pod"),
        ingresses=listed("networking.k8s.io/v1", "Ingress"),
        nodes=_visible(cluster, "v1", "Node", is_schedulable),
        resting=_visible(cluster, "v1", "Node", lambda node: not is_schedulable(node)),
        objects=cluster.snapshot.of_kind,
    )


def with_owners(
    cluster: ConnectedCluster, chosen: frozenset[str], inventory: Inventory
) -> Inventory:
    """Returns the inventory with a workload for each other owner of pods."""
    scale_of = partial(_scale, cluster, {})
    is_selected = partial(_is_selected, chosen)
    return owners.complete(inventory, scale_of, is_selected, cluster.snapshot.compressed_of_kind)


def _is_selected(chosen: frozenset[str], obj: Object) -> bool:
    return is_judged(obj["metadata"]["namespace"], chosen)


def _require_namespaces(cluster: ConnectedCluster, chosen: frozenset[str]) -> None:
    existing = {obj["metadata"]["name"] for obj in cluster.snapshot.list("v1", "Namespace")}
    missing = sorted(chosen - existing)
    if missing:
        raise UsageError(
            f"cluster {cluster.name} has no such namespace",
            value=", ".join(missing),
            allowed=sorted(existing),
        )


def _scale(cluster: ConnectedCluster, paths: dict[str, str], obj: Object) -> tuple[int, str] | None:
    """The replica count of an object and its field, by the ``specReplicasPath`` of its CustomResourceDefinition, or
    else from its scale subresource. None if neither can be read. ``paths`` is a cache by kind."""
    kind = cluster.client.discovery.find(obj["apiVersion"], obj["kind"])
    if "scale" not in kind.subresources:
        return None
    if kind.qualified not in paths:
        paths[kind.qualified] = _replicas_path(cluster, kind.qualified, kind.version)

    path = paths[kind.qualified]
    if path:
        count = value_at(obj, path)
        if isinstance(count, int):
            return (count, path)
        return None

    scale = _optional(
        cluster, kind.path(obj["metadata"].get("namespace", ""), obj["metadata"]["name"], "scale")
    )
    if not scale:
        return None

    return (int(value_at(scale, "spec.replicas") or 0), "the replica count")


def _replicas_path(cluster: ConnectedCluster, name: str, version: str) -> str:
    """Returns the ``specReplicasPath`` of a CustomResourceDefinition; empty if it is unknown."""
    url = f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{name}"
    for served in value_at(_optional(cluster, url), "spec.versions") or []:
        if served["name"] == version:
            path: str = value_at(served, "subresources.scale.specReplicasPath") or ""
            return path.lstrip(".")
    return ""


def _optional(cluster: ConnectedCluster, path: str) -> Any:
    """Returns an object, or None if the API server does not return it. Its pods are then counted, as findings state."""

    def get() -> Any:
        try:
            return cluster.client.get(path)
        except ApiError:
            return None

    return cluster.snapshot.derived(path, get)


class _Forbidden:
    """A placeholder for a list that the user may not read. Any use raises the API error, so only the rules that need
    the list are inconclusive."""

    def __init__(self, refusal: ApiError) -> None:
        self._refusal = refusal

    def _refuse(self, *_: object) -> NoReturn:
        raise self._refusal

    __iter__ = __len__ = __getitem__ = __add__ = _refuse


def _visible(
    cluster: ConnectedCluster, api_version: str, kind: str, keep: Callable[[Object], bool]
) -> list[Object]:
    """Lists the objects that ``keep`` accepts. Returns a `_Forbidden` if the user may not list the kind."""
    try:
        return list(filter(keep, cluster.snapshot.list(api_version, kind)))
    except ApiError as error:
        if error.status != 403:
            raise
        return cast("list[Object]", _Forbidden(error))


def readable_objects(inventory: Inventory, judge: Judge, group: str, kind: str) -> list[Object]:
    """Lists a kind in all namespaces. One that the user may not read is skipped, unless it is a core kind or a
    workload: without those, the check cannot pass."""
    if group == "apps" and kind in inventory.unread.refusals:
        inventory.unread.need_as_context(kind)
        return []

    try:
        return inventory.objects(group, kind)
    except ApiError as error:
        if error.status != 403 or group in {"", "apps"}:
            raise

    reason = "the user may not list them; `k8sha rbac` prints a role that may"
    skipped = Finding.skipped(ObjectRef.for_name(plural_of(kind)), reason)
    if skipped not in judge.findings:
        judge.add([skipped])
    return []


def without(inventory: Inventory, names: Collection[str]) -> Inventory:
    """The inventory without the workloads of these names, their autoscalers, and the Services and budgets that select
    no other workload."""
    if not names:
        return inventory

    workloads = [workload for workload in inventory.workloads if str(workload) not in names]
    groups = [group for group in inventory.replica_groups if str(group) not in names]
    autoscalers = [
        scaler for scaler in inventory.autoscalers if str(scale_target(scaler)) not in names
    ]

    dropped = _selecting(inventory, inventory.workloads) - _selecting(inventory, workloads)
    services = [service for service in inventory.services if id(service) not in dropped]
    budgets = [budget for budget in inventory.budgets if id(budget) not in dropped]
    return replace(
        inventory,
        workloads=workloads,
        replica_groups=groups,
        services=services,
        budgets=budgets,
        autoscalers=autoscalers,
    )


def _selecting(inventory: Inventory, workloads: Iterable[Workload]) -> set[int]:
    """Returns the ids of the Services and budgets that select one of the workloads."""
    ids: set[int] = set()
    for workload in workloads:
        ids.update(map(id, inventory.services_of(workload)))
        ids.update(map(id, inventory.budgets_of(workload)))
    return ids


def settled(
    cluster: ConnectedCluster,
    namespaces: Collection[str] = (),
    *,
    ignore: Collection[str] = (),
    were_ready: Collection[str] = (),
) -> Inventory:
    """Like `read`, but waits up to `SETTLE` seconds for the pods of newly created workloads, except those that
    ``ignore`` names. Also waits for the workloads, budgets and nodes in ``were_ready`` to be ready again."""

    def reread() -> Inventory:
        cluster.snapshot.forget()
        return read(cluster, namespaces)

    def is_settled(latest: Inventory) -> bool:
        if list(starting.unsettled(without(latest, ignore))):
            return False

        readiness = _readiness(latest) if were_ready else {}
        return all(ready for name, ready in readiness.items() if name in were_ready)

    inventory = read(cluster, namespaces)
    if is_settled(inventory):
        return inventory

    # A cluster that is in use must not be listed again and again. It has had no fault to recover from.
    if cluster.is_read_only:
        starting.await_settled(cluster.client, without(inventory, ignore), SETTLE)
        return reread()

    try:
        return eventually(
            reread,
            what="new and recovering workloads have their pods",
            timeout=SETTLE,
            interval=0.1,
            accept=is_settled,
        )
    except WaitTimeout:
        return reread()  # the checks report what is still not ready


def current(
    cluster: ConnectedCluster,
    namespaces: Collection[str],
    waited: MutableMapping[str, int],
    were_ready: MutableMapping[str, set[str]] | None = None,
) -> Inventory:
    """Reads the inventory, and waits for workloads only if the cluster may have changed.

    It acts like `recovered` on the first call and after each fault, and otherwise like `read`.
    By cluster, ``waited`` stores the turn of the snapshot, and ``were_ready`` what was ready then.
    """
    if waited.get(cluster.name) == cluster.snapshot.turn:
        return read(cluster, namespaces)

    if were_ready is None:
        were_ready = {}

    inventory = recovered(cluster, namespaces, were_ready)
    waited[cluster.name] = cluster.snapshot.turn
    return inventory


def recovered(
    cluster: ConnectedCluster,
    namespaces: Collection[str],
    were_ready: MutableMapping[str, set[str]],
    *,
    ignore: Collection[str] = (),
) -> Inventory:
    """Like `settled`, and waits for what was ready at the last call. ``were_ready`` stores that, by cluster."""
    # The effects of a fault can outlast it. For example, nodes cannot renew their leases while etcd has no
    # quorum, so the node controller may mark their pods as not ready when the quorum returns.
    ready_before = were_ready.get(cluster.name, set())
    inventory = settled(cluster, namespaces, ignore=ignore, were_ready=ready_before)

    # Keep what this read did not cover, because a later check may read other namespaces.
    readiness = dict.fromkeys(ready_before, True) | _readiness(inventory)
    were_ready[cluster.name] = {name for name, ready in readiness.items() if ready}
    return inventory


def _readiness(inventory: Inventory) -> dict[str, bool]:
    """Whether each workload has all replicas ready, each budget counts all its pods as healthy, and each node is
    ready. Omits the kinds that the user may not list."""
    readiness = {}

    with suppress(ApiError):
        for workload in inventory.scalable:
            readiness[str(workload)] = inventory.ready_count(workload) >= workload.replicas

    with suppress(ApiError):
        for budget in inventory.budgets:
            meta = budget["metadata"]
            status = budget.get("status") or {}
            name = f"PodDisruptionBudget {meta['namespace']}/{meta['name']}"
            readiness[name] = status.get("currentHealthy", 0) >= status.get("expectedPods", 0)

    with suppress(ApiError):
        for node in inventory.nodes + inventory.resting:
            readiness[f"Node {node['metadata']['name']}"] = is_ready(node)

    return readiness


def is_judged(namespace: str, chosen: Collection[str]) -> bool:
    """Whether the rules apply to a namespace: to the selected ones, or by default to all but system, provider-managed
    and k8sha's own namespaces."""
    if chosen:
        return namespace in chosen
    return not (namespace in SYSTEM or is_managed(namespace) or has_own_name(namespace))
