"""Whether the standby has the Services and routes of the primary, and whether each of them would lead to a pod."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.dependencies.routes import GATEWAY_API, ROUTE_KINDS
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.endpoints import is_exposed
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.kubernetes.ports import target_container, target_of, target_port_number
from pytest_k8sha.core.kubernetes.selectors import covers
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import listed
from pytest_k8sha.models.routes import ingress_classes
from pytest_k8sha.whatif.standby.route_matches import RouteMatch, is_routed, matches_of

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Workload
    from pytest_k8sha.whatif.standby.model import ClusterView, ScaleUp

_Key = tuple[str, str]
"""The namespace and name of a Service."""


class StandbyRoutes:
    """The Services and routes of the workloads that take over.

    ``references`` are the findings of the rules of AVL-SEL-002 in the standby.
    """

    def __init__(
        self,
        scale_ups: Sequence[ScaleUp],
        primary: ClusterView,
        standby: ClusterView,
        references: Iterable[Finding],
    ) -> None:
        self._scale_ups = {str(scale_up.pair.standby): scale_up for scale_up in scale_ups}
        self._primary = primary
        self._standby = standby
        self._references = references
        self._workloads = grouped((w.namespace, w) for w in standby.inventory.workloads)
        self._needed: dict[_Key, ScaleUp] = {}
        """The Services in front of the workloads in the primary."""
        self._failed: set[_Key] = set()

    def findings(self) -> Iterator[Finding]:
        for scale_up in self._scale_ups.values():
            pair = scale_up.pair
            # A workload with another name has Services with other names.
            if str(pair.primary) != str(pair.standby):
                scale_up.notes.add("its Services were not compared")
                continue

            for service in self._primary.inventory.fronts_of(pair.primary):
                self._needed[pair.primary.namespace, name_of(service)] = scale_up

        for key, scale_up in self._needed.items():
            failure = self._judge_service(key, scale_up)
            if failure is not None:
                self._failed.add(key)
                yield replace(failure, suggestion=failure.suggestion or bool(scale_up.pair.doubt))

        yield from self._judge_routes()

    def _judge_service(self, key: _Key, scale_up: ScaleUp) -> Finding | None:
        original = _service(self._primary, key)
        service = _service(self._standby, key)
        if not service:
            # An operator may create its Services together with the pods.
            is_generated = bool(original["metadata"].get("ownerReferences"))
            return self._missing(original, "it does not exist", suggestion=is_generated)

        lacking = sorted(_ports(original).keys() - _ports(service).keys())
        if lacking and service["spec"].get("type") != "ExternalName":
            return self._missing(service, f"it lacks port {listed(lacking)}")
        if not service["spec"].get("selector"):
            return self._missing(service, "it has no selector", suggestion=True)

        failure = self._judge_backends(key, scale_up, original, service)
        return self._judge_exposure(key, original, service) if failure is None else failure

    def _judge_backends(
        self, key: _Key, scale_up: ScaleUp, original: Object, service: Object
    ) -> Finding | None:
        """Returns a failure if a port of the Service would not lead to a pod."""
        ports = _ports(service)
        backends = self._backends(key)
        remedy = f"make its selector and target ports match the pods of {scale_up.pair.standby}"
        failed = partial(Finding.failed, service, code="no-backend", remedy=remedy)
        if not backends:
            return failed("it selects no pod")

        for number, port in _ports(original).items():
            # A port that the template lacks in the primary too belongs to an injected sidecar, or is not in use.
            works_in_primary = target_port_number(port, scale_up.pair.primary.pod)
            works = any(target_port_number(ports[number], backend.pod) for backend in backends)
            if works_in_primary and not works:
                return failed(f"its pods have no port named {target_of(ports[number])}")

        for number, port in _ports(original).items():
            target = target_of(ports[number])
            is_declared = any(target_container(ports[number], backend.pod) for backend in backends)
            if target != target_of(port) and not is_declared:
                # A container may listen on a port that it does not declare.
                text = f"its target port {target} is not the primary's {target_of(port)}, and no pod declares it"
                return failed(text, suggestion=True)
        return None

    def _judge_exposure(self, key: _Key, original: Object, service: Object) -> Finding | None:
        """Compares how clients outside the cluster reach a Service."""
        if not is_exposed(original):
            return None

        primary = self._primary.name
        own_type = service["spec"].get("type", "ClusterIP")
        original_type = original["spec"].get("type", "ClusterIP")
        text = f"it has the type {own_type}, but in {primary} it is exposed as {original_type}"
        if not is_exposed(service):
            # The standby may be meant to get these requests through a route.
            return self._missing(service, text, suggestion=key in self._matches_by_service)
        if original_type == "LoadBalancer" and own_type != original_type:
            # A load balancer that Kubernetes does not manage may be in front of it.
            return self._missing(service, text, suggestion=True)

        address = "status.loadBalancer.ingress"
        if value_at(original, address) and not value_at(service, address):
            return Finding.inconclusive(service, "its load balancer has no address")
        return None

    def _backends(self, key: _Key) -> list[Workload]:
        """Returns the workloads whose pods a Service of the standby selects after the scale-up."""
        selector = value_at(_service(self._standby, key), "spec.selector")
        if not selector:
            return []

        backends = []
        for workload in self._workloads.get(key[0], ()):
            scale_up = self._scale_ups.get(str(workload))
            labels = [labels_of(pod) for pod in self._standby.inventory.pods_of(workload)]
            if scale_up:
                labels += self._future_labels(scale_up)
            if any(covers(selector, pod_labels) for pod_labels in labels):
                backends.append(workload)
        return backends

    def _future_labels(self, scale_up: ScaleUp) -> Iterator[dict[str, str]]:
        """Yields the labels of the template, also with those that pods got later in the primary, such as a role."""
        pair = scale_up.pair
        yield pair.standby.labels

        declared = pair.primary.labels
        for pod in self._primary.inventory.pods_of(pair.primary):
            added = {k: value for k, value in labels_of(pod).items() if declared.get(k) != value}
            yield pair.standby.labels | added

    @cached_property
    def _broken(self) -> dict[str, Finding]:
        """The worst finding of each route and Gateway that has not passed."""
        findings = [f for f in self._references if f.is_failed or f.is_inconclusive]
        findings.sort(key=lambda finding: finding.is_failed)
        return {str(finding.object): finding for finding in findings}

    def _judge_routes(self) -> Iterator[Finding]:
        own = _routes(self._standby)
        originals = _routes(self._primary)
        for name, route in (own | originals).items():
            wanted = [match for match in matches_of(route) if match.service in self._needed]
            if not wanted:
                continue

            finding = self._judge_route(own[name], originals.get(name)) if name in own else None
            if finding is None or not finding.is_failed:
                difference = self._compare(route, wanted)
                finding = finding if difference is None else difference
            if finding is not None:
                is_doubtful = all(self._needed[match.service].pair.doubt for match in wanted)
                yield replace(finding, suggestion=finding.suggestion or is_doubtful)

    @cached_property
    def _own_matches(self) -> list[RouteMatch]:
        return [match for route in _routes(self._standby).values() for match in matches_of(route)]

    @cached_property
    def _matches_by_service(self) -> dict[_Key, list[RouteMatch]]:
        return grouped((match.service, match) for match in self._own_matches)

    def _compare(self, route: Object, wanted: list[RouteMatch]) -> Finding | None:
        """Looks for the Services, hosts and paths of a route among all routes of the standby, whatever their names."""
        by_service = self._matches_by_service
        for match in wanted:
            if match.service not in by_service:
                return self._missing(route, f"no route leads to Service {match.service[1]}")

        for match in wanted:
            own = by_service[match.service]
            if match.host and not any(each.has_host(match.host) for each in own):
                # A global load balancer may send each cluster its own host name.
                return self._missing(route, f"no route has the host {match.host}", suggestion=True)

        for match in wanted:
            own = by_service[match.service]
            if match not in own and not is_routed(match, self._own_matches):
                text = f"no route sends {match.host}{match.path} to Service {match.service[1]}"
                # Two patterns, or two sets of conditions, may match the same requests.
                is_certain = all(each.is_plain for each in (match, *own))
                return self._missing(route, text, suggestion=not is_certain)
        return None

    def _judge_route(self, route: Object, original: Object | None) -> Finding:
        keys = sorted({match.service for match in matches_of(route)})
        # The cause has its own finding, so the route is no further problem.
        failed = [name for namespace, name in keys if (namespace, name) in self._failed]
        if failed:
            text = f"it needs Service {listed(failed)}, which is missing or differs"
            return Finding.inconclusive(route, text)

        for name in (str(ObjectRef.of(route)), *_parents(route)):
            broken = self._broken.get(name)
            if broken is not None and broken.is_failed:
                text = f"{name} cannot be used: {broken.seen}"
                return Finding.failed(route, text, code="no-backend", remedy=broken.remedy)
            if broken is not None:
                return Finding.inconclusive(route, f"{name} may be unusable: {broken.seen}")

        try:
            lacking = self._lacking_object(route, original) if original else ""
        except Inconclusive as error:
            return Finding.inconclusive(route, str(error))
        if lacking:
            text = f"{lacking} does not exist"
            return Finding.failed(route, text, code="no-backend", remedy=f"create {lacking}")

        return self._judge_services_of(route, keys)

    def _judge_services_of(self, route: Object, keys: list[_Key]) -> Finding:
        for namespace, name in keys:
            backends = self._backends((namespace, name))
            scale_ups = [self._scale_ups.get(str(backend)) for backend in backends]
            if not scale_ups:
                return Finding.skipped(route, f"Service {name} selects no known workload")
            if all(scale_up and scale_up.findings for scale_up in scale_ups):
                return Finding.inconclusive(route, f"Service {name} may have no pod, or too few")
        return Finding.passed(route, "each of its Services leads to a pod")

    def _lacking_object(self, route: Object, original: Object) -> str:
        """Names the class or certificate that an Ingress has in the primary, and lacks in the standby."""
        if route["kind"] != "Ingress":
            return ""

        if _class_of(self._primary, original) and not _class_of(self._standby, route):
            name = route["spec"].get("ingressClassName")
            return f"IngressClass {name}" if name else "its IngressClass"

        namespace = route["metadata"]["namespace"]
        for entry in route["spec"].get("tls") or ():
            name = entry.get("secretName")
            is_missing = name and not self._standby.lookup.find("Secret", name, namespace)
            if is_missing and self._primary.lookup.find("Secret", name, namespace):
                return f"the TLS Secret {name}"
        return ""

    def _missing(self, obj: Object, text: str, *, suggestion: bool = False) -> Finding:
        remedy = f"deploy it as it is in {self._primary.name}"
        if obj["kind"] != "Service":
            remedy += ", but keep DNS and load balancers from sending it requests before a failover"
        return Finding.failed(obj, text, code="route-missing", remedy=remedy, suggestion=suggestion)


def _service(cluster: ClusterView, key: _Key) -> Object:
    namespace, name = key
    return cluster.lookup.find("Service", name, namespace) or {}


def _ports(service: Object) -> dict[int, Object]:
    return {port["port"]: port for port in service["spec"].get("ports") or ()}


def _routes(cluster: ClusterView) -> dict[str, Object]:
    routes = list(cluster.inventory.ingresses)
    for kind in ROUTE_KINDS:
        routes += cluster.inventory.objects(GATEWAY_API, kind)
    return {str(ObjectRef.of(route)): route for route in routes}


def _parents(route: Object) -> Iterator[str]:
    for parent in route["spec"].get("parentRefs") or ():
        namespace = parent.get("namespace") or route["metadata"]["namespace"]
        yield str(ObjectRef(parent.get("kind", "Gateway"), parent["name"], namespace))


def _class_of(cluster: ClusterView, ingress: Object) -> Object | None:
    classes = cluster.inventory.objects("networking.k8s.io", "IngressClass")
    return ingress_classes.class_of(ingress, {name_of(obj): obj for obj in classes})
