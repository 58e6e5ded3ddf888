"""pytest-k8sha proves that a Kubernetes cluster keeps its promises: isolation, availability, failover and recovery.

The names below are the whole public surface. They are resolved on first use, so that merely installing the plugin
imports no client, no YAML and no HTTP.
"""

from __future__ import annotations

import ast
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha import _compat

__version__ = "0.1.0"

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import Cluster as Cluster
    from pytest_k8sha.clusters.fleet import Fleet as Fleet
    from pytest_k8sha.core.errors import Inconclusive as Inconclusive
    from pytest_k8sha.core.errors import K8shaError as K8shaError
    from pytest_k8sha.core.errors import NotEvaluated as NotEvaluated
    from pytest_k8sha.core.finding import Finding as Finding
    from pytest_k8sha.core.model import Impact as Impact
    from pytest_k8sha.core.model import ObjectRef as ObjectRef
    from pytest_k8sha.core.model import Severity as Severity
    from pytest_k8sha.core.model import Verdict as Verdict
    from pytest_k8sha.core.model import nonce as nonce
    from pytest_k8sha.faults.probes.api import apiread as apiread
    from pytest_k8sha.faults.probes.api import apiwrite as apiwrite
    from pytest_k8sha.faults.probes.availability import availability as availability
    from pytest_k8sha.faults.probes.pod_target import inside as inside
    from pytest_k8sha.faults.probes.target import Target as Target
    from pytest_k8sha.rules.catalogue import Cause as Cause
    from pytest_k8sha.rules.catalogue import check as check
    from pytest_k8sha.rules.denial import expect_denied as expect_denied
    from pytest_k8sha.rules.judge import Judge as Judge
    from pytest_k8sha.rules.tenancy.tenant import Persona as Persona
    from pytest_k8sha.rules.tenancy.tenant import Tenant as Tenant


def _exports(file: str) -> dict[str, tuple[str, str]]:
    """Returns the module and name of each export, from a file's block for type checkers."""
    statements = ast.parse(Path(file).read_text(encoding="utf-8")).body
    block = next(statement.body for statement in statements if isinstance(statement, ast.If))
    imported = {}
    exports = {}
    for statement in block:
        if isinstance(statement, ast.ImportFrom):
            for alias in statement.names:
                imported[alias.name] = str(statement.module), alias.name
                if alias.asname:
                    exports[alias.asname] = imported[alias.name]
        elif isinstance(statement, ast.Assign):
            exports[ast.unparse(statement.targets[0])] = imported[ast.unparse(statement.value)]
    return exports


_EXPORTS = _exports(__file__)
__all__ = sorted(_EXPORTS)


def __getattr__(name: str) -> Any:
    if name not in _EXPORTS:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(_EXPORTS[name][0]), name)


def __dir__() -> list[str]:
    return sorted([*__all__, "__version__"])


_compat.install()
