"""The entry point of the Chaos Mesh rules, and the rules that apply to every kind."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from difflib import SequenceMatcher
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.names import is_subdomain
from pytest_k8sha.core.text import nearest
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import GROUP
from pytest_k8sha.lint.chaos.chaos_mesh import (
    application_faults,
    legacy,
    network,
    orchestration,
    pods,
    schemas,
    selectors,
    timing,
)
from pytest_k8sha.lint.chaos.chaos_mesh.rule_context import Subject
from pytest_k8sha.lint.engine import structure
from pytest_k8sha.lint.engine.finding import Rule
from pytest_k8sha.lint.engine.structure import describe_value, short
from pytest_k8sha.lint.engine.text_edits import replaced

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.chaos.linter import Identity
    from pytest_k8sha.lint.engine.finding import Report
    from pytest_k8sha.lint.engine.shapes import Bundle

NAME = Rule(
    "CHL-004",
    "error",
    "An object without a valid name",
    "metadata.name has at most 253 lowercase letters, digits, '-' and '.'; the API server rejects any other name.",
    "write metadata.name",
)
KIND = Rule(
    "CHL-006",
    "error",
    "A kind that Chaos Mesh does not have",
    "The API server rejects the object.",
    "write a kind that exists",
)
UNCHECKED = Rule(
    "CHL-007",
    "note",
    "A kind whose fields are not checked",
    "The linter has no rules for this kind, so the absence of findings proves nothing.",
    "check the object against its CRD: give the CRDs with --schemas, or send it with dryRun=All",
)
VERSION = Rule(
    "CHL-008",
    "error",
    "A version that Chaos Mesh does not serve",
    "Every kind is served only as chaos-mesh.org/v1alpha1. A misspelt API group is reported too.",
    "write apiVersion: chaos-mesh.org/v1alpha1",
    fix="writes chaos-mesh.org/v1alpha1",
)
DNS_SAME = Rule(
    "CHL-542",
    "error",
    "Two DNSChaos objects with the same name in different namespaces",
    "The DNS server stores its rules by name, without the namespace: the second replaces the first, and ending either "
    "one ends both.",
    "give each DNSChaos its own name",
)
ANNOTATION = Rule(
    "CHL-701",
    "warning",
    "An object that is paused or aborted from the start",
    "A paused experiment injects nothing while its duration, counted from its creation, keeps running; an aborted "
    "Workflow does not run.",
    "remove the annotation from the file",
)
STATUS = Rule(
    "CHL-702",
    "warning",
    "A status in a manifest",
    "The controller writes the status; one in a file is dropped, or is mistaken for what happened.",
    "remove status",
)

CHAOS_MESH = "Chaos Mesh 2.x"

# The unit to suggest for a field that has a bare number.
_UNITS = dict.fromkeys(("duration", "deadline", "timeOffset"), "s") | {"rate": "mbps", "size": "MB"}
_UNITS |= dict.fromkeys(("latency", "jitter", "delay"), "ms")

PAUSE = "experiment.chaos-mesh.org/pause"
ABORT = "workflow.chaos-mesh.org/abort"

RULES: dict[str, tuple[Callable[[Subject], Any], ...]] = {
    "PodChaos": (selectors.check, timing.check, pods.pod),
    "NetworkChaos": (selectors.check, timing.check, network.check),
    "IOChaos": (selectors.check, timing.check, application_faults.io),
    "StressChaos": (selectors.check, timing.check, pods.stress),
    "TimeChaos": (selectors.check, timing.check, pods.time),
    "DNSChaos": (selectors.check, timing.check, application_faults.dns),
    "HTTPChaos": (selectors.check, timing.check, application_faults.http),
    "KernelChaos": (selectors.check, timing.check, pods.kernel),
    "BlockChaos": (selectors.check, timing.check, application_faults.block),
    "JVMChaos": (selectors.check, timing.check, application_faults.jvm),
    "StatusCheck": (orchestration.status_check,),
}
"""The rules of each kind, besides the schema check. `check` descends into Schedules and Workflows."""


def check(report: Report, root: Node, crds: Bundle | None, shared: bool) -> Identity | None:  # noqa: FBT001
    """Lints one object. Returns its kind, namespace and name if it belongs to Chaos Mesh."""
    version = root.text("apiVersion") or ""
    group = version.partition("/")[0]
    is_legacy = group == "pingcap.com"
    if not is_legacy and not _means_chaos_mesh(group, root.text("kind") or ""):
        return None

    bundle = crds or schemas.bundled()
    report.api = CHAOS_MESH
    report.units = _UNITS
    legacy.check_object(report, root)
    if not is_legacy and version != f"{GROUP}/v1alpha1":
        node = root.get("apiVersion")
        edits = replaced(node, f"{GROUP}/v1alpha1") if node is not None else ()
        report.add(VERSION, node, f"{short(version)!r} is not served", edits=edits)

    name, namespace = _check_metadata(report, root)
    canonical_kind = _canonical_kind(report, root, root.text("kind") or "", bundle)
    if canonical_kind is None:
        return None

    status = root.entries.get("status")
    if status:
        report.add(STATUS, status, "it is dropped", key=True)

    for field, node in root.entries.items():
        if field not in {"apiVersion", "kind", "metadata", "spec", "status"}:
            message = "unknown top-level field; the fields of the experiment belong under spec"
            report.add(structure.UNKNOWN, node, message, key=True)

    if canonical_kind in bundle.unchecked:
        message = f"{canonical_kind} is known, but its fields are not checked"
        report.add(UNCHECKED, root.get("kind"), message)
    elif spec := root.get("spec"):
        subject = Subject(
            canonical_kind, spec, root, report, bundle, namespace=namespace, shared=shared
        )
        _check_spec(subject, structured=False)
    else:
        report.add(structure.MISSING, root, "'spec' is missing")

    return canonical_kind, namespace, name


def _canonical_kind(report: Report, root: Node, kind: str, bundle: Bundle) -> str | None:
    """Returns the kind as Chaos Mesh spells it, or None if there is no such kind. Reports a wrong one."""
    if kind in bundle.names:
        return kind

    node = root.get("kind")
    matches = [name for name in bundle.names if name.lower() == kind.lower()]
    if matches and node is not None:
        name = matches[0]
        remedy = f"write kind: {name}"
        edits = replaced(node, name)
        report.add(legacy.KIND, node, f"the kind is {name}", remedy=remedy, edits=edits)
        return name

    near = nearest(kind, bundle.names)
    hint = f"; did you mean {near!r}?" if near else ""
    remedy = f"kinds: {', '.join(bundle.names)}"
    report.add(KIND, node, f"{short(kind)!r} is not a kind in {GROUP}{hint}", remedy=remedy)
    return None


def _means_chaos_mesh(group: str, kind: str) -> bool:
    """Whether an object is meant for Chaos Mesh, even if its API group is misspelt or left out."""
    if "." not in group and kind in RULES:  # the group of a custom resource always has a dot
        return True

    is_subgroup = group.endswith(f".{GROUP}")
    return not is_subgroup and SequenceMatcher(None, group.lower(), GROUP).ratio() >= 0.8


def _check_metadata(report: Report, root: Node) -> tuple[str, str]:
    """Checks the name, labels and annotations of the object. Returns its name and namespace."""
    name = root.get("metadata", "name")
    if name is not None:
        _check_name(report, name)
    elif root.get("metadata", "generateName") is None:
        report.add(NAME, root.get("metadata") or root, "metadata.name is missing")

    _check_strings(report, root, "labels")
    _check_strings(report, root, "annotations")
    for key in (PAUSE, ABORT):
        node = root.get("metadata", "annotations", key)
        if node is not None and node.raw == "true":
            report.add(ANNOTATION, node, "the experiment would not begin", key=True)

    return str(name.value) if name is not None else "", root.text("metadata", "namespace") or ""


def _check_name(report: Report, name: Node) -> None:
    if not isinstance(name.value, str):
        edits = replaced(name, f'"{name.raw}"') if name.raw.isalnum() else ()
        message = f"expected a string, got {describe_value(name)}"
        report.add(structure.QUOTE, name, message, edits=edits)
    elif not is_subdomain(name.value):
        report.add(NAME, name, f"{short(name.value)!r} cannot be the name of an object")


def _check_strings(report: Report, root: Node, field: str) -> None:
    """Checks that a field of the metadata is a mapping of strings."""
    node = root.get("metadata", field)
    if node and not isinstance(node.value, dict):
        message = f"expected a mapping of strings, got {describe_value(node)}"
        report.add(structure.TYPE, node, message)

    for entry in root.entries_at("metadata", field).values():
        if entry.value is None or isinstance(entry.value, str):
            continue

        message = f"expected a string, got {describe_value(entry)}"
        if isinstance(entry.value, int | float):
            report.add(structure.QUOTE, entry, message, edits=replaced(entry, f'"{entry.raw}"'))
        else:
            report.add(structure.TYPE, entry, message)


def _check_spec(subject: Subject, *, structured: bool) -> None:
    """Lints a spec and the specs embedded in it. ``structured`` means that its parent's schema check covered it."""
    inner_subjects = _embedded(subject)
    for inner in inner_subjects:
        legacy.check(inner)

    if not structured:
        legacy.check(subject)

    for rule in RULES.get(subject.kind, ()):
        rule(subject)

    if not structured:
        # Mark the fields that rules of embedded specs explain before checking the schema of the parent.
        for inner in inner_subjects:
            if inner.kind == "NetworkChaos" and inner.action == "rate":
                subject.report.explain(inner.spec.entries["action"])
        structure.check(subject.report, subject.spec, subject.bundle.kinds[subject.kind])

    for inner in inner_subjects:
        _check_spec(inner, structured=True)


def _embedded(subject: Subject) -> list[Subject]:
    """Lints a Schedule or Workflow, and returns the specs embedded in it."""
    report = subject.report
    bundle = subject.bundle
    inner_specs: list[tuple[str, Node]] = []
    if subject.kind == "Schedule":
        experiment = orchestration.schedule(subject)
        inner_specs = [experiment] if experiment is not None else []
    if subject.kind == "Workflow":
        inner_specs = orchestration.workflow(subject)

    host: Any = subject.kind
    inner_subjects = []
    for kind, spec in inner_specs:
        if kind in bundle.kinds:
            inner_subjects.append(replace(subject, kind=kind, spec=spec, host=host))
        else:
            report.add(
                UNCHECKED, spec, f"{kind} is known, but its fields are not checked", key=True
            )
    return inner_subjects
