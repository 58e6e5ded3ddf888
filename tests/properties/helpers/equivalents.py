"""Pairs of ways to write the same thing in Kubernetes objects.

Each function changes one object in place. A pair may add something to both of its sides, such as a second container.
"""

from __future__ import annotations

import copy
from functools import partial

from pytest_k8sha.core.kubernetes import quantity
from pytest_k8sha.core.kubernetes.objects import group_of, labels_of, value_at
from pytest_k8sha.core.kubernetes.selectors import selects

TEMPLATE_KINDS = {"Deployment", "ReplicaSet", "StatefulSet", "DaemonSet", "Job"}
PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
COMPUTE = ("cpu", "memory")
EXTRA = "extra"
"""The name of the container that some pairs add."""

UNORDERED = {
    *("containers", "containerStatuses", "volumes", "volumeMounts", "ports", "conditions"),
    *("topologySpreadConstraints", "nodeSelectorTerms", "matchExpressions", "values", "taints"),
    *("rules", "subjects", "verbs", "resources", "apiGroups", "webhooks", "endpoints"),
    *("ingress", "egress", "from", "to", "policyTypes", "metrics", "accessModes"),
}
"""The lists of built-in kinds whose order has no meaning."""
WITHOUT_EXPRESSIONS = {"networking.istio.io", "security.istio.io"}
"""The API groups whose selectors have only ``matchLabels``."""


def pairs(objects):
    """Returns both sides of each pair, by name. ``objects`` are the manifests of the case."""
    return {
        "a limit in place of a request": (_limits_and_requests, _only_limits),
        "a native sidecar": (_second_container, _native_sidecar),
        "pod-level resources": (None, _pod_level_resources),
        "a named port": (
            partial(_refer_to_ports, objects, "containerPort"),
            partial(_refer_to_ports, objects, "name"),
        ),
        "matchExpressions": (None, _match_expressions),
        "other units": (None, _other_units),
        "another order": (_second_container, _reversed),
    }


def pod_of(obj):
    """Returns a pod, or the pod template of a workload; an empty dictionary for other kinds."""
    if obj["kind"] == "Pod":
        return obj
    if obj["kind"] == "CronJob":
        return value_at(obj, "spec.jobTemplate.spec.template")
    if obj["kind"] in TEMPLATE_KINDS:
        return value_at(obj, "spec.template")
    return {}


def containers_of(obj):
    return value_at(pod_of(obj), "spec.containers") or []


def mappings(value):
    """Returns every dictionary in a value, at any depth."""
    if isinstance(value, list):
        return [mapping for item in value for mapping in mappings(item)]
    if isinstance(value, dict):
        return [value, *mappings([value[key] for key in value if key != "managedFields"])]
    return []


def _limits_and_requests(obj):
    for container in containers_of(obj):
        resources = container.get("resources", {})
        amounts = resources.get("limits", {}) | resources.get("requests", {})
        if amounts:
            resources.update(limits=amounts, requests=dict(amounts))


def _only_limits(obj):
    _limits_and_requests(obj)

    # The API server copies the limits to the requests of a pod, but not to those of a template.
    if obj["kind"] != "Pod":
        for container in containers_of(obj):
            container.get("resources", {}).pop("requests", None)


def _pod_level_resources(obj):
    containers = containers_of(obj)
    if len(containers) != 1 or pod_of(obj)["spec"].get("initContainers"):
        return

    for field, amounts in containers[0].get("resources", {}).items():
        moved = {name: amounts.pop(name) for name in COMPUTE if name in amounts}
        if moved:
            pod_of(obj)["spec"].setdefault("resources", {})[field] = moved


def _second_container(obj):
    """Adds a container that does nothing, and is configured as well as the first one."""
    containers = containers_of(obj)
    if not containers:
        return

    first = containers[0]
    extra = {"name": EXTRA, "image": "registry.k8s.io/pause:3.10", "resources": {}}
    for field, amounts in first.get("resources", {}).items():
        smallest = {"cpu": "1m", "memory": "1Mi"}
        extra["resources"][field] = {name: smallest[name] for name in COMPUTE if name in amounts}
    for field in first.keys() & {"securityContext", "imagePullPolicy"}:
        extra[field] = copy.deepcopy(first[field])
    containers.append(extra)

    statuses = value_at(obj, "status.containerStatuses")
    if statuses:
        running = {"ready": True, "started": True, "restartCount": 0, "state": {"running": {}}}
        statuses.append({"name": EXTRA, "image": extra["image"], **running})


