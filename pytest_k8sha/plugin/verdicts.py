"""Gives each test its verdict, and attaches its result to pytest's report.

Before the set-up, `requirements` decides whether the test applies. After the call, or after a set-up that raised, the
verdict of a check comes from its judge, and that of an ordinary test from pytest's outcome. The result then travels as
``report.k8sha`` to `results`, which may be in another process, and which writes it to the record.
"""

from __future__ import annotations

import warnings
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.clusters.capabilities import lacks_system
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.check_index import function_of
from pytest_k8sha.core.catalogue.system_checks import (
    INDEX_FILE,
    SYSTEM_ABSENT,
    api_groups,
)
from pytest_k8sha.core.errors import (
    ConnectionDisabled,
    EnvironmentFailure,
    ImpactRefused,
    Inconclusive,
    K8shaError,
    KindNotServed,
    NodesSimulated,
    NotEvaluated,
    SystemAbsent,
    TransportError,
    WaitFailed,
    WaitTimeout,
)
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.network import api_only
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.core.runtime import signals
from pytest_k8sha.core.safety.json_values import plain
from pytest_k8sha.core.verdicts.judge import returned_value_error
from pytest_k8sha.plugin.collection import twin_checks
from pytest_k8sha.plugin.collection.bundled_suites import suite_of
from pytest_k8sha.plugin.collection.requirements import require_of_cluster, unfit_for
from pytest_k8sha.plugin.item_state import Case, case_of
from pytest_k8sha.plugin.output import inconclusive, pytest_reports
from pytest_k8sha.plugin.output.failure_text import Body
from pytest_k8sha.plugin.output.junit import INTERRUPTED
from pytest_k8sha.plugin.output.masking import mask_report, mask_result
from pytest_k8sha.plugin.recording import purposes, stored_findings, teams, unread_resources
from pytest_k8sha.plugin.unusable_clusters import ATTRIBUTE, Unusable, require_usable

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.clusters.kube.transport.retries import Retries
    from pytest_k8sha.plugin.session import Session

CATEGORIES = {
    Verdict.INCONCLUSIVE: inconclusive.CATEGORY,
    Verdict.NOT_EVALUATED: ("not evaluated", "-", ("NOT EVALUATED", {"yellow": True})),
}
"""pytest's category, letter and word for the verdicts that it does not know."""

_WAIT_ERRORS = (WaitFailed, WaitTimeout)


