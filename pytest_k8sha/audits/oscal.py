"""An OSCAL assessment plan and its results, from a drill or a run.

Each objective and check is a local objective of the plan, and an observation. Only one that passed or failed is also a
finding. No finding targets a control: whether a control is satisfied is for the assessor to say.
"""

from __future__ import annotations

import re
import uuid
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, unquote

from pytest_k8sha import __version__
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.drills.report import DrillReport
from pytest_k8sha.results import labels

if TYPE_CHECKING:
    from pytest_k8sha.drills.continuity.drill_record import DrillResult, StepEntry
    from pytest_k8sha.drills.controls import ControlMapping
    from pytest_k8sha.results.model import ReportModel, Result

_UNMAPPED = "k8sha:unmapped"
"""Stands in for the control of a check that declares none."""
_Json = dict[str, Any]
VERSION = "1.2.1"
NAMESPACE = "https://k8sha.dev/ns/oscal"
PLAN = "assessment-plan.json"
RESULTS = "assessment-results.json"
STATES = {Verdict.PASSED: "satisfied", Verdict.FAILED: "not-satisfied"}


@dataclass(frozen=True)
class _Assessed:
    """The drill as a whole, one of its objectives, or the result of a check."""

    title: str
    description: str
    verdict: Verdict
    time: str
    controls: tuple[str, ...]
    properties: dict[str, object]
    method: str = "TEST"


def documents(
    model: ReportModel,
    drill: DrillResult | None,
    mapping: ControlMapping,
    digests: Mapping[str, str],
) -> dict[str, _Json]:
    """Returns both documents by file name. ``digests`` has the SHA-256 of each evidence file of the pack."""
    assessment = _Assessment(model, drill, mapping, digests)
    plan = _pruned(assessment.plan())
    results = _pruned(assessment.results())
    mistakes = problems(plan, results, digests)
    if mistakes:
        raise K8shaError(
            f"this is a bug in k8sha: the OSCAL documents are inconsistent: {'; '.join(mistakes[:5])}"
        )
    return {PLAN: plan, RESULTS: results}


def control_id(control: str) -> str:
    """Converts ``NIST-800-53r5:CP-4(1)`` to ``cp-4.1``, as in NIST's catalog, and ``SOC2:A1.3`` to ``soc2_a1.3``."""
    token = control.removeprefix("NIST-800-53r5:").lower().replace("(", ".").replace(")", "")
    # An OSCAL token cannot start with a digit, a dot or a hyphen.
    return re.sub(r"[^a-z0-9.-]|^(?=[0-9.-])", "_", token)


def _assessed(
    model: ReportModel, drill: DrillResult | None, mapping: ControlMapping
) -> Iterator[_Assessed]:
    """Yields what was assessed: the results of a run, or a drill with its objectives and checks."""
    results = model.results
    if drill:
        report = DrillReport(drill)
        results = report.checks
        yield from _assessed_drill(drill, report, mapping)
    yield from map(_assessed_result, results)


def _assessed_drill(
    drill: DrillResult, report: DrillReport, mapping: ControlMapping
) -> Iterator[_Assessed]:
    time = (drill.ended or drill.started).isoformat()
    controls = tuple(control.id for control in mapping.of(drill)) or (_UNMAPPED,)
    title = f"Drill {drill.plan.name}"
    summary = " ".join([f"{report.headline}.", *report.warnings, drill.end.reason])
    method = "INTERVIEW" if drill.plan.type == "tabletop" else "TEST"
    facts: dict[str, object] = {
        "drill": drill.id,
        "status": drill.end.status,
        "clusters": report.clusters,
    }
    yield _Assessed(title, summary, drill.verdict, time, controls, facts, method)

    for objective in drill.objectives.values():
        title = f"{report.label(objective)} {report.target(objective)}"
        figures = objective.model_dump(include={"limit", "lo", "hi", "unit"})
        description = f"{report.measured(objective)}. {objective.method}"
        yield _Assessed(title, description, objective.verdict, time, controls, figures)


def _assessed_result(result: Result) -> _Assessed:
    title = result.title
    cluster = result.cluster or "all clusters of the run"
    facts: dict[str, object] = {
        "check": result.name,
        "cluster": result.cluster,
        "severity": result.severity,
    }
    if result.on_copy:
        title += " (on a copy)"
        cluster = f"a copy of {result.cluster or 'the fleet'}"
        facts["on-copy"] = "true"

    detail = ""
    if result.verdict is not Verdict.PASSED:
        detail = ": ".join(filter(None, labels.first_seen(result)))

    description = f"{result.verdict} on {cluster}. {detail}"
    controls = result.controls or (_UNMAPPED,)
    return _Assessed(title, description, result.verdict, result.started, controls, facts)


