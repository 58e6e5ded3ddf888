"""Checks that the backends of Ingresses exist, on a cluster and in manifests."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.finding import ROUTE, Finding
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.workloads.model import Inventory


def ingress_backends(inventory: Inventory) -> Iterator[Finding]:
    """Each Ingress refers to Services and ports that exist. Raises `NotEvaluated` if there is no Ingress."""
    require(inventory.ingresses, "Ingress")
    services = {
        (s["metadata"].get("namespace"), s["metadata"]["name"]): s for s in inventory.services
    }
    for ingress in inventory.ingresses:
        yield _judge_backends(ingress, services)


def _judge_backends(ingress: Object, services: Mapping[tuple[str, str], Object]) -> Finding:
    namespace = ingress["metadata"].get("namespace")
    names: set[str] = set()
    fields: dict[str, str] = {}  # the first field that has each problem, by its message
    codes: set[str] = set()
    broken_routes: set[str] = set()
    for field, route, backend in _backends(ingress["spec"]):
        names.add(backend["name"])
        problem = _backend_problem(services.get((namespace, backend["name"])), backend)
        if problem:
            code, message = problem
            fields.setdefault(message, field)
            codes.add(code)
            broken_routes.add(route)

    routes = sorted(broken_routes)
    seen = "; ".join(fields)
    if len(routes) > 1:
        seen += f"; this affects {', '.join(routes)}"

    targets = ", ".join(sorted(names)) or "no Service"
    return Finding.that(
        not fields,
        ingress,
        seen or f"routes to {targets}",
        rule="an Ingress routes to Services and ports that exist",
        remedy="name a Service of the Ingress's namespace in the backend, with one of its spec.ports",
        field=next(iter(fields.values()), ""),
        code=",".join(sorted(codes)),
        targets=tuple(ROUTE + route for route in routes),
    )


def _backends(spec: Mapping[str, Any]) -> Iterator[tuple[str, str, Object]]:
    """Yields the field, the route and the Service of each backend. Resource backends are left to the controller."""
    backends = [("spec.defaultBackend", "the default backend", spec.get("defaultBackend") or {})]
    for number, rule in enumerate(spec.get("rules") or []):
        for index, path in enumerate((rule.get("http") or {}).get("paths") or []):
            field = f"spec.rules[{number}].http.paths[{index}].backend"
            route = f"{rule.get('host') or ''}{path.get('path') or '/'}"
            if path.get("pathType") == "Exact":
                route += " (exact)"
            backends.append((field, route, path.get("backend") or {}))

    for field, route, backend in backends:
        if backend.get("service"):
            yield f"{field}.service", route, backend["service"]


def _backend_problem(service: Object | None, backend: Object) -> tuple[str, str] | None:
    """Returns the cause code and the message if a backend's Service or port is missing, else None."""
    name = backend["name"]
    port = backend.get("port") or {}
    # An action of the AWS Load Balancer Controller, such as a redirect.
    if port.get("name") == "use-annotation":
        return None
    if service is None:
        return (
            f"missing-backend:{name}",
            f"its backend Service {name} does not exist, so requests fail with HTTP 503",
        )
    if service["spec"].get("type") == "ExternalName" and port.get("number"):
        return None  # the port is the external host's

    expected = port.get("name") or port.get("number")
    actual = [{p.get("name"), p.get("port")} for p in service["spec"].get("ports") or []]
    if expected is None or any(expected in names for names in actual):
        return None

    return (
        f"missing-backend-port:{name}:{expected}",
        f"its backend Service {name} has no port {expected}",
    )