class Verdicts:
    """The hooks for every process that runs tests, and for the process that reports them."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self._read_only: dict[str, Cluster] = {}
        """The copies, and the existing clusters that are only read. Elsewhere, faults make requests fail on purpose."""
        self._retrying: list[Retries] = []
        """The retry state of the clusters whose requests are repeated during the current test."""

    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Decides whether the test applies before any fixture is set up. The first test creates the fleet."""
        if self.session.dry:
            return

        api_only.take_refusal()  # one from before this test says nothing about it
        case = case_of(item)
        if case is None:
            return

        case.started = clock.wall().isoformat(timespec="milliseconds")
        if case.cluster or case.everywhere:
            self._connect(case)

    def _connect(self, case: Case) -> None:
        """Reaches the test's clusters. Raises if they do not meet its requirements."""
        session = self.session
        case.uses_copy = bool(session.config.hook.pytest_k8sha_uses_copy(case=case))
        needs = replace(case.needs, impact=Impact.OBSERVE) if case.uses_copy else case.needs

        skip_reason = unfit_for(session, needs)
        if skip_reason:
            raise skip_reason

        if case.cluster:
            names = [case.cluster]
        elif case.overlooks:
            names = []  # it reports an unusable cluster as a finding
        else:
            names = session.names

        require_usable(session, case, names)
        if not case.uses_copy:
            twin_checks.set_up(session, case)

        for name in names:
            cluster = session.cluster(name)
            case.connected = True
            if cluster.is_read_only or cluster.state.provider == "twin":
                self._read_only[name] = cluster
            if cluster.is_read_only and case.is_bundled:
                cluster.retries.enabled = True
                self._retrying.append(cluster.retries)
            require_of_cluster(session, name, needs)

    # pytest ignores a hook whose name does not begin with "pytest_".
    @pytest.hookimpl(wrapper=True, specname="pytest_runtest_setup")
    def pytest_skip_in_setup(self, item: pytest.Item) -> Generator[None]:
        with _skipping(item):
            yield

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(
        self, request: pytest.FixtureRequest
    ) -> Generator[None, object, object]:
        """Lets the fleet's status for bundled checks reuse the cached lists: see `Snapshot.read_only`."""
        __tracebackhide__ = True
        if request.fixturename != "fleet_overview" or self.session.dry:
            return (yield)

        clusters = self.session.fleet.values() if suite_of(request.node.path) else ()
        observed = [each for each in clusters if each.is_read_only and not each.retries.enabled]
        for cluster in observed:
            cluster.retries.enabled = True

        try:
            return (yield)
        finally:
            for cluster in observed:
                cluster.retries.enabled = False

    @pytest.hookimpl(wrapper=True, specname="pytest_runtest_call")
    def pytest_skip_in_call(self, item: pytest.Item) -> Generator[None]:
        __tracebackhide__ = True
        with _skipping(item):
            yield

    @pytest.hookimpl(wrapper=True)
    def pytest_pyfunc_call(self, pyfuncitem: pytest.Function) -> Generator[None, object, object]:
        """Does not let a check pass that returns a value. pytest discards it with a warning."""
        __tracebackhide__ = True
        case = case_of(pyfuncitem)
        if case is None or not case.judged:
            return (yield)

        with warnings.catch_warnings(action="error", category=pytest.PytestReturnNotNoneWarning):
            try:
                return (yield)
            except pytest.PytestReturnNotNoneWarning:
                raise returned_value_error() from None

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Concludes the test after its set-up or call, cleans up after its teardown, and masks secrets."""
        case = case_of(item)
        with pytest_reports.without_unused_traceback(self.session, case, call):
            report = yield

        if self.session.dry:
            return report

        if case is not None:
            case.duration += call.duration
            if call.when == "teardown":
                self._finish(case, call, report)
            elif not case.concluded:
                self._conclude(case, call, report)

        has_text = report.longrepr or report.sections or report.user_properties
        if has_text and (case or self.session.begun):
            # The text of a built-in check comes from its result, which is redacted.
            is_redacted = case is not None and _is_built_in(case)
            mask_report(report, self.session.output_mask(), traceback=not is_redacted)
        return report

    def pytest_sessionfinish(self) -> None:
        # A full disk must not prevent the teardown. The end of the record then fails too, and reports it.
        if self._read_only:
            with suppress(OSError):
                unread_resources.save(self.session, self._read_only.values())

    def pytest_report_teststatus(self, report: Any) -> Any:
        """Shows a test as inconclusive, and a check as not evaluated, where pytest would say failed or skipped."""
        result = getattr(report, "k8sha", None)
        if result is None or hasattr(report, "wasxfail"):
            return None
        is_skipped_check = report.outcome == "skipped" and result["judged"]
        if report.outcome != "failed" and not is_skipped_check:
            return None

        return CATEGORIES.get(Verdict(result["verdict"]))

    def _finish(self, case: Case, call: pytest.CallInfo[None], report: pytest.TestReport) -> None:
        """Reports the teardown, and resets what belonged to this test."""
        pytest_reports.report_teardown(self.session, case, call, report)
        if case.is_bundled:
            # They are in the record, and a large cluster has 100,000.
            case.judge.findings.clear()

        while self._retrying:
            retries = self._retrying.pop()
            retries.enabled = False
            retries.repeated = 0

    def _conclude(self, case: Case, call: pytest.CallInfo[None], report: pytest.TestReport) -> None:
        """Derives the verdict after the set-up or the call, and attaches the result to the report."""
        session = self.session
        error = _error_of(case, call)
        if call.when == "setup" and error is None:
            return  # the call follows
        if isinstance(error, (KeyboardInterrupt, pytest.exit.Exception)):
            return

        case.concluded = True
        repeated = sum(retries.repeated for retries in self._retrying)
        if repeated:
            case.judge.measure("requests repeated", repeated, "requests")

        unusable = _unusable_of(call)
        if unusable:
            self._report_unusable(report, unusable)
            return

        if error is None and _has_unjudged_findings(case):
            case.judged = True
        if error is None and case.judged:
            error = _caught_refusal(case)
        error = case.judge.gaps.ending(error)

        self._adapt_to_managers(case)
        verdict, reason = _verdict_of(case, report, error)
        is_unmet = verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}
        if is_unmet and case.cluster and session.begun:
            session.suspect(case.cluster)

        result = self._result(case, call, error, verdict, reason)
        if is_unmet and _needs_diagnostics(case, report):
            self._diagnose(case, report, result, error)

        if case.spec and case.connected:
            self._label_and_filter(case, result)
            # Without the findings of other teams, the verdict may differ.
            verdict = Verdict(result["verdict"])

        result["findings"] = stored_findings.within_limits(case, result["findings"])
        result = session.redact(result)
        if not _is_built_in(case):
            mask_result(result, session.output_mask())

        pytest_reports.set_outcome(session, case, report, result, verdict=verdict, error=error)
        report.k8sha = result  # type: ignore[attr-defined]
        pytest_reports.add_properties(case, report, result)

    def _adapt_to_managers(self, case: Case) -> None:
        """Replaces the remedies and patches of a check that a platform or an operator would revert."""
        if not (case.spec and case.cluster and case.connected):
            return

        findings = case.judge.findings
        if any(finding.is_failed for finding in findings):
            from pytest_k8sha.plugin.recording.managed_objects import ManagedObjects

            with suppress(K8shaError):  # a lost cluster must not cost the result
                objects = ManagedObjects(self.session.fleet[case.cluster], case.spec)
                findings[:] = map(objects.adapt, findings)

    def _report_unusable(self, report: pytest.TestReport, unusable: Unusable) -> None:
        """Reports a test whose cluster cannot be used. It has no result; see `unusable_clusters`."""
        setattr(report, ATTRIBUTE, self.session.redact(unusable.clusters))
        if report.outcome == "failed":
            text = self.session.redact(str(unusable))
            report.longrepr = Body.plain(report.nodeid, text)  # type: ignore[assignment]

    def _result(
        self,
        case: Case,
        call: pytest.CallInfo[None],
        error: BaseException | None,
        verdict: Verdict,
        reason: str,
    ) -> dict[str, Any]:
        """Returns the test's line of the record, before it is filtered and redacted."""
        fields = {
            **case.describe(),
            **twin_checks.mark(self.session, case),
            "judged": case.judged,
            "chosen": _is_explicit_skip(call),
            "verdict": str(verdict),
            "reason": reason,
            "duration": round(case.duration, 6),
            "started": case.started,
            **stored_findings.judge_fields(case, all_passed=self.session.options.filtered),
        }

        if case.everywhere:
            fields["clusters"] = list(self.session.names)

        # "unfinished" says why the check did not reach all of its subjects, and is empty if it did.
        if case.judged and verdict is Verdict.FAILED:
            # An ordinary test has no subjects left after a failed assertion.
            is_complete = case.spec is None and isinstance(error, AssertionError)
            fields["unfinished"] = "" if is_complete else case.judge.unfinished(error)

        result: dict[str, Any] = plain(fields)
        if case.judged and verdict is Verdict.INCONCLUSIVE and error is None and not case.broken:
            result["unfinished"] = ""
        if case.judged and verdict is Verdict.NOT_EVALUATED and _did_not_run(call, error):
            result["unfinished"] = reason

        findings = case.judge.findings if case.judged else ()
        reason_code = ReasonCode.of(verdict, findings, error)
        if reason_code:
            result["reason_code"] = str(ReasonCode.OTHER if case.broken else reason_code)

        if verdict is Verdict.NOT_EVALUATED and self._is_system_absent(case, call, error):
            result["cause"] = SYSTEM_ABSENT
            result["selected"] = _is_selected_by_id(case.item)
        return result

    def _is_system_absent(
        self, case: Case, call: pytest.CallInfo[None], error: BaseException | None
    ) -> bool:
        """Returns whether a check was not evaluated because its system is not on its cluster."""
        if isinstance(error, SystemAbsent):
            return True
        if call.when != "setup":
            return False
        if not (case.spec and case.cluster and case.connected and case.is_bundled):
            return False

        try:
            if "guests" in getattr(case.item, "fixturenames", ()):
                return not self.session.guests(self.session.cluster(case.cluster))

            groups = api_groups(case.spec, function_of(case.spec.id))
            if not groups:
                return False
            return lacks_system(self.session.cluster(case.cluster).capabilities, groups)
        except K8shaError:
            # A broken system or cluster must not cost the result, which then stays visible.
            return False

    def _diagnose(
        self,
        case: Case,
        report: pytest.TestReport,
        result: dict[str, Any],
        error: BaseException | None,
    ) -> None:
        """Adds the state of the test's clusters to its result and its report."""
        session = self.session
        # The error of a wait already shows the object and its log.
        explained = isinstance(error, _WAIT_ERRORS)
        if case.used or case.forwarded:
            pytest_reports.add_fleet_diagnostics(session, case, report, result, explained=explained)

        if not case.cluster or not session.begun or session.dead(case.cluster):
            return
        if any(retries.server_down for retries in self._retrying):
            return  # each diagnosis would wait for its time-outs

        pytest_reports.add_diagnostics(session, case, report, result, explained=explained)

    def _label_and_filter(self, case: Case, result: dict[str, Any]) -> None:
        """Labels the findings of a check, and removes those outside the selected teams and namespaces."""
        if case.cluster:
            teams.label_findings(self.session, case.cluster, result["findings"])
        if self.session.options.filtered:  # it needs the teams
            teams.narrow(self.session, result)
        if case.cluster:
            purposes.label_findings(self.session, case.cluster, result["findings"])


