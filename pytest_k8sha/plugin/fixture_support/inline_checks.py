"""Implements `Cluster.check`, which runs a check of the suites inside another test.

pytest runs every other check, but it cannot run these. It fixes the fixtures of a test at collection, when the ids are
not known, and it would keep a suite's session fixtures from one call to the next. So `find` loads the check with the
fixtures of its file and its conftest.py, and `SuiteFixtures` calls them. They last for one check, whatever their
scope, so each check sees the current objects of the calling test's namespaces.
"""

from __future__ import annotations

import inspect
import runpy
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from difflib import get_close_matches
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.api.cluster import DATABASE_CHECKS
from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.declaration import SUITES, CheckSpec, spec_of
from pytest_k8sha.core.catalogue.system_checks import INDEX_FILE, built_in_nodes, third_party_checks
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.errors import Inconclusive, K8shaError, UsageError, WaitTimeout
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime.signatures import signature_of
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge, add_table_rows, returned_value_error
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.plugin.collection import twin_checks
from pytest_k8sha.plugin.collection.bundled_suites import suite_of
from pytest_k8sha.plugin.collection.requirements import require_of_cluster, unfit_for
from pytest_k8sha.plugin.fixture_support.fixture_helpers import fresh_namespace
from pytest_k8sha.plugin.item_state import Needs, judge_of
from pytest_k8sha.plugin.output.failure_text import compose
from pytest_k8sha.plugin.twins.allowed_checks import REHEARSALS

if TYPE_CHECKING:
    import pytest

    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


@dataclass(frozen=True)
class Check:
    """A check, with the fixture functions that its file and its conftest.py define."""

    spec: CheckSpec
    function: Callable[..., Any]
    fixtures: Mapping[str, Callable[..., Any]]


def find(check_id: str) -> Check:
    """Loads a built-in or third-party check with its fixtures. Raises `UsageError` with similar ids."""
    path = _test_file(str(check_id))
    definitions = list(runpy.run_path(str(path)).items())
    conftest = bundled("suites", suite_of(path)) / "conftest.py"
    if conftest.exists():
        # As in pytest, a fixture of the test file overrides one of conftest.py. Another name, such as that of an
        # imported module, does not.
        definitions = [*runpy.run_path(str(conftest)).items(), *definitions]

    checks = {}
    fixtures = {}
    for name, value in definitions:
        spec = spec_of(value)
        if spec:
            checks[spec.id] = spec, value
        elif hasattr(value, "__wrapped__"):  # pytest does not let a fixture be called directly
            fixtures[name] = value.__wrapped__

    spec, function = checks[check_id]
    return Check(spec, function, fixtures)


def _test_file(check_id: str) -> Path:
    """Returns the file of the bundled suites from which pytest would collect a check."""
    nodes = built_in_nodes([bundled("suites")])
    if check_id in nodes:
        return Path(nodes[check_id].rpartition("::")[0])

    third_party = third_party_checks()
    if check_id in third_party:
        return bundled("suites", SUITES[check_id[:3]], INDEX_FILE)

    similar = get_close_matches(check_id.upper(), [*nodes, *third_party])
    hint = f"; similar: {', '.join(similar)}" if similar else ""
    raise UsageError(
        "the suites have no such check", value=check_id, remedy=f"`k8sha catalog` lists them{hint}"
    )


@dataclass
class SuiteFixtures:
    """Supplies the arguments of one check. ``request`` is that of the calling test, and ``stack`` gets the teardown.

    It is also the check's own ``request``. pytest's would give it the ``namespaces`` of the calling test's project,
    and none of the suite's fixtures.
    """

    request: pytest.FixtureRequest
    fixtures: Mapping[str, Callable[..., Any]]
    values: dict[str, Any]
    stack: ExitStack

    def __getattr__(self, name: str) -> Any:
        return getattr(self.request, name)

    def getfixturevalue(self, name: str) -> Any:
        """Returns a fixture's value: a given one, else that of the suite's own fixture, else that of pytest's."""
        if name == "request":
            return self
        if name in self.values:
            return self.values[name]

        if name in self.fixtures:
            self.values[name] = self.call(self.fixtures[name])
        else:
            self.values[name] = self.request.getfixturevalue(name)
        return self.values[name]

    def call(self, function: Callable[..., Any]) -> Any:
        """Calls a check or a fixture with the fixtures that it requests."""
        for marker in getattr(function, "pytestmark", ()):
            if marker.name == "usefixtures":
                for name in marker.args:
                    self.getfixturevalue(name)

        arguments = {name: self.getfixturevalue(name) for name in _fixture_names(function)}
        if not inspect.isgeneratorfunction(function):
            return function(**arguments)

        generator = function(**arguments)
        self.stack.callback(next, generator, None)  # runs the code after its yield
        return next(generator)


def _fixture_names(function: Callable[..., Any]) -> list[str]:
    """Returns the parameters that pytest would fill with fixtures: the named ones without a default."""
    return [
        name
        for name, parameter in signature_of(function).parameters.items()
        if parameter.default is parameter.empty
        and parameter.kind in {parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY}
    ]


