"""Reduces the result of a check to the subjects of some teams or namespaces, and derives its verdict for them."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cached_property
from typing import Any

from pytest_k8sha.clusters.dependencies.graph import ALLOW_POLICY, DependencyMap, parts_of
from pytest_k8sha.core.model import EXCEPT_TENANT, PLATFORM, UNASSIGNED, ObjectRef, Verdict
from pytest_k8sha.reports import exposure, legacy_findings
from pytest_k8sha.reports.labels import plural
from pytest_k8sha.reports.legacy_findings import NAME
from pytest_k8sha.reports.model import Finding, Result, Selection
from pytest_k8sha.reports.owners import Owners, namespace_of, namespace_of_ref
from pytest_k8sha.reports.whatif import rows as whatif
from pytest_k8sha.rules.judge import Judge

HIDDEN = "[not shown]"
"""Replaces the name of another team, or of one of its namespaces or objects."""

_WORD = re.compile(NAME)
_REFERENCE = re.compile(
    rf"(?<![\w./-])(?!default/kubernetes\b)(?P<namespace>{NAME})/[a-z0-9](?:[\w.-]*\w)?(?![\w./@-]*[\w/@]|:[a-z])"
    rf'|(?<!User ")\bsystem:serviceaccounts?:(?P<account>{NAME})(?::{NAME})?'
    rf'|\b(?:[Nn]amespaces?|tenants?) "?(?P<names>{NAME}(?:, {NAME})*)'
    rf"|\bmember-of-(?P<group>{NAME})"
)
"""A name in a position where it must be a namespace or a tenant. A namespace can also be an ordinary word."""


class Relation(Enum):
    """Whose a subject is, from the point of view of a selection."""

    OWN = auto()
    SHARED = auto()
    """It belongs to the cluster itself, so it affects every team."""
    OTHER = auto()
    UNKNOWN = auto()


@dataclass(frozen=True)
class Scope:
    """A selection on one cluster. ``namespaces`` are those that findings name, for records without owners."""

    selection: Selection
    owners: Owners
    namespaces: Collection[str] = ()

    @cached_property
    def own_namespaces(self) -> frozenset[str]:
        names = self.selection.namespaces or self.owners.teams
        return frozenset(
            name for name in names if self.selection.includes(name, self.owners.team_of(name))
        )

    @cached_property
    def own_names(self) -> frozenset[str]:
        """The selected namespaces and their teams."""
        teams = {*self.selection.teams, *map(self.owners.team_of, self.own_namespaces)} - {
            "",
            PLATFORM,
            UNASSIGNED,
        }
        return self.own_namespaces | teams

    @cached_property
    def other_names(self) -> frozenset[str]:
        """The other namespaces and teams, except those of the cluster itself."""
        namespaces = {
            name for name in (*self.owners.teams, *self.namespaces) if not self._is_shared(name)
        }
        return frozenset(
            (namespaces | (self.owners.names - {PLATFORM, UNASSIGNED})) - self.own_names
        )

    def _is_shared(self, namespace: str) -> bool:
        from pytest_k8sha.rules.workloads.namespaces import is_system

        return (
            is_system(namespace)
            or self.owners.teams.get(namespace) == PLATFORM
            or self.owners.is_temporary(namespace)
        )

    def relation(self, finding: Finding, suite: str) -> Relation:
        namespace, team = self.owners.locate(finding, suite)
        if self.selection.includes(namespace, team):
            return Relation.OWN
        if namespace:
            if self._is_shared(namespace):
                return Relation.SHARED
            excluded = self.selection.namespaces and namespace not in self.selection.namespaces
            return Relation.OTHER if team or excluded else Relation.UNKNOWN

        if team not in {"", PLATFORM}:
            if team in self.own_names:
                return Relation.OWN
            return Relation.OTHER

        # It has no owner. A message that names only other teams is withheld too, whatever the related objects are.
        # A connection is a finding of its destination.
        destinations = legacy_findings.destinations(finding)
        in_text = (
            _names_in_text(finding, suite) if destinations is None else references(destinations)
        )
        relations = {self._relation_to(in_text)}
        if not _is_cluster_wide(finding):
            relations.add(self._relation_to(_names_of(finding.related)))

        return next(
            relation
            for relation in (Relation.OTHER, Relation.OWN, Relation.SHARED)
            if relation in relations
        )

    def _relation_to(self, names: set[str]) -> Relation:
        if not names.isdisjoint(self.own_names):
            return Relation.OWN
        if names.isdisjoint(self.other_names):
            return Relation.SHARED
        return Relation.OTHER

    def mask(self, text: str) -> str:
        """Replaces the references to other teams and their objects."""

        def masked(match: re.Match[str]) -> str:
            if match["names"]:
                names = [
                    HIDDEN if name in self.other_names else name
                    for name in match["names"].split(", ")
                ]
                return match[0].removesuffix(match["names"]) + ", ".join(dict.fromkeys(names))
            if match[match.lastgroup or 0] in self.other_names:
                return HIDDEN
            return match[0]

        return _REFERENCE.sub(masked, text)

    def names_others(self, text: str) -> bool:
        """Whether any word of a text is the name of another team or namespace. "default" is an ordinary word too."""
        return not self.other_names.isdisjoint(
            set(_WORD.findall(text)) - {"default"} | references(text)
        )

    def narrow(self, result: Result) -> Result:
        """Returns the result for the selected subjects and those of the cluster itself."""
        groups: dict[Relation, list[Finding]] = {relation: [] for relation in Relation}
        kept = []
        for finding in result.findings:
            relation = self.relation(finding, result.suite)
            groups[relation].append(finding)
            if relation in {Relation.OWN, Relation.SHARED}:
                kept.append(self._masked(finding, result.suite))

        hidden = [*groups[Relation.OTHER], *groups[Relation.UNKNOWN]]
        if result.check == exposure.CHECK:
            kept += exposure.findings(groups[Relation.OTHER], self.own_namespaces, self.owners)

        narrowed = replace(
            result,
            findings=tuple(kept),
            reason=self.mask(result.reason),
            unfinished=result.unfinished and self.mask(result.unfinished),
            teams=self.selection.teams,
            namespaces=self.selection.namespaces,
            left_out=(result.left_out or 0) + _count(hidden)[Verdict.FAILED],
        )
        gap = _gap(result, groups[Relation.UNKNOWN])
        if hidden or gap:
            count = _count(kept)
            narrowed.subjects = {str(verdict): count[verdict] for verdict in Verdict}
            narrowed.history = ()
            narrowed.verdict, narrowed.reason = self._verdict(result, narrowed, groups, gap)
            if narrowed.verdict is not Verdict.FAILED and not count[Verdict.INCONCLUSIVE]:
                narrowed.unfinished = None
            elif gap:
                narrowed.unfinished = narrowed.unfinished or gap

        self._narrow_details(narrowed, hidden)
        return narrowed

    def narrow_map(self, dependencies: DependencyMap) -> DependencyMap:
        """Keeps the calls from the selected namespaces, and hides the Services of other teams."""
        edges = [
            edge for edge in dependencies.edges if parts_of(edge.caller)[1] in self.own_namespaces
        ]
        foreign = {parts_of(edge.target)[1] for edge in edges} - {"", *self.own_namespaces}
        hidden = {namespace for namespace in foreign if not self._is_shared(namespace)}
        return dependencies.only(
            replace(e, target=HIDDEN, port=0, detail="") if parts_of(e.target)[1] in hidden else e
            for e in edges
        )

    def _masked(self, finding: Finding, suite: str) -> Finding:
        if finding.fix and any(
            change.name.startswith(ALLOW_POLICY) for change in finding.fix.changes
        ):
            # It shows other tenants' calls, and would cut them off without.
            finding = replace(finding, fix=None)

        if finding.related:
            finding = replace(
                finding,
                related=tuple(ref for ref in finding.related if self._may_show(ref, finding)),
            )

        if finding.targets:  # tenants that have no access are not this team's concern
            finding = replace(
                finding,
                targets=tuple(t for t in finding.targets if not t.startswith(EXCEPT_TENANT)),
            )

        if finding.verdict is not Verdict.FAILED:
            subject = self.mask(finding.subject)
            if suite == "tenancy":
                subject = _WORD.sub(
                    lambda name: HIDDEN if name[0] in self.other_names else name[0], subject
                )

            if subject != finding.subject or (
                finding.object and not self._may_show(finding.object, finding)
            ):
                finding = replace(finding, object=None, related=())
            return replace(finding, subject=subject, seen=self.mask(finding.seen))
        if not finding.code:  # its text identifies it
            return finding

        observed, cause, remedy = map(self.mask, (finding.seen, finding.cause, finding.remedy))
        return replace(finding, seen=observed, cause=cause, remedy=remedy)

    def _may_show(self, ref: ObjectRef, finding: Finding) -> bool:
        """Whether an object belongs to no other team. A violation also keeps the binding that causes it and the user in
        its name, because they identify its problem."""
        if self.other_names.isdisjoint(_names_of([ref])):
            return True
        if finding.verdict is not Verdict.FAILED:
            return False
        if ref.kind == "User":
            return f"({ref.name})" in (finding.name or finding.subject)
        return ref.kind == "RoleBinding"

    def _verdict(
        self, result: Result, narrowed: Result, groups: dict[Relation, list[Finding]], gap: str
    ) -> tuple[Verdict, str]:
        """Returns the verdict and its reason for a result that lost subjects."""
        verdict, reason = Judge(findings=list(narrowed.findings)).conclude()
        count = _count(narrowed.findings)
        before = _count(result.findings)
        if count[Verdict.FAILED] or (
            count[Verdict.INCONCLUSIVE] and result.verdict is Verdict.FAILED
        ):
            return verdict, reason
        if gap:
            return Verdict.INCONCLUSIVE, gap

        derived = before[Verdict.FAILED] or result.reason.startswith(_derived_reasons(result))
        if result.verdict is not Verdict.PASSED and not derived:  # an error ended the check
            return result.verdict, narrowed.reason
        if result.verdict is Verdict.INCONCLUSIVE:
            elsewhere = f"it reached no verdict for a subject outside {self.selection}"
            return Verdict.INCONCLUSIVE, reason if count[Verdict.INCONCLUSIVE] else elsewhere

        if result.verdict is Verdict.FAILED:
            if result.unfinished != "":
                why = (
                    narrowed.unfinished
                    or "the record does not say whether it evaluated every subject"
                )
                return (
                    Verdict.INCONCLUSIVE,
                    f"it may not have reached the subjects of {self.selection}: {why}",
                )

            involved = sum(
                self._involves(finding, result.suite) for finding in groups[Relation.OTHER]
            )
            if involved:
                findings = plural(involved, "finding of another owner", "findings of other owners")
                return (
                    Verdict.NOT_EVALUATED,
                    f"{findings} may affect {self.selection}; see the unfiltered report",
                )

        passed = (
            _count(groups[Relation.OWN])[Verdict.PASSED]
            if before[Verdict.FAILED]
            else count[Verdict.PASSED]
        )
        if passed or (count[Verdict.NOT_EVALUATED] and not count[Verdict.PASSED]):
            return verdict, reason
        if result.subjects.get(Verdict.PASSED, 0) > before[Verdict.PASSED]:
            return (
                Verdict.NOT_EVALUATED,
                f"the record lists only some passed subjects, and none of {self.selection}",
            )

        return Verdict.NOT_EVALUATED, f"it has no subject in {self.selection}"

    def _involves(self, finding: Finding, suite: str) -> bool:
        """Whether another team's finding, such as access across tenants, may affect the selection."""
        if finding.verdict is not Verdict.FAILED:
            return False
        everywhere = suite == "tenancy" and (
            _is_cluster_wide(finding) or legacy_findings.concerns_any_namespace(finding)
        )
        names = (_names_of(finding.related) | _names_in_text(finding, suite)) - {
            namespace_of(finding)
        }
        return everywhere or not self.own_names.isdisjoint(names)

    def _narrow_details(self, result: Result, hidden: list[Finding]) -> None:
        """Drops the rows, lines, measurements and timelines of others. If subjects were left out, it also drops those
        that name no team."""
        # Objects in a selected namespace whose label names another team.
        guests = {
            name
            for finding in hidden
            for name in self._own_objects(f"{finding.object or ''} {finding.subject}")
        }

        def fits(*parts: object) -> bool:
            text = " ".join(map(str, parts))
            if self.names_others(text) or any(name in text for name in guests):
                return False
            return not hidden or not self.own_names.isdisjoint(_WORD.findall(text))

        tables = {
            name: [row for row in rows if fits(name, *row.values())]
            for name, rows in result.tables.items()
        }
        tables |= self._whatif_tables(result, hidden)
        result.tables = {name: rows for name, rows in tables.items() if rows}
        result.measures = tuple(measure for measure in result.measures if fits(measure.name))
        result.timelines = tuple(line for line in result.timelines if fits(line.get("subject", "")))
        sections = (
            result.diagnostics if result.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE} else {}
        )
        diagnostics = {
            title: [
                line
                for line in (lines if isinstance(lines, list) else [lines])
                if fits(title, line)
            ]
            for title, lines in sections.items()
        }
        result.diagnostics = {title: lines for title, lines in diagnostics.items() if lines}

    def _whatif_tables(
        self, result: Result, hidden: list[Finding]
    ) -> dict[str, list[dict[str, Any]]]:
        """Selects rows by the owner of their object. Every scenario stays, but without a summary about others."""
        if not result.tables.keys() & {whatif.SCENARIOS, whatif.CHANGES}:
            return {}

        hidden_subjects = {finding.subject for finding in hidden}
        findings = {finding.subject: finding for finding in (*hidden, *result.findings)}

        def is_visible(row: dict[str, Any]) -> bool:
            subject = str(row.get("workload") or row.get("subject"))
            relation = self.relation(
                findings.get(subject) or Finding(subject, Verdict.PASSED, ""), result.suite
            )
            recovers = "workload" in row and row.get("verdict") == Verdict.PASSED
            return relation is Relation.OWN or (relation is Relation.SHARED and not recovers)

        def scenario(row: dict[str, Any]) -> dict[str, Any]:
            summary = str(row.get("summary"))
            if self.mask(summary) == summary and hidden_subjects.isdisjoint(
                legacy_findings.objects_in(summary)
            ):
                return row
            return row | {"summary": "", "verdict": str(Verdict.NOT_EVALUATED)}

        tables = {whatif.SCENARIOS: list(map(scenario, result.tables.get(whatif.SCENARIOS, ())))}
        for name, key in ((whatif.EFFECTS, "reason"), (whatif.CHANGES, "effect")):
            visible = filter(is_visible, result.tables.get(name, ()))
            tables[name] = [row | {key: self.mask(str(row.get(key, "")))} for row in visible]
        return tables

    def _own_objects(self, text: str) -> list[str]:
        matches = _REFERENCE.finditer(text)
        return [
            match[0].partition("/")[2]
            for match in matches
            if match["namespace"] in self.own_namespaces
        ]


