"""pytest-k8sha proves that a Kubernetes cluster keeps its promises: isolation, availability, failover and recovery.

The names below are the whole public surface. They are resolved on first use, so that merely installing the plugin
imports no client, no YAML and no HTTP.
"""

from __future__ import annotations

from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

__version__ = "0.1.0"

# pytest marks the whole package of an installed plugin for assertion rewriting, and has no public way to decline. It
# would compile each module again, in every run if site-packages is read-only. The loader is pytest's only in that
# case. The scenarios are still rewritten, because they are test files.
getattr(__spec__.loader, "_must_rewrite", set()).discard(__name__)

if TYPE_CHECKING:
    from pytest_k8sha.api.backups import NamespaceBackup as NamespaceBackup
    from pytest_k8sha.api.chaos import Chaos as Chaos
    from pytest_k8sha.api.cluster import Cluster as Cluster
    from pytest_k8sha.api.fleet import Fleet as Fleet
    from pytest_k8sha.charts.client import Helm as Helm
    from pytest_k8sha.clusters.kube.streaming.execute import ExecResult as ExecResult
    from pytest_k8sha.clusters.verbs.http_messages import RequestFailed as RequestFailed
    from pytest_k8sha.clusters.verbs.http_messages import Response as Response
    from pytest_k8sha.core.assertions.answers import AccessResult as AccessResult
    from pytest_k8sha.core.assertions.answers import ReachResult as ReachResult
    from pytest_k8sha.core.catalogue.declaration import Cause as Cause
    from pytest_k8sha.core.catalogue.declaration import check as check
    from pytest_k8sha.core.errors import ApiError as ApiError
    from pytest_k8sha.core.errors import Inconclusive as Inconclusive
    from pytest_k8sha.core.errors import K8shaError as K8shaError
    from pytest_k8sha.core.errors import NotEvaluated as NotEvaluated
    from pytest_k8sha.core.finding import Finding as Finding
    from pytest_k8sha.core.finding import RootCause as RootCause
    from pytest_k8sha.core.model import Impact as Impact
    from pytest_k8sha.core.model import ObjectRef as ObjectRef
    from pytest_k8sha.core.model import Run as Run
    from pytest_k8sha.core.model import Severity as Severity
    from pytest_k8sha.core.model import Verdict as Verdict
    from pytest_k8sha.core.model import nonce as nonce
    from pytest_k8sha.core.verdicts.denial import expect_denied as expect_denied
    from pytest_k8sha.core.verdicts.judge import Judge as Judge
    from pytest_k8sha.experiments.backups.plan import RestorePlan as RestorePlan
    from pytest_k8sha.experiments.failover.scenarios.environment import (
        DrillEnvironment as DrillEnvironment,
    )
    from pytest_k8sha.experiments.faults.chaos_mesh import build
    from pytest_k8sha.experiments.faults.engines.registry import engine_for as engine_for
    from pytest_k8sha.experiments.faults.experiment import Experiment as Experiment
    from pytest_k8sha.experiments.faults.spec import experiment_spec as experiment_spec
    from pytest_k8sha.experiments.federation.engines import FederationEngine as FederationEngine
    from pytest_k8sha.experiments.federation.plan import FederationPlan as FederationPlan
    from pytest_k8sha.experiments.probes.api import apiread as apiread
    from pytest_k8sha.experiments.probes.api import apiwrite as apiwrite
    from pytest_k8sha.experiments.probes.availability import Probe as Probe
    from pytest_k8sha.experiments.probes.interval import Interval as Interval
    from pytest_k8sha.experiments.probes.pod_target import inside as inside
    from pytest_k8sha.experiments.probes.target import Target as Target
    from pytest_k8sha.experiments.traffic.enforced_probe import availability as availability
    from pytest_k8sha.experiments.traffic.users import TrafficStats as TrafficStats
    from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger as Ledger
    from pytest_k8sha.experiments.writes.data_loss.stores import ConfigMapStore as ConfigMapStore
    from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter as LedgerWriter
    from pytest_k8sha.experiments.writes.result import Writes as Writes
    from pytest_k8sha.models.fleet.overview import Overview as Overview
    from pytest_k8sha.models.tenants.guests.model import Guest as Guest
    from pytest_k8sha.models.tenants.tenant import Persona as Persona
    from pytest_k8sha.models.tenants.tenant import Tenant as Tenant
    from pytest_k8sha.plugin.fixture_support.fixture_helpers import Applier as Applier
    from pytest_k8sha.plugin.fixture_support.fixture_helpers import Diagnostics as Diagnostics
    from pytest_k8sha.plugin.options import Options as Options
    from pytest_k8sha.systems.helm.releases.release import Release as Release
    from pytest_k8sha.systems.helm.releases.release import ReleaseFailed as ReleaseFailed

    chaos_mesh = build


@cache
def _exports(file: str) -> dict[str, tuple[str, str]]:
    """Returns the module and the original name of each name that a file exports under ``if TYPE_CHECKING``.

    ``import X as X`` exports a name, as it does for type checkers, and ``Y = X`` exports it under another name.
    """
    import ast

    statements = ast.parse(Path(file).read_bytes()).body
    block = next(statement for statement in statements if isinstance(statement, ast.If))

    imported = {}
    exported = {}
    for statement in block.body:
        match statement:
            case ast.ImportFrom(module=str(module), names=names):
                for alias in names:
                    imported[alias.name] = (module, alias.name)
                    if alias.asname:
                        exported[alias.asname] = imported[alias.name]
            case ast.Assign(targets=[ast.Name(id=name)], value=ast.Name(id=original)):
                exported[name] = imported[original]
    return exported


def _import_export(file: str, owner: str, name: str) -> Any:
    """Imports a name that the module ``owner`` exports in its file. Raises `AttributeError` for any other name."""
    if name not in _exports(file):
        raise AttributeError(f"module {owner!r} has no attribute {name!r}")

    module, attribute = _exports(file)[name]
    # As `from MODULE import NAME` does, `fromlist` imports the name if it is a submodule.
    source = __import__(module, fromlist=[attribute])
    return getattr(source, attribute)


def __getattr__(name: str) -> Any:
    if name == "__all__":
        return sorted(_exports(__file__))
    return _import_export(__file__, __name__, name)


def __dir__() -> list[str]:
    return sorted([*_exports(__file__), "__version__"])
