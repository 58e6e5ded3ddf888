"""Finds the mistakes in the objects of the Prometheus Operator, in manifests and on a cluster."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.extension import FieldPath, ObjectRef, labels_of, selects, value_at
from pytest_k8sha.systems.prometheus import GROUP, fields, rule_groups, scrape_rules
from pytest_k8sha.systems.prometheus.fields import mappings
from pytest_k8sha.systems.prometheus.mistakes import INVALID_CONFIGURATION, UNUSED

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

SELECTED_BY = {
    "PrometheusRule": ("rule", ("Prometheus", "ThanosRuler")),
    "ServiceMonitor": ("serviceMonitor", ("Prometheus", "PrometheusAgent")),
    "PodMonitor": ("podMonitor", ("Prometheus", "PrometheusAgent")),
}
"""For each kind, the prefix of the selector fields, and the kinds that have them."""
_INJECTED_PORT = re.compile(r".*(envoy|istio|linkerd|dapr|\$).*")
"""The name of a port that the manifests cannot show: that of an injected sidecar, or a variable."""
_ALERTMANAGERS = {
    "Prometheus": ("alerting.alertmanagers", "additionalAlertManagerConfigs"),
    "ThanosRuler": ("alertmanagersUrl", "alertmanagersConfig"),
}


def servers_for(obj: Object, scope: Scope) -> list[Object]:
    """Returns the objects that could select a rule or monitor."""
    _, kinds = SELECTED_BY[obj["kind"]]
    return [server for kind in kinds for server in scope.objects(GROUP, kind)]


def why_not_selected(server: Object, obj: Object, scope: Scope) -> str:
    """Returns why a server does not load a rule or monitor.

    Empty if the server selects the object, or may do so by the labels of a Namespace that is not in the scope.
    """
    prefix, _ = SELECTED_BY[obj["kind"]]
    spec = server.get("spec") or {}
    namespace = obj["metadata"]["namespace"]
    selector = spec.get(f"{prefix}Selector")
    namespace_selector = spec.get(f"{prefix}NamespaceSelector")
    name = f"{server['kind']} {server['metadata']['namespace']}/{server['metadata']['name']}"
    if selector is None:
        return f"{name} has no {prefix}Selector"
    if not selects(selector, labels_of(obj)):
        required = ", ".join(
            f"{key}={value}" for key, value in (selector.get("matchLabels") or {}).items()
        )
        return f"the {prefix}Selector of {name} needs {required or 'other labels'}"

    if namespace_selector is None:
        is_local = namespace == server["metadata"]["namespace"]
        if is_local:
            return ""
        return f"{name} has no {prefix}NamespaceSelector, so it reads only its own namespace"

    namespace_object = scope.by_name("", "Namespace").get(namespace)
    if namespace_object:
        # The API server adds this label to every Namespace, so a manifest need not have it.
        labels = {NAMESPACE_NAME: namespace, **labels_of(namespace_object)}
        if selects(namespace_selector, labels):
            return ""
        return f"the {prefix}NamespaceSelector of {name} excludes it"
    return ""


def selection(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Reports a rule or a monitor that no server selects."""
    servers = servers_for(obj, scope)
    at = FieldPath(obj, ("metadata", "name"))
    reasons = [why_not_selected(server, obj, scope) for server in servers]

    # A server outside this scope may select the object too.
    refs = {ObjectRef.of(server) for server in servers}
    others: list[Object] = []
    _, server_kinds = SELECTED_BY[obj["kind"]]
    for kind in server_kinds:
        found = scope.anywhere(GROUP, kind)
        others.extend(server for server in found if ObjectRef.of(server) not in refs)

    if reasons and all(reasons) and all(why_not_selected(server, obj, scope) for server in others):
        message = f"no server loads it: {'; '.join(reasons[:3])}"
        remedy = "give it the labels and the namespace that a server selects"
        yield UNUSED.failed("not-selected", at, message, remedy)
    elif not servers and obj["kind"] == "PrometheusRule" and not labels_of(obj):
        # Without a server in the manifests, the labels of a monitor hint at what it selects.
        namespace = obj["metadata"]["namespace"]
        for monitor in scope.by_name(GROUP, "ServiceMonitor", namespace).values():
            keys = sorted({"prometheus", "release"} & labels_of(monitor).keys())
            if keys:
                message = f"it has no labels, but ServiceMonitor {monitor['metadata']['name']} has {keys[0]}"
                remedy = "add the labels that the ruleSelector of your Prometheus needs"
                yield UNUSED.failed("selector-label-missing", at, message, remedy, "note")
                return


