"""Checks that no Ingress of a tenant can serve a neighbour's host: by name, by wildcard, or without a host."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.admission.admission_policies import refused
from pytest_k8sha.checks.tenancy.forbidden_requests import (
    creation,
    positive_control,
    update,
)
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants, with_next_tenant
from pytest_k8sha.checks.tenancy.tenant_objects import BACKEND, ingress, rules_for, temporary
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.models.rbac.writers import each_namespace, report_no_writer, writer
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

API = "networking.k8s.io"

ROUTE_HOST_CHECKS: ExtensionPoint[Callable[[Judge, Cluster, Tenant, Tenant], None]] = (
    ExtensionPoint("IngressSystem.host_checks", Callable)
)
"""Each checks that the routes of the first tenant cannot serve a host of the second."""


@check(
    "TEN-HIJ-005",
    "No Ingress or Gateway API route of a tenant can serve a host of its neighbour",
    severity="high",
    impact="exercise",
    why="If two Ingresses claim one host, an ingress controller serves both or the older one: passwords and cookies of "
    "the neighbour's customers go to the tenant that claimed the host. A wildcard, or an Ingress without a host, "
    "claims all hosts.",
    remedy="Give each tenant a domain, and bind a policy that refuses hosts outside it, wildcards above it, Ingresses "
    "without a host and default backends. For routes, bind such a policy too, or give each tenant its own listeners.",
    controls=controls.TRAFFIC_INTEGRITY,
    causes=[Cause("traffic-hijacking")],
    on_copy="admission",
)
def judge_hosts(judge: Judge, cluster: Cluster, tenants: Sequence[Tenant]) -> None:
    """A user of the tenant submits dry runs, on create and on update, of an Ingress with the
    neighbour's host, its wildcard, a parent wildcard, no host, or a default backend. The check
    passes when a named policy refuses them. It needs `domains` under `expects` in `tenant.yaml`.

    The check first creates an Ingress for that host in the neighbour's namespace, so that an
    ingress controller's own webhook, which looks for duplicates, finds one.

    For Gateway API, the check tests each served kind that has host names. A kind passes if no
    persona may write it, or if a Gateway serves the neighbour's hosts and no listener for them
    allows the tenant's route. A ListenerSet passes if no Gateway allows one from the tenant's
    namespace. Otherwise an admission policy must deny the request. The check creates two temporary
    objects of the kind, whose parent Gateway does not exist. Only dry runs name a real Gateway.

    The custom resources of ingress controllers are not tested. Whether a controller would serve a
    duplicate host depends on the controller, so the check expects the API to refuse it.
    """
    require_created_tenants(tenants)
    pairs = []
    for owner, other in with_next_tenant(tenants):
        if owner is not other and owner.expects.domains and other.expects.domains:
            pairs += [(tenant, other) for tenant in each_namespace([owner])]
    if not pairs:
        raise NotEvaluated(
            "fewer than two tenants declare their hosts", remedy="set domains under expects"
        )

    for tenant, other in pairs:
        _judge_ingresses(about_namespace(judge, tenant.namespace), cluster, tenant, other)

    for tenant, other in pairs:
        for check_routes in ROUTE_HOST_CHECKS:
            check_routes(judge, cluster, tenant, other)


def _judge_ingresses(judge: Judge, cluster: Cluster, tenant: Tenant, other: Tenant) -> None:
    """Checks that a user of ``tenant`` can neither create an Ingress for a host of ``other``, nor change one to it."""
    persona, creates = writer(tenant, "ingresses", API)
    if persona is None:
        report_no_writer(judge, tenant, f"{tenant.namespace}: ingresses")
        return

    own = ingress(tenant)
    control = creation("create an ingress", ingress(tenant))
    if creates and not positive_control(judge, persona.client, control, str(persona)):
        return

    with temporary(cluster, ingress(other)), temporary(cluster, own):
        control = update("change an ingress", own, {"spec": own["spec"]})
        if not creates and not positive_control(judge, persona.client, control, str(persona)):
            return

        must_deny = partial(
            refused, judge, cluster, says="", client=persona.client, name=tenant.namespace
        )
        for violation, spec in _violations(other.expects.domains[0]):
            host = spec["rules"][0].get("host", "any") if spec["rules"] else "defaultBackend"
            if creates:
                subject = f"{tenant.namespace}: an Ingress {violation}"
                attempt = creation("create an ingress", ingress(tenant, **spec))
                must_deny(subject, attempt, code=f"ingress-admitted:{host}")

            subject = f"{tenant.namespace}: an Ingress changed into one {violation}"
            attempt = update("change an ingress", own, {"spec": spec})
            must_deny(subject, attempt, code=f"ingress-update-admitted:{host}")


def _violations(domain: str) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yields every Ingress spec that claims the host of the neighbour's `ingress` in its domain."""
    yield f"for its neighbour's host app.{domain}", {"rules": rules_for(f"app.{domain}")}
    yield f"for its neighbour's hosts *.{domain}", {"rules": rules_for(f"*.{domain}")}
    yield "for every host", {"rules": rules_for("")}
    yield "with a default backend", {"defaultBackend": BACKEND, "rules": None}

    if domain.count(".") > 1:
        wildcard = f"*.{domain.partition('.')[2]}"
        yield f"for {wildcard}, above its neighbour's domain", {"rules": rules_for(wildcard)}
