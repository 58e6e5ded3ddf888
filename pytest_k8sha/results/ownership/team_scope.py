"""Reduces the result of a check to the subjects of some teams or namespaces, and derives its verdict for them.

A team's report keeps its own subjects and those of the cluster itself. Those of other teams are dropped, and their
names are masked in the texts that remain. If a check failed only for another team, it passes for this one only if
it reached its end and one of this team's subjects is known to have passed.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, replace
from enum import Enum, auto
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from pytest_k8sha.clusters.dependencies.graph import ALLOW_POLICY, DependencyMap, parts_of
from pytest_k8sha.core import text_subjects
from pytest_k8sha.core.catalogue.check_index import check_with
from pytest_k8sha.core.catalogue.tags import Tag
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.model import EXCEPT_TENANT, PLATFORM, UNASSIGNED, ObjectRef, Verdict
from pytest_k8sha.core.reason_code import ReasonCode
from pytest_k8sha.core.text import plural
from pytest_k8sha.core.text_subjects import NAME
from pytest_k8sha.core.upgrade import records as upgrade
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.verdicts.listed_subjects import is_skip
from pytest_k8sha.results.ownership import exposure
from pytest_k8sha.results.ownership.owners import Owners, namespace_of, namespace_of_ref
from pytest_k8sha.results.recovery.team_rows import TeamRows
from pytest_k8sha.results.rehearsals import rows as whatif

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import RootCause
    from pytest_k8sha.results.model import Result
    from pytest_k8sha.results.ownership.selection import Selection

HIDDEN = "[not shown]"
"""Replaces the name of another team, or of one of its namespaces or objects."""

_PATCH_HIDDEN = (
    "one exists, but it names the workloads of other teams. `k8sha fix` prints it without --team, "
    "from a run that had neither --team nor --namespace"
)
_WORD = re.compile(NAME)
_REFERENCE = re.compile(
    # shop/web, but not a longer path or an image reference
    rf"(?<![\w./-])(?!default/kubernetes\b)(?P<namespace>{NAME})/[a-z0-9](?:[\w.-]*\w)?(?![\w./@-]*[\w/@]|:[a-z])"
    # system:serviceaccount:shop:web
    rf'|(?<!User ")\bsystem:serviceaccounts?:(?P<account>{NAME})(?::{NAME})?'
    # namespace "shop", or tenants acme, globex
    rf'|\b(?:[Nn]amespaces?|tenants?) "?(?P<names>{NAME}(?:, {NAME})*)'
    # the group member-of-acme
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
    """The record does not say who owns its namespace."""


class _Conclusion(NamedTuple):
    verdict: Verdict
    reason: str
    reason_code: ReasonCode | None = ReasonCode.OTHER


@dataclass(frozen=True)
class Scope:
    """A selection on one cluster. ``namespaces`` are those that findings name, for records without owners."""

    selection: Selection
    owners: Owners
    namespaces: Collection[str] = ()
    masks_failures: bool = True
    """Whether the selected failures hide the names of other teams, such as the client of a connection."""

    @cached_property
    def own_namespaces(self) -> frozenset[str]:
        """The namespaces that the selection includes."""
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
        """Whether a namespace belongs to the cluster itself: it is a system, platform or temporary one."""
        from pytest_k8sha.models.workloads.namespaces import is_system

        return (
            is_system(namespace)
            or self.owners.teams.get(namespace) == PLATFORM
            or self.owners.is_temporary(namespace)
        )

    def relation(self, finding: Finding, suite: str) -> Relation:
        """Returns whose subject a finding is about."""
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

        # It has no owner. Its message is scanned for names only to keep those of other teams out of the report: one
        # that names only other teams is withheld, whatever the related objects are.
        # A connection is a finding of its destination.
        destinations = text_subjects.destinations(finding)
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
        """Returns whose names these are. One name of the selection outweighs those of other teams."""
        if not names.isdisjoint(self.own_names):
            return Relation.OWN
        if names.isdisjoint(self.other_names):
            return Relation.SHARED
        return Relation.OTHER

    def mask(self, text: str) -> str:
        """Replaces the references to other teams and their objects."""
        return _REFERENCE.sub(self._mask_reference, text)

    def _mask_reference(self, match: re.Match[str]) -> str:
        if match["names"]:
            names = match["names"].split(", ")
            shown = dict.fromkeys(HIDDEN if name in self.other_names else name for name in names)
            return match[0].removesuffix(match["names"]) + ", ".join(shown)

        namespace = match[match.lastgroup or 0]
        return HIDDEN if namespace in self.other_names else match[0]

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
        if result.check == check_with(Tag.NEIGHBOUR_ACCESS):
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
            conclusion = self._conclude(result, narrowed, groups, gap)
            narrowed.verdict, narrowed.reason, narrowed.reason_code = conclusion
            if narrowed.verdict is not Verdict.FAILED and not count[Verdict.INCONCLUSIVE]:
                narrowed.unfinished = None
            elif gap:
                narrowed.unfinished = narrowed.unfinished or gap

        omission = self._omission(result) if narrowed.verdict is Verdict.PASSED else ""
        if omission:
            narrowed.verdict = Verdict.NOT_EVALUATED
            narrowed.reason = omission
            narrowed.reason_code = ReasonCode.OTHER

        self._narrow_details(narrowed, hidden)
        return narrowed

    def _omission(self, result: Result) -> str:
        """Names a selected namespace or team all of whose subjects were skipped; empty if there is none. Selected
        alone, it would not pass, and the subjects of the others say nothing about it."""
        if result.subjects.get(Verdict.PASSED, 0) > _count(result.findings)[Verdict.PASSED]:
            return ""  # the record lists only some passed subjects

        skips: dict[str, Finding] = {}
        evaluated: set[str] = set()
        for finding in result.findings:
            namespace, team = self.owners.locate(finding, result.suite)
            if not self.selection.includes(namespace, team):
                continue

            for place in (f"team {team}", f"namespace {namespace}"):
                if is_skip(finding):
                    skips.setdefault(place, finding)
                elif finding.verdict is not Verdict.NOT_EVALUATED:
                    evaluated.add(place)

        selected = [f"namespace {name}" for name in self.selection.namespaces]
        selected += [f"team {name}" for name in self.selection.teams]
        for place in selected:
            if place in skips and place not in evaluated:
                skipped = self._masked(skips[place], result.suite)
                return f"each subject in {place} was skipped, such as {skipped.subject}: {skipped.seen}"
        return ""

    def narrow_map(self, dependencies: DependencyMap) -> DependencyMap:
        """Keeps the calls from the selected namespaces, and hides the Services of other teams."""
        edges = []
        for edge in dependencies.edges:
            if parts_of(edge.caller)[1] not in self.own_namespaces:
                continue

            namespace = parts_of(edge.target)[1]
            if (
                namespace
                and namespace not in self.own_namespaces
                and not self._is_shared(namespace)
            ):
                edge = replace(edge, target=HIDDEN, port=0, detail="")
            edges.append(edge)

        unresolved = []
        for address in dependencies.unresolved:
            is_own = parts_of(address.caller)[1] in self.own_namespaces
            if is_own and self.other_names.isdisjoint(address.host.split(".")):
                unresolved.append(address)
        return dependencies.only(edges).with_unresolved(unresolved)

    def _masked(self, finding: Finding, suite: str) -> Finding:
        """Returns a finding without what it reveals about other teams."""
        if finding.verdict is Verdict.FAILED and not self.masks_failures:
            return finding

        changes = finding.fix.changes if finding.fix else ()
        if any(change.name.startswith(ALLOW_POLICY) for change in changes):
            # It shows other tenants' calls, and would cut them off without.
            finding = replace(finding, fix=None, no_fix_reason=_PATCH_HIDDEN)
        elif finding.no_fix_reason:
            finding = replace(finding, no_fix_reason=self.mask(finding.no_fix_reason))

        if finding.title or finding.caused_by:
            root = self._masked_root_cause(finding.caused_by)
            finding = replace(finding, title=self.mask(finding.title), caused_by=root)

        if finding.related:
            related = tuple(ref for ref in finding.related if self._may_show(ref, finding))
            finding = replace(finding, related=related)

        if finding.targets:  # tenants that have no access are not this team's concern
            targets = tuple(t for t in finding.targets if not t.startswith(EXCEPT_TENANT))
            finding = replace(finding, targets=targets)

        if finding.verdict is not Verdict.FAILED:
            return self._with_masked_subject(finding, suite)
        if not finding.code:  # its text identifies it
            return finding

        observed, cause, remedy = map(self.mask, (finding.seen, finding.cause, finding.remedy))
        return replace(finding, seen=observed, cause=cause, remedy=remedy)

    def _masked_root_cause(self, root: RootCause | None) -> RootCause | None:
        """Masks the texts of a root cause. None if its object belongs to another team."""
        if root is None or (root.object and self.other_names & _names_of([root.object])):
            return None
        return replace(root, title=self.mask(root.title), remedy=self.mask(root.remedy))

    def _with_masked_subject(self, finding: Finding, suite: str) -> Finding:
        """Masks a finding that did not fail. The subject of a failure stays, because it identifies the finding."""

        def mask_word(word: re.Match[str]) -> str:
            return HIDDEN if word[0] in self.other_names else word[0]

        subject = self.mask(finding.subject)
        if suite == "tenancy":
            subject = _WORD.sub(mask_word, subject)

        hides_object = finding.object and not self._may_show(finding.object, finding)
        if subject != finding.subject or hides_object:
            finding = replace(finding, object=None, related=())
        return replace(finding, subject=subject, seen=self.mask(finding.seen))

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

    def _conclude(
        self, result: Result, narrowed: Result, groups: dict[Relation, list[Finding]], gap: str
    ) -> _Conclusion:
        """Returns the verdict of a result that lost subjects. It passes only if a remaining subject is known to."""
        verdict, reason = Judge(findings=list(narrowed.findings)).conclude()
        from_findings = _Conclusion(verdict, reason, ReasonCode.of(verdict, narrowed.findings))
        count = _count(narrowed.findings)
        before = _count(result.findings)

        if count[Verdict.FAILED]:
            return from_findings
        if count[Verdict.INCONCLUSIVE] and result.verdict is Verdict.FAILED:
            return from_findings
        if gap:
            return _Conclusion(Verdict.INCONCLUSIVE, gap)

        is_derived = before[Verdict.FAILED] or _has_reason_from_findings(result)
        if result.verdict is not Verdict.PASSED and not is_derived:  # an error ended the check
            return _Conclusion(result.verdict, narrowed.reason, result.reason_code)

        if result.verdict is Verdict.INCONCLUSIVE:
            if count[Verdict.INCONCLUSIVE]:
                return from_findings
            reason = f"it reached no verdict for a subject outside {self.selection}"
            return _Conclusion(Verdict.INCONCLUSIVE, reason)

        if result.verdict is Verdict.FAILED:
            doubt = self._doubt_after_failure(result, narrowed, groups[Relation.OTHER])
            if doubt:
                return doubt

        # If the check failed for others, passed subjects of the cluster itself prove nothing for the selection.
        evidence = groups[Relation.OWN] if before[Verdict.FAILED] else narrowed.findings
        all_skipped = count[Verdict.NOT_EVALUATED] and not count[Verdict.PASSED]
        if _count(evidence)[Verdict.PASSED] or all_skipped:
            return from_findings

        if result.subjects.get(Verdict.PASSED, 0) > before[Verdict.PASSED]:
            reason = f"the record lists only some passed subjects, and none of {self.selection}"
        else:
            reason = f"it has no subject in {self.selection}"
        return _Conclusion(Verdict.NOT_EVALUATED, reason)

    def _doubt_after_failure(
        self, result: Result, narrowed: Result, of_others: list[Finding]
    ) -> _Conclusion | None:
        """Returns why a check that failed only for other teams cannot pass for the selection. None if it can."""
        if result.unfinished != "":
            why = (
                narrowed.unfinished or "the record does not say whether it evaluated every subject"
            )
            reason = f"it may not have reached the subjects of {self.selection}: {why}"
            return _Conclusion(Verdict.INCONCLUSIVE, reason)

        involved = sum(self._involves(finding, result.suite) for finding in of_others)
        if involved:
            findings = plural(involved, "finding of another owner", "findings of other owners")
            reason = f"{findings} may affect {self.selection}; see the unfiltered report"
            return _Conclusion(Verdict.NOT_EVALUATED, reason)
        return None

    def _involves(self, finding: Finding, suite: str) -> bool:
        """Whether another team's finding, such as access across tenants, may affect the selection.

        The message counts too, and can only prevent a pass. Some findings name namespaces that are not among their
        related objects, such as the sources of the connections of TEN-NET-015.
        """
        if finding.verdict is not Verdict.FAILED:
            return False
        everywhere = suite == "tenancy" and (
            _is_cluster_wide(finding) or text_subjects.concerns_any_namespace(finding)
        )
        names = (_names_of(finding.related) | _names_in_text(finding, suite)) - {
            namespace_of(finding)
        }
        return everywhere or not self.own_names.isdisjoint(names)

    def _narrow_details(self, result: Result, hidden: list[Finding]) -> None:
        """Drops the rows, lines, measurements and timelines of others. If subjects were left out, it also drops those
        that name no team."""
        # Objects in a selected namespace whose label names another team.
        guests: set[str] = set()
        for finding in hidden:
            guests.update(self._own_objects(f"{finding.object or ''} {finding.subject}"))

        def may_show(*parts: object) -> bool:
            text = " ".join(map(str, parts))
            if self.names_others(text) or any(name in text for name in guests):
                return False
            return not hidden or not self.own_names.isdisjoint(_WORD.findall(text))

        tables = {}
        for name, rows in result.tables.items():
            tables[name] = [row for row in rows if may_show(name, *row.values())]
        tables |= self._whatif_tables(result, hidden)
        tables |= TeamRows(result, hidden, self._owns, self.mask).tables()
        result.tables = {name: rows for name, rows in tables.items() if rows}

        result.measures = tuple(measure for measure in result.measures if may_show(measure.name))
        result.timelines = tuple(t for t in result.timelines if may_show(t.get("subject", "")))
        result.diagnostics = _narrow_diagnostics(result, may_show)

    def _owns(self, namespace: str, team: str) -> bool:
        return self.selection.includes(namespace, team or self.owners.team_of(namespace))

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
                findings.get(subject, Finding(subject, Verdict.PASSED, "")), result.suite
            )
            recovers = "workload" in row and row.get("verdict") == Verdict.PASSED
            return relation is Relation.OWN or (relation is Relation.SHARED and not recovers)

        def scenario(row: dict[str, Any]) -> dict[str, Any]:
            # The summary is scanned only to keep the names of other teams out of the report.
            summary = str(row.get("summary"))
            objects = [str(row.get("subject")), *text_subjects.objects_in(summary)]
            if self.mask(summary) == summary and hidden_subjects.isdisjoint(objects):
                return row
            withheld = {"summary": "", "verdict": str(Verdict.NOT_EVALUATED)}
            return whatif.without_subject(row) | withheld

        tables = {whatif.SCENARIOS: list(map(scenario, result.tables.get(whatif.SCENARIOS, ())))}
        text_columns = {whatif.EFFECTS: "reason", whatif.CHANGES: "effect", whatif.FIELDS: "change"}
        for name, key in text_columns.items():
            visible = filter(is_visible, result.tables.get(name, ()))
            tables[name] = [row | {key: self.mask(str(row.get(key, "")))} for row in visible]
        return tables

    def _own_objects(self, text: str) -> list[str]:
        """Returns the names of the objects in selected namespaces that a text mentions as ``NAMESPACE/NAME``."""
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
    """Returns the namespaces and tenants that a finding mentions. In the tenancy suite, any word of its subject
    counts.
    """
    names = references(f"{finding.subject}\n{finding.seen}")
    if suite != "tenancy":
        return names
    return names | set(_WORD.findall(finding.subject))


def _count(findings: Iterable[Finding]) -> Counter[Verdict]:
    return Counter(finding.verdict for finding in findings)


def _narrow_diagnostics(result: Result, may_show: Callable[[str, Any], bool]) -> dict[str, Any]:
    """Returns the lines of the diagnostics that may be shown. Only a failed or inconclusive result keeps any."""
    if result.verdict not in {Verdict.FAILED, Verdict.INCONCLUSIVE}:
        return {}

    diagnostics = {}
    for title, content in result.diagnostics.items():
        lines = content if isinstance(content, list) else [content]
        shown = [line for line in lines if may_show(title, line)]
        if shown:
            diagnostics[title] = shown
    return diagnostics


def _has_reason_from_findings(result: Result) -> bool:
    """Whether the verdict of a result follows from its findings, and not from an error."""
    if result.reason_code is None:
        return upgrade.has_reason_from_findings(result.reason, result.findings)
    return result.reason_code is ReasonCode.FINDINGS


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
