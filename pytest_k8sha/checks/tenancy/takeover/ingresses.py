"""Checks that no Ingress of a tenant can serve a neighbour's host: by name, by wildcard, or without a host."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.tenancy import controls
from pytest_k8sha.checks.tenancy.admission.admission_policies import refused
from pytest_k8sha.checks.tenancy.forbidden_requests import Attempt, positive_control
from pytest_k8sha.checks.tenancy.requirements import require_created_tenants
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import NotEvaluated
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.models.rbac.access import with_next_tenant
from pytest_k8sha.models.rbac.writers import each_namespace, report_no_writer, writer
from pytest_k8sha.models.tenants.subjects import about_namespace

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.tenants.tenant import Tenant

API = "networking.k8s.io"
_BACKEND = {"service": {"name": "web", "port": {"number": 80}}}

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
    ingresses = cluster.resource(f"{API}/v1", "Ingress")
    pairs = []
    for owner, other in with_next_tenant(tenants):
        if owner is not other and owner.expects.domains and other.expects.domains:
            pairs += [(tenant, other) for tenant in each_namespace([owner])]
    if not pairs:
        raise NotEvaluated(
            "fewer than two tenants declare their hosts", remedy="set domains under expects"
        )

    for tenant, other in pairs:
        persona, creates = writer(tenant, "ingresses", API)
        if persona is None:
            report_no_writer(
                about_namespace(judge, tenant.namespace), tenant, f"{tenant.namespace}: ingresses"
            )
            continue

        own_ingress = right(tenant)
        foreign_host = f"app.{other.expects.domains[0]}"
        if creates and not positive_control(
            judge, persona.client, _creation_attempt(tenant, own_ingress["spec"]), str(persona)
        ):
            continue

        created: list[dict[str, Any]] = []
        try:
            created.append(ingresses.create(ingress(other, _spec_for_host(foreign_host))))
            created.append(ingresses.create(own_ingress))
            path = ingresses.kind.path(tenant.namespace, name_of(own_ingress))
            harmless = Attempt(
                "change an ingress", "PATCH", path, body={"spec": own_ingress["spec"]}
            )
            if not creates and not positive_control(judge, persona.client, harmless, str(persona)):
                continue

            must_deny = partial(
                refused, judge, cluster, says="", client=persona.client, name=tenant.namespace
            )
            for violation, spec in violations(other, foreign_host):
                host = "defaultBackend"
                if spec["rules"]:
                    host = spec["rules"][0].get("host") or "any"
                if creates:
                    subject = f"{tenant.namespace}: an Ingress {violation}"
                    must_deny(
                        subject, _creation_attempt(tenant, spec), code=f"ingress-admitted:{host}"
                    )

                change = Attempt(
                    f"change an ingress into one {violation}", "PATCH", path, body={"spec": spec}
                )
                subject = f"{tenant.namespace}: an Ingress changed into one {violation}"
                must_deny(subject, change, code=f"ingress-update-admitted:{host}")
        finally:
            for body in created:
                ingresses.delete(name_of(body), body["metadata"]["namespace"])

    for tenant, other in pairs:
        for check_routes in ROUTE_HOST_CHECKS:
            check_routes(judge, cluster, tenant, other)


def violations(other: Tenant, host: str) -> Iterator[tuple[str, dict[str, Any]]]:
    """Every Ingress spec that claims ``host``, which the other tenant serves."""
    domain = other.expects.domains[0]
    yield f"for its neighbour's host {host}", _spec_for_host(host)
    yield f"for its neighbour's hosts *.{domain}", _spec_for_host(f"*.{domain}")
    yield "for every host", _spec_for_host("")
    yield "with a default backend", {"defaultBackend": _BACKEND, "rules": None}
    if domain.count(".") > 1:
        parent_domain = domain.partition(".")[2]
        yield (
            f"for *.{parent_domain}, above its neighbour's domain",
            _spec_for_host(f"*.{parent_domain}"),
        )


def right(tenant: Tenant) -> dict[str, Any]:
    """Returns a valid Ingress for one of the tenant's own hosts."""
    return ingress(
        tenant, _spec_for_host(f"app.{(tenant.expects.domains or ['k8sha.invalid'])[0]}")
    )


def ingress(tenant: Tenant, spec: dict[str, Any]) -> dict[str, Any]:
    """An Ingress of the tenant, of a class that no controller serves."""
    return {
        "apiVersion": f"{API}/v1",
        "kind": "Ingress",
        "metadata": {
            "name": nonce("ing"),
            "namespace": tenant.namespace,
            "labels": dict(tenant.expects.labels),
        },
        "spec": {
            "ingressClassName": "k8sha-nobody",
            **{k: v for k, v in spec.items() if v is not None},
        },
    }


def _spec_for_host(host: str) -> dict[str, Any]:
    paths = [{"path": "/", "pathType": "Prefix", "backend": _BACKEND}]
    rule: dict[str, Any] = {"host": host} if host else {}
    rule["http"] = {"paths": paths}
    return {"rules": [rule]}


def _creation_attempt(tenant: Tenant, spec: dict[str, Any]) -> Attempt:
    path = f"/apis/{API}/v1/namespaces/{tenant.namespace}/ingresses"
    return Attempt("create an ingress", "POST", path, body=ingress(tenant, spec))
