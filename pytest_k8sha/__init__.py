"""pytest-k8sha proves that a Kubernetes cluster keeps its promises: isolation, availability, failover and recovery.

The names below are the whole public surface. They are resolved on first use, so that merely installing the plugin
imports no client, no YAML and no HTTP.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from pytest_k8sha import _compat

__version__ = "0.1.0"

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.clusters.fleet import Fleet
    from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.model import Impact, ObjectRef, Severity, Verdict, nonce
    from pytest_k8sha.faults.probes.api import apiread, apiwrite
    from pytest_k8sha.faults.probes.availability import availability
    from pytest_k8sha.faults.probes.pod_target import inside
    from pytest_k8sha.faults.probes.target import Target
    from pytest_k8sha.rules.catalogue import Cause, check
    from pytest_k8sha.rules.denial import expect_denied
    from pytest_k8sha.rules.judge import Judge
    from pytest_k8sha.rules.tenancy.tenant import Persona, Tenant

_EXPORTS = {
    "Cause": "pytest_k8sha.rules.catalogue",
    "Cluster": "pytest_k8sha.clusters.cluster",
    "Finding": "pytest_k8sha.core.finding",
    "Fleet": "pytest_k8sha.clusters.fleet",
    "Impact": "pytest_k8sha.core.model",
    "Inconclusive": "pytest_k8sha.core.errors",
    "Judge": "pytest_k8sha.rules.judge",
    "K8shaError": "pytest_k8sha.core.errors",
    "NotEvaluated": "pytest_k8sha.core.errors",
    "ObjectRef": "pytest_k8sha.core.model",
    "Persona": "pytest_k8sha.rules.tenancy.tenant",
    "Severity": "pytest_k8sha.core.model",
    "Target": "pytest_k8sha.faults.probes.target",
    "Tenant": "pytest_k8sha.rules.tenancy.tenant",
    "Verdict": "pytest_k8sha.core.model",
    "apiread": "pytest_k8sha.faults.probes.api",
    "apiwrite": "pytest_k8sha.faults.probes.api",
    "availability": "pytest_k8sha.faults.probes.availability",
    "check": "pytest_k8sha.rules.catalogue",
    "expect_denied": "pytest_k8sha.rules.denial",
    "inside": "pytest_k8sha.faults.probes.pod_target",
    "nonce": "pytest_k8sha.core.model",
}

__all__ = [
    "Cause",
    "Cluster",
    "Finding",
    "Fleet",
    "Impact",
    "Inconclusive",
    "Judge",
    "K8shaError",
    "NotEvaluated",
    "ObjectRef",
    "Persona",
    "Severity",
    "Target",
    "Tenant",
    "Verdict",
    "apiread",
    "apiwrite",
    "availability",
    "check",
    "expect_denied",
    "inside",
    "nonce",
]


def __getattr__(name: str) -> Any:
    if name not in _EXPORTS:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from importlib import import_module

    return getattr(import_module(_EXPORTS[name]), name)


def __dir__() -> list[str]:
    return sorted([*__all__, "__version__"])


_compat.install()
