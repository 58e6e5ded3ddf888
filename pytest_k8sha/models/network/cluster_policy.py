"""Translates ClusterNetworkPolicy (``policy.networking.k8s.io/v1alpha2``) to AdminNetworkPolicy, its predecessor.

The rules have the same meaning; only the syntax of actions, ports and the tier differs
(kubernetes-sigs/network-policy-api, apis/v1alpha2/clusternetworkpolicy_types.go). Unknown fields are kept, so that the
policy parser rejects them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

GROUP = "policy.networking.k8s.io"
KIND = "ClusterNetworkPolicy"

LAST_PORT = 65535


def as_admin_spec(spec: Mapping[str, Any]) -> dict[str, Any]:
    """The ``spec`` as an AdminNetworkPolicy would have it."""
    translated = {key: value for key, value in spec.items() if key != "tier"}
    for direction in ("ingress", "egress"):
        if direction in spec:
            translated[direction] = [_rule(rule) for rule in spec[direction] or []]
    return translated


def _rule(rule: Mapping[str, Any]) -> dict[str, Any]:
    translated = {key: value for key, value in rule.items() if key != "protocols"}
    if rule.get("action") == "Accept":
        translated["action"] = "Allow"
    if rule.get("protocols"):
        translated["ports"] = [port for entry in rule["protocols"] for port in _ports(entry)]
    return translated


def _ports(entry: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Translates one entry of ``protocols``, such as ``{"tcp": {"destinationPort": {"number": 80}}}``. A protocol
    without a port means all of its ports."""
    if "destinationNamedPort" in entry:
        return [{"namedPort": entry["destinationNamedPort"]}]

    ports = []
    for protocol, match in entry.items():
        if not isinstance(match or {}, dict):
            return [dict(entry)]
        port = (match or {}).get("destinationPort") or {"range": {"start": 1, "end": LAST_PORT}}
        if "number" in port:
            ports.append({"portNumber": {"protocol": protocol.upper(), "port": port["number"]}})
        else:
            ports.append({"portRange": {"protocol": protocol.upper(), **port.get("range", port)}})
    return ports