@contextmanager
def _skipping(item: pytest.Item) -> Iterator[None]:
    """Converts *not evaluated* to a pytest skip, so that `--pdb`, `--lf` and others treat it as one."""
    try:
        yield
    except NotEvaluated as error:
        case = case_of(item)
        if case is None or _is_test_error(case, error):
            raise
        # Without a traceback, pytest spends no time on formatting it.
        raise pytest.skip.Exception(str(error)) from error.with_traceback(None)


def _error_of(case: Case, call: pytest.CallInfo[None]) -> BaseException | None:
    """Returns the error that ended a phase of the test, as the judge should see it."""
    if call.excinfo is None:
        return None

    error = _translate(call.excinfo.value)
    if isinstance(error, NotEvaluated) and _is_test_error(case, error):
        return K8shaError(str(error))
    if isinstance(error, AssertionError) and call.when == "setup" and case.spec:
        return Inconclusive(f"the set-up failed: {error}")  # nothing was checked yet
    return error


def _has_unjudged_findings(case: Case) -> bool:
    """Whether a test got the fixture `judge` from ``request.getfixturevalue``, and gave it a problem."""
    request = getattr(case.item, "_request", None)
    if case.judged or not request or "judge" not in request.fixturenames:
        return False
    return any(finding.is_failed or finding.is_inconclusive for finding in case.judge.findings)


