"""Constants of earlier releases that the package no longer uses. `pytest_k8sha._compat.names` refers to them."""

import re
from importlib import import_module

MOST = 4 << 30
HISTORY_LISTED = 5
REFERENCES = ("resources", "bases", "components")
EVERYBODY = ("system:authenticated", "system:unauthenticated", "system:serviceaccounts")
SIMULATED = "kwok.x-k8s.io/node"
NO_NETWORK_POLICY = ("Staged", "MultiNetworkPolicy", "EgressNetworkPolicy")
ELECTION = {"lease-duration": "15s", "renew-deadline": "10s", "retry-period": "2s"}
PATCH = re.compile(r"(?:^|/)patches/|(?:^|[/_.-])patch(?:es)?(?:/|[_.-](?!.*/))[^/]*$")
JITTER = 1.2
ACROSS_NAMESPACES = ("missing-reference-grant", "route-not-allowed", "listener-set-not-allowed")
PLAN_UNITS = {"ms": 0.001, "s": 1.0, "m": 60.0, "min": 60.0, "h": 3600.0, "d": 86400.0}
THRESHOLD_UNITS = {"ms": 0.001, "s": 1.0, "min": 60.0, "h": 3600.0, "d": 86400.0}
HARD_TAINT_EFFECTS = frozenset({"NoSchedule", "NoExecute"})


def __getattr__(name: str) -> object:
    """Computes ``SYSTEM_NAMESPACES`` on first use, because that loads all systems."""
    if name != "SYSTEM_NAMESPACES":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return import_module("pytest_k8sha.rules.workloads.namespaces").addon_namespaces()


NAMESPACE_NAME = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
