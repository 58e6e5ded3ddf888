"""Summarizes an object in one line, and flags anomalies. For Secrets, ConfigMaps, environment variables and
annotations, only names are reported.

Each function is named after a kind. It returns the line, and whether the object is in an unusual state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.endpoints import ready_endpoints
from pytest_k8sha.core.kubernetes.node_status import is_cordoned
from pytest_k8sha.core.kubernetes.objects import Object, data_keys_of, labels_of, name_of
from pytest_k8sha.core.kubernetes.pod_status import container_statuses, restart_count


def _messages(status: Object, value: str) -> list[str]:
    """Returns the messages of the conditions whose ``status`` has this value."""
    conditions = status.get("conditions") or []
    return [each.get("message", "") for each in conditions if each.get("status") == value]


def namespace(obj: Object) -> tuple[str, bool]:
    status = obj.get("status") or {}
    phase = status.get("phase", "?")
    labels = " ".join(f"{key}={value}" for key, value in sorted(labels_of(obj).items()))
    line = f"{name_of(obj)} {phase}, labels {labels}"

    # The conditions of a namespace say what holds up its deletion.
    messages = _messages(status, "True")
    if messages:
        line = f"{line}: {'; '.join(messages)}"
    return line, phase != "Active"


def pod(obj: Object) -> tuple[str, bool]:
    spec = obj.get("spec", {})
    status = obj.get("status", {})
    images = ", ".join(container.get("image", "") for container in spec.get("containers") or [])
    node = spec.get("nodeName", "no node")
    line = f"{name_of(obj)} {status.get('phase', '?')} on {node}, image {images}"

    details = []
    if restart_count(obj):
        details.append(f"restarted {restart_count(obj)} times")
    details += _container_reasons(obj)
    details += _messages(status, "False")
    details.append(status.get("message", ""))

    text = "; ".join(detail for detail in details if detail)
    if text:
        line = f"{line}: {text}"

    healthy = status.get("phase") in {"Running", "Succeeded"} and not restart_count(obj)
    return line, not healthy


def _container_reasons(obj: Object) -> Iterator[str]:
    """Yields why containers are waiting or have terminated."""
    for container in container_statuses(obj):
        for state in (container.get("state") or {}).values():
            if state and state.get("reason"):
                yield f"{container['name']} {state['reason']} {state.get('message', '')}"


def event(obj: Object) -> tuple[str, bool]:
    involved = obj.get("involvedObject") or obj.get("regarding") or {}
    text = obj.get("message") or obj.get("note") or ""
    count = obj.get("count") or (obj.get("series") or {}).get("count") or 1
    line = f"{obj.get('type')} {obj.get('reason')} {involved.get('kind')} {involved.get('name')} ×{count}: {text}"  # noqa: RUF001
    return line, obj.get("type") != "Normal"


def quota(obj: Object) -> tuple[str, bool]:
    hard = obj.get("status", {}).get("hard") or {}
    used = obj.get("status", {}).get("used") or {}
    amounts = [
        f"{resource} {used.get(resource, '?')} of {limit}" for resource, limit in hard.items()
    ]
    return f"{name_of(obj)}: {', '.join(amounts)}", False


def limits(obj: Object) -> tuple[str, bool]:
    parts = []
    for limit in obj.get("spec", {}).get("limits") or []:
        fields = " ".join(f"{key}={value}" for key, value in limit.items() if key != "type")
        parts.append(f"{limit.get('type')} {fields}")
    return f"{name_of(obj)}: {'; '.join(parts)}", False


def policy(obj: Object) -> tuple[str, bool]:
    spec = obj.get("spec", {})
    counts = f"{len(spec.get('ingress') or [])} ingress rules, {len(spec.get('egress') or [])} egress rules"
    return (
        f"{name_of(obj)}: {spec.get('podSelector')} {'/'.join(spec.get('policyTypes') or [])}, {counts}",
        False,
    )


def role(obj: Object) -> tuple[str, bool]:
    rules = [
        f"{','.join(rule.get('verbs') or [])} on {','.join(rule.get('resources') or rule.get('nonResourceURLs') or [])}"
        for rule in obj.get("rules") or []
    ]
    return f"{name_of(obj)}: {'; '.join(rules)}", False


def binding(obj: Object) -> tuple[str, bool]:
    ref = obj.get("roleRef", {})
    subjects = [f"{s.get('kind')} {s.get('name')}" for s in obj.get("subjects") or []]
    return (
        f"{name_of(obj)}: {ref.get('kind')} {ref.get('name')} for {', '.join(subjects) or 'no subject'}",
        False,
    )


def service(obj: Object) -> tuple[str, bool]:
    spec = obj.get("spec", {})
    ports = [f"{p.get('port')}/{p.get('protocol')}" for p in spec.get("ports") or []]
    address = f"{spec.get('type')} {spec.get('clusterIP')} {', '.join(ports)}"
    return f"{name_of(obj)}: {address} → {spec.get('selector')}", False


def endpoints(obj: Object) -> tuple[str, bool]:
    ends = obj.get("endpoints") or []
    ready = ready_endpoints([obj])
    return f"{name_of(obj)}: {len(ready)} of {len(ends)} endpoints ready", len(ready) < len(ends)


def claim(obj: Object) -> tuple[str, bool]:
    phase = obj.get("status", {}).get("phase")
    return (
        f"{name_of(obj)}: {phase}, class {obj.get('spec', {}).get('storageClassName')}",
        phase != "Bound",
    )


def keys(obj: Object) -> tuple[str, bool]:
    """Summarizes a ConfigMap or a Secret by the names of its keys."""
    names = data_keys_of(obj)
    type_prefix = f"{obj['type']}, " if obj.get("type") else ""
    return f"{name_of(obj)}: {type_prefix}keys {', '.join(names) or 'none'}", False


def node(obj: Object) -> tuple[str, bool]:
    labels = labels_of(obj)
    taints = [f"{t.get('key')}:{t.get('effect')}" for t in obj.get("spec", {}).get("taints") or []]
    cordoned = ", cordoned" if is_cordoned(obj) else ""
    ready = condition(obj, "Ready").get("status")
    line = f"{name_of(obj)}: Ready={ready}, zone {labels.get('topology.kubernetes.io/zone', 'none')}{cordoned}"
    return line + (f", taints {', '.join(taints)}" if taints else ""), ready != "True"


NAMESPACED: tuple[tuple[str, str, Callable[[Object], tuple[str, bool]]], ...] = (
    ("pods", "/api/v1/namespaces/{}/pods", pod),
    ("events", "/api/v1/namespaces/{}/events", event),
    ("quotas", "/api/v1/namespaces/{}/resourcequotas", quota),
    ("limit ranges", "/api/v1/namespaces/{}/limitranges", limits),
    ("network policies", "/apis/networking.k8s.io/v1/namespaces/{}/networkpolicies", policy),
    ("roles", "/apis/rbac.authorization.k8s.io/v1/namespaces/{}/roles", role),
    ("role bindings", "/apis/rbac.authorization.k8s.io/v1/namespaces/{}/rolebindings", binding),
    ("services", "/api/v1/namespaces/{}/services", service),
    ("endpoint slices", "/apis/discovery.k8s.io/v1/namespaces/{}/endpointslices", endpoints),
    ("volume claims", "/api/v1/namespaces/{}/persistentvolumeclaims", claim),
    ("config maps", "/api/v1/namespaces/{}/configmaps", keys),
    ("secrets", "/api/v1/namespaces/{}/secrets", keys),
)
"""The section, list path and formatter of each kind. Every cluster serves them, so no discovery is needed."""


def without_messages(obj: Object) -> Object:
    """Returns a pod or event without the messages from its containers. Other objects are unchanged."""
    if "involvedObject" in obj or "regarding" in obj:
        return {**obj, "message": "", "note": ""}
    if "containerStatuses" not in (obj.get("status") or {}):
        return obj

    silent = [{**status, "state": {}} for status in obj["status"]["containerStatuses"]]
    return {**obj, "status": {**obj["status"], "containerStatuses": silent, "message": ""}}
