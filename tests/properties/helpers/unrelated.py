"""Copies of a good set-up in other namespaces. They have its names and labels, so they mislead a check that
forgets to compare namespaces."""

from __future__ import annotations

import json

from tests.properties.helpers.equivalents import containers_of, mappings

PREFIXES = ("a-", "z-")
"""Lists are sorted by namespace, so one copy comes before the original, and one after it."""


def copies(objects):
    namespaces = {obj["metadata"].get("namespace") for obj in objects} - {None, "default"}
    originals = [obj for obj in objects if _namespace_of(obj) in namespaces]
    return [_copy(obj, namespaces, prefix) for prefix in PREFIXES for obj in originals]


def _namespace_of(obj):
    return obj["metadata"].get("name" if obj["kind"] == "Namespace" else "namespace")


def _copy(original, namespaces, prefix):
    obj = json.loads(json.dumps(original))
    if obj["kind"] == "Namespace":
        # Its other labels could make it part of a tenant, or a peer of a network policy.
        name = prefix + obj["metadata"]["name"]
        obj["metadata"].update(name=name, labels={"kubernetes.io/metadata.name": name})
        obj["metadata"].pop("annotations", None)

    def renamed(name):
        return prefix + name if isinstance(name, str) and name in namespaces else name

    for mapping in mappings(obj):
        for key, value in mapping.items():
            if key in {"uid", "host", "volumeName"} and isinstance(value, str):
                mapping[key] = prefix + value
            elif key.lower().endswith(("namespace", "/metadata.name")):
                mapping[key] = renamed(value)
            elif key.lower().endswith("namespaces") and isinstance(value, list):
                mapping[key] = list(map(renamed, value))

    # Neither a binding for the same users nor a pod that takes room on the same nodes is unrelated.
    for subject in obj.get("subjects", []):
        subject["name"] = prefix + subject["name"]
    for container in containers_of(obj):
        container["resources"] = {}
        for port in container.get("ports", []):
            port.pop("hostPort", None)

    # Each load balancer gets an address of its own.
    if obj["kind"] == "Service" and obj["spec"].get("type") == "LoadBalancer":
        hostname = f"{obj['metadata']['uid']}.invalid"
        obj["status"] = {"loadBalancer": {"ingress": [{"hostname": hostname}]}}
    return obj
