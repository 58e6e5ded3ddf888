"""`Cluster.check`: a check of the suites, called from inside another test.

pytest has not collected the check's file, so its fixtures and those of its conftest.py are resolved here. They last for
one call, whatever their scope, so each call sees the current objects.
"""

from __future__ import annotations

import inspect
import runpy
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from difflib import get_close_matches
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.resilience_verbs import DATABASE_CHECKS
from pytest_k8sha.core.errors import Inconclusive, K8shaError, UsageError, WaitTimeout
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.plugin import twin_checks
from pytest_k8sha.plugin.failure_text import compose
from pytest_k8sha.plugin.fixture_helpers import fresh_namespace
from pytest_k8sha.plugin.item_state import Needs, judge_of
from pytest_k8sha.plugin.verdicts import require_of_cluster, unfit_for
from pytest_k8sha.rules.catalogue import ID_PATTERN, SUITES, CheckSpec, spec_of
from pytest_k8sha.rules.judge import Judge
from pytest_k8sha.rules.system_checks import INDEX_FILE, third_party_checks

if TYPE_CHECKING:
    import pytest

    from pytest_k8sha.clusters.cluster import Cluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

REPLICATION = "AVL-DBS-001"


@dataclass(frozen=True)
class Check:
    """A check, with the fixture functions that its file and its conftest.py define."""

    spec: CheckSpec
    function: Callable[..., Any]
    fixtures: Mapping[str, Callable[..., Any]]


def find(check_id: str) -> Check:
    """Returns a built-in or third-party check. Raises `UsageError` with similar ids."""
    ids = {
        path: ID_PATTERN.findall(path.read_text())
        for path in sorted(bundled("suites").rglob("test_*.py"))
    }
    if not any(check_id in in_file for in_file in ids.values()):
        for third_party_id in third_party_checks():
            ids[bundled("suites", SUITES[third_party_id[:3]], INDEX_FILE)].append(third_party_id)

    for path in (path for path in ids if check_id in ids[path]):
        module = runpy.run_path(str(path))
        conftest = path.with_name("conftest.py")
        for function in module.values():
            spec = spec_of(function)
            if spec and spec.id == check_id:
                names = [
                    *(runpy.run_path(str(conftest)) if conftest.exists() else {}).items(),
                    *module.items(),
                ]
                wrappers = [(name, value) for name, value in names if hasattr(value, "__wrapped__")]
                fixtures = {
                    name: value.__wrapped__ for name, value in wrappers if not spec_of(value)
                }
                return Check(spec, function, fixtures)

    similar = get_close_matches(
        str(check_id).upper(), {name for names in ids.values() for name in names}
    )
    hint = f"; similar: {', '.join(similar)}" if similar else ""
    raise UsageError(
        "the suites have no such check", value=check_id, remedy=f"`k8sha catalog` lists them{hint}"
    )


@dataclass
class _Request:
    """Replaces pytest's ``request``. Fixtures that the suite does not define come from the calling test."""

    outer: pytest.FixtureRequest
    fixtures: Mapping[str, Callable[..., Any]]
    values: dict[str, Any]
    stack: ExitStack

    def __getattr__(self, name: str) -> Any:
        return getattr(self.outer, name)

    def getfixturevalue(self, name: str) -> Any:
        if name == "request":
            return self
        if name not in self.values:
            fixture = self.fixtures.get(name)
            self.values[name] = self.call(fixture) if fixture else self.outer.getfixturevalue(name)
        return self.values[name]

    def call(self, function: Callable[..., Any]) -> Any:
        for marker in getattr(function, "pytestmark", ()):
            for name in marker.args if marker.name == "usefixtures" else ():
                self.getfixturevalue(name)

        value = function(**{name: self.getfixturevalue(name) for name in _fixture_names(function)})
        if inspect.isgeneratorfunction(function):
            self.stack.callback(next, value, None)
            return next(value)
        return value


def _fixture_names(function: Callable[..., Any]) -> list[str]:
    """Returns the parameters that pytest would fill with fixtures: the named ones without a default."""
    return [
        name
        for name, parameter in inspect.signature(function).parameters.items()
        if parameter.default is parameter.empty
        and parameter.kind in {parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY}
    ]


