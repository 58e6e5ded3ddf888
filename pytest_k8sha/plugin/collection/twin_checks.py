"""Applies the rules of `pytest_k8sha.plugin.twins` to the bundled checks that run on a copy of a cluster.

A copy has the objects of its source, but runs no pods. So only some checks may run on it, their findings are revised
afterwards, and their results are marked in the record.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.errors import K8shaError, NotEvaluated
from pytest_k8sha.core.model import Impact
from pytest_k8sha.plugin.item_state import Case, case_of
from pytest_k8sha.plugin.twins import allowed_checks

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.plugin.twins.evaluation import Evaluation

IS_TWIN = "is_twin"
"""The key of a cluster's line that says that its context points to a copy."""
_EVALUATION: pytest.StashKey[Evaluation] = pytest.StashKey()
_OBSERVED: pytest.StashKey[list[Cluster]] = pytest.StashKey()


def twins(session: Session, names: Iterable[str]) -> list[str]:
    """Returns those of the clusters that have the provider ``twin``."""
    orders = session.spec.clusters
    return [name for name in names if name in orders and orders[name].provider == "twin"]


def mark(session: Session, case: Case) -> dict[str, bool]:
    """Returns the record field of a result that comes from a copy."""
    is_rehearsal = case.spec is not None and case.spec.id.startswith(allowed_checks.REHEARSALS)
    names = _clusters(session, case)
    if is_rehearsal or case.uses_copy or twins(session, names) or _twin_contexts(session, names):
        return {"on_copy": True}
    return {}


def _twin_contexts(session: Session, names: Iterable[str], *, connect: bool = False) -> list[str]:
    """Returns the clusters that are given as a context, and turn out to be copies. ``connect`` opens the fleet."""
    orders = session.spec.clusters
    contexts = []
    for name in names:
        if (connect or session.provided) and name in orders and orders[name].provider == "context":
            with suppress(K8shaError):  # it cannot be used
                if session.readiness(name).facts.get(IS_TWIN):
                    contexts.append(name)
    return contexts


def is_twin_context(cluster: Cluster) -> bool:
    """Returns whether a context points to a copy. The cached list helps a user who may only list namespaces."""
    from pytest_k8sha.clusters.providers.twin import origin

    namespaces = cluster.snapshot.cached("v1", "Namespace") or ()
    return cluster.state.provider == "context" and (
        cluster.capabilities.is_twin or bool(origin.annotation(namespaces))
    )


def start(session: Session, names: Iterable[str], check: str, judge: Judge) -> Evaluation | None:
    """Starts the evaluation of a check on a copy. Returns None if none of the clusters is one.

    Raises `NotEvaluated` or `Inconclusive` if a copy cannot answer the check.
    """
    copies = twins(session, names)
    if not copies:
        return None

    name = copies[0]
    allowed_checks.require(check, name)
    if check.startswith("TEN-") and any(
        order["model"] != "existing" for order in session.readiness(name).tenants
    ):
        problem = (
            f"cluster {name} is a twin: tenants that the run creates say nothing about the source"
        )
        raise NotEvaluated(problem, remedy="use tenants=existing:FILE, or omit tenants")

    from pytest_k8sha.plugin.twins.evaluation import Evaluation

    evaluation = Evaluation(session.cluster(name), check, judge)
    evaluation.start()
    return evaluation


def set_up(session: Session, case: Case) -> None:
    """Like `start`, for a collected test. A user's own test or check may not list what was not copied."""
    if case.spec and case.is_bundled:
        for name in _twin_contexts(session, _clusters(session, case), connect=case.overlooks):
            allowed_checks.require(case.spec.id, name)

    names = twins(session, _clusters(session, case))
    if names and case.spec and case.is_bundled:
        case.connected = bool(case.cluster)
        evaluation = start(session, names, case.spec.id, case.judge)
        if evaluation:
            case.item.stash[_EVALUATION] = evaluation
    else:
        for name in names:
            with suppress(K8shaError):  # the test's fixtures report a cluster that cannot be used
                _refuse_uncopied_lists(session.cluster(name), case.item)


def _refuse_uncopied_lists(cluster: Cluster, item: pytest.Item) -> None:
    from pytest_k8sha.clusters.providers.twin.provider import about
    from pytest_k8sha.plugin.twins.uncopied_lists import UncopiedLists

    cluster.guard.observer = UncopiedLists(cluster.client.who, about(cluster.state).unread)
    item.stash.setdefault(_OBSERVED, []).append(cluster)


def _clusters(session: Session, case: Case) -> list[str]:
    """Returns the names of the clusters that a test uses."""
    return session.names if case.everywhere else [case.cluster]


class TwinChecks:
    """The hooks that order the tests of a copy, and revise the findings of its checks."""

    def __init__(self, session: Session) -> None:
        self.session = session

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Bundled checks read a copy before any test changes it. The other tests keep their order."""
        names = twins(self.session, self.session.names)

        def rank(item: pytest.Item) -> int:
            case = case_of(item)
            if case and case.spec and case.cluster in names and case.is_bundled:
                changes_copy = case.spec.impact > Impact.REHEARSE
                return 1 if changes_copy else 0
            return 2

        if names:
            items.sort(key=rank)

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        """Revises the findings of a check on a copy, also if the check raised."""
        __tracebackhide__ = True
        try:
            yield
        finally:
            if _EVALUATION in item.stash:
                item.stash[_EVALUATION].revise()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self, item: pytest.Item) -> None:
        for cluster in item.stash.get(_OBSERVED, ()):
            cluster.guard.observer = None
        if _EVALUATION in item.stash:
            item.stash[_EVALUATION].stop()
            del item.stash[_EVALUATION]
