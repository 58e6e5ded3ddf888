"""Connects to the copy of the rehearsals, for checks that send dry runs as the tenants of its source."""

from __future__ import annotations

from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import policies
from pytest_k8sha.clusters.providers.twin.provider import About
from pytest_k8sha.core.model import Impact
from pytest_k8sha.models.tenants.impersonation import by_impersonation
from pytest_k8sha.models.tenants.tenant import Persona, Tenant

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState
    from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot


class _UnchangingLists(Snapshot):
    """Dry runs change nothing, so the checks share their lists and compute permissions, as in a read-only run."""

    @property
    def read_only(self) -> bool:
        return True


def connect(source: Cluster, state: ClusterState, snapshot: ClusterSnapshot) -> Cluster:
    """Returns the copy under the name of its source. Its guard refuses every write that would be stored."""
    about = About(
        snapshot.source,
        snapshot.version,
        snapshot.taken,
        snapshot.unread,
        gaps=[],
        differences=[],
        unenforced_policies=policies.unenforced(snapshot),
    )
    details = {**state.details, "about": asdict(about)}

    copy = Cluster(
        replace(state, name=source.name, details=details),
        LocalProvider(),
        run=source.run,
        private=Path(state.place),
        ceiling=Impact.REHEARSE,
    )
    copy.snapshot = _UnchangingLists(copy.client)
    return copy


def tenant_on(copy: Cluster, tenant: Tenant) -> Tenant:
    """Returns a tenant of the source with personas whose requests go to the copy."""
    personas = {role: _persona_on(copy, persona) for role, persona in tenant.personas.items()}
    return Tenant(copy, tenant.name, tenant.namespaces, personas, spec=tenant.spec)


def _persona_on(copy: Cluster, persona: Persona) -> Persona:
    # Always impersonated, because a persona's own kubeconfig points to the source.
    copied = Persona(
        copy,
        persona.role,
        user=persona.user,
        account=persona.account,
        namespace=persona.namespace,
        connect=partial(by_impersonation, copy),
    )
    copied.groups = persona.groups
    return copied
