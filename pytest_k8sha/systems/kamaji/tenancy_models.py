"""The tenancy model ``kamaji``: a TenantControlPlane in the tenant's namespace."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from typing import TYPE_CHECKING

from pytest_k8sha.extension import EnvironmentFailure, GuestModel, value_at
from pytest_k8sha.models.tenants.guests.access import Access
from pytest_k8sha.systems.kamaji import GROUP, SYSTEM

if TYPE_CHECKING:
    from pytest_k8sha.models.tenants.guests.model import Guest


class KamajiModel(GuestModel):
    """The guest's pods run on worker nodes that join it, and not on the host."""

    name = "kamaji"
    kind = (GROUP, "TenantControlPlane")
    default_template = SYSTEM.fixtures / "template"

    def access(self, guest: Guest) -> AbstractContextManager[Access]:
        control_plane = self.find(guest)
        secret = value_at(control_plane, "status.kubeconfig.admin.secretName")
        if not secret:
            raise EnvironmentFailure(
                f"the status of TenantControlPlane {guest.name} names no kubeconfig"
            )

        access = Access.from_secret(guest.cluster, guest.namespace, secret, "admin.conf")
        exposure = value_at(control_plane, "spec.controlPlane") or {}
        if value_at(exposure, "service.serviceType") != "ClusterIP" or {"ingress", "gateway"} & {
            *exposure
        }:
            return nullcontext(access)

        port = value_at(control_plane, "spec.networkProfile.port") or 6443
        return access.forwarded(guest.cluster, guest.namespace, guest.name, port, "kubernetes")


TENANCY_MODELS = [KamajiModel()]
