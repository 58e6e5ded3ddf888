"""Undoes what a test applies to the namespaces of tenants, which all tests of a run share."""

from __future__ import annotations

from collections.abc import Callable, Generator
from functools import partial
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.models.tenants.applied_changes import AppliedChange
from pytest_k8sha.plugin.item_state import case_of

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.plugin.session import Session


class TenantCleanup:
    """``current_request`` returns the request of the test, or of the wider-scoped fixture that is being set up."""

    def __init__(
        self, session: Session, current_request: Callable[[], pytest.FixtureRequest]
    ) -> None:
        self._session = session
        self._current_request = current_request
        self._is_active = False

    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        case = case_of(item)
        self._is_active = case is not None and not case.is_bundled  # those clean up themselves

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self) -> Generator[None]:
        self._is_active = False  # pytest takes no more finalizers
        yield

    def before_apply(
        self, cluster: ConnectedCluster, resource: Resource, name: str, namespace: str
    ) -> None:
        affected = name if resource.kind.qualified == "namespaces" else namespace
        if not self._is_active or (cluster.name, affected) not in self._session.tenant_namespaces:
            return

        # What a session fixture applies ends with the run. Until then, other workers may need it.
        request = self._current_request()
        if request.scope != "session":
            change = AppliedChange(cluster, resource, name, namespace)
            request.addfinalizer(partial(self._undo, cluster, change))

    def _undo(self, cluster: ConnectedCluster, change: AppliedChange) -> None:
        try:
            change.undo()
        except K8shaError as error:
            self._session.leave(str(change), cluster.name, error)
