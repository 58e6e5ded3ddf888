"""Reports the namespaces that no mapping file lists. No check treats them as a tenant's."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.errors import K8shaError, NotEvaluated
from pytest_k8sha.models.tenants.discovery import mapping, proposal
from pytest_k8sha.models.tenants.messages import listed
from pytest_k8sha.models.tenants.tenancy_models.existing import ExistingModel, ExistingOptions

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.spec import TenantSpec

SHOWN = 10


def proposed(
    cluster: ConnectedCluster, platform: Mapping[str, str] | None = None
) -> tuple[list[TenantSpec], str]:
    """Returns the proposed tenants of a cluster that has no mapping, and a note on how they were found. Raises
    `NotEvaluated` if there are no tenants, and `RequestError`."""
    entries = proposal.read(cluster, platform=platform).tenants
    tenants = [mapping.Mapped.model_validate(tenant.as_dict()) for tenant in entries]
    if not tenants:
        raise NotEvaluated(
            "all namespaces belong to the platform",
            remedy="list the tenants in a file, and add tenants=existing:FILE to --cluster",
        )

    names = ", ".join(tenant.name for tenant in tenants[:SHOWN])
    if len(tenants) > SHOWN:
        names = f"{names}, …"
    command = commands.command("k8sha tenants find --cluster {}", _cluster_option(cluster))
    note = (
        f"these tenants were inferred on {cluster.name}: {names}. To correct them, run "
        f"`{command} > tenants.yaml`, edit the file, and add "
        "tenants=existing:tenants.yaml to --cluster"
    )
    return [mapping.order_of(tenant) for tenant in tenants], note


def _mapping_files(orders: Sequence[TenantSpec]) -> list[Path]:
    """Returns the mapping files of which all tenants are used: their order names no single tenant."""
    paths = []
    for order in orders:
        if order.model == ExistingModel.name and not order.name:
            path = ExistingOptions.model_validate(order.keys).mapping
            if path:
                paths.append(path)
    return paths


def platform_matcher(orders: Sequence[TenantSpec]) -> Callable[[str], bool]:
    """Returns a test for the namespaces that the mapping files list under ``platform``. Raises `FileProblems`."""
    files = [mapping.read_file(path) for path in _mapping_files(orders)]
    return lambda namespace: any(file.is_platform(namespace) for file in files)


def _cluster_option(cluster: ConnectedCluster) -> str:
    """Returns the value of ``--cluster`` for an existing cluster. A comma in a name would begin another key."""
    state = cluster.state
    name = state.context
    file = state.kubeconfig
    if state.provider == "twin":
        source = state.details.get("source_facts", {})
        name = source.get("source_context", "CONTEXT")
        file = source.get("source_kubeconfig", "")

    name = "CONTEXT" if "," in name else name
    file = "FILE" if "," in file else file
    context = f":{name}" if name else ""
    kubeconfig = f",kubeconfig={file}" if file else ""
    return f"{cluster.name}=context{context}{kubeconfig}"


def notes(cluster: ConnectedCluster, orders: Sequence[TenantSpec]) -> list[str]:
    """Returns a note about the namespaces listed neither under a tenant nor under ``platform``, if an entire mapping
    file is used. A read error is returned as a note instead of raised."""
    paths = _mapping_files(orders)
    if not paths:
        return []

    used = ", ".join(str(path) for path in paths)
    try:
        mapped = mapping.merged(mapping.read_file(path) for path in paths)
        missed = [entry.namespace for entry in proposal.read(cluster).missed(mapped)]
    except K8shaError as error:
        return [f"cluster {cluster.name}: cannot determine which namespaces {used} omits: {error}"]

    named = {name for order in orders for name in order.namespaces or [order.name]}
    missed = [name for name in missed if name not in named]
    if not missed:
        return []

    names = listed(missed, SHOWN)
    text = f"cluster {cluster.name}: no tenant of {used} has the namespaces {names}, so the tenancy checks skip them"
    return [f"{text}; `k8sha tenants find --mapping FILE` shows where they belong"]
