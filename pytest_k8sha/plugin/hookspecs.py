"""Hooks that a project's conftest or another plugin may implement."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from pytest_k8sha.api.fleet import Fleet
    from pytest_k8sha.clusters.providers.base import Provider
    from pytest_k8sha.experiments.databases.operators import DatabaseOperator
    from pytest_k8sha.experiments.faults.engines.registry import Engines
    from pytest_k8sha.experiments.federation.engines import Make
    from pytest_k8sha.models.routes.ingress_classes import Finder
    from pytest_k8sha.models.tenants.tenant import TenancyModel
    from pytest_k8sha.models.workloads.storage_health import StorageHealthRule


@pytest.hookspec
def pytest_k8sha_providers(config: pytest.Config) -> Sequence[Provider]:  # type: ignore[empty-body]
    """Return additional cluster providers (see `pytest_k8sha.clusters.providers.base.Provider`)."""


@pytest.hookspec
def pytest_k8sha_tenancy_models(config: pytest.Config) -> Sequence[TenancyModel]:  # type: ignore[empty-body]
    """Return additional tenancy models (see `pytest_k8sha.models.tenants.tenant.TenancyModel`)."""


@pytest.hookspec
def pytest_k8sha_federation_engines(config: pytest.Config) -> Sequence[Make]:  # type: ignore[empty-body]
    """Return additional classes like `pytest_k8sha.experiments.federation.engines.FederationEngine`. Each is
    called with the clusters of the fleet, by name."""


@pytest.hookspec
def pytest_k8sha_chaos_engines(config: pytest.Config) -> Engines:  # type: ignore[empty-body]
    """Return additional fault engines (see `experiments.faults.engine.ChaosEngine`), keyed by the API group of
    their objects, such as ``litmuschaos.io``. Each is a callable that takes the cluster."""


@pytest.hookspec
def pytest_k8sha_stateful_plugs(config: pytest.Config) -> Sequence[DatabaseOperator]:  # type: ignore[empty-body]
    """Return additional operators, which find databases (see
    `pytest_k8sha.experiments.databases.operators.DatabaseOperator`)."""


@pytest.hookspec
def pytest_k8sha_storage_systems(config: pytest.Config) -> Sequence[StorageHealthRule]:  # type: ignore[empty-body]
    """Return additional storage systems with their rules, each a
    `pytest_k8sha.extension.StorageHealthRule`."""


@pytest.hookspec
def pytest_k8sha_ingress_finders(config: pytest.Config) -> Sequence[Finder]:  # type: ignore[empty-body]
    """Return additional functions that find the Service of an ingress controller. They run before the built-in ones.
    See `pytest_k8sha.models.routes.ingress_classes.Finder`."""


@pytest.hookspec
def pytest_k8sha_fleet(config: pytest.Config, fleet: Fleet) -> None:
    """The clusters of the run exist and are set up. Called once, before the first test that needs them, in the process
    that created them."""


@pytest.hookspec
def pytest_k8sha_result(config: pytest.Config, result: Mapping[str, Any]) -> None:
    """A check or test has a verdict. ``result`` is the data of its record line. Called once per test, and once per
    attempt of a rerun test, in the process that writes the record."""
