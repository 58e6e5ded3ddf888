"""Fixtures shared by the availability checks."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, Literal

import pytest

if TYPE_CHECKING:
    from pytest_k8sha import Cluster, Judge
    from pytest_k8sha.checks.availability.broken_workloads import BrokenWorkloads
    from pytest_k8sha.checks.availability.disruptions.power_loss import PowerLosses
    from pytest_k8sha.experiments.backups.plan import Plan
    from pytest_k8sha.experiments.databases.operators import Database
    from pytest_k8sha.experiments.probes.traffic_thresholds import TrialThreshold
    from pytest_k8sha.models.routes.ingress_classes import Finder
    from pytest_k8sha.models.usage.history import UsageHistory
    from pytest_k8sha.models.workloads.model import Inventory
    from pytest_k8sha.models.workloads.storage_health import StorageHealthRule
    from pytest_k8sha.plugin.recording.usage_history import EarlierUsage
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.whatif.selection import WhatIf


@pytest.fixture(scope="session")
def _were_ready() -> dict[str, set[str]]:
    """The workloads, budgets and nodes of each cluster that were ready when a check last read them."""
    return {}


@pytest.fixture(scope="session")
def _inventory_reader(
    _were_ready: dict[str, set[str]],
) -> Callable[[Cluster, list[str]], Inventory]:
    """Reads the workloads of some namespaces. Waits for new ones, and for those that an earlier check disrupted."""
    from pytest_k8sha.models.workloads.inventory import current

    return partial(current, waited={}, were_ready=_were_ready)


@pytest.fixture(scope="session")
def _named_namespaces(request: pytest.FixtureRequest) -> list[str]:
    return list(
        request.config.getoption("k8sha_namespace") or request.config.getini("k8sha_namespaces")
    )


def _namespaces_scope(fixture_name: str, config: pytest.Config) -> Literal["function", "session"]:  # noqa: ARG001
    """The namespaces of a team differ between clusters."""
    return (
        "function" if config.getoption("k8sha_team") or config.getini("k8sha_teams") else "session"
    )


@pytest.fixture(scope=_namespaces_scope)
def namespaces(request: pytest.FixtureRequest) -> list[str]:
    """The namespaces whose workloads are checked; empty for all non-system namespaces. With ``--k8sha-team``, a check
    that injects faults gets only the team's."""
    from pytest_k8sha.plugin.recording.teams import namespaces_of_test

    return namespaces_of_test(request)


@pytest.fixture
def _observing_judge(request: pytest.FixtureRequest) -> Judge | None:
    """The judge of a bundled check that only observes. Only those are written to go on without an unread kind."""
    from pytest_k8sha.core.model import Impact
    from pytest_k8sha.plugin.item_state import case_of

    case = case_of(request.node)
    if case and case.spec and case.is_bundled and case.spec.impact is Impact.OBSERVE:
        return case.judge
    return None


@pytest.fixture
def _readable_inventory(
    cluster: Cluster,
    namespaces: list[str],
    _inventory_reader: Callable[[Cluster, list[str]], Inventory],
    _observing_judge: Judge | None,
) -> Inventory:
    from pytest_k8sha.core.errors import ApiError
    from pytest_k8sha.models.workloads import partial_inventory

    if _observing_judge is None or not partial_inventory.refusals(cluster):
        return _inventory_reader(cluster, namespaces)

    with ApiError.suppress(403):
        _inventory_reader(cluster, namespaces)  # waits for new workloads, if it can see them
    return partial_inventory.read(cluster, namespaces, _observing_judge)


@pytest.fixture
def inventory(_readable_inventory: Inventory) -> Inventory:
    """The workloads of the cluster, once newly created ones have their pods.

    Covers all non-system namespaces, unless ``--k8sha-namespace`` selects others.
    """
    from pytest_k8sha.core.errors import NotEvaluated

    objects = _readable_inventory
    if objects.unread.refusals:
        return objects  # it is unknown whether the cluster is empty

    if not any(
        (
            objects.workloads,
            objects.pods,
            objects.services,
            objects.budgets,
            objects.autoscalers,
            objects.ingresses,
        )
    ):
        from pytest_k8sha.checks.availability.disruptions.draining import (
            NAME_NAMESPACES,
            NO_WORKLOAD,
        )

        raise NotEvaluated(NO_WORKLOAD, remedy=NAME_NAMESPACES)
    return objects


@pytest.fixture(scope="session")
def _earlier_usage(_k8sha: Session) -> EarlierUsage:
    from pytest_k8sha.plugin.recording.usage_history import EarlierUsage

    return EarlierUsage(_k8sha)


