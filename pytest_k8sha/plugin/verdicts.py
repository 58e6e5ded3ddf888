"""Decides whether a test is evaluated, derives its verdict from its outcome, and writes the verdict into the report."""

from __future__ import annotations

import itertools
from collections.abc import Generator, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.clusters.capabilities import remedy
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    ImpactRefused,
    Inconclusive,
    K8shaError,
    KindNotServed,
    NodesSimulated,
    NotEvaluated,
    SystemAbsent,
    WaitFailed,
    WaitTimeout,
)
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.core.safety.json_values import plain
from pytest_k8sha.core.text import printable
from pytest_k8sha.plugin import purposes, teams, twin_checks
from pytest_k8sha.plugin.failure_text import Body, compose
from pytest_k8sha.plugin.item_state import Case, Needs, case_of, renew
from pytest_k8sha.plugin.masking import mask_report, mask_result
from pytest_k8sha.plugin.unusable_clusters import ATTRIBUTE, Unusable, require_usable
from pytest_k8sha.rules.check_index import function_of
from pytest_k8sha.rules.system_checks import INDEX_FILE, SYSTEM_ABSENT, api_groups, lacks_system

if TYPE_CHECKING:
    from pytest_k8sha.clusters.kube.retries import Retries
    from pytest_k8sha.plugin.session import Session

PASSED_KEPT = 50
"""The maximum number of passed subjects that are stored per result. All are counted."""
OTHERS_KEPT = 2000

DIAGNOSTICS = "k8sha.diagnostics"
"""The property with the objects and logs of a failed test's namespaces."""

CATEGORIES = {
    Verdict.INCONCLUSIVE: ("inconclusive", "I", ("INCONCLUSIVE", {"yellow": True})),
    Verdict.NOT_EVALUATED: ("not evaluated", "-", ("NOT EVALUATED", {"yellow": True})),
}


