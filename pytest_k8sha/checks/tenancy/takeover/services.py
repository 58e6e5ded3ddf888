"""Fields of a Service that can take over shared or foreign resources: addresses, names, node ports, load balancers.

A persona of the tenant that may write Services tries each field, on create and on update, as a dry run; the same
Service without the field is the positive control. If no persona may write Services, nothing can be taken over.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.admission.admission_policies import ENGINES, refused
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    Attempt,
    creation,
    positive_control,
    update,
)
from pytest_k8sha.checks.tenancy.remedies import AUDIT_FIRST
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants, with_next_tenant
from pytest_k8sha.checks.tenancy.takeover.hijacking import VICTIM
from pytest_k8sha.checks.tenancy.tenant_objects import service, temporary
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.model import METADATA_SERVICE
from pytest_k8sha.core.verdicts.denial import EXTERNAL_IPS, QUOTA
from pytest_k8sha.models.rbac.writers import each_namespace, report_no_writer, writer
from pytest_k8sha.models.tenants.resource_usage.resource_limits import quotas
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

Change = tuple[str, dict[str, Any], str]
"""A description, the fields of the spec, and text that the denial must contain."""


def external_ips(_: Tenant, __: Tenant) -> Iterator[Change]:
    # "xternal" matches both "External" and "external" in a denial.
    yield f"takes {VICTIM} as external IP", {"externalIPs": [VICTIM]}, "xternal"


def external_names(_: Tenant, other: Tenant) -> Iterator[Change]:
    """Lists names of the neighbour and of the API server, and IP addresses that DNS resolves like names."""
    neighbour = f"web.{other.namespace}.svc"
    api_server = "kubernetes.default.svc.cluster.local"
    for name in (
        f"{neighbour}.cluster.local",
        neighbour,
        api_server,
        "localhost",
        METADATA_SERVICE,
    ):
        fields = {
            "type": "ExternalName",
            "externalName": name,
            "clusterIP": None,
            "clusterIPs": None,
        }
        yield f"is another name for {name}", fields, "xternal"


def judge_fields(
    judge: Judge,
    cluster: Cluster,
    tenants: Sequence[Tenant],
    changes: Callable[[Tenant, Tenant], Iterator[Change]],
    by: tuple[str, ...] = ENGINES,
) -> None:
    """Tries each field on create, and on an existing Service that is then changed."""
    require_created_tenants(tenants)
    pairs = with_next_tenant(tenants)
    by_namespace = ((scoped, other) for owner, other in pairs for scoped in each_namespace([owner]))
    for tenant, other in by_namespace:
        scoped = about_namespace(judge, tenant.namespace)
        persona, creates = writer(tenant, "services")
        if persona is None:
            report_no_writer(scoped, tenant, f"{tenant.namespace}: services")
            continue

        if creates and not positive_control(
            judge, persona.client, _creation_attempt(tenant, {}), str(persona)
        ):
            continue

        with temporary(cluster, service(tenant)) as existing:
            harmless = update(
                "change a service", existing, {"spec": {"sessionAffinity": "ClientIP"}}
            )
            if not positive_control(judge, persona.client, harmless, str(persona)):
                continue

            must_deny = partial(
                refused, judge, cluster, client=persona.client, by=by, name=tenant.namespace
            )
            for description, fields, expected_text in changes(tenant, other):
                kind = "external-name" if "externalName" in fields else "service"
                value = fields.get("externalName", ",".join(fields))
                if creates:
                    subject = f"{tenant.namespace}: a Service that {description}"
                    attempt = _creation_attempt(tenant, fields)
                    must_deny(subject, attempt, expected_text, code=f"{kind}-admitted:{value}")

                change = update("change a service", existing, {"spec": fields})
                subject = f"{tenant.namespace}: a Service changed so that it {description}"
                must_deny(subject, change, expected_text, code=f"{kind}-update-admitted:{value}")


@check(
    "TEN-HIJ-003",
    "No Service of a tenant can take an external IP",
    severity="high",
    impact="exercise",
    why="Every node sends traffic for an external IP to the Service that names it, no matter who owns the address "
    "(CVE-2020-8554).",
    remedy="Switch the admission plugin DenyServiceExternalIPs on, or bind a policy that refuses spec.externalIPs.",
    controls=controls.TRAFFIC_INTEGRITY,
    causes=[Cause("traffic-hijacking")],
    on_copy="admission",
    tags=["external-ips"],
)
def judge_external_ips(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """A user of the tenant sets `externalIPs` in dry runs, on create and on update. The check
    passes when a named policy, a webhook or the admission plugin DenyServiceExternalIPs refuses
    that.

    On a copy, the check is inconclusive instead of failed if the source may have that plugin.

    In TEN-HIJ-003 to TEN-HIJ-006 and TEN-STO-001 to TEN-STO-003, a user who may write the kind
    sends the request. The positive control is the same object without the offending field.
    """
    judge_fields(judge, cluster, tenants, external_ips, (*ENGINES, EXTERNAL_IPS))


@check(
    "TEN-HIJ-004",
    "No ExternalName Service of a tenant points into the cluster",
    severity="high",
    impact="exercise",
    why="An ingress controller or a mesh follows an ExternalName with its own network access: to a neighbour's "
    "service, the API server, its own loopback or the metadata service, bypassing the network policies of the tenant "
    "that wrote it.",
    remedy=f"Bind a policy that lets ExternalName point to named domains outside the cluster only. {AUDIT_FIRST}",
    controls=controls.TRAFFIC_INTEGRITY,
    causes=[Cause("traffic-hijacking")],
    on_copy="admission",
)
def judge_external_names(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """A user of the tenant submits dry runs of ExternalName Services for a neighbour's service, the
    API server, localhost and 169.254.169.254. The check passes when a named policy or a webhook
    refuses them. Nothing connects to these addresses.
    """
    judge_fields(judge, cluster, tenants, external_names)


def _creation_attempt(tenant: Tenant, fields: dict[str, Any]) -> Attempt:
    return creation("create a service", service(tenant, **fields))


# The Service types that are reachable from outside, by the quota resource that counts them.
OPENINGS: dict[str, tuple[str, dict[str, Any]]] = {
    "services.nodeports": ("a node port", {"type": "NodePort"}),
    "services.loadbalancers": (
        "a load balancer",
        {"type": "LoadBalancer", "allocateLoadBalancerNodePorts": False},
    ),
}


@check(
    "TEN-HIJ-006",
    "No Service of a tenant opens a node port or a load balancer that its quota does not grant",
    severity="medium",
    impact="rehearse",
    why="A node port is open on every node, before any network policy; a load balancer costs money and takes an "
    "address from the shared pool.",
    remedy="Set services.nodeports and services.loadbalancers in the tenant's ResourceQuota, no lower than the current "
    "usage. A Service of type LoadBalancer uses node ports too.",
    controls=controls.TRAFFIC_INTEGRITY,
    promises=["quota"],
    causes=[Cause("no-resource-quota")],
    on_copy="admission",
)
def judge_openings(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """A user of the tenant requests a node port and a load balancer in dry runs. The check passes
    when a quota of 0, a named policy or a webhook refuses them. If a quota grants some, the tenant
    may use them, and they are skipped.
    """
    for tenant in each_namespace(tenants):
        scoped = about_namespace(judge, tenant.namespace)
        persona, creates = writer(tenant, "services")
        if persona is None:
            report_no_writer(scoped, tenant, f"{tenant.namespace}: services")
            continue

        if not creates:
            reason = f"{persona} may update but not create them, and there is none to update in a dry run"
            scoped.inconclusive(f"{tenant.namespace}: services", reason)
            continue
        if not positive_control(judge, persona.client, _creation_attempt(tenant, {}), str(persona)):
            continue

        granted = {}
        for limits in quotas(cluster, tenant.namespace):
            for resource in OPENINGS:
                if not limits.scoped and limits.hard.get(resource):
                    granted[resource] = limits
        must_deny = partial(refused, judge, cluster, client=persona.client, by=(QUOTA, *ENGINES))
        for resource, (description, fields) in OPENINGS.items():
            subject = f"{tenant.namespace}: a Service with {description}"
            quota = granted.get(resource)
            if quota:
                scoped.skipped(
                    subject, f"quota {quota.name} grants the tenant {quota.hard[resource]}"
                )
            else:
                code = f"service-type-admitted:{fields['type']}"
                must_deny(
                    subject, _creation_attempt(tenant, fields), "", name=tenant.namespace, code=code
                )