@pytest.fixture
def usage_history(
    cluster: Cluster, _earlier_usage: EarlierUsage, request: pytest.FixtureRequest
) -> UsageHistory:
    """The figures that this check has in the record with which the run is compared."""
    from pytest_k8sha.plugin.item_state import case_of

    case = case_of(request.node)
    return _earlier_usage.history(cluster, case.spec.id if case and case.spec else "")


@pytest.fixture(scope="session")
def goals(request: pytest.FixtureRequest) -> Mapping[str, float]:
    """The time limits of the control plane in seconds, by name: the defaults, overridden by ``--k8sha-goal``."""
    from pytest_k8sha.experiments.probes.control_plane_thresholds import read

    config = request.config
    return read(config.getoption("k8sha_goal") or config.getini("k8sha_goals"))


@pytest.fixture(scope="session")
def broken_workloads(_were_ready: dict[str, set[str]]) -> BrokenWorkloads:
    """The workloads that are broken without a fault."""
    from pytest_k8sha.checks.availability.broken_workloads import BrokenWorkloads

    return BrokenWorkloads(_were_ready)


@pytest.fixture(scope="session")
def read_inventory(
    _k8sha: Session, _named_namespaces: list[str], broken_workloads: BrokenWorkloads
) -> Callable[[Cluster], Inventory]:
    """Reads the current workloads, which an earlier check may have disrupted. Excludes the broken ones."""
    from pytest_k8sha.plugin.recording.teams import namespaces_to_disrupt

    return lambda cluster: broken_workloads.healthy(
        cluster, namespaces_to_disrupt(_k8sha, cluster, _named_namespaces)
    )


@pytest.fixture
def current_inventory(
    cluster: Cluster,
    read_inventory: Callable[[Cluster], Inventory],
    broken_workloads: BrokenWorkloads,
    judge: Judge,
) -> Inventory:
    """The healthy workloads, for an experiment. The check's findings list those that are excluded."""
    healthy = read_inventory(cluster)
    broken_workloads.judge_excluded(cluster, judge)
    return healthy


@pytest.fixture(scope="session")
def power_losses(request: pytest.FixtureRequest, goals: Mapping[str, float]) -> PowerLosses:
    """Lets the selected checks that stop the same nodes share one loss."""
    from pytest_k8sha.checks.availability.disruptions.power_loss import PowerLosses
    from pytest_k8sha.plugin.item_state import case_of

    cases = filter(None, map(case_of, request.session.items))
    return PowerLosses(
        [(case.cluster, case.spec.id) for case in cases if case.spec], goals["replaced"]
    )


@pytest.fixture(scope="session")
def thresholds(request: pytest.FixtureRequest) -> Mapping[str, TrialThreshold]:
    """The threshold of each experiment, by name: the defaults, overridden by ``--k8sha-objective``."""
    from pytest_k8sha.experiments.probes.traffic_thresholds import read

    config = request.config
    return read(config.getoption("k8sha_objective") or config.getini("k8sha_objectives"))


@pytest.fixture
def databases(
    cluster: Cluster, namespaces: list[str], restore_plan: Plan, request: pytest.FixtureRequest
) -> list[Database]:
    """The databases that the plan names or discovery finds. Without one, the check is not evaluated."""
    from pytest_k8sha.checks.availability.stateful.database_replication import found

    answers = request.config.hook.pytest_k8sha_stateful_plugs(config=request.config)
    return found(
        cluster,
        namespaces,
        [operator for answer in answers for operator in answer],
        restore_plan.databases,
    )


@pytest.fixture(scope="session")
def storage_systems(request: pytest.FixtureRequest) -> list[StorageHealthRule]:
    """Kinds of storage systems that plugins add."""
    answers = request.config.hook.pytest_k8sha_storage_systems(config=request.config)
    return [system for answer in answers for system in answer]


@pytest.fixture(scope="session")
def ingress_finders(request: pytest.FixtureRequest) -> list[Finder]:
    """The ingress controller finders that plugins add."""
    answers = request.config.hook.pytest_k8sha_ingress_finders(config=request.config)
    return [finder for answer in answers for finder in answer]


@pytest.fixture(scope="session")
def whatif(_k8sha: Session, cluster: Cluster) -> WhatIf:
    """What to rehearse on a copy. A copy needs a local control plane, so it is created only on request."""
    from pytest_k8sha.plugin.collection.requirements import copy_not_requested
    from pytest_k8sha.whatif.selection import WhatIf

    if _k8sha.options.whatif is None and cluster.state.provider != "twin":
        raise copy_not_requested(_k8sha)
    return _k8sha.options.whatif or WhatIf()


@pytest.fixture(scope="session")
def _copy_binaries(_k8sha: Session, cluster: Cluster, whatif: WhatIf) -> None:  # noqa: ARG001 - it opts in
    from pytest_k8sha.whatif.plugin.copy_lifecycle import copies_of

    copies_of(_k8sha).install(cluster)
