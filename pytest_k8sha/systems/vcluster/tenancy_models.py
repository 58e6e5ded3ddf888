"""The tenancy model ``vcluster``: a release of vcluster's chart in the tenant's namespace."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from pydantic import Field

from pytest_k8sha.clusters.spec import PersonaSpec
from pytest_k8sha.core.yaml_io.documents import parse_file, single_mapping
from pytest_k8sha.extension import FileProblems, GuestModel, UsageError
from pytest_k8sha.models.tenants.guests.access import Access
from pytest_k8sha.models.tenants.guests.model import Guest, GuestOptions
from pytest_k8sha.systems.vcluster import SYSTEM

if TYPE_CHECKING:
    from pytest_k8sha.core.errors import FileProblem
    from pytest_k8sha.extension import TenantSpec

ISOLATED = {
    "policies": {
        "podSecurityStandard": "baseline",
        "resourceQuota": {"enabled": True},
        "limitRange": {"enabled": True},
        "networkPolicy": {"enabled": True},
    }
}
"""The values of a guest that names none."""


class VclusterOptions(GuestOptions):
    """Keys of a tenant with ``model: vcluster``."""

    chart: Path | None = Field(None, description="vcluster's Helm chart, as a folder or an archive")
    values: Path | None = Field(
        None, description="a vcluster.yaml (default: all isolation policies are enabled)"
    )


def _values(options: VclusterOptions) -> dict[str, Any]:
    """Telemetry is off unless the user's file turns it on. Raises `FileProblems`."""
    values: dict[str, Any] = ISOLATED
    if options.values:
        problems: list[FileProblem] = []
        expected = "one mapping with vcluster's values is expected"
        values = single_mapping(
            parse_file(options.values, problems), options.values, problems, expected
        ).data
        if problems:
            raise FileProblems(problems)

    return {**values, "telemetry": {"enabled": False, **(values.get("telemetry") or {})}}


class VclusterModel(GuestModel):
    """On the host, all that the guest's administrator does is done by the syncer, so its account is the persona
    ``admin``."""

    name = "vcluster"
    options = VclusterOptions
    promises = GuestModel.promises | {"quota", "limits", "network", "pod-security"}
    argument = "chart"
    kind = ("", "Service")
    default_template = SYSTEM.fixtures / "template"
    shares_nodes = True

    @property
    def default(self) -> str:
        return ""

    def aliases(self, guest: Guest) -> frozenset[str]:
        """The name of a cluster-scoped copy may be shortened, but its label ``managed-by`` has this value."""
        return frozenset({f"{guest.namespace}-x-{guest.name}"})

    def personas(self, name: str) -> dict[str, PersonaSpec]:
        accounts = {"admin": f"vc-{name}", "workload": f"vc-workload-{name}"}
        return {role: PersonaSpec(serviceAccount=account) for role, account in accounts.items()}

    def prepare(self, order: TenantSpec) -> list[TenantSpec]:
        options = VclusterOptions.model_validate(order.keys)
        if not (options.existing or (options.chart and options.chart.exists())):
            remedy = "run `helm pull` for the chart and name the file in `chart`, or set `existing: true`"
            raise UsageError(
                "a new vcluster needs its Helm chart", value=str(options.chart or ""), remedy=remedy
            )

        _values(options)
        return super().prepare(order)

    def install(self, guest: Guest) -> None:
        """The namespace owns the chart's cluster-scoped objects, so they are deleted as by ``helm uninstall``."""
        from pytest_k8sha.systems.helm import charts

        host = guest.cluster
        options = VclusterOptions.model_validate(guest.spec.keys)
        chart = options.chart or Path()
        objects = charts.render(
            chart, guest.namespace, _values(options), client=host.client, release=guest.name
        )
        uid = host.resource("v1", "Namespace").get(guest.namespace)["metadata"]["uid"]
        owner = {"apiVersion": "v1", "kind": "Namespace", "name": guest.namespace, "uid": uid}
        for obj in objects:
            if obj["kind"] in {"ClusterRole", "ClusterRoleBinding"}:
                obj["metadata"]["ownerReferences"] = [owner]

        host.apply(objects, guest.namespace)

    def access(self, guest: Guest) -> AbstractContextManager[Access]:
        host = guest.cluster
        access = Access.from_secret(host, guest.namespace, f"vc-{guest.name}", "config")
        if urlsplit(access.server["server"]).hostname != "localhost":  # exportKubeConfig.server
            return nullcontext(access)
        return access.forwarded(host, guest.namespace, guest.name, 443, "localhost")


TENANCY_MODELS = [VclusterModel()]
