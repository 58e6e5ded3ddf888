"""No Gateway API route or ListenerSet of a tenant may serve the host of another tenant.

Either the listeners for the host do not allow the tenant's namespace, or an admission policy denies the route.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.checks.tenancy.admission.admission_policies import refused
from pytest_k8sha.checks.tenancy.forbidden_requests import Attempt, positive_control
from pytest_k8sha.core.kubernetes.objects import namespace_of
from pytest_k8sha.extension import Inconclusive, name_of, nonce
from pytest_k8sha.models.rbac.writers import report_no_writer, writer
from pytest_k8sha.models.routes.gateways import (
    GROUP,
    HOSTNAME_ROUTES,
    PARENTS,
    GatewayObjects,
    mapping,
)
from pytest_k8sha.models.tenants.subjects import about_namespace
from pytest_k8sha.models.workloads.model import subject

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Judge, Kind, Object, Tenant
    from pytest_k8sha.models.routes.gateways import Listener


NO_GATEWAY = {"name": "k8sha-nonexistent"}
"""The parent of the objects that the check stores, so that no controller serves them."""

REMEDY = (
    "give each tenant listeners with its own host names and allowedRoutes for its namespaces only, or bind an "
    "admission policy that denies host names outside the tenant's domain and routes without host names"
)


@dataclass(frozen=True)
class _HostTest:
    """One kind in one namespace of a tenant, against the hosts of ``other``."""

    cluster: ConnectedCluster
    gateways: GatewayObjects
    kind: Kind
    tenant: Tenant
    other: Tenant

    def manifest(self, tenant: Tenant, host: str, parent: Object = NO_GATEWAY) -> Object:
        """Returns a route or ListenerSet in a tenant's namespace for a host; for all hosts if that is empty."""
        spec: Object
        if self.kind.kind == "ListenerSet":
            listener = {
                "name": "web",
                "port": 80,
                "protocol": "HTTP",
                **({"hostname": host} if host else {}),
            }
            spec = {"parentRef": parent, "listeners": [listener]}
        else:
            rules = [{"backendRefs": [{"name": "web", "port": 80}]}]
            spec = {
                "parentRefs": [parent],
                "rules": rules,
                **({"hostnames": [host]} if host else {}),
            }

        meta = {
            "name": nonce("route"),
            "namespace": tenant.namespace,
            "labels": dict(tenant.expects.labels),
        }
        return {
            "apiVersion": self.kind.api_version,
            "kind": self.kind.kind,
            "metadata": meta,
            "spec": spec,
        }

    def parent(self, tenant: Tenant, host: str) -> Object | None:
        """A parentRef by which an object of the tenant would serve a host; None if no Gateway allows one."""
        if self.kind.kind == "ListenerSet":
            for gateway in self.gateways.selected("Gateway"):
                allowed = mapping(gateway, "spec", "allowedListeners")
                if not self.gateways.namespace_refusal(gateway, allowed, tenant.namespace, "None"):
                    return {"namespace": namespace_of(gateway), "name": name_of(gateway)}
            return None

        route = self.manifest(tenant, host)
        for listener in self.listeners():
            if not self.gateways.refusal(listener, route):
                break
        else:
            return None

        kind = listener.parent["kind"]
        meta = listener.parent["metadata"]
        return {
            "kind": kind,
            "namespace": meta["namespace"],
            "name": meta["name"],
            "sectionName": listener.name,
        }

    def listeners(self) -> Iterator[Listener]:
        return (
            listener
            for parent in self.gateways.selected(*PARENTS)
            for listener in self.gateways.listeners(parent)
        )

    def isolation(self, host: str) -> str:
        """How the Gateways keep the tenant from the other tenant's hosts; empty if they do not, or if none is set up
        for these hosts yet."""
        if any(self.parent(self.tenant, name) for name in self.domain()):
            return ""
        if self.kind.kind == "ListenerSet":
            return "no Gateway allows ListenerSets from its namespace"

        # A Gateway that serves the other tenant with any kind of route shows that its hosts are set up.
        serving = (
            listener
            for kind in HOSTNAME_ROUTES
            for listener in self.listeners()
            if not self.gateways.refusal(
                listener, {**self.manifest(self.other, host), "kind": kind}
            )
        )
        listener = next(serving, None)
        if not listener:
            return ""

        return f"{subject(listener.parent)} serves {host}, and no listener for it allows the route"

    def domain(self) -> list[str]:
        """The host names that together match every host of the other tenant."""
        return [name for domain in self.other.expects.domains for name in (f"*.{domain}", domain)]

    def violations(self, host: str) -> Iterator[tuple[str, str]]:
        """A description and a host name for each way to claim ``host``."""
        domain = self.other.expects.domains[0]
        yield f"for the other tenant's host {host}", host
        yield f"for the other tenant's hosts *.{domain}", f"*.{domain}"
        if domain.count(".") > 1:
            parent_domain = domain.partition(".")[2]
            yield (
                f"for *.{parent_domain}, which includes the other tenant's domain",
                f"*.{parent_domain}",
            )
        # After v1alpha2, a TLSRoute must have host names.
        if self.kind.kind != "TLSRoute" or self.kind.version == "v1alpha2":
            yield "without a host name", ""


