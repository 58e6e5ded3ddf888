"""Checks that look at one object at a time. They run on a cluster, and on manifests in ``k8sha lint``."""

from __future__ import annotations

import json
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial, reduce
from inspect import Parameter, Signature
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.errors import (
    Inconclusive,
    K8shaError,
    NotEvaluated,
    RequestError,
    UsageError,
)
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.fix import Fix
from pytest_k8sha.core.safety.free_text import redact_text
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.models.workloads.results import require

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge

    FixBuilder = Callable[[ConnectedCluster, Object, "Problem"], Fix | None]
    """Returns the fix for a problem if that depends on other objects, such as the nodes; None if no fix is safe."""

    FindProblems = Callable[[Object], Iterable["Problem | str"] | None]

ATTRIBUTE = "__k8sha_resource_rule__"


@dataclass
class Problem:
    """A problem with an object.

    ``code`` is the cause code, which identifies the finding from run to run. ``field`` is a path such as
    ``spec.pools[0].size``, from which the linter gets the line. ``remedy`` replaces the remedy of the check, and
    ``title`` the title of its cause.

    ``patch`` is a JSON merge patch of the object that resolves the problem. It becomes the finding's fix, so give one
    only if it needs no decision and is safe on a running system. ``effect`` states its side effects in a clause.

    A function with `resource_check` yields it::

        def check_replicas(cache):
            if value_at(cache, "spec.replicas") == 1:
                patch = {"spec": {"replicas": 2}}
                yield Problem("it has one replica", "single-replica", "spec.replicas", patch=patch)
    """

    message: str
    code: str = ""
    field: str = ""
    _: KW_ONLY
    remedy: str = ""
    patch: dict[str, Any] | None = None
    effect: str = ""
    title: str = ""

    def __post_init__(self) -> None:
        if self.patch is not None and not isinstance(self.patch, dict):
            reason = "the patch of a Problem must be a dict, as for `kubectl patch --type merge`"
            raise UsageError(reason, value=repr(self.patch))

        self.patch = json.loads(json.dumps(self.patch or {}))  # the record must be able to store it

    def __str__(self) -> str:
        return self.message

    @property
    def cause_title(self) -> str:
        """The same as ``title``."""
        return self.title


def _as_problem(problem: Problem | str) -> Problem:
    return problem if isinstance(problem, Problem) else Problem(problem)


def _problems_in(result: object) -> Iterator[Problem]:
    """Yields the problems that a function has yielded or returned. Raises `Inconclusive` for any other result."""
    match result:
        case None:
            return
        case Problem() | str():
            if result:
                yield _as_problem(result)
        case Generator():
            while True:
                try:
                    problem = next(result)
                except StopIteration as end:
                    yield from _problems_in(end.value)
                    return
                yield _as_problem(problem)
        case Iterable():
            yield from map(_as_problem, result)
        case _:
            raise Inconclusive(
                f"the check returned a value of the type {type(result).__name__}",
                remedy="yield a Problem for each violation, and nothing otherwise",
            )


def describe_patch(patch: Mapping[str, Any]) -> str:
    """Returns a merge patch in words, such as ``Set spec.replicas to 2``."""
    steps = []
    for path, value in _leaves(patch):
        field = ".".join(path)
        if value is None:
            steps.append(f"remove {field}")
        else:
            steps.append(f"set {field} to {json.dumps(value)}")

    text = " and ".join(steps)
    return text[:1].upper() + text[1:]


