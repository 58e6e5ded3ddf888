"""Finding the Service of the controller that serves an Ingress."""

from __future__ import annotations

from pytest_k8sha.checks.availability.networking import ingress_controllers
from tests.unit.workload_sample import thing

NGINX = "k8s.io/ingress-nginx"
UNKNOWN = "example.com/own"
ADDRESS = "192.0.2.9"


def ingress_service(name, labels=None, address="", **spec):
    obj = thing("Service", name, **{"type": "LoadBalancer", **spec})
    obj["metadata"]["labels"] = labels or {}
    obj["status"] = {"loadBalancer": {"ingress": [{"ip": address}] if address else []}}
    return obj


def service_of(controller, *, address="", annotations=None, finders=()):
    """Returns the name of the Service that is found for an Ingress of this controller, or None."""
    labels = {
        "app.kubernetes.io/name": "ingress-nginx",
        "app.kubernetes.io/component": "controller",
    }
    services = [
        ingress_service("web"),
        ingress_service("admission", labels, type="ClusterIP"),
        ingress_service("nginx", labels),
        ingress_service("lb", address=ADDRESS),
    ]

    ingress_class = {"metadata": {"name": "public"}, "spec": {"controller": controller}}
    if annotations:
        ingress_class["metadata"]["annotations"] = annotations

    ingress = thing("Ingress")
    if address:
        ingress["status"] = {"loadBalancer": {"ingress": [{"ip": address}]}}

    chosen = ingress_controllers.controller(services, ingress, ingress_class, finders)
    return chosen["metadata"]["name"] if chosen else None


def finder_of(name):
    """Returns a plugin's finder that chooses the Service with this name."""

    def find(services, *_):
        return next((obj for obj in services if obj["metadata"]["name"] == name), None)

    return find


def test_a_controller_is_found_by_the_labels_of_its_chart():
    assert service_of(NGINX) == "nginx"


def test_the_address_of_the_ingress_takes_precedence_over_labels():
    assert service_of(NGINX, address=ADDRESS) == "lb"


def test_the_annotation_of_the_class_takes_precedence_over_the_address():
    annotations = {ingress_controllers.SERVICE: "shop/web"}

    assert service_of(NGINX, address=ADDRESS, annotations=annotations) == "web"


def test_an_unknown_controller_is_not_found():
    assert service_of(UNKNOWN) is None


def test_a_plugin_can_find_an_unknown_controller():
    assert service_of(UNKNOWN, finders=[finder_of("lb")]) == "lb"


def test_a_plugin_takes_precedence_over_labels():
    assert service_of(NGINX, finders=[finder_of("web")]) == "web"


def test_labels_are_used_if_the_plugin_finds_nothing():
    assert service_of(NGINX, finders=[finder_of("absent")]) == "nginx"


def test_the_proxy_of_a_controller_is_preferred_to_its_admin_interface():
    """Kong's chart exposes its manager with the labels of its proxy, and it comes first by name."""
    labels = {"app.kubernetes.io/name": "kong"}
    manager = ingress_service("kong-manager", labels, type="NodePort", ports=[{"port": 8002}])
    proxy = ingress_service("kong-proxy", labels, type="NodePort", ports=[{"port": 80}])
    ingress_class = {"spec": {"controller": "ingress-controllers.konghq.com/kong"}}

    assert ingress_controllers.find_by_labels([manager, proxy], {}, ingress_class) == proxy