class _Assessment:
    """Builds the plan and the results. They refer to each other by the ids of `items` and by derived UUIDs."""

    def __init__(
        self,
        model: ReportModel,
        drill: DrillResult | None,
        mapping: ControlMapping,
        digests: Mapping[str, str],
    ) -> None:
        self.model = model
        self.drill = drill
        self.mapping = mapping
        self.digests = digests

        self.items: dict[str, _Assessed] = {}
        controls: set[str] = set()
        for number, item in enumerate(_assessed(model, drill, mapping), start=1):
            self.items[f"k8sha-{number}_obj"] = item
            controls.update(item.controls)
        self.controls = sorted(controls) or [_UNMAPPED]

        if drill:
            self.title = f"Drill {drill.plan.name}"
        else:
            self.title = f"Run {labels.listed([run.id for run in model.runs])}"

    def _uuid(self, *names: object) -> str:
        """Returns a UUID derived from the record, so that importing two packs of it does not duplicate observations."""
        heads = [digest.head for digest in self.model.digests]
        return str(uuid.uuid5(uuid.NAMESPACE_URL, "/".join([NAMESPACE, *heads, *map(str, names)])))

    def _header(self, kind: str) -> _Json:
        """Returns the UUID and the metadata of a document."""
        metadata = {
            "title": _markup(f"{self.title}: {kind}"),
            "last-modified": clock.wall().isoformat(timespec="seconds"),
            "version": "1",
            "oscal-version": VERSION,
            "props": _props({"generator": f"pytest-k8sha {__version__}"}),
            **self._people(),
        }
        return {"uuid": str(uuid.uuid4()), "metadata": metadata}

    def _people(self) -> _Json:
        """Returns the roles of a drill, the people, and who has which role. One person can have several."""
        if not self.drill:
            return {}

        roles = []
        parties = {}
        responsible = []
        people = self.drill.plan.people.model_dump(exclude={"participants", "owner"})
        for role, text in people.items():
            name = " ".join(text.split())
            if name:
                party = self._uuid("party", name)
                roles.append({"id": role, "title": role.capitalize()})
                parties[name] = {"uuid": party, "type": "person", "name": name}
                responsible.append({"role-id": role, "party-uuids": [party]})
        return {
            "roles": roles,
            "parties": list(parties.values()),
            "responsible-parties": responsible,
        }

    def _reviewed_controls(self) -> _Json:
        """Returns the controls, by framework."""
        selections = []
        for framework, names in grouped(
            (name.partition(":")[0], name) for name in self.controls
        ).items():
            description = _markup(self.mapping.frameworks.get(framework, framework))
            controls = [{"control-id": control_id(name)} for name in names]
            selections.append({"description": description, "include-controls": controls})

        of_drill = self.mapping.confirmation if self.drill else ""
        of_checks = "Each check declares its own controls, which a compliance owner has to confirm."
        return {"description": _markup(f"{of_drill} {of_checks}"), "control-selections": selections}

    def plan(self) -> _Json:
        """Returns the assessment plan."""
        # OSCAL requires a link to a system security plan. Without one, it leads to a resource that says so.
        ssp = self.mapping.system_security_plan
        resources = []
        if ssp:
            href = str(ssp)
        else:
            placeholder = self._uuid("ssp")
            href = f"#{placeholder}"
            resources.append(
                {"uuid": placeholder, "description": "No system security plan was named."}
            )

        objectives = [_objective(name, item) for name, item in self.items.items()]
        plan = {
            **self._header("assessment plan"),
            "import-ssp": {"href": href},
            "local-definitions": {"objectives-and-methods": objectives},
            "reviewed-controls": self._reviewed_controls(),
            "back-matter": {"resources": resources},
        }
        if self.drill:
            plan["terms-and-conditions"] = _terms(self.drill)
            plan["tasks"] = [self._task(step) for step in self.drill.steps.values()]
        return {"assessment-plan": plan}

    def _task(self, step: StepEntry) -> _Json:
        return {
            "uuid": self._uuid("task", step.id),
            "type": "action",
            "title": _markup(step.name),
            "props": _props(
                {"kind": step.kind, "phase": step.phase, "target-seconds": step.target}
            ),
        }

    def results(self) -> _Json:
        """Returns the assessment results."""
        observations = []
        findings = []
        for name, item in self.items.items():
            observations.append(self._observation(name, item))
            if item.verdict in STATES:
                findings.append(self._finding(name, item))

        runs = [run for run in self.model.runs if run.started]
        description = self.drill.plan.scenario if self.drill else labels.headline(self.model).text
        result = {
            "uuid": self._uuid("result"),
            "title": _markup(self.title),
            "description": _markup(description or self.title),
            "start": min(run.started for run in runs),
            "end": max(run.ended for run in runs) or None,
            "reviewed-controls": self._reviewed_controls(),
            "assessment-log": {"entries": list(self._log())},
            "observations": observations,
            "risks": list(self._risks()),
            "findings": findings,
        }

        resources = [self._file(name, digest) for name, digest in self.digests.items()]
        content = {
            "import-ap": {"href": PLAN},
            "results": [result],
            "back-matter": {"resources": resources},
        }
        return {"assessment-results": self._header("assessment results") | content}

    def _file(self, name: str, digest: str) -> _Json:
        link = {"href": quote(name), "hashes": _hashes(digest)}
        return {"uuid": self._uuid("file", name), "title": _markup(name), "rlinks": [link]}

    def _observation(self, name: str, item: _Assessed) -> _Json:
        return {
            "uuid": self._uuid("observation", name),
            "title": _markup(item.title),
            "description": _markup(item.description),
            "props": _props({"verdict": item.verdict, **item.properties}),
            "methods": [item.method],
            "relevant-evidence": [
                {
                    "href": f"#{self._uuid('file', d.path.name)}",
                    "description": f"{d.length} lines, head {d.head}",
                }
                for d in self.model.digests
            ],
            "collected": item.time,
        }

    def _finding(self, name: str, item: _Assessed) -> _Json:
        return {
            "uuid": self._uuid("finding", name),
            "title": _markup(item.title),
            "description": _markup(item.description),
            "target": {
                "type": "objective-id",
                "target-id": name,
                "status": {"state": STATES[item.verdict]},
            },
            "related-observations": [{"observation-uuid": self._uuid("observation", name)}],
        }

    def _log(self) -> Iterator[_Json]:
        """Yields an entry of the assessment log for each step of the drill that started."""
        if self.drill:
            for step in self.drill.steps.values():
                if step.started:
                    yield {
                        "uuid": self._uuid("log", step.id),
                        "title": _markup(step.name),
                        "description": _markup(step.summary),
                        "start": step.started.isoformat(),
                        "props": _props({"verdict": step.verdict, "seconds": step.duration}),
                        "related-tasks": [{"task-uuid": self._uuid("task", step.id)}],
                    }

    def _risks(self) -> Iterator[_Json]:
        """Yields an open risk for each finding of the drill."""
        for number, finding in enumerate(self.drill.end.findings if self.drill else ()):
            yield {
                "uuid": self._uuid("risk", number),
                "title": _markup(finding.subject),
                "description": _markup(finding.text),
                "statement": _markup(finding.text),
                "props": _props(
                    {"severity": finding.severity, "owner": finding.owner, "remedy": finding.remedy}
                ),
                "status": "open",
                "deadline": f"{finding.due}T23:59:59+00:00" if finding.due else None,
            }