def _leaves(
    patch: Mapping[str, Any], path: tuple[str, ...] = ()
) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yields the path and the value of each field that a patch sets or removes."""
    for key, value in patch.items():
        if isinstance(value, dict) and value:
            yield from _leaves(value, (*path, key))
        else:
            yield (*path, key), value


def _merged(first: dict[str, Any], second: dict[str, Any]) -> dict[str, Any]:
    """Returns one patch that makes both changes. Raises `ValueError` if they contradict each other."""
    merged = dict(first)
    for key, value in second.items():
        if isinstance(value, dict) and isinstance(merged.get(key), dict):
            merged[key] = _merged(merged[key], value)
        elif merged.setdefault(key, value) != value:
            raise ValueError(key)
    return merged


def fix_for(
    obj: Object, problem: Problem, build: Callable[[Object, Problem], Fix | None] | None = None
) -> Fix | None:
    """Returns the problem's patch as a fix, or else the result of ``build``. If that cannot read what it needs, there
    is no fix, and the finding stays."""
    if problem.patch:
        summary = "; ".join(
            filter(None, [describe_patch(problem.patch), problem.effect.rstrip(".")])
        )
        return Fix(f"{summary}.", (changes.patch(obj, problem.patch, "merge"),))

    try:
        return build(obj, problem) if build else None
    except K8shaError:
        return None


def combine(problems: Iterable[Problem | str], remedy: str) -> list[Problem]:
    """Returns one `Problem` that joins all the problems of an object; an empty list if there is none. ``remedy``
    applies to the problems that have no remedy of their own. It has a patch only if each of them has one."""
    parts = [_as_problem(problem) for problem in problems]
    if not parts:
        return []

    message = "; ".join(part.message for part in parts)
    code = ",".join(dict.fromkeys(part.code for part in parts if part.code))
    remedies = "; ".join(dict.fromkeys(part.remedy or remedy for part in parts))
    effect = "; ".join(dict.fromkeys(part.effect for part in parts if part.effect))

    patch = None
    patches = [part.patch for part in parts if part.patch]
    if len(patches) == len(parts):
        with suppress(ValueError):  # the patches contradict each other
            patch = reduce(_merged, patches)

    return [Problem(message, code, remedy=remedies, patch=patch, effect=effect)]


def evaluate_object(
    obj: Object,
    find_problems: FindProblems,
    rule: str = "",
    build_fix: Callable[[Object, Problem], Fix | None] | None = None,
) -> list[Finding]:
    """Returns one failed result for each problem of the object, or one passed result.

    If ``find_problems`` raises `NotEvaluated`, the rest of the object is skipped. A failed request ends the check. Any
    other error makes the object inconclusive: a field of a custom resource can be missing or have any type.
    """
    results = []
    try:
        for problem in _problems_in(find_problems(obj)):
            finding = Finding.failed(
                obj,
                problem.message,
                rule=rule,
                remedy=problem.remedy,
                field=problem.field,
                code=problem.code,
                title=problem.title,
            )
            results.append(replace(finding, fix=fix_for(obj, problem, build_fix)))
    except NotEvaluated as reason:
        results.append(Finding.skipped(obj, str(reason)))
    except Inconclusive as reason:
        results.append(Finding.inconclusive(obj, str(reason)))
    except RequestError:
        raise
    except Exception as error:  # noqa: BLE001 - one malformed object must not hide the findings of the others
        # These two name a field or a type. Any other error may quote a value.
        detail = error if isinstance(error, KeyError | AttributeError) else redact_text(error)
        results.append(
            Finding.inconclusive(obj, f"the check raised {type(error).__name__}: {detail}")
        )

    return results or [Finding.passed(obj, "no problems found", rule=rule)]


@dataclass(frozen=True)
class ResourceRule:
    """The function of a `resource_check`, with the kind that it applies to."""

    api_version: str
    kind: str
    problems: FindProblems
    rule: str = ""

    def evaluate(
        self, obj: Object, build_fix: Callable[[Object, Problem], Fix | None] | None = None
    ) -> list[Finding]:
        return evaluate_object(obj, self.problems, self.rule, build_fix)


def resource_check(
    id: str,  # noqa: A002 - the same name as in `check`
    title: str,
    *,
    api_version: str,
    kind: str,
    severity: str,
    why: str = "",
    remedy: str = "",
    controls: Sequence[str] = (),
    plural: str = "",
    rule: str = "",
    all_namespaces: bool = False,
    needs_status: bool = False,
    on_manifests: FindProblems | None = None,
    fix: FixBuilder | None = None,
    causes: Sequence[Cause] = (),
    reads: Sequence[str] = (),
) -> Callable[[FindProblems], Callable[[ConnectedCluster, Judge], None]]:
    """Turns a function that yields each `Problem` of a custom resource into a read-only check.

    On a cluster, the check evaluates the objects of the kind in the namespaces of ``--k8sha-namespace``, or in all if
    none is given. Cluster-scoped objects are always evaluated. Set ``all_namespaces`` for a kind that serves the
    workloads of other namespaces, such as the volumes of a storage system.

    ``k8sha lint`` runs the function on each manifest with this ``api_version`` and ``kind``. A manifest has no status
    and no defaults: set ``needs_status`` if the function can run only on a cluster, or pass the part of it that
    reads only the spec as ``on_manifests``.

    ``plural`` is the name of the resource, if it is not the regular English plural of the kind. ``rule`` replaces the
    title as the requirement that a finding states. ``fix`` is called with the cluster, the object and each problem
    that has no patch, and returns a `Fix` or None. The other arguments are those of `check`.
    """
    group, _, version = api_version.partition("/")
    if "." not in group or not version:
        raise UsageError(
            "api_version must be GROUP/VERSION, such as cache.example.com/v1", value=api_version
        )

    declare = check(
        id,
        title,
        severity=severity,
        impact="observe",
        why=why,
        remedy=remedy,
        controls=controls,
        causes=causes,
        reads=reads,
        requires=[f"kind:{plural or plural_of(kind.lower())}.{group}"],
    )

    def decorate(
        function: FindProblems,
    ) -> Callable[[ConnectedCluster, Judge], None]:
        resource_rule = ResourceRule(api_version, kind, function, rule)

        def run(cluster: ConnectedCluster, judge: Judge, request: Any = None) -> None:
            objects = cluster.resource(api_version, kind).list()
            namespaces = selected_namespaces(request) if request else []
            # A cluster-scoped object has no namespace, and is always evaluated.
            if namespaces:
                objects = [
                    obj
                    for obj in objects
                    if obj["metadata"].get("namespace", "") in {"", *namespaces}
                ]

            require(objects, f"{kind} in {', '.join(sorted(namespaces))}" if namespaces else kind)
            for obj in objects:
                judge.add(resource_rule.evaluate(obj, partial(fix, cluster) if fix else None))

        # pytest fills only parameters without a default; a direct call may omit ``request``.
        if not all_namespaces:
            names = ("cluster", "judge", "request")
            vars(run)["__signature__"] = Signature(
                [Parameter(name, Parameter.POSITIONAL_OR_KEYWORD) for name in names]
            )

        # Not functools.wraps: pytest would follow __wrapped__, and take the function's parameter for a fixture.
        for name in ("__module__", "__name__", "__qualname__", "__doc__"):
            setattr(run, name, getattr(function, name))

        # pytest reports this as the location of the test.
        vars(run)["place_as"] = function

        if on_manifests:
            setattr(run, ATTRIBUTE, replace(resource_rule, problems=on_manifests))
        elif not needs_status:
            setattr(run, ATTRIBUTE, resource_rule)
        return declare(run)

    return decorate


def resource_rule_of(function: Any) -> ResourceRule | None:
    """Returns the rule that `resource_check` attached to a check for the linter; None for any other check."""
    rule = getattr(function, ATTRIBUTE, None)
    return rule if isinstance(rule, ResourceRule) else None


def selected_namespaces(request: Any) -> list[str]:
    """Returns the fixture ``namespaces``, which `Cluster.check` also sets, or else the option that it is read from."""
    try:
        return list(request.getfixturevalue("namespaces"))
    except LookupError:  # only the availability suite defines the fixture
        return list(
            request.config.getoption("k8sha_namespace") or request.config.getini("k8sha_namespaces")
        )