class Verdicts:
    """The hooks for every process that runs tests, and for the process that reports them."""

    def __init__(self, session: Session) -> None:
        self.session = session
        self._retrying: list[Retries] = []

    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Decides whether the test applies before any fixture is set up. The first test creates the fleet."""
        if self.session.dry:
            return

        renew(item)
        case = case_of(item)
        if case is None:
            return

        case.started = clock.wall().isoformat(timespec="milliseconds")
        if case.cluster or case.everywhere:
            self._evaluable(case)

    def _evaluable(self, case: Case) -> None:
        needs = case.needs
        session = self.session
        skip_reason = unfit_for(session, needs)
        if skip_reason:
            raise skip_reason

        fleet = [] if case.overlooks else session.names
        names = [case.cluster] if case.cluster else fleet
        require_usable(session, case, names)
        twin_checks.set_up(session, case)
        for name in names:
            cluster = session.cluster(name)
            case.connected = True
            if cluster.only_read and case.is_bundled:
                cluster.retries.enabled = True
                self._retrying.append(cluster.retries)
            require_of_cluster(session, name, needs)

    # pytest ignores a hook whose name does not begin with "pytest_".
    @pytest.hookimpl(wrapper=True, specname="pytest_runtest_setup")
    def pytest_skip_in_setup(self, item: pytest.Item) -> Generator[None, None, None]:
        with _skipping(item):
            yield

    @pytest.hookimpl(wrapper=True, specname="pytest_runtest_call")
    def pytest_skip_in_call(self, item: pytest.Item) -> Generator[None, None, None]:
        with _skipping(item):
            yield

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        case = case_of(item)
        if self.session.dry:
            return report
        if case is not None:
            self._judge(case, call, report)
        # The text of a built-in check comes from its result, which is redacted.
        if (case or self.session.begun) and (
            report.longrepr or report.sections or report.user_properties
        ):
            mask_report(
                report, self.session.output_mask(), traceback=not (case and _is_built_in(case))
            )
        return report

    def _judge(self, case: Case, call: pytest.CallInfo[None], report: pytest.TestReport) -> None:
        case.duration += call.duration
        if call.when == "teardown":
            self._forgive(case, call, report)
            if case.is_bundled:
                # They are in the record, and a large cluster has 100,000.
                case.judge.findings.clear()

            while self._retrying:
                retries = self._retrying.pop()
                retries.enabled = False
                retries.repeated = 0
        elif not case.concluded:
            self._conclude(case, call, report)

    def pytest_report_teststatus(self, report: Any) -> Any:
        data = getattr(report, "k8sha", None)
        if (
            data is None
            or hasattr(report, "wasxfail")
            or report.outcome not in {"failed", "skipped"}
        ):
            return None
        if not data["judged"]:
            return None

        return CATEGORIES.get(Verdict(data["verdict"]))

    def _conclude(self, case: Case, call: pytest.CallInfo[None], report: pytest.TestReport) -> None:
        error = _translate(call.excinfo.value if call.excinfo else None)
        if isinstance(error, NotEvaluated) and _is_test_error(case, error):
            error = K8shaError(str(error))
        if call.when == "setup" and error is None:
            return
        if isinstance(error, (KeyboardInterrupt, pytest.exit.Exception)):
            return

        case.concluded = True
        repeated = sum(retries.repeated for retries in self._retrying)
        if repeated:
            case.judge.measure("requests repeated", repeated, "requests")

        unusable = call.excinfo and (call.excinfo.value.__cause__ or call.excinfo.value)
        if isinstance(unusable, Unusable):
            setattr(report, ATTRIBUTE, self.session.redact(unusable.clusters))
            if report.outcome == "failed":
                report.longrepr = Body.plain(report.nodeid, self.session.redact(str(unusable)))  # type: ignore[assignment]
            return
        if call.when == "setup" and isinstance(error, AssertionError):
            error = Inconclusive(f"the set-up failed: {error}")  # nothing was checked yet
        if case.judged:
            verdict, reason = case.judge.conclude(error)
        else:
            verdict, reason = _plain_verdict(report, error)

        if verdict is Verdict.FAILED:
            case.broken = case.broken or reason
        elif case.broken:
            # No retry may hide a failure.
            reasons = [
                f"an earlier attempt of this run failed: {case.broken}",
                f"this one: {verdict}",
                reason,
            ]
            verdict = Verdict.INCONCLUSIVE
            reason = "; ".join(filter(None, reasons))

        if (
            case.cluster
            and verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}
            and self.session.begun
        ):
            self.session.suspect(case.cluster)

        data = plain(
            {
                **case.describe(),
                **twin_checks.mark(self.session, case),
                "judged": case.judged,
                "chosen": call.excinfo is not None and _is_explicit_skip(call.excinfo.value),
                "verdict": str(verdict),
                "reason": reason,
                "duration": round(case.duration, 6),
                "started": case.started,
                **_findings(case, all_passed=self.session.options.filtered),
                **(
                    {"unfinished": case.judge.unfinished(error)}
                    if case.judged and verdict is Verdict.FAILED
                    else {}
                ),
            }
        )
        reason_code = ReasonCode.of(verdict, case.judge.findings if case.judged else (), error)
        if reason_code:
            data["reason_code"] = str(ReasonCode.OTHER if case.broken else reason_code)
        if case.judged and verdict is Verdict.INCONCLUSIVE and error is None and not case.broken:
            data["unfinished"] = ""
        if case.judged and verdict is Verdict.NOT_EVALUATED and _did_not_run(call, error):
            data["unfinished"] = reason
        if verdict is Verdict.NOT_EVALUATED and (
            isinstance(error, SystemAbsent)
            or (call.when == "setup" and self._is_system_absent(case))
        ):
            data |= {"cause": SYSTEM_ABSENT, "selected": _is_selected_by_id(case.item)}

        needs_diagnostics = case.judged or ((case.namespaces or case.used) and call.when == "call")
        if (
            needs_diagnostics
            and verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}
            and not hasattr(report, "wasxfail")
        ):
            self._diagnose(
                case, data, report, explained=isinstance(error, (WaitFailed, WaitTimeout))
            )

        if case.spec and case.connected:
            if case.cluster:
                teams.label_findings(self.session, case.cluster, data["findings"])
            if self.session.options.filtered:
                teams.narrow(self.session, data)
                verdict = Verdict(data["verdict"])
            if case.cluster:
                purposes.label_findings(self.session, case.cluster, data["findings"])

        data["findings"] = _kept(case, data["findings"])
        data = self.session.redact(data)
        if not _is_built_in(case):
            mask_result(data, self.session.output_mask())

        self._update_report(case, data, verdict, report, error)
        report.k8sha = data  # type: ignore[attr-defined]
        _properties(case, data, report)

    def _is_system_absent(self, case: Case) -> bool:
        """Returns whether a bundled check belongs to a system that is not on its cluster."""
        if not (case.spec and case.cluster and case.connected and case.is_bundled):
            return False

        try:
            if "guests" in getattr(case.item, "fixturenames", ()):
                return not self.session.guests(self.session.cluster(case.cluster))
            groups = api_groups(case.spec, function_of(case.spec.id))
            return bool(groups) and lacks_system(
                self.session.cluster(case.cluster).capabilities, groups
            )
        except K8shaError:
            # A broken system or cluster must not cost the result, which then stays visible.
            return False

    def _update_report(
        self,
        case: Case,
        data: dict[str, Any],
        verdict: Verdict,
        report: pytest.TestReport,
        error: BaseException | None,
    ) -> None:
        """Sets the outcome and text of pytest's report from the verdict."""
        if hasattr(report, "wasxfail"):
            return
        if verdict is Verdict.NOT_EVALUATED:
            report.outcome = "skipped"
            line = case.item.location[1]
            report.longrepr = (str(case.item.path), (line or 0) + 1, f"Skipped: {data['reason']}")
        elif not case.judged:
            if (
                isinstance(error, Inconclusive)
                and report.when == "setup"
                and not self.session.options.traceback
            ):
                # A traceback inside the plugin does not help the user.
                report.longrepr = Body.of(data, data["reason"])  # type: ignore[assignment]
            elif isinstance(error, K8shaError):  # it can quote logs and events of the cluster
                mask_report(report, printable)
        elif verdict is Verdict.PASSED:
            report.outcome = "passed"
        else:
            expected = isinstance(error, (K8shaError, AssertionError)) or error is None
            shown = (
                str(report.longrepr or "") if self.session.options.traceback or not expected else ""
            )
            traceback = self.session.output_mask()(shown)
            report.outcome = "failed"
            report.longrepr = Body.of(data, compose(data, traceback))  # type: ignore[assignment]

    def _diagnose(
        self, case: Case, data: dict[str, Any], report: pytest.TestReport, *, explained: bool
    ) -> None:
        """Stores the cluster's state with the result, and shows anomalies unless the error has ``explained`` them. An
        ordinary test has no findings, so it also shows logs."""
        from pytest_k8sha.plugin.fixture_helpers import examine, examine_fleet

        for name, state in examine_fleet(self.session, case).items() if case.everywhere else ():
            data.setdefault("diagnostics", {}).update(
                {f"{name}: {title}": rows for title, rows in state.data.items()}
            )
            if state.with_log and not explained:
                report.sections.append(
                    (f"k8sha: anomalies on cluster {name}", printable(state.with_log))
                )

        if not case.cluster or not self.session.begun or self.session.dead(case.cluster):
            return
        if any(retries.server_down for retries in self._retrying):
            return  # each diagnosis would wait for its time-outs

        diagnostics = examine(self.session, case)
        if diagnostics:
            data["diagnostics"] = diagnostics.data
            shown = diagnostics.brief if case.judged and diagnostics.notable else ""
            if not (case.judged or case.explained or explained):
                shown = diagnostics.with_log
            if shown:
                report.sections.append(("k8sha: anomalies on the cluster", printable(shown)))

    def _forgive(self, case: Case, call: pytest.CallInfo[None], report: pytest.TestReport) -> None:
        """Reports a failed teardown separately, so that it does not change the verdict."""
        if case.judged and call.excinfo and report.outcome == "failed":
            report.outcome = "passed"
            error = call.excinfo.value
            problem = (
                str(error) if isinstance(error, K8shaError) else f"{type(error).__name__}: {error}"
            )
            leftover = {
                "what": f"the resources of {case.item.nodeid}",
                "cluster": case.cluster,
                "problem": self.session.output_mask()(problem),
                "remedy": "fix the fixture; --k8sha-traceback shows where it fails",
            }
            report.k8sha_teardown = [self.session.redact(plain(leftover))]  # type: ignore[attr-defined]
            if self.session.options.traceback:
                report.sections.append(("k8sha: teardown", str(report.longrepr)))
            report.longrepr = None

        leftovers = self.session.leftovers
        self.session.leftovers = []
        if leftovers:
            before = getattr(report, "k8sha_teardown", [])
            report.k8sha_teardown = [*before, *self.session.redact(plain(leftovers))]  # type: ignore[attr-defined]


