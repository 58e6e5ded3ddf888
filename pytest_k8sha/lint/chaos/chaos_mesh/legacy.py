"""Rules for Chaos Mesh 1.x fields, which 2.x accepts but ignores or misreads. Each gives the 2.x equivalent."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import BLOCKS
from pytest_k8sha.lint.chaos.chaos_mesh.rule_context import Subject, string_at
from pytest_k8sha.lint.engine import text_edits
from pytest_k8sha.lint.engine.finding import Edit, Report, Rule
from pytest_k8sha.lint.engine.text_edits import Edits, one_line, removed, renamed, replaced, wrapped

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node

GROUP = Rule(
    "CHL-101",
    "error",
    "The API group pingcap.com, from versions before 1.0",
    "Chaos Mesh has had the group chaos-mesh.org since 1.0; an object in the old group is rejected.",
    "write apiVersion: chaos-mesh.org/v1alpha1",
    fix="writes chaos-mesh.org/v1alpha1",
)
SCHEDULER = Rule(
    "CHL-102",
    "error",
    "scheduler.cron from 1.x",
    "2.x removed the field from every kind. With kubectl's default validation it is dropped, and the experiment runs "
    "once, without a warning, instead of on the schedule.",
    "wrap the experiment in a Schedule",
    fix="makes the object a Schedule with concurrencyPolicy: Forbid, because runs never overlapped in 1.x",
)
CONTAINER = Rule(
    "CHL-103",
    "error",
    "containerName from 1.x",
    "2.x reads a list, containerNames. The old field is dropped, and the first container is affected instead of the "
    "intended one.",
    "write containerNames: [NAME]",
    fix="writes containerNames: [NAME]",
)
SCOPE = Rule(
    "CHL-104",
    "error",
    "scope of a 1.x DNSChaos",
    "2.x uses patterns instead. Without them, every name is affected.",
    "remove scope: all; for inner or outer list the names in patterns",
    fix="removes scope: all, which is what 2.x does without patterns",
)
HTTP = Rule(
    "CHL-105",
    "error",
    "A field of a 1.x HTTPChaos",
    "2.x redesigned the kind: it has target and port, and abort, delay, replace and patch instead of an action.",
    "write target: Request or Response, port, and the fault as abort: true, delay, replace or patch",
    fix="writes abort: true for action: abort; you must set target and port yourself",
)
JVM = Rule(
    "CHL-106",
    "error",
    "A field of a 1.x JVMChaos",
    "2.x redesigned the kind: class and method and one value for each action instead of target, flags and matchers.",
    "write action: latency, return, exception, stress, gc, ruleData or mysql, with class and method",
)
KIND = Rule(
    "CHL-107",
    "error",
    "A kind with its 1.x spelling, or with the wrong case",
    "Kinds are case-sensitive; the API server does not serve this kind.",
    "write the kind as 2.x does",
    fix="writes the kind as 2.x does",
)
IO = Rule(
    "CHL-108",
    "error",
    "A field or an action of a 1.x IoChaos",
    "2.x has latency and fault instead of delay and errno, and volumePath instead of layer and configName.",
    "write action: latency or fault, and volumePath",
    fix="writes the new action and removes layer and configName; you must set volumePath yourself",
)
ANNOTATION = Rule(
    "CHL-109",
    "error",
    "An annotation of the group pingcap.com",
    "Chaos Mesh reads annotations of chaos-mesh.org only; the old one has no effect.",
    "write the annotation with chaos-mesh.org",
    fix="writes the annotation with chaos-mesh.org",
)
RENAMED = Rule(
    "CHL-110",
    "error",
    "A field that was renamed or changed in 2.x",
    "The old field is dropped and has no effect.",
    "write the field as 2.x does",
    fix="writes the new name where the value stays the same",
)

JVM_ACTIONS = {
    "delay": "action: latency with class, method and latency in milliseconds",
    "oom": "action: stress with memType: heap",
    "cfl": "action: stress with cpuCount",
    "ccf": "no action of 2.x; action: ruleData takes a Byteman rule",
    "tde": "action: exception with class, method and exception",
    "cpf": "no action of 2.x; action: ruleData takes a Byteman rule",
    "tpf": "no action of 2.x; action: ruleData takes a Byteman rule",
    "psql": "no action of 2.x; action: ruleData takes a Byteman rule",
    "script": "action: ruleData with a Byteman rule",
}
"""The actions of a 1.x JVMChaos, with their 2.x equivalents."""
IO_ACTIONS = {"delay": "latency", "errno": "fault"}
"""The actions of a 1.x IoChaos, with their names in 2.x."""


def check_object(report: Report, root: Node) -> None:
    """Checks the API group of the object and of its annotations."""
    version = root.get("apiVersion")
    if version is not None and str(version.value).startswith("pingcap.com/"):
        edits = replaced(version, "chaos-mesh.org/v1alpha1")
        report.add(GROUP, version, f"{version.value} is from versions before 1.0", edits=edits)

    for name, node in root.entries_at("metadata", "annotations").items():
        prefix, slash, rest = name.partition("/")
        if slash and prefix.endswith("pingcap.com"):
            new = f"{prefix.removesuffix('pingcap.com')}chaos-mesh.org/{rest}"
            edits = renamed(node, new)
            report.add(
                ANNOTATION,
                node,
                "has no effect in 2.x",
                key=True,
                remedy=f"write {new}",
                edits=edits,
            )


def check(subject: Subject) -> None:
    """Reports 1.x fields in a spec of any kind."""
    _check_scheduler(subject)
    _check_container_name(subject)
    by_kind = {
        "DNSChaos": _check_dns,
        "HTTPChaos": _check_http,
        "JVMChaos": _check_jvm,
        "IOChaos": _check_io,
        "StressChaos": _check_stress,
        "TimeChaos": _check_time,
    }
    if subject.kind in by_kind:
        by_kind[subject.kind](subject)


def _old_fields(subject: Subject, *names: str) -> Iterator[tuple[str, Node]]:
    """Yields those of the fields that the spec has. The schema check then no longer reports them as unknown."""
    for name in names:
        node = subject.spec.entries.get(name)
        if node:
            subject.report.explain(node)
            yield name, node


def _check_scheduler(subject: Subject) -> None:
    report = subject.report
    if subject.kind in {"Schedule", "Workflow", "StatusCheck"}:
        return

    for name, node in _old_fields(subject, "scheduler", "cron", "schedule"):
        cron = node.text("cron") or (node.value if isinstance(node.value, str) else None) or "CRON"
        if subject.host:
            message = f"an experiment in a {subject.host} has no {name}"
            remedy = f"remove it; the {subject.host} controls when it runs"
            report.add(SCHEDULER, node, message, key=True, remedy=remedy)
            continue

        is_fixable = name == "scheduler" and not subject.shared
        edits = to_schedule(report, subject.root, subject.kind) if is_fixable else ()
        message = "2.x drops this field: the experiment would run once, immediately"
        remedy = f'write kind: Schedule with schedule: "{cron}", type: {subject.kind}, and this spec under its block'
        report.add(SCHEDULER, node, message, key=True, remedy=remedy, edits=edits)


def _check_container_name(subject: Subject) -> None:
    report = subject.report
    spec = subject.spec
    for _, node in _old_fields(subject, "containerName"):
        if subject.kind in {"NetworkChaos", "HTTPChaos"}:
            message = f"{subject.kind} affects the whole pod; it takes no container name"
            report.add(CONTAINER, node, message, key=True, remedy="remove the field")
            return

        has_names = "containerNames" in spec.entries
        is_text = isinstance(node.value, str)
        if not has_names:
            # No other rule needs to report that the new field is missing.
            report.excuse(spec, "containerNames")

        edits = (
            (*renamed(node, "containerNames"), *wrapped(node)) if is_text and not has_names else ()
        )
        message = "2.x drops this field and targets the first container"
        remedy = f"write containerNames: [{node.value if is_text else 'NAME'}]"
        report.add(CONTAINER, node, message, key=True, remedy=remedy, edits=edits)


def _check_dns(subject: Subject) -> None:
    for _, node in _old_fields(subject, "scope"):
        message = "2.x drops this field and affects every name"
        remedy = "list the intended names in patterns"
        edits: Edits = ()
        if node.value == "all" and "patterns" not in subject.spec.entries and not subject.shared:
            remedy = "remove it: without patterns every name is affected"
            edits = removed(subject.report, subject.spec, node)
        subject.report.add(SCOPE, node, message, key=True, remedy=remedy, edits=edits)


def _check_http(subject: Subject) -> None:
    report = subject.report
    spec = subject.spec
    remedies = {
        "percent": "remove it: 2.x affects every request that path, method and headers match",
        "headers": "write request_headers",
        "action": "write the fault itself: abort: true, delay, replace or patch",
    }
    for name, node in _old_fields(subject, *remedies):
        edits: Edits = ()
        if name == "action" and node.value == "abort" and "abort" not in spec.entries:
            edits = (*renamed(node, "abort"), *replaced(node, "true"))
            report.excuse(spec, "abort")
        elif (
            name == "headers"
            and isinstance(node.value, dict)
            and "request_headers" not in spec.entries
        ):
            edits = renamed(node, "request_headers")

        report.add(
            HTTP,
            node,
            "2.x has no such field and drops it",
            key=True,
            remedy=remedies[name],
            edits=edits,
        )


def _check_jvm(subject: Subject) -> None:
    report = subject.report
    spec = subject.spec
    for _, node in _old_fields(subject, "flags", "matchers", "matcher", "target"):
        report.add(JVM, node, "2.x has no such field and drops it", key=True)

    action = string_at(spec, "action")
    if action and action.value in JVM_ACTIONS:
        _old_action(report, action, f"write {JVM_ACTIONS[action.value]}", JVM)


def _check_io(subject: Subject) -> None:
    report = subject.report
    spec = subject.spec
    for name, node in _old_fields(subject, "layer", "configName", "addr"):
        edits = () if name == "addr" or subject.shared else removed(report, spec, node)
        remedy = "remove it; volumePath selects the affected volume"
        report.add(
            IO, node, "2.x has no such field and drops it", key=True, remedy=remedy, edits=edits
        )

    action = string_at(spec, "action")
    if action and action.value in IO_ACTIONS:
        new = IO_ACTIONS[action.value]
        _old_action(report, action, f"write action: {new}", IO, replaced(action, new))
    elif action and action.value == "mixed":
        _old_action(
            report, action, "write two experiments, one with latency and one with fault", IO
        )


def _old_action(report: Report, action: Node, remedy: str, rule: Rule, edits: Edits = ()) -> None:
    report.explain(action)
    report.add(rule, action, f"{action.value!r} is a 1.x action", remedy=remedy, edits=edits)


def _check_stress(subject: Subject) -> None:
    node = subject.spec.get("stressors", "vm")
    if node is not None:
        subject.report.explain(node)
        message = "2.x drops this field; it is named memory"
        subject.report.add(
            RENAMED, node, message, key=True, remedy="write memory", edits=renamed(node, "memory")
        )


def _check_time(subject: Subject) -> None:
    node = subject.spec.get("timeOffset")
    if node is not None and isinstance(node.value, dict):
        subject.report.explain(node)
        seconds = node.number("sec")
        remedy = (
            f'write timeOffset: "{seconds}s"'
            if seconds is not None
            else "write one duration, such as -10m"
        )
        subject.report.add(
            RENAMED, node, "2.x takes one duration, not sec and nsec", key=True, remedy=remedy
        )


def to_schedule(report: Report, root: Node, kind: str) -> Edits:
    """Rewrites the object as a Schedule: its spec, without ``scheduler``, is indented under the field for its kind.

    Returns no edit for JSON, for flow style, or if ``scheduler`` has anything but a one-line cron expression.
    """
    kind_node = root.get("kind")
    if kind not in BLOCKS or kind_node is None or not one_line(kind_node):
        return ()

    spec = root.get("spec")
    if spec is None or spec.key is None or len(spec.entries) < 2:
        return ()
    if not _is_indented_block(report, spec, spec.key[0], spec.key[1]):
        return ()

    scheduler = spec.get("scheduler")
    if scheduler is None or scheduler.key is None or len(scheduler.entries) != 1:
        return ()

    cron = string_at(scheduler, "cron")
    if cron is None or not one_line(cron):
        return ()
    if not text_edits.is_alone(report, scheduler):
        return ()

    scheduler_lines = range(scheduler.key[0], scheduler.last_line + 1)
    comments = text_edits.comments_of(report, scheduler, scheduler.key[0], scheduler.last_line)
    expression = report.lines[cron.line][cron.column : cron.end[1]]
    head = [
        *comments,
        f"schedule: {expression}",
        f"type: {kind}",
        "concurrencyPolicy: Forbid",
        f"{BLOCKS[kind]}:",
    ]
    lines = [" " * spec.column + line for line in head]

    # The experiment moves in by the step that the file already uses.
    step = " " * (spec.column - spec.key[1])
    for number in range(spec.line, spec.last_line + 1):
        if number not in scheduler_lines:
            line = report.lines[number]
            lines.append(step + line if line.strip() else line)

    text = report.newline.join(lines) + report.newline
    return (*replaced(kind_node, "Schedule"), Edit((spec.line, 0), (spec.last_line + 1, 0), text))


def _is_indented_block(report: Report, node: Node, key_line: int, key_column: int) -> bool:
    """Whether a mapping has lines of its own below its key, and is indented with spaces."""
    if node.flow or node.line <= key_line or node.column <= key_column:
        return False
    if node.last_line >= len(report.lines):
        return False

    lines = report.lines[node.line : node.last_line + 1]
    return not any("\t" in line[: node.column] for line in lines)
