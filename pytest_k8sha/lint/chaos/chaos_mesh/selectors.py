"""Rules for ``selector``, ``mode`` and ``value``: which pods an experiment targets, and whether it can target any."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.names import is_label_key, is_label_value, is_subdomain
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import FILTERS
from pytest_k8sha.lint.chaos.chaos_mesh.rule_context import Subject, strings_at
from pytest_k8sha.lint.engine.finding import Rule
from pytest_k8sha.models.workloads.namespaces import is_system

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.engine.finding import Report

NAMESPACES = Rule(
    "CHL-201",
    "warning",
    "A selector without namespaces",
    "The mutating webhook fills in the object's own namespace. Where it does not run, the selector matches pods in "
    "every namespace of the cluster.",
    "write selector.namespaces",
)
VALUE = Rule(
    "CHL-202",
    "error",
    "A mode whose value is missing or out of range",
    'fixed needs a whole number above 0, the two percent modes a whole number from 1 to 100, each as a string ("2").',
    "write value as a string in the range",
)
UNUSED_VALUE = Rule(
    "CHL-203",
    "warning",
    "A value that the mode does not use",
    "The modes one and all ignore value; the file suggests a different number of targets.",
    "remove value, or choose fixed or fixed-percent",
)
NO_TARGET = Rule(
    "CHL-204",
    "warning",
    "random-max-percent may choose no pod",
    "The percentage is chosen at random from 0 to value. If it is 0, the experiment injects nothing and reports no "
    "error.",
    "write mode: fixed-percent, or fixed with a number",
)
ALL_PODS = Rule(
    "CHL-205",
    "warning",
    "A selector that matches every pod",
    "Without labels, fields, expressions, nodes or pods the selector matches every pod in its namespaces.",
    "name the pods by labelSelectors",
)
OVERRIDDEN = Rule(
    "CHL-206",
    "warning",
    "pods combined with other selectors",
    "selector.pods overrides every other filter: the others have no effect.",
    "keep pods alone, or remove it",
)
SYSTEM = Rule(
    "CHL-207",
    "error",
    "A fault in a system namespace",
    "A fault in the control plane, the network or Chaos Mesh itself can prevent recovery from that fault.",
    'select pods of the application, or accept it with the annotation k8sha.dev/accept: "[system]"',
)
CONTRADICTION = Rule(
    "CHL-208",
    "error",
    "A selector that can match no pod",
    "Its conditions exclude each other. With no target Chaos Mesh writes one event and does nothing more: no error, no "
    "retry.",
    "remove one of the conditions",
)
EXPRESSION = Rule(
    "CHL-209",
    "error",
    "An expression that is not valid",
    "operator is In, NotIn, Exists or DoesNotExist; the first two need values, the others forbid them.",
    "write a valid operator and its values",
)
PHASE = Rule(
    "CHL-210",
    "error",
    "A phase in which no fault can be injected",
    "Faults are injected into running containers. An experiment on pods in another phase never injects, and then hangs "
    "when it is deleted. Only pod-kill works on pods in any phase.",
    "write podPhaseSelectors: [Running]",
)
FIELD = Rule(
    "CHL-211",
    "error",
    "A field that pods cannot be selected by",
    "Pods have few selectable fields; Chaos Mesh's list fails on any other one.",
    "select by metadata.name, metadata.namespace, spec.nodeName, status.phase, … or by labels",
)
LABEL = Rule(
    "CHL-212",
    "error",
    "An invalid label key or value",
    "Label values have at most 63 letters, digits, '-', '_' and '.'; a key may have a DNS prefix and '/'.",
    "write a valid label",
)
NO_CONTAINERS = Rule(
    "CHL-213",
    "warning",
    "containerNames that are ignored",
    "KernelChaos accepts the field but ignores it: the whole pod is affected.",
    "remove containerNames",
)
NO_NAMES = Rule(
    "CHL-214",
    "error",
    "An empty list in the selector",
    "pods with no name in any namespace select no pod, or fall back to all pods.",
    "name the pods, or remove pods",
)
UNION = Rule(
    "CHL-215",
    "note",
    "nodes combined with nodeSelectors",
    "The result is their union, not their intersection: pods on a node that matches either one are selected.",
    "use one of the two",
)
NAME = Rule(
    "CHL-216",
    "error",
    "An invalid namespace, pod or node name",
    "Names are lower-case DNS labels; this name can match nothing.",
    "write the name as `kubectl get` shows it",
)

FINISHED = Rule(
    "CHL-217",
    "warning",
    "A selector that matches finished pods",
    "Without podPhaseSelectors pods in every phase match, and a namespace keeps the completed pods of its Jobs. An "
    "experiment on one of them never injects, and then hangs when it is deleted.",
    "write podPhaseSelectors: [Running]",
)

PHASES = {"Pending", "Running", "Succeeded", "Failed", "Unknown"}
OPERATORS = {"In", "NotIn", "Exists", "DoesNotExist"}
FIELDS = frozenset(
    """metadata.name metadata.namespace spec.nodeName spec.restartPolicy spec.schedulerName spec.serviceAccountName
    spec.hostNetwork status.phase status.podIP status.podIPs status.nominatedNodeName""".split()  # noqa: SIM905
)


def check(subject: Subject) -> None:
    """Checks the selector, mode and value of an experiment, and those of the ``target`` of a NetworkChaos."""
    _check_mode(subject.report, subject.spec)
    selector = subject.spec.get("selector")
    if selector and isinstance(selector.value, dict):
        _check_selector(subject, selector, subject.spec, hits=True)
    if subject.kind == "NetworkChaos" and (target := subject.spec.get("target")):
        _check_mode(subject.report, target)
        chosen = target.get("selector")
        if chosen and isinstance(chosen.value, dict):
            # A partition drops packets at both ends; other actions modify the target only for traffic from it.
            is_incoming = subject.spec.text("direction") in {"from", "both"}
            hits = subject.action == "partition" or is_incoming
            _check_selector(subject, chosen, target, hits=hits)
    if subject.kind == "KernelChaos" and (containers := subject.spec.get("containerNames")):
        subject.report.add(NO_CONTAINERS, containers, "KernelChaos does not use it", key=True)


def _check_mode(report: Report, holder: Node) -> None:
    """Checks that ``value`` suits ``mode``."""
    mode = holder.text("mode")
    value = holder.get("value")
    if mode in {"one", "all"}:
        # The dashboard writes an empty value.
        if value is not None and value.value not in (None, ""):
            report.add(UNUSED_VALUE, value, f"mode {mode} ignores it", key=True)
        return
    if mode not in {"fixed", "fixed-percent", "random-max-percent"}:
        return

    if value is None or value.value is None:
        report.add(VALUE, value or holder.get("mode"), f"mode {mode} needs a value")
    elif isinstance(value.value, str):
        _check_amount(report, value, is_percentage=mode != "fixed")

    if mode == "random-max-percent":
        report.add(NO_TARGET, holder.get("mode"), "the random percentage can be zero")


def _check_amount(report: Report, node: Node, *, is_percentage: bool) -> None:
    text = node.value
    if not re.fullmatch(r"[+-]?[0-9]{1,18}", text, re.ASCII):
        report.add(VALUE, node, f"{text[:40]!r} is not an integer")
    elif is_percentage and not 1 <= int(text) <= 100:
        report.add(VALUE, node, f"{text!r} is not from 1 to 100")
    elif int(text) < 1:
        report.add(VALUE, node, f"{text!r} is not at least 1")


def _check_selector(subject: Subject, selector: Node, holder: Node, *, hits: bool) -> None:
    """Lints a selector. ``holder`` is the mapping that has it, with its ``mode``. ``hits`` means that the selected
    pods are modified, and are not only the other side of a network fault."""
    report = subject.report
    pods = selector.get("pods")
    filters = [name for name in FILTERS if _has_value(selector.get(name))]

    _check_namespaces(subject, selector, pods, hits=hits)
    if pods is not None and isinstance(pods.value, dict):
        _check_pods(report, pods, filters, hits=hits)
    elif not filters:
        _check_unfiltered(subject, selector, holder, hits=hits)
    _check_nodes(report, selector)

    allowed_phases = PHASES if subject.action == "pod-kill" else {"Running"}
    _check_fields(report, selector, allowed_phases)
    _check_phases(report, selector, allowed_phases)
    _check_labels(report, selector)


def _has_value(node: Node | None) -> bool:
    return node is not None and bool(node.value)


def _check_unfiltered(subject: Subject, selector: Node, holder: Node, *, hits: bool) -> None:
    """Lints a selector that matches every pod of its namespaces."""
    report = subject.report
    mode = holder.text("mode")
    if mode == "all" or (mode == "fixed-percent" and holder.text("value") == "100"):
        report.add(ALL_PODS, selector, "it has no filter, and the mode selects all pods", key=True)

    has_phases = _has_value(selector.get("podPhaseSelectors"))
    if hits and subject.action != "pod-kill" and not has_phases:
        report.add(FINISHED, selector, "completed pods of Jobs are also selected", key=True)


def _check_nodes(report: Report, selector: Node) -> None:
    node_selectors = selector.get("nodeSelectors")
    if selector.get("nodes") and node_selectors:
        report.add(UNION, node_selectors, "is added to nodes", key=True)

    for node in strings_at(selector, "nodes"):
        if not is_subdomain(node.value):
            report.add(NAME, node, f"{node.value[:60]!r} cannot be the name of a node")


def _check_namespaces(subject: Subject, selector: Node, pods: Node | None, *, hits: bool) -> None:
    """Reports missing, invalid and system namespaces."""
    report = subject.report
    namespaces = selector.get("namespaces")
    if namespaces is None or not namespaces.value:
        if pods is None or not pods.value:
            default = (
                f"{subject.namespace!r}" if subject.namespace else "the object's own namespace"
            )
            message = f"the webhook fills in {default}; without the webhook every namespace matches"
            report.add(NAMESPACES, namespaces or selector, message, key=True)
            if hits and is_system(subject.namespace):
                message = f"the webhook fills in the object's own namespace {default}, which is a system namespace"
                remedy = "write selector.namespaces, with the namespace of the application"
                report.add(SYSTEM, namespaces or selector, message, key=True, remedy=remedy)
        return

    for node in strings_at(selector, "namespaces"):
        if not is_subdomain(node.value):
            report.add(NAME, node, f"{node.value[:60]!r} cannot be the name of a namespace")
        elif hits and is_system(node.value):
            report.add(SYSTEM, node, f"{node.value!r} is a system namespace")


def _check_pods(report: Report, pods: Node, filters: list[str], *, hits: bool) -> None:
    """Lints ``selector.pods``, which maps each namespace to names of pods. ``filters`` are the other filters in use."""
    if pods.value and filters:
        report.add(OVERRIDDEN, pods, f"it overrides {', '.join(filters)}", key=True)

    names = [name for node in pods.entries.values() for name in node.members]
    has_wrong_type = any(n.value and not isinstance(n.value, list) for n in pods.entries.values())
    if not names and not has_wrong_type:
        report.add(NO_NAMES, pods, "it names no pod", key=True)

    for namespace, node in pods.entries.items():
        if hits and is_system(namespace):
            report.add(SYSTEM, node, f"{namespace!r} is a system namespace", key=True)
        elif not is_subdomain(namespace):
            report.add(
                NAME, node, f"{namespace[:60]!r} cannot be the name of a namespace", key=True
            )

    for name in names:
        if isinstance(name.value, str) and not is_subdomain(name.value):
            report.add(NAME, name, f"{name.value[:60]!r} cannot be the name of a pod")


def _check_fields(report: Report, selector: Node, allowed_phases: set[str]) -> None:
    """Reports ``fieldSelectors`` that pods do not have, or that contradict the rest of the selector."""
    fields = selector.get("fieldSelectors")
    if fields is None:
        return

    for name, node in fields.entries.items():
        if name not in FIELDS:
            report.add(FIELD, node, f"pods cannot be selected by {name[:60]!r}", key=True)

    limits = {"metadata.namespace": selector.get("namespaces")}
    # nodeSelectors add further nodes, so with them a node outside of `nodes` is no contradiction.
    if selector.get("nodeSelectors") is None:
        limits["spec.nodeName"] = selector.get("nodes")

    for name, allowed in limits.items():
        field = fields.get(name)
        if field and allowed and allowed.texts and field.value not in allowed.texts:
            message = f"{field.raw!r} is not in {allowed.name}: {', '.join(allowed.texts)}"
            report.add(CONTRADICTION, field, message)

    phase = fields.get("status.phase")
    if phase is not None and phase.value not in allowed_phases:
        report.add(PHASE, phase, f"pods in phase {phase.raw!r} cannot be injected")


def _check_phases(report: Report, selector: Node, allowed_phases: set[str]) -> None:
    """Checks ``podPhaseSelectors``, in which ``!Failed`` excludes a phase."""
    phases = selector.get("podPhaseSelectors")
    if phases is None or not phases.texts:
        return

    selected = {p for p in phases.texts if not p.startswith("!")}
    unwanted = {p.removeprefix("!") for p in phases.texts if p.startswith("!")}
    for node in phases.members:
        bare = str(node.value).removeprefix("!")
        if bare not in PHASES:
            report.add(
                PHASE, node, f"{bare[:40]!r} is not a pod phase: {', '.join(sorted(PHASES))}"
            )

    selects_only_others = selected and selected <= PHASES and not selected & allowed_phases
    excludes_all_allowed = allowed_phases <= unwanted
    if selects_only_others or excludes_all_allowed:
        report.add(PHASE, phases, "running pods are left out", key=True)


def _check_labels(report: Report, selector: Node) -> None:
    """Checks ``labelSelectors`` and ``expressionSelectors``, each on its own and then together."""
    labels = selector.entries_at("labelSelectors")
    for key, node in labels.items():
        if not is_label_key(key):
            report.add(LABEL, node, f"{key[:80]!r} cannot be the key of a label", key=True)
        if isinstance(node.value, str) and not is_label_value(node.value):
            report.add(LABEL, node, f"{node.value[:80]!r} cannot be the value of a label")

    expressions = []
    for node in selector.members_at("expressionSelectors"):
        label = node.text("key")
        operator = node.text("operator")
        if label is None or operator is None:
            continue
        if _check_expression(report, node, label, operator):
            expressions.append(node)

    _check_contradictions(report, labels, expressions)


def _check_contradictions(report: Report, labels: dict[str, Node], expressions: list[Node]) -> None:
    """Combines the conditions on each label: the values that they allow, forbid and require."""
    must_exist = {key: node for key, node in labels.items() if isinstance(node.value, str)}
    allowed = {key: {node.value} for key, node in must_exist.items()}
    forbidden: dict[str, set[str]] = {}
    absent: dict[str, Node] = {}
    for node in expressions:
        label = node.text("key") or ""
        listed = {value.value for value in strings_at(node, "values")}
        match node.text("operator"):
            case "In":
                allowed[label] = allowed.get(label, listed) & listed
                must_exist.setdefault(label, node)
            case "NotIn":
                forbidden.setdefault(label, set()).update(listed)
            case "Exists":
                must_exist.setdefault(label, node)
            case "DoesNotExist":
                absent[label] = node

    for key, node in absent.items():
        if key in must_exist:
            report.add(CONTRADICTION, node, f"the label {key!r} must both exist and not exist")

    for key, choices in allowed.items():
        if not choices - forbidden.get(key, set()):
            message = f"no value of the label {key!r} meets every condition"
            report.add(CONTRADICTION, must_exist[key], message)


def _check_expression(report: Report, node: Node, key: str, operator: str) -> bool:
    """Reports an invalid expression. Returns whether it is valid."""
    operator_node = node.get("operator")
    if operator not in OPERATORS:
        matches = [o for o in OPERATORS if o.lower() == operator.lower()]
        hint = f"; did you mean {matches[0]!r}?" if matches else ""
        message = f"{operator[:40]!r} is not one of {', '.join(sorted(OPERATORS))}{hint}"
        report.add(EXPRESSION, operator_node, message)
        return False

    listed = node.members_at("values")
    if operator in {"In", "NotIn"} and not listed:
        report.add(EXPRESSION, operator_node, f"{operator} needs values")
        return False

    if operator in {"Exists", "DoesNotExist"} and listed:
        report.add(EXPRESSION, node.get("values"), f"{operator} takes no values", key=True)
        return False

    if not is_label_key(key):
        report.add(LABEL, node.get("key"), f"{key[:80]!r} cannot be the key of a label")
        return False

    for value in strings_at(node, "values"):
        if not is_label_value(value.value):
            report.add(LABEL, value, f"{value.value[:80]!r} cannot be the value of a label")
    return True
