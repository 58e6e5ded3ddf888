"""The tenancy model ``kcp``: a Workspace below the one that the cluster's context names."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.extension import (
    EnvironmentFailure,
    GuestModel,
    Object,
    TenantSpec,
    UsageError,
    eventually,
    value_at,
)
from pytest_k8sha.models.tenants.guests.access import Access
from pytest_k8sha.systems.kcp import SYSTEM, WORKSPACE

if TYPE_CHECKING:
    from pytest_k8sha.clusters.spec import PersonaSpec
    from pytest_k8sha.models.tenants.guests.model import Guest

RBAC = "rbac.authorization.k8s.io"
BINDINGS = (f"{RBAC}/v1", "ClusterRoleBinding")
ACCESS_ROLE = "system:kcp:workspace:access"


def workspace_url(parent: str, name: str) -> str:
    """The URL is derived from the parent's, so the host's credentials go to no address that an object names."""
    if "/clusters/" not in parent:
        remedy = "run `kubectl ws use` for the parent workspace, so that the server ends in /clusters/PATH"
        raise EnvironmentFailure(
            "the cluster's context names no kcp workspace", value=parent, remedy=remedy
        )
    return f"{parent.rstrip('/')}:{name}"


def _as_host_administrator(guest: Guest) -> Access:
    host = Access.of_host(guest.cluster)
    return host.at(workspace_url(host.server["server"], guest.name))


def _binding(guest: Guest, role: str, **metadata: object) -> Object:
    return {
        "metadata": metadata,
        "roleRef": {"apiGroup": RBAC, "kind": "ClusterRole", "name": role},
        "subjects": [{"apiGroup": RBAC, "kind": "User", "name": guest.admin.user}],
    }


class KcpModel(GuestModel):
    """All workspaces share their users, so the guest's administrator is the persona ``admin``."""

    name = "kcp"
    kind = WORKSPACE
    default_template = SYSTEM.fixtures / "template"

    def personas(self, name: str) -> dict[str, PersonaSpec]:  # noqa: ARG002 - no name implies a user
        return {}

    def prepare(self, order: TenantSpec) -> list[TenantSpec]:
        (filled,) = super().prepare(order)
        admin = filled.personas.get("admin")
        is_new = filled.template is not None
        if not (admin and (admin.user or (admin.kubeconfig and not is_new))):
            remedy = "set personas.admin to a user, or for an existing workspace to a kubeconfig"
            problem = "a kcp workspace needs the identity of its administrator"
            raise UsageError(problem, value=filled.name, remedy=remedy)
        return [filled]

    def install(self, guest: Guest) -> None:
        client = _as_host_administrator(guest).client(guest.cluster, guest.guard(), "administrator")
        goal = f"Workspace {guest.name} is ready"
        eventually(
            lambda: value_at(self.find(guest), "status.phase") == "Ready",
            what=goal,
            timeout=guest.options.timeout,
        )
        client.resource(*BINDINGS).create(
            _binding(guest, "cluster-admin", name=f"{guest.name}-admin")
        )
        # Without this role, kcp denies the persona everything in the parent, also what the template grants.
        uid = value_at(self.find(guest), "metadata.uid")
        owner = {
            "apiVersion": f"{WORKSPACE[0]}/v1alpha1",
            "kind": WORKSPACE[1],
            "name": guest.name,
            "uid": uid,
        }
        access = _binding(guest, ACCESS_ROLE, name=f"{guest.name}-access", ownerReferences=[owner])
        guest.cluster.resource(*BINDINGS).create(access)

    def access(self, guest: Guest) -> AbstractContextManager[Access]:
        workspace = _as_host_administrator(guest)
        admin = guest.spec.personas["admin"]
        if admin.kubeconfig:
            return nullcontext(
                replace(workspace, user=Access.from_file(admin.kubeconfig, admin.context).user)
            )

        impersonation = {"as": admin.user, "as-groups": [*admin.groups, "system:authenticated"]}
        return nullcontext(replace(workspace, user={**workspace.user, **impersonation}))


TENANCY_MODELS = [KcpModel()]
