"""Acts as the administrator of a guest, and deletes the objects afterwards, also if the run is killed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.cleanup import undo
from pytest_k8sha.clusters.cleanup.undo_names import GUEST_OBJECT
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.errors import KindNotServed, NotEvaluated, UsageError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import Impact, nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants.guests.model import Guest

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.tenants.guests.access import Access

ACCOUNT_TIMEOUT = 120.0


class GuestSession:
    """Creates objects in a guest, and deletes them when it ends. Get one from `opened`.

    ``client`` sends requests to the guest's API server as its administrator.
    """

    def __init__(self, guest: Guest, access: Access, cleanup: ExitStack) -> None:
        self.guest = guest
        self.access = access
        self._cleanup = cleanup
        self.client = access.client(guest.cluster, guest.guard(), f"the administrator of {guest}")

    def create(self, manifest: Object) -> Object:
        """Creates a cluster-scoped object with a unique name, until the session ends. Raises `NotEvaluated` if the
        owner of an existing guest has not allowed it, or if the guest does not serve the kind."""
        guest = self.guest
        resource = self.client.resource(manifest["apiVersion"], manifest["kind"])
        if guest.options.existing and not guest.spec.allowProbes:
            remedy = "set `allowProbes: true` for the tenant"
            raise NotEvaluated("the check creates objects in the guest", remedy=remedy)

        path = resource.kind.path("", name_of(manifest))
        entry = 0
        if guest.options.existing:  # a guest of the run is deleted with all of its objects
            details = {
                "of": GUEST_OBJECT,
                "tenant": guest.spec.model_dump(mode="json"),
                "path": path,
            }
            entry = undo.begin(
                guest.cluster,
                f"{manifest['kind']} {name_of(manifest)} of {guest}",
                undo_spec=details,
            )

        created = resource.create(manifest)
        self._cleanup.callback(self._delete, path, entry)
        return created

    def _delete(self, path: str, entry: int) -> None:
        undo.Undo("DELETE", path).send(self.client)
        undo.end(self.guest.cluster, entry)

    def create_namespace(self) -> str:
        """Like `create`, for a namespace. Returns its name once pods can be created in it."""
        name = name_of(
            self.create(
                {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": nonce("k8sha")}}
            )
        )
        accounts = self.client.resource("v1", "ServiceAccount")
        eventually(
            lambda: accounts.find("default", name),
            what=f"{name} has its account",
            timeout=ACCOUNT_TIMEOUT,
        )
        return name

    def create_cluster_objects(self, name: str) -> list[Object]:
        """Creates one harmless object of each cluster-scoped kind that affects all users of a cluster. The
        CustomResourceDefinition is the first. Kinds that the guest does not serve are left out."""
        created = []
        for manifest in _cluster_objects(name):
            with suppress(KindNotServed):
                created.append(self.create(manifest))
        return created

    def keep(self) -> None:
        """Leaves the objects in the guest, which the caller deletes."""
        self._cleanup.pop_all()


@contextmanager
def opened(guest: Guest) -> Iterator[GuestSession]:
    """Provides a session with a guest. Raises `K8shaError`."""
    with guest.access() as access, ExitStack() as cleanup:
        yield GuestSession(guest, access, cleanup)


def delete_object(host: ConnectedCluster, details: Mapping[str, Any]) -> None:
    """Deletes an object that a killed run left in an existing guest."""
    from pytest_k8sha.models.tenants.tenancy_models.registry import Models

    guest = Models().describe(host, TenantSpec.model_validate(details["tenant"]))
    if not isinstance(guest, Guest):
        raise UsageError("the journal names a tenant that is not a guest", value=guest.name)
    if guest.model.find(guest) is None:
        return

    with guest.access() as access:
        guard = guest.guard()
        guard.ceiling = Impact.DISRUPT  # the journal proves that the object is the run's
        undo.Undo("DELETE", details["path"]).send(access.client(host, guard, str(guest)))


def _cluster_objects(name: str) -> Iterator[Object]:
    group = f"{name}.k8sha.dev"
    metadata = {"metadata": {"name": name}}
    version = {
        "name": "v1",
        "served": True,
        "storage": True,
        "schema": {"openAPIV3Schema": {"type": "object"}},
    }
    names = {"kind": "Probe", "plural": "probes"}
    yield {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"probes.{group}"},
        "spec": {"group": group, "scope": "Namespaced", "names": names, "versions": [version]},
    }
    yield {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", **metadata}
    yield {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        **metadata,
        "provisioner": "k8sha.dev/none",
    }
    priority = {"value": -1, "preemptionPolicy": "Never"}
    yield {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", **metadata, **priority}
    volume = {
        "capacity": {"storage": "1Mi"},
        "accessModes": ["ReadOnlyMany"],
        "storageClassName": name,  # no claim has this class, so the volume is never bound
        "csi": {"driver": "none.k8sha.dev", "volumeHandle": name},
    }
    yield {"apiVersion": "v1", "kind": "PersistentVolume", **metadata, "spec": volume}