@dataclass
class InlineChecks:
    """Runs checks on some namespaces of a cluster, for the test that has ``request``."""

    session: Session
    cluster: Cluster
    namespaces: list[str]
    request: pytest.FixtureRequest

    def run(
        self, checks: Sequence[Check], optional: Collection[str] = (), *, preface: str = ""
    ) -> None:
        """Runs the checks. Raises `AssertionError` if one failed, else `Inconclusive` if one did not pass; the
        message starts with ``preface``. An ``optional`` check may skip all of its subjects; the report lists it."""
        texts = []
        has_failed = False
        printed_remedies: dict[str, str] = {}
        pending = list(checks)
        while pending:
            check = pending.pop(0)
            spec = check.spec
            judge, error = self._evaluate(check)
            verdict, reason = judge.conclude(error)
            if verdict is Verdict.NOT_EVALUATED and error is None and spec.id in optional:
                judge.table("checks that do not apply", [{"check": spec.id, "reason": reason}])
                verdict = Verdict.PASSED

            _copy_measurements(spec, judge, judge_of(self.request.node))
            if verdict is Verdict.FAILED:
                has_failed = True
            if verdict is not Verdict.PASSED:
                result = _result(spec, self.cluster, judge, verdict, reason)
                texts.append(compose(result, printed=printed_remedies))

            if spec.id == check_with(Tag.REPLICATION):
                blocked = _blocked_checks(judge, verdict, optional)
                ids = [other.spec.id for other in pending if other.spec.id in blocked]
                if ids:
                    texts.append(
                        f"Not run, because {spec.id} found no primary with its replicas: {', '.join(ids)}"
                    )
                    pending = [other for other in pending if other.spec.id not in blocked]

        if not texts:
            return

        message = self.session.redact("\n\n".join(text for text in [preface, *texts] if text))
        if has_failed:
            raise AssertionError(message)
        raise Inconclusive(message)

    def await_databases(self, timeout: float) -> None:
        """Waits until there is a database, and each replicates. The checks report it if that fails."""
        check = find(check_with(Tag.REPLICATION))

        def replicating() -> bool:
            judge, error = self._evaluate(check)
            return error is None and judge.conclude()[0] in {Verdict.PASSED, Verdict.NOT_EVALUATED}

        if not self.cluster.capabilities.missing(check.spec.requires):
            with suppress(WaitTimeout):
                eventually(
                    replicating, what="the new databases replicate", timeout=timeout, interval=1.0
                )

    def _evaluate(self, check: Check) -> tuple[Judge, Exception | None]:
        """Runs one check. Returns its findings, and the error that ended it."""
        session = self.session
        cluster = self.cluster

        def scratch_namespace() -> Iterator[str]:
            yield from fresh_namespace(session, cluster, None)

        spec = check.spec
        judge = Judge(rule=spec.title, remedy=spec.remedy)
        # These replace the fixtures of the same names.
        values = {
            "cluster": cluster,
            "namespaces": self.namespaces,
            "_named_namespaces": self.namespaces,
            "judge": judge,
            "_observing_judge": None,  # an assertion needs every kind
            "_copies": None,  # those of the run have the objects of an earlier time
        }
        cluster.snapshot.forget()
        with ExitStack() as stack:
            try:
                names = session.names if spec.suite == "failover" else [cluster.name]
                evaluation = twin_checks.start(session, names, spec.id, judge)
                if evaluation:
                    stack.callback(evaluation.stop)
                    stack.callback(evaluation.revise)

                _check_requirements(session, cluster, spec)
                fixtures = {**check.fixtures, "namespace": scratch_namespace}
                result = SuiteFixtures(self.request, fixtures, values, stack).call(check.function)
                if result is not None:
                    return judge, returned_value_error()
            except (K8shaError, AssertionError) as error:
                return judge, error
        return judge, None


def _copy_measurements(spec: CheckSpec, judge: Judge, test_judge: Judge) -> None:
    """Adds the timelines, outages and tables of a check to the report of the calling test."""
    test_judge.timelines.extend(judge.timelines)
    for measure in judge.measures:
        if measure.outage:
            test_judge.measures.append(replace(measure, name=f"{spec.id} {measure.name}"))

    for name, rows in judge.tables.items():
        add_table_rows(test_judge, name, rows)


def _result(
    spec: CheckSpec, cluster: Cluster, judge: Judge, verdict: Verdict, reason: str
) -> dict[str, Any]:
    """Returns the fields of a record line that `compose` needs."""
    return {
        **spec.as_dict(),
        "check": spec.id,
        "cluster": cluster.name,
        # In the declaration, this key says whether the check could run on a copy.
        "on_copy": cluster.state.provider == "twin" or spec.id.startswith(REHEARSALS),
        "verdict": str(verdict),
        "reason": reason,
        "controls": [],
        "findings": [finding.as_dict() for finding in judge.findings],
        "subjects": judge.count(),
        "remedy": spec.remedy if verdict is Verdict.FAILED else "",
    }


def _blocked_checks(replication: Judge, verdict: Verdict, optional: Collection[str]) -> set[str]:
    """Returns the database checks that are not run after this result of the replication check."""
    if any(_can_take_a_fault(finding) for finding in replication.findings):
        return set()
    if verdict is Verdict.FAILED:
        return set(DATABASE_CHECKS) - set(optional)
    return set(DATABASE_CHECKS)


def _can_take_a_fault(finding: Finding) -> bool:
    """Returns whether a database is fit for a fault. A single server is, to see whether it restarts with its data."""
    return finding.verdict is Verdict.PASSED or finding.code == "no-replica"


def _check_requirements(session: Session, cluster: Cluster, spec: CheckSpec) -> None:
    """Raises if the run or one of its clusters does not meet the preconditions of a check."""
    needs = Needs(spec.impact, spec.requires, spec.clusters, spec.promises)
    unfit = unfit_for(session, needs)
    if unfit:
        raise unfit

    for name in session.names if spec.clusters > 1 else [cluster.name]:
        require_of_cluster(session, name, needs)