def _caught_refusal(case: Case) -> ConnectionDisabled | None:
    """Returns the refusal of ``--api-only`` that a check has caught, if the check would otherwise pass."""
    refusal = api_only.take_refusal()
    if refusal is None:
        return None

    verdict, _ = case.judge.conclude()
    return refusal if verdict is Verdict.PASSED else None


def _translate(error: BaseException) -> BaseException:
    """Converts pytest's skip and fail exceptions to this project's errors."""
    if isinstance(error, pytest.skip.Exception):
        if isinstance(error.__cause__, NotEvaluated):  # from `_skipping`
            return error.__cause__
        return NotEvaluated(str(error.msg) or "skipped")
    if isinstance(error, pytest.fail.Exception):
        return AssertionError(str(error.msg) or "failed")
    return error


def _unusable_of(call: pytest.CallInfo[None]) -> Unusable | None:
    """Returns the error about an unusable cluster. Only the first test raises it; it is the cause of later skips."""
    if call.excinfo is None:
        return None

    error = call.excinfo.value.__cause__ or call.excinfo.value
    return error if isinstance(error, Unusable) else None


def _verdict_of(
    case: Case, report: pytest.TestReport, error: BaseException | None
) -> tuple[Verdict, str]:
    """Returns the verdict and its reason. Notes a failure in the case, so that no rerun of the test hides it."""
    if case.judged:
        verdict, reason = case.judge.conclude(error)
    else:
        verdict, reason = _plain_verdict(report, error)

    # A check waits for its own helpers. A user's test waits for the application, which has then failed.
    if case.spec is None and verdict is Verdict.INCONCLUSIVE and isinstance(error, _WAIT_ERRORS):
        verdict = Verdict.FAILED

    # The test has caught the interruption, and so has skipped some of its steps.
    if verdict is Verdict.PASSED and case.spec is None and signals.held():
        return Verdict.INCONCLUSIVE, INTERRUPTED

    if verdict is Verdict.FAILED:
        case.broken = case.broken or reason
        return verdict, reason
    if not case.broken:
        return verdict, reason

    reasons = [f"an earlier attempt of this run failed: {case.broken}", f"this one: {verdict}"]
    if reason:
        reasons.append(reason)
    return Verdict.INCONCLUSIVE, "; ".join(reasons)