def require_of_cluster(session: Session, name: str, needs: Needs) -> None:
    """Raises `NotEvaluated` if the cluster does not meet a test's requirements, and `Inconclusive` if that is
    unknown."""
    cluster = session.cluster(name)
    if needs.impact and needs.impact > cluster.ceiling:
        raise NotEvaluated(
            f"has the impact {needs.impact}, but the impact ceiling of {name} is {cluster.ceiling}",
            remedy=f"specify the cluster with ceiling={needs.impact}"
            + ("" if cluster.state.made else " and its uid"),
        )

    if needs.requires:
        undecided = cluster.capabilities.undecided(needs.requires)
        decided = [requirement for requirement in needs.requires if requirement not in undecided]
        missing = cluster.capabilities.missing(decided)
        if missing:
            error_type = cluster.capabilities.error_type(decided)
            raise error_type(
                f"cluster {name}: " + "; ".join(missing), remedy=remedy(needs.requires)
            )

        if undecided:
            raise Inconclusive(
                f"cluster {name}: " + "; ".join(cluster.capabilities.missing(undecided))
            )

    unpromised = session.unpromised(name, needs.promises) if needs.promises else []
    if unpromised:
        raise NotEvaluated(f"cluster {name}: " + "; ".join(unpromised))


def unfit_for(session: Session, needs: Needs) -> NotEvaluated | None:
    """Returns the reason why a test does not apply to this run. This is decided before any cluster is created."""
    limit = session.options.impact
    if needs.clusters > len(session.names):
        problem = f"needs {needs.clusters} clusters, and {len(session.names)} are specified"
        return NotEvaluated(problem, remedy="add clusters to the fleet")

    if needs.impact and limit and needs.impact > limit:
        if session.config.getoption("k8sha_nightly", default=False):
            problem = f"has the impact {needs.impact}, but a nightly run only reads"
            return NotEvaluated(
                problem, remedy=f"run it with `k8sha run`, on a cluster with ceiling={needs.impact}"
            )
        problem = f"has the impact {needs.impact}, but this run is limited to {limit}"
        return NotEvaluated(problem, remedy=f"set the impact of the run to {needs.impact}")
    return None


