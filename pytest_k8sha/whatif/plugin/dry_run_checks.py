"""Runs isolation checks that need dry runs on the copy of the rehearsals, if their cluster may only be read.

The fixtures are set up for the source. For the call, ``cluster`` and ``tenants`` are replaced with those of the copy.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.core.catalogue.check_index import prefixes_of
from pytest_k8sha.core.errors import LOG, K8shaError, NotEvaluated
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.plugin.collection.requirements import copy_not_requested
from pytest_k8sha.plugin.item_state import Case, case_of
from pytest_k8sha.whatif.plugin.copy_lifecycle import copies_of
from pytest_k8sha.whatif.selection import DEFAULT_REHEARSALS, DRY_RUN_CHECKS

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.plugin.session import Session
    from pytest_k8sha.plugin.twins.dry_run_evaluation import DryRunEvaluation

HAS_COPY = pytest.StashKey[bool]()
"""Set on the item of a check that the copy of its cluster can answer."""


class NightWithoutCopy:
    """The hook of a nightly run without ``--whatif``."""

    def __init__(self, session: Session) -> None:
        self.session = session

    def pytest_k8sha_uses_copy(self, case: Case) -> None:
        """Raises `NotEvaluated` for a check that the run, which never writes, would answer on a copy."""
        if _bundled_id(case) in prefixes_of(*DRY_RUN_CHECKS):
            raise copy_not_requested(self.session, ReasonCode.NEEDS_WRITE_ACCESS)


class DryRunChecks:
    """The hooks of a run that asks for rehearsals."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self._copy: Cluster | None = None
        self._start_errors: dict[str, K8shaError] = {}

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Marks the checks of the clusters that get a copy anyway."""
        # With more workers than clusters, each worker would need a copy of its own.
        workers = getattr(self.session.config, "workerinput", {}).get("workercount", 1)
        if workers > len(self.session.names):
            return

        cases = [case for case in map(case_of, session.items) if case]
        copied = {
            case.cluster for case in cases if _bundled_id(case) in prefixes_of(*DEFAULT_REHEARSALS)
        }
        for case in cases:
            if case.cluster in copied and _bundled_id(case) in prefixes_of(*DRY_RUN_CHECKS):
                case.item.stash[HAS_COPY] = True

    def pytest_k8sha_uses_copy(self, case: Case) -> bool:
        """Returns whether a check runs on the copy, because the run or the cluster allows no dry runs."""
        session = self.session
        if HAS_COPY not in case.item.stash or session.unusable(case.cluster):
            return False

        # Tenants that the run creates, and guest clusters, are not in the copy.
        declared = session.readiness(case.cluster).tenants
        if any(tenant["model"] != "existing" for tenant in declared):
            return False

        cluster = session.cluster(case.cluster)
        has_tenants = bool(declared) or session.finds_tenants(cluster)
        return has_tenants and Impact.OBSERVE in (session.options.impact, cluster.ceiling)

    @pytest.hookimpl(wrapper=True)
    def pytest_pyfunc_call(self, pyfuncitem: pytest.Function) -> Generator[None, object, object]:
        __tracebackhide__ = True
        case = case_of(pyfuncitem)
        if case is None or not case.uses_copy:
            return (yield)

        try:
            evaluation = self._redirect(case, pyfuncitem.funcargs)
            try:
                result = yield
            finally:
                evaluation.stop()
                evaluation.revise()
        except K8shaError as error:
            _discard_passes(case)
            raise _undecided(error.problem.partition(LOG)[0]) from error

        findings = case.judge.findings
        would_pass = not any(each.is_failed or each.is_inconclusive for each in findings)
        if would_pass and evaluation.doubts:
            if evaluation.has_unanswered_requests:
                _discard_passes(case)
            raise _undecided(evaluation.doubts[0])
        return result

    def _redirect(self, case: Case, arguments: dict[str, Any]) -> DryRunEvaluation:
        """Points the arguments of a check to the copy, and starts to watch its requests."""
        from pytest_k8sha.plugin.twins.dry_run_copy import tenant_on
        from pytest_k8sha.plugin.twins.dry_run_evaluation import DryRunEvaluation

        copy = self._copy_of(arguments["cluster"])
        tenants = arguments["tenants"]
        arguments["cluster"] = copy
        arguments["tenants"] = [tenant_on(copy, tenant) for tenant in tenants]

        evaluation = DryRunEvaluation(copy, _bundled_id(case), case.judge, tenants)
        evaluation.start()
        return evaluation

    def _copy_of(self, source: Cluster) -> Cluster:
        """Returns the connection that the checks share. A start that failed is not repeated for each of them."""
        from pytest_k8sha.plugin.twins.dry_run_copy import connect

        if source.name in self._start_errors:
            raise self._start_errors[source.name]

        copies = copies_of(self.session)
        try:
            copies.install(source)
            sweep = copies.of(source)
            state = sweep.running_copy()
        except K8shaError as error:
            self._start_errors[source.name] = error
            raise

        if self._copy is None or self._copy.state.place != state.place:
            self._copy = connect(source, state, sweep.source.snapshot)
        return self._copy


def _bundled_id(case: Case) -> str:
    return case.spec.id if case.spec and case.is_bundled else ""


def _discard_passes(case: Case) -> None:
    """Reports take the passes of a check without a verdict to mean that the copy denied all of its requests."""
    findings = case.judge.findings
    findings[:] = [finding for finding in findings if not finding.is_passed]


def _undecided(reason: str) -> NotEvaluated:
    return MissingPrerequisite(
        ReasonCode.NEEDS_WRITE_ACCESS,
        f"needs write access for dry runs, because the copy gives no verdict: {reason}",
        remedy="use `k8sha run --impact rehearse`",
    )
