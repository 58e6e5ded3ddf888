"""The Secrets that External Secrets would write in a new cluster, and what it needs to reach their stores."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.rebuild.support import (
    Declaration,
    GeneratedSecret,
    NeededObject,
    NeededServer,
    RebuildSupport,
    Use,
    secret_beside,
)
from pytest_k8sha.extension import (
    Object,
    ObjectRef,
    name_of,
    value_at,
)

if TYPE_CHECKING:
    from pytest_k8sha.models.backups.objects import ClusterObjects

GROUP = "external-secrets.io"


def _declarations(objects: ClusterObjects) -> Iterator[Declaration]:
    listed = [*objects.list(GROUP, "SecretStore"), *objects.list(GROUP, "ClusterSecretStore")]
    stores = {str(ObjectRef.of(store)): store for store in listed}
    for external in objects.list(GROUP, "ExternalSecret"):
        store = stores.get(_store_of(external))
        server = None
        if store:
            address = value_at(store, "spec.provider.vault.server") or ""
            server = NeededServer(address, ObjectRef.of(store), "secret store")
            yield server
            yield from _credentials(store, external["metadata"]["namespace"])

        name = secret_name(external)
        if name:
            yield GeneratedSecret(
                secret_beside(external, name), external, server, _is_random(external)
            )


def secret_name(external: Object) -> str:
    """Returns the name of the Secret that an ExternalSecret creates; empty if it creates none."""
    if str(value_at(external, "spec.target.creationPolicy") or "") in {"Merge", "None"}:
        return ""
    return str(value_at(external, "spec.target.name") or name_of(external))


def _store_of(external: Object) -> str:
    reference = value_at(external, "spec.secretStoreRef") or {}
    kind = reference.get("kind") or "SecretStore"
    namespace = external["metadata"]["namespace"] if kind == "SecretStore" else ""
    return str(ObjectRef(kind, reference.get("name", ""), namespace))


def _credentials(store: Object, namespace: str) -> Iterator[NeededObject]:
    """Yields the Secrets of a store. One without a namespace is in that of the ExternalSecret."""
    name = str(ObjectRef.of(store))
    for secret in secret_selectors(value_at(store, "spec.provider"), namespace):
        yield NeededObject(secret, Use.ACCESS, f"the credentials of {name}", needed_by=[name])


def secret_selectors(settings: object, namespace: str) -> Iterator[ObjectRef]:
    """Yields the Secret of each map with ``name`` and ``key``, at any depth of a provider's settings."""
    if not isinstance(settings, dict):
        return

    if settings.get("name") and "key" in settings and settings.get("type") != "ConfigMap":
        yield ObjectRef("Secret", settings["name"], settings.get("namespace") or namespace)
    for value in settings.values():
        yield from secret_selectors(value, namespace)


def _is_random(external: Object) -> bool:
    sources = value_at(external, "spec.dataFrom") or ()
    return any(value_at(source, "sourceRef.generatorRef.kind") == "Password" for source in sources)


REBUILD_SUPPORT = RebuildSupport(_declarations)