@contextmanager
def _skipping(item: pytest.Item) -> Iterator[None]:
    """Converts *not evaluated* to a pytest skip, so that `--pdb`, `--lf` and others treat it as one."""
    try:
        yield
    except NotEvaluated as error:
        case = case_of(item)
        if case is None or _is_test_error(case, error):
            raise
        # pytest would format it.
        raise pytest.skip.Exception(str(error)) from error.with_traceback(None)


def _is_test_error(case: Case, error: NotEvaluated) -> bool:
    """Returns whether an ordinary test requested something impossible: a kind that is not served (such as a misspelt
    one), a running pod on a simulated node, or a write above the impact ceiling. A skip would hide that the test never
    ran. A test declares its requirements with markers."""
    impossible = isinstance(error, (KindNotServed, NodesSimulated))
    return case.spec is None and (impossible or isinstance(error.__cause__, ImpactRefused))


def _is_built_in(case: Case) -> bool:
    """The output of a third-party check is masked like that of a user's test, although it runs in a bundled suite."""
    return case.is_bundled and case.item.path.name != INDEX_FILE


def _is_selected_by_id(item: pytest.Item) -> bool:
    """Returns whether the command line names the test by its node id, as `k8sha run CHECK` and drills do."""
    names = {argument.partition("::")[2].partition("[")[0] for argument in item.config.args}
    return item.name.partition("[")[0] in names


def _is_explicit_skip(error: BaseException) -> bool:
    """Returns whether the test's author skipped it with pytest's own skip."""
    return isinstance(error, pytest.skip.Exception) and not isinstance(
        error.__cause__, NotEvaluated
    )