def rule_mistakes(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes in the groups of a PrometheusRule."""
    return rule_groups.mistakes_of(obj.get("spec") or {}, FieldPath(obj, ("spec",)), scope)


def has_alerts(obj: Object) -> bool:
    """Whether a PrometheusRule has an alerting rule."""
    groups = mappings(obj.get("spec"), "groups")
    return any(rule.get("alert") for _, group in groups for _, rule in mappings(group, "rules"))


def server_mistakes(server: Object, scope: Scope) -> Iterator[Finding]:
    """Checks a Prometheus or a ThanosRuler."""
    spec = server.get("spec") or {}
    at = FieldPath(server, ("spec",))
    yield from fields.check(spec, server["kind"], at, INVALID_CONFIGURATION)
    paths = _ALERTMANAGERS[server["kind"]]
    if spec.get("ruleSelector") is not None and not any(value_at(spec, path) for path in paths):
        rules = [
            rule
            for rule in scope.objects(GROUP, "PrometheusRule")
            if not why_not_selected(server, rule, scope)
        ]
        if not rules or any(map(has_alerts, rules)):
            message = (
                "it selects rules but names no Alertmanager, so their alerts reach no receiver"
            )
            remedy = f"add spec.{paths[0]}"
            severity = UNUSED.severity if rules else "note"
            yield UNUSED.failed("no-alertmanager", at / "ruleSelector", message, remedy, severity)

    yield from scrape_rules.timeout(
        spec.get("scrapeInterval", "30s"), spec.get("scrapeTimeout"), at / "scrapeTimeout"
    )
    labels = list(spec.get("externalLabels") or {})
    # The operator adds the external label `prometheus`, unless this field renames it or is empty.
    if spec.get("prometheusExternalLabelName") != "":
        labels.append(spec.get("prometheusExternalLabelName") or "prometheus")

    if labels and not spec.get("remoteWrite"):
        for index, source in mappings(spec, "remoteRead"):
            yield from scrape_rules.remote_read(
                source, "filterExternalLabels", labels, at / "remoteRead" / index
            )


def monitor_mistakes(monitor: Object, scope: Scope) -> Iterator[Finding]:
    """Yields the mistakes of a ServiceMonitor or a PodMonitor, and of each of its endpoints."""
    spec = monitor.get("spec") or {}
    at = FieldPath(monitor, ("spec",))
    kind = monitor["kind"]
    key = "endpoints" if kind == "ServiceMonitor" else "podMetricsEndpoints"
    yield from fields.check(spec, kind, at, INVALID_CONFIGURATION)
    required = ("selector", key) if kind == "ServiceMonitor" else ("selector",)
    for name in required:
        if name not in spec:
            message = f"spec.{name} is missing, so the API server rejects the object unless a patch adds it"
            yield INVALID_CONFIGURATION.failed(
                "missing-field", at, message, f"write spec.{name}", "warning"
            )

    stray = sorted((spec.get("selector") or {}).keys() - {"matchLabels", "matchExpressions"})
    if stray:
        message = f"{stray[0]} is not a field of a selector"
        remedy = "put the labels under matchLabels"
        yield INVALID_CONFIGURATION.failed("unknown-field", at / "selector", message, remedy)

    ports = target_ports(monitor, scope)
    for index, endpoint in mappings(spec, key):
        location = at / key / index
        port = endpoint.get("port")
        yield from fields.check(endpoint, f"{kind} endpoint", location, INVALID_CONFIGURATION)
        interval = endpoint.get("interval")
        yield from scrape_rules.timeout(
            interval, endpoint.get("scrapeTimeout"), location / "scrapeTimeout"
        )
        for name in ("relabelings", "metricRelabelings"):
            for number, step in mappings(endpoint, name):
                yield from scrape_rules.relabeling(step, "targetLabel", location / name / number)

        if str(endpoint.get("path")).endswith("/federate"):
            yield from scrape_rules.federation(endpoint, "honorLabels", location)
        if isinstance(port, int):
            message = "port takes the name of a port, not its number"
            remedy = "name the port, and write that name"
            yield INVALID_CONFIGURATION.failed("wrong-type", location / "port", message, remedy)
        elif (
            port and ports is not None and port not in ports and not _INJECTED_PORT.fullmatch(port)
        ):
            targets = "Service" if kind == "ServiceMonitor" else "pod template"
            remedy = (
                f"write one of {', '.join(sorted(ports))}"
                if ports
                else f"give the {targets}'s port that name"
            )
            yield UNUSED.failed(
                "unknown-port",
                location / "port",
                f"no selected {targets} has a port {port}",
                remedy,
            )


def missed_target(monitor: Object, scope: Scope) -> Iterator[Finding]:
    """Reports a monitor that selects nothing in the manifests, although they have what it seems to be for."""
    selector = value_at(monitor, "spec.selector")
    if not selector or target_ports(monitor, scope) is not None:
        return

    namespace = monitor["metadata"]["namespace"]
    name = monitor["metadata"]["name"]
    searched = value_at(monitor, "spec.namespaceSelector.matchNames") or [namespace]
    at = FieldPath(monitor, ("spec", "selector"))
    for other, labels, _ in _possible_targets(monitor, scope):
        # ``default`` may stand for a namespace that is chosen later.
        if selects(selector, labels) and "default" not in {other, *searched}:
            message = f"its selector matches only in namespace {other}, where it does not look"
            remedy = f"if that is meant, add {other} to spec.namespaceSelector.matchNames"
            yield UNUSED.failed("no-target", at, message, remedy, "warning")
            return

    services = scope.objects("", "Service") if monitor["kind"] == "ServiceMonitor" else ()
    for service in services:
        metadata = service["metadata"]
        has_pod_labels = selects(selector, value_at(service, "spec.selector") or {})
        if metadata["namespace"] in searched and (metadata["name"] == name or has_pod_labels):
            message = f"it selects no Service of the manifests, not even {metadata['name']}"
            remedy = "make spec.selector match metadata.labels of the Service"
            yield UNUSED.failed("no-target", at, message, remedy, "warning")
            return


def target_ports(monitor: Object, scope: Scope) -> set[str] | None:
    """Returns the port names of the Services or pod templates that a monitor selects; None if it selects none."""
    spec = monitor.get("spec") or {}
    namespaces = value_at(spec, "namespaceSelector.matchNames")
    if not namespaces:
        namespaces = [monitor["metadata"]["namespace"]]
    is_everywhere = value_at(spec, "namespaceSelector.any")

    selected = []
    for namespace, labels, ports in _possible_targets(monitor, scope):
        if (namespace in namespaces or is_everywhere) and selects(spec.get("selector"), labels):
            selected.append(ports)
    if not selected:
        return None

    names: set[str] = set()
    for ports in selected:
        names.update(port["name"] for port in ports if port.get("name"))
    return names


def _possible_targets(
    monitor: Object, scope: Scope
) -> Iterator[tuple[str, Mapping[str, str], list[Object]]]:
    """Yields the namespace, labels and ports of each Service or pod template, whichever the monitor is for."""
    if monitor["kind"] == "ServiceMonitor":
        for service in scope.objects("", "Service"):
            ports = value_at(service, "spec.ports") or []
            yield service["metadata"]["namespace"], labels_of(service), ports
        return

    for pod in scope.pods:
        ports = []
        for container in pod.containers:
            ports.extend(container.spec.get("ports") or [])
        yield pod.namespace, pod.labels, ports
