"""The tenancy model ``cluster-api``: a Cluster in the tenant's namespace of the management cluster."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING

from pytest_k8sha.extension import GuestModel
from pytest_k8sha.models.tenants.guests.access import Access
from pytest_k8sha.systems.cluster_api import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.models.tenants.guests.model import Guest


class ClusterApiModel(GuestModel):
    """There is no default template, because each infrastructure provider has its own kinds."""

    name = "cluster-api"
    kind = (GROUP, "Cluster")

    def access(self, guest: Guest) -> AbstractContextManager[Access]:
        return nullcontext(
            Access.from_secret(guest.cluster, guest.namespace, f"{guest.name}-kubeconfig", "value")
        )


TENANCY_MODELS = [ClusterApiModel()]
