"""Describes the Gateways that have routes, for the check that a controller serves them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.networking.route_controllers import ServedObject
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.extension import Inconclusive, ObjectRef, condition, value_at
from pytest_k8sha.models.routes.gateways import GROUP

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.routes.gateways import GatewayObjects

CONTROLLER_LABELS = {
    "gateway.envoyproxy.io/gatewayclass-controller": {"control-plane": "envoy-gateway"},
    "istio.io/gateway-controller": {"app": "istiod"},
    "konghq.com/kic-gateway-controller": {"app.kubernetes.io/name": "kong"},
    "traefik.io/gateway-controller": {"app.kubernetes.io/name": "traefik"},
}
"""The labels that their Helm charts give the pods of the controllers that have no flag with their name."""
_ACCEPT_WITHIN = 600
"""The seconds after which a controller that runs has seen a new Gateway."""


def served_gateways(gateways: GatewayObjects) -> Iterator[ServedObject]:
    # `references` reports the kinds that cannot be listed.
    with suppress(Inconclusive):
        classes = gateways.index(GROUP, "GatewayClass").get("", {})
        controllers = {value_at(obj, "spec.controllerName") for obj in classes.values()}
        for gateway, routes in _routes_by_gateway(gateways):
            class_object = classes.get(gateway["spec"].get("gatewayClassName"))
            controller = value_at(class_object, "spec.controllerName") or ""
            is_ignored = class_object and _was_never_seen(gateway)
            yield ServedObject(
                obj=gateway,
                routes=routes,
                class_object=class_object,
                controller=controller,
                other_controllers=frozenset(controllers - {controller}),
                labels=CONTROLLER_LABELS.get(controller, {}),
                sign_of_absence="no controller has ever accepted it" if is_ignored else "",
            )


def _routes_by_gateway(gateways: GatewayObjects) -> list[tuple[Object, list[Object]]]:
    found: dict[ObjectRef, tuple[Object, list[Object]]] = {}
    for listener, routes in gateways.routes_by_listener.items():
        parent = listener.parent
        gateway = gateways.gateway_of(parent) if parent["kind"] == "ListenerSet" else parent
        if gateway and routes:
            _, attached = found.setdefault(ObjectRef.of(gateway), (gateway, []))
            attached += routes
    return list(found.values())


def _was_never_seen(gateway: Object) -> bool:
    """Whether a Gateway still has the status that the API server gives a new one."""
    accepted = condition(gateway, "Accepted")
    is_default = accepted.get("status") == "Unknown" and "observedGeneration" not in accepted
    created = gateway["metadata"].get("creationTimestamp")
    return bool(is_default and created and clock.epoch() - seconds_of(created) > _ACCEPT_WITHIN)
