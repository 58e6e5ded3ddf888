"""Rules for durations that are invalid, never end, or have no effect."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.core.number_text import parse_number
from pytest_k8sha.experiments.faults.chaos_mesh import value_formats
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import ONE_SHOT
from pytest_k8sha.lint.engine.finding import Rule
from pytest_k8sha.lint.engine.structure import short
from pytest_k8sha.lint.engine.text_edits import replaced

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.chaos.chaos_mesh.rule_context import Subject
    from pytest_k8sha.lint.engine.finding import Report

DURATION = Rule(
    "CHL-301",
    "error",
    "A duration that does not parse",
    "Durations are Go durations: numbers with ns, us, ms, s, m or h, such as 1m30s. There is no unit for days, and a "
    "number needs a unit. The webhook rejects anything else.",
    "write a Go duration, such as 90s or 24h",
)
FOREVER = Rule(
    "CHL-302",
    "error",
    "A duration that never ends: TimeChaos",
    "TimeChaos has no validator for duration. One that does not parse is admitted, and the experiment never expires.",
    "write a Go duration, such as 90s or 24h",
)
ABSENT = Rule(
    "CHL-303",
    "warning",
    "An experiment without duration",
    "It lasts until it is deleted, even if the program that started it has died.",
    "write duration",
)
POD_FAILURE = Rule(
    "CHL-304",
    "error",
    "pod-failure without duration",
    "It is admitted and lasts forever: the pod keeps its broken image until the object is deleted.",
    "write duration, such as 30s",
)
UNUSED = Rule(
    "CHL-305",
    "warning",
    "A duration that has no effect",
    "pod-kill and container-kill happen once; there is nothing that a duration could end.",
    "remove duration",
)
NOT_POSITIVE = Rule(
    "CHL-306",
    "error",
    "A duration of zero or less",
    "The experiment is over before it begins, or the field counts as absent.",
    "write a duration above zero",
)
ONE_UNIT = Rule(
    "CHL-307",
    "error",
    "A latency with more than one unit",
    "latency and jitter of NetworkChaos take one number and one unit, without a sign: 1m30s and 0 are rejected.",
    "write one unit, such as 90s or 0ms",
    fix="writes the same time in one unit",
)
LONG = Rule(
    "CHL-308",
    "warning",
    "A duration longer than a day",
    "Such an experiment outlives the people and the run that started it.",
    "write a shorter duration, or a Schedule",
)
EMPTY = Rule(
    "CHL-309",
    "error",
    "A duration that is an empty string",
    "It is admitted, counts as absent, and the experiment never expires.",
    "write a duration",
)


def check(subject: Subject) -> None:
    """Checks the ``duration`` of an experiment."""
    report = subject.report
    spec = subject.spec
    node = spec.get("duration")
    if subject.host == "Workflow":
        return  # a duration is not allowed there; the Workflow rules report it

    is_one_shot = subject.kind == "PodChaos" and subject.action in ONE_SHOT
    if node is None:
        if subject.kind == "PodChaos" and subject.action == "pod-failure":
            report.add(
                POD_FAILURE, spec.get("action"), "without duration it lasts until it is deleted"
            )
        elif not is_one_shot:
            message = "it lasts until it is deleted"
            if subject.host == "Schedule":
                message = (
                    "each run lasts until it is deleted, and with Forbid there is no second one"
                )
            report.add(ABSENT, spec, message, key=True)
    elif is_one_shot:
        report.add(UNUSED, node, f"{subject.action} happens once", key=True)
    elif node.value == "":
        report.add(EMPTY, node, "an empty duration counts as none: the experiment never expires")
    else:
        _check_length(report, node, FOREVER if subject.kind == "TimeChaos" else DURATION)


def _check_length(report: Report, node: Node, if_invalid: Rule) -> None:
    length = parsed(report, node, if_invalid)
    if length is None:
        return

    if length <= 0:
        report.add(NOT_POSITIVE, node, f"{node.value!r} expires immediately")
    elif length > go_durations.DAY:
        report.add(LONG, node, f"{node.value!r} is longer than a day")


def parsed(report: Report, node: Node | None, rule: Rule = DURATION) -> int | None:
    """Returns a duration in nanoseconds, or None if it is missing. Reports an invalid duration."""
    if node is None or not isinstance(node.value, str):
        return None

    length = go_durations.parse(node.value)
    if length is None:
        why = ""
        if parse_number(node.value) is not None:
            why = "; it has no unit"
        elif node.value[-1:] in {"d", "w"} and parse_number(node.value[:-1]) is not None:
            why = "; the longest unit is h"
        elif " " in node.value:
            why = "; it must have no space"
        report.add(rule, node, f"{short(node.value)!r} is not a Go duration{why}")
    return length


def single(report: Report, node: Node | None) -> int | None:
    """Returns a duration in nanoseconds. Reports one that is invalid or has more than one unit."""
    length = parsed(report, node)
    if node is not None and length is not None and not value_formats.one_unit(node.value):
        edits = replaced(node, f'"{go_durations.in_one_unit(length)}"') if length >= 0 else ()
        report.add(
            ONE_UNIT, node, f"{node.value!r} must be exactly one number and one unit", edits=edits
        )
    return length