def _objective(name: str, item: _Assessed) -> _Json:
    # An objective has one control, so all of them are also listed as properties.
    nist = [control for control in item.controls if control.startswith("NIST-800-53")]
    main_control = nist[0] if nist else item.controls[0]
    props = []
    for control in item.controls:
        props += _props({"control": control})

    part = {"id": name, "name": "assessment-objective", "prose": _markup(item.title)}
    return {"control-id": control_id(main_control), "props": props, "parts": [part]}


def _terms(drill: DrillResult) -> _Json:
    """Returns the terms and conditions of the plan: what the drill covers, and what it excludes."""
    terms = {
        "assessment-inclusions": drill.plan.scope,
        "assessment-exclusions": drill.plan.exclusions,
    }
    parts = []
    for name, texts in terms.items():
        if texts:
            parts.append({"name": name, "prose": _markup("; ".join(texts))})
    return {"parts": parts}


def _hashes(digest: str | None) -> list[_Json]:
    return [{"algorithm": "SHA-256", "value": digest}]


def _markup(text: str) -> str:
    """Escapes plain text as one line of Markdown, the format of OSCAL titles and descriptions."""
    return re.sub(r"[\\`*_~^\[\]<>{}&#]", r"\\\g<0>", " ".join(text.split())) or "not stated"


