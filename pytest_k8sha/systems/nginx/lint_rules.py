"""The rules of ``k8sha lint`` for the annotations of ingress-nginx, and for the nginx image, which often stands in for
a server in test manifests."""

from __future__ import annotations

from collections.abc import Iterator
from difflib import get_close_matches
from functools import cache, lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.ports import target_of, target_port_number
from pytest_k8sha.extension import FieldPath, LintRules, Rule, annotations_of, lint_rule, value_at

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope
    from pytest_k8sha.lint.containers.pods import Pod

CLOSED_PORT = Rule(
    "LNT-037",
    "warning",
    "A Service whose target port is closed",
    "Every connection to the Service is refused.",
    "set targetPort to 80, or mount a configuration that listens on the port",
    broken_warnings=("closed-port",),
)
UNKNOWN_ANNOTATION = Rule(
    "LNT-105",
    "warning",
    "An annotation that ingress-nginx does not have",
    "The controller ignores it without an event, so requests are not treated as written.",
    "correct or remove the annotation",
)
PREFIX = "nginx.ingress.kubernetes.io/"


def _has_default_configuration(pod: Pod) -> bool:
    if len(pod.containers) != 1:
        return False

    (container,) = pod.containers
    is_changed = container.spec.keys() & {"command", "args", "lifecycle"}
    has_files = any(
        not mount.path.startswith(("/usr/share/", "/var/")) for mount in container.mounts
    )
    return container.repository == "nginx" and not (is_changed or has_files)


@lru_cache(maxsize=1)
def _unconfigured_pods(scope: Scope) -> list[Pod]:
    return list(filter(_has_default_configuration, scope.pods))


@lint_rule(CLOSED_PORT, kinds=[("", "Service")])
def _service(service: Object, scope: Scope) -> Iterator[Finding]:
    """Reports a Service that targets another port than 80 of an nginx with the default configuration."""
    service_ports = value_at(service, "spec.ports") or []
    targets = {target_of(port) for port in service_ports}
    if not targets or 80 in targets or value_at(service, "spec.clusterIP") == "None":
        return
    if not any(pod.is_selected_by(service) for pod in _unconfigured_pods(scope)):
        return  # the usual case, in which comparing each Service with each pod would take too long

    namespace = service["metadata"]["namespace"]
    pods = [pod for pod in scope.pods if pod.namespace == namespace and pod.is_selected_by(service)]
    if not pods or not all(_has_default_configuration(pod) for pod in pods):
        return

    # containerPort only gives a port a name. It does not change the port on which a program listens.
    ports = {target_port_number(port, pods[0].spec) or target_of(port) for port in service_ports}
    if 80 not in ports:
        listed = ", ".join(sorted(str(port) for port in ports))
        message = f"it targets port {listed}, but the nginx image listens only on 80"
        yield CLOSED_PORT.failed("closed-port", FieldPath(service, ("spec", "ports")), message)


@cache
def _annotations() -> list[str]:
    return Path(__file__).with_name("annotations.txt").read_text().split()


@lint_rule(UNKNOWN_ANNOTATION, kinds=[("networking.k8s.io", "Ingress")])
def _ingress(ingress: Object, _: Scope) -> Iterator[Finding]:
    for key in annotations_of(ingress):
        if not key.startswith(PREFIX) or (name := key.removeprefix(PREFIX)) in _annotations():
            continue

        message = f"current releases of ingress-nginx ignore the annotation {name}"
        remedy = "remove it"
        if "health" in name:
            message += "; they send no health checks, and route to every pod that is ready"
            remedy += ", and check the health of the pods with a readinessProbe"
        elif near := get_close_matches(name[:80], _annotations(), n=1, cutoff=0.85):
            remedy += f"; if you meant {near[0]}, check its value before you rename it"

        at = FieldPath(ingress, ("metadata", "annotations", key))
        yield UNKNOWN_ANNOTATION.failed(f"unknown-annotation:{name}", at, message, remedy)


LINT_RULES = [LintRules.of(__name__)]