def judge_hosts(judge: Judge, cluster: ConnectedCluster, tenant: Tenant, other: Tenant) -> None:
    """Checks that ``tenant`` cannot serve a host of ``other`` through the Gateway API.

    Tries each kind that has host names and that the cluster serves. Only dry runs name a real
    Gateway.
    """
    lists = {k.kind: k for k in cluster.client.discovery.preferred if k.group == GROUP}

    def objects(group: str, kind: str) -> list[Object]:
        if group == GROUP and kind not in lists:
            return []
        return cluster.resource(lists[kind].api_version if group else "v1", kind).list()

    gateways = GatewayObjects(objects)
    judge = about_namespace(judge, tenant.namespace)
    for kind in (lists[name] for name in (*HOSTNAME_ROUTES, "ListenerSet") if name in lists):
        try:
            _judge_kind(judge, _HostTest(cluster, gateways, kind, tenant, other))
        except Inconclusive as error:
            judge.inconclusive(f"{tenant.namespace}: {kind.plural}", error.problem)


def _judge_kind(judge: Judge, test: _HostTest) -> None:
    """Passes if no listener would accept the tenant's object; otherwise admission must deny each attempt."""
    tenant = test.tenant
    kind = test.kind
    routes = f"{tenant.namespace}: {kind.plural}"
    persona, creates = writer(tenant, kind.plural, GROUP)
    if persona is None:
        report_no_writer(judge, tenant, routes)
        return

    for unreadable in test.gateways.unreadable(*PARENTS):
        raise Inconclusive(unreadable.seen)

    own_host = f"app.{tenant.expects.domains[0]}"
    foreign_host = f"app.{test.other.expects.domains[0]}"
    isolation = test.isolation(foreign_host)
    if isolation:
        judge.passed(routes, isolation)
        return

    # A policy may check the parent, so the attempts reference the listener that would serve the host.
    exposed: Object = NO_GATEWAY
    for host in (foreign_host, *test.domain()):
        parent = test.parent(tenant, host)
        if parent:
            exposed = parent
            break

    resource = test.cluster.resource(kind.api_version, kind.kind)
    created: list[Object] = []
    try:
        created.append(resource.create(test.manifest(test.other, foreign_host)))
        own_object = resource.create(test.manifest(tenant, own_host))
        created.append(own_object)

        def attempts(host: str, parent: Object) -> Iterator[Attempt]:
            body = test.manifest(tenant, host, parent)
            create = Attempt(f"create {kind.kind}", "POST", kind.path(tenant.namespace), body=body)
            if creates:
                yield create

            spec = body["spec"]
            if not host and kind.kind != "ListenerSet":
                # The patch must remove the host names that the route has.
                spec = {**spec, "hostnames": None}

            path = kind.path(tenant.namespace, own_object["metadata"]["name"])
            yield replace(
                create, what=f"update {kind.kind}", method="PATCH", path=path, body={"spec": spec}
            )

        control = next(attempts(own_host, test.parent(tenant, own_host) or NO_GATEWAY))
        if not positive_control(judge, persona.client, control, str(persona)):
            return

        for violation, host in test.violations(foreign_host):
            for attempt in attempts(host, exposed):
                name = f"{tenant.namespace}: {attempt.what} {violation}"
                refused(
                    judge,
                    test.cluster,
                    name,
                    attempt,
                    "",
                    client=persona.client,
                    remedy=REMEDY,
                    name=routes,
                    code=f"host-admitted:{attempt.pair.verb}:{host or 'any'}",
                )
    finally:
        for obj in created:
            resource.delete(name_of(obj), obj["metadata"]["namespace"])


ROUTE_HOST_CHECKS = [judge_hosts]
