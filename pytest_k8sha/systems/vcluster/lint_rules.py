"""The rules of ``k8sha lint`` for the objects around a vcluster: ConfigMaps, NetworkPolicies and ServiceMonitors."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.selectors import required_labels
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.yaml_io import tree
from pytest_k8sha.extension import (
    FieldPath,
    FileProblems,
    LintRules,
    Rule,
    labels_of,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.lint.engine.documents import TWICE
from pytest_k8sha.lint.engine.finding import moved, source_of
from pytest_k8sha.lint.for_systems.guest_rules import at
from pytest_k8sha.lint.for_systems.mistakes import IGNORED
from pytest_k8sha.systems.vcluster import values

if TYPE_CHECKING:
    from pytest_k8sha.extension import Finding, Object, Scope

HOST_POLICY = Rule(
    "LNT-092",
    "warning",
    "A NetworkPolicy that blocks a vcluster, or does not isolate it",
    "The control plane cannot sync, the guest's pods lose their API or DNS, or they reach other tenants.",
    "let the chart create the policies with policies.networkPolicy.enabled: true",
)
NO_MATCH = Rule(
    "LNT-093",
    "warning",
    "A selector or port that vcluster's objects do not have",
    "The policy or the monitor applies to nothing.",
    "select app: vcluster and release: NAME",
)
_POLICIES = ("networking.k8s.io", "NetworkPolicy")


@lint_rule(IGNORED, values.INVALID, kinds=[("", "ConfigMap")])
def _config_map(config_map: Object, scope: Scope) -> Iterator[Finding]:
    """Finds settings that are named like vcluster's configuration, but are not files, and are not used by a pod."""
    if not _is_stray_config(config_map, scope):
        return

    has_settings = False
    for key, text in (config_map.get("data") or {}).items():
        documents, errors = tree.parse(text)
        if not (documents and documents[0].root.entries):
            continue

        root = documents[0].root
        location = FieldPath(config_map, ("data", key))
        has_settings = True
        for error in errors:
            if not error.fatal and not error.invalid_value:
                # That line is counted within the text, not within the file.
                message = re.sub(r" \(first on line \d+\)", "", error.message)
                yield TWICE.failed("duplicate-key", location.at_line(error.line - 1), message)

        for side in ("toHost", "fromHost"):
            entries = root.get(side)
            if not entries:
                continue
            for mapping in values.service_mappings(entries, to_host=side == "toHost"):
                node = source_of(mapping).find(root)
                yield moved(mapping, location.at_line(node.key_place[0] - 1), f"{node.field}: ")

    if has_settings:
        message = "vcluster reads no ConfigMap, these are not its values, and no pod in the manifests mounts them"
        remedy = "write the settings in vcluster.yaml, under networking and sync"
        location = at(config_map, "data")
        yield IGNORED.failed("settings-not-read", location, message, remedy, "warning")


def _is_stray_config(config_map: Object, scope: Scope) -> bool:
    """Whether a ConfigMap is named like vcluster's configuration, holds no file and no values, and is used by no
    pod."""
    name = name_of(config_map)
    if not re.fullmatch(r"vcluster-(.*-)?config", name):
        return False

    for key, text in (config_map.get("data") or {}).items():
        is_file = "." in key
        if is_file or values.TOP_KEY.match(text) or values.are_in(text):
            return False

    return not any(name in str(pod.spec) for pod in scope.pods)


def _wrong_app(obj: Object, path: str, scope: Scope) -> Iterator[Finding]:
    """Reports a selector that has the release's name, such as ``team-vcluster``, as the value of ``app``."""
    app = required_labels(value_at(obj, path)).get("app", "")
    labelled = [*(pod.labels for pod in scope.pods), *map(labels_of, scope.objects("", "Service"))]
    if app.endswith("-vcluster") and not any(labels.get("app") == app for labels in labelled):
        message = f"it selects app={app}, but the pods and the Service of every vcluster have app=vcluster"
        remedy = "select app: vcluster and release: NAME, after you have corrected the other findings of this object"
        yield NO_MATCH.failed(
            "wrong-app-label", at(obj, f"{path}.matchLabels.app"), message, remedy
        )


def _selected_vcluster(obj: Object, path: str) -> dict[str, str]:
    """Returns the labels of a selector that is meant for a vcluster's control plane; empty for any other."""
    labels = required_labels(value_at(obj, path))
    if not re.fullmatch(r"(.+-)?vcluster", labels.get("app", "")):
        return {}
    return labels