def _native_sidecar(obj):
    """Runs the pod's own containers as sidecars of the added one."""
    _second_container(obj)
    spec = pod_of(obj).get("spec")

    # A Job does not wait for a sidecar to finish.
    if not spec or spec.get("restartPolicy", "Always") != "Always":
        return

    *sidecars, extra = spec["containers"]
    spec["containers"] = [extra]
    for sidecar in sidecars:
        spec.setdefault("initContainers", []).append(sidecar | {"restartPolicy": "Always"})

    statuses = value_at(obj, "status.containerStatuses")
    if statuses:
        obj["status"].setdefault("initContainerStatuses", []).extend(statuses[:-1])
        del statuses[:-1]


def _refer_to_ports(objects, field, obj):
    """Makes probes, Services and NetworkPolicies refer to container ports by ``field``."""
    for container in containers_of(obj):
        if "ports" not in container:
            continue

        container["ports"] = list(map(_with_name, container["ports"]))
        for probe in filter(None, map(container.get, PROBES)):
            action = probe.get("httpGet") or probe.get("tcpSocket") or {}
            _refer(action, "port", container["ports"], field)

    if (obj["apiVersion"], obj["kind"]) == ("v1", "Service") and obj["spec"].get("selector"):
        declared = _common_ports(objects, obj, {"matchLabels": obj["spec"]["selector"]})
        for port in obj["spec"].get("ports", []):
            _refer(port, "targetPort", declared, field)

    if (group_of(obj), obj["kind"]) == ("networking.k8s.io", "NetworkPolicy"):
        declared = _common_ports(objects, obj, obj["spec"]["podSelector"])
        for port in mappings(obj["spec"].get("ingress")):
            if "endPort" not in port:
                _refer(port, "port", declared, field)


def _with_name(port):
    protocol = port.get("protocol", "TCP")
    return {"name": f"p{port['containerPort']}{protocol[0].lower()}", "protocol": protocol, **port}


def _refer(reference, key, declared, field):
    for port in declared:
        has_protocol = port["protocol"] == reference.get("protocol", "TCP")
        if has_protocol and reference.get(key) in (port["name"], port["containerPort"]):
            reference[key] = port[field]


def _common_ports(objects, owner, selector):
    """Returns the ports that all selected pods in the namespace of ``owner`` declare."""
    declared = []
    for obj in filter(pod_of, objects):
        is_local = obj["metadata"].get("namespace") == owner["metadata"]["namespace"]
        if is_local and selects(selector, labels_of(pod_of(obj))):
            ports = [port for each in containers_of(obj) for port in each.get("ports", [])]
            declared.append(list(map(_with_name, ports)))

    if not declared:
        return []
    return [port for port in declared[0] if all(port in ports for ports in declared)]


def _match_expressions(obj):
    if group_of(obj) in WITHOUT_EXPRESSIONS or obj["kind"] == "CustomResourceDefinition":
        return

    for selector in mappings(obj):
        for key, value in (selector.pop("matchLabels", None) or {}).items():
            expression = {"key": key, "operator": "In", "values": [value]}
            selector.setdefault("matchExpressions", []).append(expression)


def _other_units(obj):
    """Writes CPU with an exponent, and sizes in bytes."""
    for mapping in mappings(obj):
        for key, value in mapping.items():
            if not (isinstance(value, str) and quantity.is_quantity(value)):
                continue

            amount = quantity.parse(value)
            if key.endswith("cpu"):
                mapping[key] = f"{amount * 10**9}e-9"
            elif key.endswith(("memory", "storage")) and amount.denominator == 1:
                mapping[key] = str(amount)


def _reversed(obj):
    _second_container(obj)

    group = group_of(obj)
    is_built_in = "." not in group or group.endswith(".k8s.io")
    unordered = UNORDERED if is_built_in else {"conditions", "matchExpressions"}
    for mapping in mappings(obj):
        for key in reversed(list(mapping)):
            mapping[key] = mapping.pop(key)
            if key in unordered and isinstance(mapping[key], list):
                mapping[key].reverse()
