"""Gives lint rules the objects of a cluster, and turns their mistakes into the findings of a check."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.twin.resources import BUILT_IN_GROUPS
from pytest_k8sha.core.errors import ApiError, NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.lint.containers.pods import Scope
from pytest_k8sha.lint.engine.finding import severity_of, source_of
from pytest_k8sha.lint.for_systems.system_rules import LINT_RULES
from pytest_k8sha.lint.rule_runner import BUILT_IN

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.lint.containers.pods import Container
    from pytest_k8sha.lint.relations.schema import Kind

_INSTANCES = {("", "Pod"), ("apps", "ReplicaSet")}
"""They would repeat the mistakes of their templates."""
_CONFIDENTIAL = {("", "ConfigMap"), ("", "Secret")}


class LiveObjects:
    """The objects of a cluster for one check.

    A kind that cannot be read is named as skipped. The check cannot pass without a built-in kind that it judges.
    ``is_judged`` selects namespaces by their names.
    """

    def __init__(
        self, cluster: Cluster, judge: Judge, is_judged: Callable[[str], bool] = lambda _: True
    ) -> None:
        self._cluster = cluster
        self._is_judged = is_judged
        self._judge = judge
        self._lists: dict[Kind, list[Object]] = {}
        self._examined: dict[ObjectRef, None] = {}
        self._refusals: dict[str, ApiError] = {}
        self.scope = Scope(self._objects)

    def object_mistakes(self, *rule_ids: str, only_custom: bool = False) -> Iterator[Finding]:
        """Calls each function that declares one of the rules with the objects of its kinds."""
        declarations = [each for entry in (BUILT_IN, *LINT_RULES) for each in entry.declarations]
        for declaration in declarations:
            if not any(rule.id in rule_ids for rule in declaration.rules):
                continue

            kinds = list(declaration.kinds)
            if only_custom:
                kinds = [(group, kind) for group, kind in kinds if group not in BUILT_IN_GROUPS]

            for obj in self.selected(kinds):
                try:
                    yield from declaration.function(obj, self.scope)
                except AttributeError, LookupError, TypeError, ValueError:
                    # The schema of a custom resource may allow any type.
                    self._judge.skipped(obj, "a field has an unexpected type")

    def container_warnings(
        self, rule: Callable[[Container], Iterable[Finding]], kinds: Collection[str]
    ) -> Iterator[Finding]:
        """Applies a rule to the containers of some kinds of workloads. AVL-CFG-001 reports its errors."""
        for pod in self.scope.pods:
            if pod.owner["kind"] not in kinds or not pod.replicas or not self._select(pod.owner):
                continue
            for container in pod.containers:
                yield from (each for each in rule(container) if severity_of(each) == "warning")

        self.note_missing(kinds)

    def selected(self, kinds: Iterable[Kind]) -> list[Object]:
        """Returns the objects that the check judges, and counts them as examined."""
        objects: list[Object] = []
        for group, kind in kinds:
            objects += filter(self._select, self._objects(group, kind))
            self.note_missing([kind])
        return objects

    def note_missing(self, kinds: Iterable[str]) -> list[str]:
        """Returns those of the built-in kinds whose list was refused, in the plural. The check then cannot pass."""
        missing = [kind for kind in kinds if kind in self._refusals]
        for kind in missing:
            self._judge.gaps.add(plural_of(kind), self._refusals[kind])
        return [plural_of(kind) for kind in missing]

    def need_as_context(self, kinds: Iterable[str]) -> None:
        """Notes that objects of these built-in kinds can make others fail. If a list was refused, none can pass."""
        for kind in kinds:
            if kind in self._refusals:
                self._judge.gaps.add(plural_of(kind), self._refusals[kind], affects_others=True)

    def report(self, findings: Iterable[Finding]) -> None:
        """Adds one finding for each object and code, and a pass for each other object that was examined."""
        unique: dict[tuple[str, str], Finding] = {}
        for finding in sorted(findings, key=lambda each: each.suggestion):
            unique.setdefault((finding.subject, finding.code), finding)
        self._judge.add(unique.values())

        reported = {finding.subject for finding in self._judge.findings}
        for ref in self._examined:
            if str(ref) not in reported:
                self._judge.passed(ref, "no rule found a mistake")

        if not self._judge.findings:
            raise NotEvaluated("there is no object to which these rules apply")

    def _select(self, obj: Object) -> bool:
        namespace = obj["metadata"].get("namespace")
        if namespace and not self._is_judged(namespace):
            return False
        if controller(obj):  # it would revert the remedy
            return False

        self._examined[ObjectRef.of(obj)] = None
        return True

    def _objects(self, group: str, kind: str) -> list[Object]:
        key = (group, kind)
        if key not in self._lists:
            is_left_out = key in _INSTANCES or key in _CONFIDENTIAL
            self._lists[key] = [] if is_left_out else self._read(group, kind)
        return self._lists[key]

    def _read(self, group: str, kind: str) -> list[Object]:
        subject = ObjectRef.for_name(plural_of(kind))
        try:
            objects = self._cluster.snapshot.of_kind(group, kind)
        except ApiError as error:
            if error.status != 403:
                raise
            if group in BUILT_IN_GROUPS:  # few roles have every custom kind
                self._refusals[kind] = error

            self._judge.skipped(subject, "the user may not list them")
            return []

        if objects and group not in BUILT_IN_GROUPS and self._cluster.capabilities.is_twin:
            self._judge.skipped(subject, "a copy lacks most of their values")
            return []

        if kind == "Job":  # one may set up a server; those of a CronJob repeat its template
            return [job for job in objects if not controller(job)]
        return objects


def cause_code(mistake: Finding) -> str:
    """Returns the code of a mistake without its values."""
    return mistake.code.partition(":")[0]


def as_finding(mistake: Finding, *, suggestion: bool) -> Finding:
    """Returns a check's finding for a mistake. It names the field, since no line of a file points to it."""
    field = mistake.location.field
    return Finding.failed(
        source_of(mistake).obj,
        f"{field}: {mistake.seen}",
        remedy=mistake.remedy,
        code=mistake.code,
        field=field,
        suggestion=suggestion,
    )