@lint_rule(HOST_POLICY, NO_MATCH, kinds=[_POLICIES])
def _network_policy(obj: Object, scope: Scope) -> Iterator[Finding]:
    """Evaluates the policies of a namespace together, and reports at the first that has the control plane's labels."""
    namespace = obj["metadata"]["namespace"]
    together = list(scope.by_name(*_POLICIES, namespace).values())
    labels = _selected_vcluster(obj, "spec.podSelector")
    if labels:
        yield from _wrong_app(obj, "spec.podSelector", scope)
        yield from _peers(obj)

    specific = next(
        (policy for policy in together if _selected_vcluster(policy, "spec.podSelector")), None
    )
    if obj is not (specific or together[0]):
        return

    running = (
        pod.labels
        for pod in scope.pods
        if pod.namespace == namespace and pod.labels.get("app") == "vcluster"
    )
    labels = {**next(running, {}), **labels}
    if labels:
        yield from _connections(obj, labels, together)


def _connections(obj: Object, labels: dict[str, str], together: list[Object]) -> Iterator[Finding]:
    """Reports at ``obj`` the connections that the policies ``together`` wrongly block or leave open."""
    # These imports are slow, and rarely needed.
    from pytest_k8sha.models.network import policy
    from pytest_k8sha.models.network.endpoints import Namespace
    from pytest_k8sha.systems.vcluster.host_network import MANAGED_BY, HostNetwork

    try:
        policies = [policy.of(entry) for entry in together]
    except FileProblems:  # TEN-NET-015 reports them
        return

    names = ((entry.spec.pod_selector.match_labels or {}).get(MANAGED_BY) for entry in policies)
    name = labels.get("release") or next(filter(None, names), "NAME")
    namespace = obj["metadata"]["namespace"]
    home = Namespace(namespace, {NAMESPACE_NAME: namespace})
    network = HostNetwork(name, home, {"release": name, **labels}, policies)
    for gap in (*network.blocked(), *network.open()):
        location = at(obj, "spec.egress" if gap.code.endswith("blocked") else "spec.podSelector")
        yield HOST_POLICY.failed(
            gap.code, location, f"with the policies in the manifests, {gap.message}", gap.remedy
        )


def _peers(obj: Object) -> Iterator[Finding]:
    """Reports an ingress rule that opens every port of the control plane to all pods of its namespace."""
    for number, rule in enumerate(obj["spec"].get("ingress") or []):
        for index, peer in enumerate(rule.get("from") or []):
            if peer == {"podSelector": {}} and not rule.get("ports"):
                message = "the guest's pods run in this namespace, so they reach every port of the control plane"
                remedy = (
                    "allow all ports only from release: NAME, and 8443 and 1053 from the other pods"
                )
                location = FieldPath(obj, ("spec", "ingress", number, "from", index))
                yield HOST_POLICY.failed("control-plane-open", location, message, remedy)


@lint_rule(NO_MATCH, kinds=[("monitoring.coreos.com", "ServiceMonitor")])
def _service_monitor(monitor: Object, scope: Scope) -> Iterator[Finding]:
    """Reports a monitor of a vcluster that has the wrong label, port or scheme."""
    if not _selected_vcluster(monitor, "spec.selector"):
        return

    yield from _wrong_app(monitor, "spec.selector", scope)
    names = {"https", "kubelet"}
    for service in scope.objects("", "Service"):
        names.update(port.get("name") for port in value_at(service, "spec.ports") or [])

    remedy = "let the chart create the monitor, with controlPlane.serviceMonitor.enabled: true"
    for index, endpoint in enumerate(value_at(monitor, "spec.endpoints") or []):
        location = FieldPath(monitor, ("spec", "endpoints", index, "port"))
        if endpoint.get("port", "https") not in names:
            message = f"the Service of a vcluster has the ports https and kubelet, and no port {endpoint['port']}"
            yield NO_MATCH.failed("no-such-port", location, message, remedy)
        if endpoint.get("scheme", "http").lower() == "http":
            message = "a vcluster serves its metrics only over HTTPS, and only with the guest's credentials"
            yield NO_MATCH.failed("plain-http", location, message, remedy)


LINT_RULES = [LintRules.of(__name__)]
