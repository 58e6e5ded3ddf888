"""Starts the copy of each cluster while the other checks read, and keeps it until the patches are rehearsed."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

import pytest

from pytest_k8sha.core.catalogue.check_index import check_with, prefixes_of
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime.unexpected_errors import describe_unexpected
from pytest_k8sha.plugin.collection.bundled_suites import runs_only_suites, runs_whole_suite
from pytest_k8sha.plugin.item_state import case_of
from pytest_k8sha.whatif.copies import Copies
from pytest_k8sha.whatif.selection import (
    DEFAULT_REHEARSALS,
    DRY_RUN_CHECKS,
    WhatIf,
)

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.plugin.session import Session

_READ_ALL_KINDS = (Tag.READS_ALL_KINDS, Tag.STANDBY_REHEARSAL)
"""These reuse the lists of the copy, so they run after it has read them."""
_COPIES = pytest.StashKey[Copies]()


def copies_of(session: Session) -> Copies:
    """Returns the copies on which this process rehearses losses and patches. `CopyLifecycle` closes them."""
    stash = session.config.stash
    if _COPIES not in stash:
        with_patches = session.config.option.k8sha_rehearse_patches and session.role != "worker"
        install = partial(_install_control_plane, session)
        stash[_COPIES] = Copies(install, with_patches=with_patches)
    return stash[_COPIES]


def _install_control_plane(session: Session, cluster: Cluster) -> None:
    from pytest_k8sha.clusters.providers.twin import installation

    with session.progress.during("installing the control plane for the copy"):
        installation.install(cluster.client.get("/version")["gitVersion"], session.progress)


class CopyLifecycle:
    """The hooks of a run that asks for rehearsals."""

    def __init__(self, session: Session, copies: Copies) -> None:
        self.session = session
        self._copies = copies
        self._whatif: WhatIf = session.options.whatif or WhatIf()
        self._not_started: set[str] = set()
        """The clusters whose copy may start before its first scenario, and has not."""
        self._due = ""
        """The cluster whose copy starts after the running test."""
        self._started: set[str] = set()

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection(self) -> None:
        """Starts the copy of `k8sha check` before pytest imports the checks, which leaves the other cores idle."""
        if self._is_check_of_one_cluster():
            self.session.checks = True
            self._try_start(self.session.names[0], only_if_settled=True)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        """Moves the checks that use the copy behind the other tests of their cluster, so that none waits for it."""
        if not self._may_start_early():
            return

        moved = [item for item in items if _sends_dry_runs(item)]
        moved += [item for item in items if self._runs_scenarios(item) or _reads_all_kinds(item)]
        ordered = [item for item in items if item not in moved]
        for item in moved:
            cluster = _cluster_of(item)
            same_cluster = [i for i, other in enumerate(ordered) if _cluster_of(other) == cluster]
            ordered.insert(max(same_cluster, default=len(ordered)) + 1, item)

        items[:] = ordered

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        if self._may_start_early():
            needed = {_cluster_of(item) for item in session.items if self._runs_scenarios(item)}
            self._not_started = needed - self._started

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self, item: pytest.Item) -> None:
        """A copy is due once a check has read the workloads, because that waits until new ones have their pods."""
        name = _cluster_of(item)
        if name in self._not_started and "inventory" in getattr(item, "fixturenames", ()):
            self._not_started.remove(name)
            self._due = name

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_logfinish(self) -> None:
        """Starts the copy between two tests, so that its requests count for neither."""
        name, self._due = self._due, ""
        if name:
            self._try_start(name)

    def _try_start(self, name: str, *, only_if_settled: bool = False) -> None:
        try:
            self._start(self.session.cluster(name), only_if_settled=only_if_settled)
        except K8shaError, OSError:
            pass  # the checks that need the copy try again, and report the error
        except Exception as error:  # noqa: BLE001 - an error in a hook would end the whole run
            cause = describe_unexpected(error)
            self.session.progress.warn(f"{name}: the copy did not start in the background: {cause}")

    def _start(self, cluster: Cluster, *, only_if_settled: bool) -> None:
        # As during a check, a request that fails by chance must not leave a resource out of the copy.
        cluster.retries.enabled = True
        try:
            if not only_if_settled or _is_settled(cluster):
                self._copies.start(cluster)
                self._started.add(cluster.name)
        finally:
            cluster.retries.enabled = False
            cluster.retries.repeated = 0

    # After `Signals` has begun to hold signals, and before `End` removes the run's folder.
    def pytest_sessionfinish(self) -> None:
        self._copies.close()

    def _is_check_of_one_cluster(self) -> bool:
        """Whether the options alone show that the run rehearses losses, on all of one existing cluster."""
        session = self.session
        if session.role != "main" or session.dry or not self._may_start_early():
            return False
        if session.options.filtered or session.options.namespaces:
            return False
        if [order.provider for order in session.spec.clusters.values()] != ["context"]:
            return False
        return runs_only_suites(session.config) and runs_whole_suite(session.config, "availability")

    def _may_start_early(self) -> bool:
        """Whether the order of the tests changes no result, and this process runs all tests of its clusters."""
        options = self.session.options
        if options.whatif is None or options.impact is not Impact.OBSERVE:
            return False
        if self._whatif.change:  # its rehearsal has a control plane of its own
            return False

        workers = getattr(self.session.config, "workerinput", {}).get("workercount", 1)
        return bool(workers <= len(self.session.names))

    def _runs_scenarios(self, item: pytest.Item) -> bool:
        case = case_of(item)
        if case is None or case.spec is None:
            return False
        if case.spec.id == check_with(Tag.SELECTED_REHEARSAL):
            return bool(self._whatif.lost_nodes or self._whatif.drain)
        return case.spec.id in prefixes_of(*DEFAULT_REHEARSALS)


def _is_settled(cluster: Cluster) -> bool:
    """Whether all new workloads have their pods. Otherwise the first check waits for them, and then the copy starts."""
    from pytest_k8sha.models.workloads import inventory, starting

    return not any(starting.unsettled(inventory.read(cluster)))


def _sends_dry_runs(item: pytest.Item) -> bool:
    case = case_of(item)
    return bool(case and case.spec and case.spec.id in prefixes_of(*DRY_RUN_CHECKS))


def _reads_all_kinds(item: pytest.Item) -> bool:
    case = case_of(item)
    return bool(case and case.spec and case.spec.id in prefixes_of(*_READ_ALL_KINDS))


def _cluster_of(item: pytest.Item) -> str:
    """Returns the name of the cluster on which a test runs. Empty if it runs on none, or across all."""
    case = case_of(item)
    return case.cluster if case else ""