def _plain_verdict(report: pytest.TestReport, error: BaseException | None) -> tuple[Verdict, str]:
    """Returns the verdict of an ordinary test: pytest's outcome, unless it could not tell or could not start."""
    if isinstance(error, NotEvaluated) or report.outcome == "skipped":
        return Verdict.NOT_EVALUATED, str(error or "")
    if report.outcome == "passed":
        return Verdict.PASSED, ""

    if isinstance(error, (K8shaError, AssertionError)):
        reason = str(error)
    else:
        reason = f"{type(error).__name__}: {error}"

    lacks_environment = isinstance(error, (EnvironmentFailure, TransportError))
    if isinstance(error, Inconclusive) or (lacks_environment and report.when == "setup"):
        return Verdict.INCONCLUSIVE, reason
    return Verdict.FAILED, reason


def _needs_diagnostics(case: Case, report: pytest.TestReport) -> bool:
    """Returns whether the state of the cluster can explain why a test did not pass."""
    if hasattr(report, "wasxfail"):  # the author expected it
        return False
    if case.judged:
        return True
    return bool(case.namespaces or case.used or case.forwarded)


def _is_test_error(case: Case, error: NotEvaluated) -> bool:
    """Returns whether an ordinary test requested something impossible: a kind that is not served (such as a misspelt
    one), a running pod on a simulated node, a write above the impact ceiling, or a disabled connection. A skip would
    hide that the test never ran. A test declares its requirements with markers."""
    impossible = isinstance(error, (KindNotServed, NodesSimulated, ConnectionDisabled))
    return case.spec is None and (impossible or isinstance(error.__cause__, ImpactRefused))


def _is_built_in(case: Case) -> bool:
    """Returns whether this is a check of this package. One of a third party also runs in a bundled suite, but its
    output is masked like that of a user's test."""
    return case.is_bundled and case.item.path.name != INDEX_FILE


def _is_selected_by_id(item: pytest.Item) -> bool:
    """Returns whether the command line names the test by its node id, as `k8sha run CHECK` and drills do."""
    names = {argument.partition("::")[2].partition("[")[0] for argument in item.config.args}
    return item.name.partition("[")[0] in names


def _is_explicit_skip(call: pytest.CallInfo[None]) -> bool:
    """Returns whether the test's author skipped it with pytest's own skip."""
    error = call.excinfo.value if call.excinfo else None
    if not isinstance(error, pytest.skip.Exception):
        return False
    return not isinstance(error.__cause__, NotEvaluated)


def _did_not_run(call: pytest.CallInfo[None], error: BaseException | None) -> bool:
    """Returns whether a check was skipped or lacks something that the user can supply, such as an option or a plan.

    Unlike a check that found nothing to evaluate, it then says nothing about the findings of earlier runs.
    """
    if _is_explicit_skip(call):
        return True
    if isinstance(error, SystemAbsent):
        return False
    return isinstance(error, NotEvaluated) and bool(error.remedy)