def run(
    checks: Sequence[Check],
    session: Session,
    cluster: Cluster,
    namespaces: list[str],
    request: pytest.FixtureRequest,
    optional: Collection[str] = (),
    *,
    preface: str = "",
) -> None:
    """Runs the checks. Raises `AssertionError` if one failed, else `Inconclusive` if one did not pass; the message
    starts with ``preface``. An ``optional`` check may skip all of its subjects; the test's report then lists it."""
    texts = []
    verdicts = set()
    pending = list(checks)
    remedies: dict[str, str] = {}
    while pending:
        check = pending.pop(0)
        spec, (judge, error) = check.spec, _evaluate(check, session, cluster, namespaces, request)
        verdict, reason = judge.conclude(error)
        verdicts.add(verdict)
        of_test = judge_of(request.node)
        of_test.timelines.extend(judge.timelines)
        of_test.measures.extend(
            replace(m, name=f"{spec.id} {m.name}") for m in judge.measures if m.outage
        )
        if verdict is Verdict.NOT_EVALUATED and error is None and spec.id in optional:
            judge.table("checks that do not apply", [{"check": spec.id, "reason": reason}])
            verdict = Verdict.PASSED

        for name, rows in judge.tables.items():
            of_test.table(name, [*of_test.tables.get(name, []), *rows])

        if verdict is not Verdict.PASSED:
            result = {
                "check": spec.id,
                "cluster": cluster.name,
                "verdict": verdict,
                "reason": reason,
                "controls": [],
            }
            findings = {
                "findings": [finding.as_dict() for finding in judge.findings],
                "subjects": judge.count(),
            }
            remedy = spec.remedy if verdict is Verdict.FAILED else ""
            texts.append(
                compose(
                    {**spec.as_dict(), **result, **findings, "remedy": remedy}, printed=remedies
                )
            )

        if spec.id == REPLICATION and not any(map(_can_take_a_fault, judge.findings)):
            blocked = set(DATABASE_CHECKS) - set(optional if verdict is Verdict.FAILED else ())
            ids = [other.spec.id for other in pending if other.spec.id in blocked]
            if ids:
                texts.append(
                    f"Not run, because {spec.id} found no primary with its replicas: {', '.join(ids)}"
                )
                pending = [other for other in pending if other.spec.id not in blocked]

    if texts:
        message = session.redact("\n\n".join(filter(None, [preface, *texts])))
        raise (AssertionError if Verdict.FAILED in verdicts else Inconclusive)(message)


def await_databases(
    session: Session,
    cluster: Cluster,
    namespaces: list[str],
    request: pytest.FixtureRequest,
    timeout: float,
) -> None:
    """Waits until there is a database, and each has a primary and replicates. The checks report it if that fails."""
    check = find(REPLICATION)

    def replicating() -> bool:
        judge, error = _evaluate(check, session, cluster, namespaces, request)
        return error is None and judge.conclude()[0] in {Verdict.PASSED, Verdict.NOT_EVALUATED}

    if not cluster.capabilities.missing(check.spec.requires):
        with suppress(WaitTimeout):
            eventually(
                replicating, what="the new databases replicate", timeout=timeout, interval=1.0
            )


def _can_take_a_fault(finding: Finding) -> bool:
    """A single server is still killed, to see whether it restarts with its data."""
    return finding.verdict is Verdict.PASSED or finding.code == "no-replica"


def _evaluate(
    check: Check,
    session: Session,
    cluster: Cluster,
    namespaces: list[str],
    request: pytest.FixtureRequest,
) -> tuple[Judge, Exception | None]:
    """Runs one check. Returns its findings, and the error that ended it."""

    def scratch_namespace() -> Iterator[str]:
        yield from fresh_namespace(session, cluster, None)

    spec = check.spec
    judge = Judge(rule=spec.title, remedy=spec.remedy)
    values = {
        "cluster": cluster,
        "namespaces": namespaces,
        "_named_namespaces": namespaces,
        "judge": judge,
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
            _Request(request, fixtures, values, stack).call(check.function)
        except (K8shaError, AssertionError) as error:
            return judge, error
    return judge, None


def _check_requirements(session: Session, cluster: Cluster, spec: CheckSpec) -> None:
    needs = Needs(spec.impact, spec.requires, spec.clusters, spec.promises)
    unfit = unfit_for(session, needs)
    if unfit:
        raise unfit

    for name in session.names if spec.clusters > 1 else [cluster.name]:
        require_of_cluster(session, name, needs)