def _did_not_run(call: pytest.CallInfo[None], error: BaseException | None) -> bool:
    """Returns whether a check was skipped or lacks something that the user can supply, such as an option or a plan.

    Unlike a check that found nothing to evaluate, it then says nothing about the findings of earlier runs.
    """
    if call.excinfo and _is_explicit_skip(call.excinfo.value):
        return True
    return (
        isinstance(error, NotEvaluated)
        and not isinstance(error, SystemAbsent)
        and bool(error.remedy)
    )


def _translate(error: BaseException | None) -> BaseException | None:
    """Converts pytest's skip and fail exceptions to this project's errors."""
    if isinstance(error, pytest.skip.Exception):
        if isinstance(error.__cause__, NotEvaluated):
            return error.__cause__
        return NotEvaluated(str(error.msg) or "skipped")
    if isinstance(error, pytest.fail.Exception):
        return AssertionError(str(error.msg) or "failed")
    return error


def _plain_verdict(report: pytest.TestReport, error: BaseException | None) -> tuple[Verdict, str]:
    """Returns the verdict of an ordinary test: pytest's outcome, except that a failed set-up is inconclusive."""
    if isinstance(error, NotEvaluated) or report.outcome == "skipped":
        return Verdict.NOT_EVALUATED, str(error or "")
    if report.outcome == "passed":
        return Verdict.PASSED, ""

    reason = (
        str(error)
        if isinstance(error, (K8shaError, AssertionError))
        else f"{type(error).__name__}: {error}"
    )
    return (Verdict.INCONCLUSIVE if report.when == "setup" else Verdict.FAILED), reason


def _kept(case: Case, findings: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Returns the findings that the record stores."""
    kept = []
    passed = itertools.count(1)
    not_passed = itertools.count(1)
    workloads = itertools.count(1)
    trial = case.spec is not None and (
        case.spec.impact is Impact.DISRUPT or case.spec.suite == "restore"
    )
    for finding in findings:
        has_passed = finding["verdict"] == Verdict.PASSED
        if (
            has_passed
            and trial
            and finding.get("object", {}).get("kind") in {"Deployment", "StatefulSet"}
        ):
            # Each is the proof for a cell of the table of service by fault.
            fits = next(workloads) <= OTHERS_KEPT
        else:
            fits = next(passed) <= PASSED_KEPT if has_passed else next(not_passed) <= OTHERS_KEPT

        if fits:
            kept.append(finding)
    return kept


def _findings(case: Case, *, all_passed: bool) -> dict[str, Any]:
    """Unless ``all_passed``, omits passed findings that `_kept` would drop anyway."""
    count = case.judge.count()
    findings = case.judge.findings
    if (
        not all_passed
        and case.spec
        and case.spec.impact is Impact.OBSERVE
        and case.spec.suite != "restore"
    ):
        passed = itertools.count(1)
        findings = [
            f for f in findings if f.verdict is not Verdict.PASSED or next(passed) <= PASSED_KEPT
        ]

    return {
        "findings": [finding.as_dict() for finding in findings],
        "subjects": {str(verdict): count[verdict] for verdict in Verdict},
        "measures": {measure.name: measure.as_dict() for measure in case.judge.measures},
        **({"tables": case.judge.tables} if case.judge.tables else {}),
        **({"timelines": case.judge.timelines} if case.judge.timelines else {}),
    }


def _properties(case: Case, data: dict[str, Any], report: pytest.TestReport) -> None:
    """Adds properties for JUnit XML and pytest-html. JUnit reads them from the teardown report."""
    pairs = [("k8sha.verdict", data["verdict"]), ("k8sha.reason", data["reason"])]
    pairs += [
        (f"k8sha.{key}", data[key])
        for key in ("check", "cluster", "severity", "impact")
        if data[key]
    ]
    if data.get("on_copy"):
        pairs.append(("k8sha.on_copy", "true"))
    if data["controls"]:
        pairs.append(("k8sha.controls", " ".join(data["controls"])))
    # For checks, the HTML report has them (may be hundreds).
    if data.get("diagnostics") and not case.judged:
        lines = (
            f"{section}: {line}" for section, lines in data["diagnostics"].items() for line in lines
        )
        pairs.append((DIAGNOSTICS, "\n".join(lines)))

    case.item.user_properties.extend(pairs)
    report.user_properties.extend(pairs)