def references(text: str) -> set[str]:
    """Returns the words of a text that are in the position of a namespace or a tenant."""
    return {
        name
        for match in _REFERENCE.finditer(text)
        for name in match[match.lastgroup or 0].split(", ")
    }


def _names_of(refs: Iterable[ObjectRef]) -> set[str]:
    """Returns the namespaces and tenants that objects belong to. The name of a user can contain one."""
    names = set[str]()
    for ref in refs:
        names |= {
            ref.name if ref.kind == "Tenant" else namespace_of_ref(ref),
            *references(ref.name),
        }
    return names - {""}


def _is_cluster_wide(finding: Finding) -> bool:
    """Whether a finding concerns more namespaces than the related ones."""
    return any(ref.kind == "Cluster" for ref in finding.related)


def _names_in_text(finding: Finding, suite: str) -> set[str]:
    names = references(f"{finding.subject}\n{finding.seen}")
    if suite != "tenancy":
        return names
    return names | set(_WORD.findall(finding.subject))


def _count(findings: Iterable[Finding]) -> Counter[Verdict]:
    return Counter(finding.verdict for finding in findings)


def _derived_reasons(result: Result) -> tuple[str, ...]:
    """Returns the beginnings of a reason that comes from the findings, and not from an error."""
    return "every subject was skipped", *(
        f"{f.subject}: " for f in result.with_verdict(Verdict.INCONCLUSIVE)[:1]
    )


def _gap(result: Result, unknown: list[Finding]) -> str:
    """Returns why some failed or inconclusive subjects cannot be attributed. Empty if all can."""
    listed = _count(result.findings)
    open_verdicts = (Verdict.FAILED, Verdict.INCONCLUSIVE)
    dropped = sum(
        max(0, result.subjects.get(verdict, 0) - listed[verdict]) for verdict in open_verdicts
    )
    if dropped:
        return f"the record omits {plural(dropped, 'finding')} of this check; run it with --team or --namespace"

    unowned = sum(finding.verdict in open_verdicts for finding in unknown)
    if unowned:
        return f"the record does not say which team owns {plural(unowned, 'finding')} of this check"
    return ""