def _props(values: Mapping[str, object]) -> list[_Json]:
    """Converts values to OSCAL properties of one line each. Omits those that are None or empty."""
    texts = {
        name: " ".join(str(value).split()) for name, value in values.items() if value is not None
    }
    return [{"name": name, "ns": NAMESPACE, "value": text} for name, text in texts.items() if text]


def _pruned(value: Any) -> Any:
    """Removes empty members, because OSCAL allows neither null nor empty lists."""
    if isinstance(value, list):
        return [_pruned(item) for item in value]
    if isinstance(value, dict):
        return {key: member for key, item in value.items() if (member := _pruned(item))}
    return value


def problems(
    plan: dict[str, Any], results: dict[str, Any], digests: Mapping[str, str]
) -> list[str]:
    """Validates what OSCAL's schemas do not: references, methods, digests, and that each finding agrees with its
    verdict. ``digests`` has the SHA-256 of each file that the two documents may link to."""
    planned = _index(plan)
    assessed = _index(results)
    messages = []
    for name, index in ((PLAN, planned), (RESULTS, assessed)):
        mistakes = [*_unknown_values(index, planned), *_broken_links(index, digests)]
        messages += [f"{name}: {mistake}" for mistake in mistakes]

    if _members(assessed, "import-ap", "href") != {PLAN}:
        messages.append(f"{RESULTS}: import-ap does not name {PLAN}")

    return [*messages, *_contradictions(assessed)]


def _unknown_values(index: dict[str, list[Any]], planned: dict[str, list[Any]]) -> Iterator[str]:
    """Yields the values of a document that neither it nor the plan defines."""
    allowed = {
        "oscal-version": {VERSION},
        "methods": {"EXAMINE", "INTERVIEW", "TEST", "UNKNOWN"},
        "role-id": _members(index, "roles", "id"),
        "party-uuids": _members(index, "parties", "uuid"),
        "observation-uuid": _members(index, "observations", "uuid"),
        "task-uuid": _members(planned, "tasks", "uuid"),
        "target-id": _members(planned, "parts", "id"),
        "control-id": _members(planned, "include-controls", "control-id"),
    }
    for key, values in allowed.items():
        for value in index.get(key, []):
            if value not in values:
                yield f"{key} {value} is unknown"


def _broken_links(index: dict[str, list[Any]], digests: Mapping[str, str]) -> Iterator[str]:
    """Yields the UUIDs that are ambiguous, the links that lead nowhere, and the files with another digest."""
    for value, count in Counter(index["uuid"]).items():
        if count > 1:
            yield f"uuid {value} is used twice"

    resources = {f"#{value}" for value in _members(index, "resources", "uuid")}
    for href in index["href"]:
        if href[0] == "#" and href not in resources:
            yield f"href {href} is unknown"

    for link in index.get("rlinks", []):
        if link["hashes"] != _hashes(digests.get(unquote(link["href"]))):
            yield f"the digest of {link['href']} does not match the file"


def _contradictions(index: dict[str, list[Any]]) -> Iterator[str]:
    """Yields the findings without an observation, and the observations whose findings disagree with their verdict."""
    states: dict[str, set[str]] = {}
    for finding in index.get("findings", []):
        if not finding.get("related-observations"):
            yield f"{RESULTS}: finding {finding['uuid']} has no observation"
        for related in finding.get("related-observations", []):
            state = finding["target"]["status"]["state"]
            states.setdefault(related["observation-uuid"], set()).add(state)

    for observation in index.get("observations", []):
        verdicts = [prop["value"] for prop in observation["props"] if prop["name"] == "verdict"]
        expected = {STATES[verdict] for verdict in verdicts if verdict in STATES}
        if states.get(observation["uuid"], set()) != expected:
            yield f"{RESULTS}: the findings contradict the verdict of observation {observation['uuid']}"


def _index(document: dict[str, Any]) -> dict[str, list[Any]]:
    """Returns all values of each key, at any depth. A list counts as its items."""
    index: dict[str, list[Any]] = {}
    pending = [document]
    while pending:
        for key, value in pending.pop().items():
            items = value if isinstance(value, list) else [value]
            index.setdefault(key, []).extend(items)
            pending += [item for item in items if isinstance(item, dict)]
    return index


def _members(index: dict[str, list[Any]], key: str, member: str) -> set[str]:
    """Returns one member of all objects under a key, such as the ``id`` of all ``roles``."""
    return {item[member] for item in index.get(key, []) if member in item}
