"""Rules for Schedule, Workflow and StatusCheck."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from pytest_k8sha.clusters.kube import cron
from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.core.kubernetes.names import is_subdomain
from pytest_k8sha.core.text import nearest
from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import BLOCKS, ONE_SHOT
from pytest_k8sha.lint.chaos.chaos_mesh import timing
from pytest_k8sha.lint.chaos.chaos_mesh.rule_context import Subject, string_at, strings_at
from pytest_k8sha.lint.engine.finding import Edit, Rule
from pytest_k8sha.lint.engine.structure import short
from pytest_k8sha.lint.engine.text_edits import removed

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.engine.finding import Report

CRON = Rule(
    "CHL-601",
    "error",
    "A schedule that does not parse",
    "schedule is cron with five fields, six with seconds first, or @every DURATION, @hourly, @daily, …; the day of the "
    "week is 0 to 6.",
    'write a schedule such as "@every 10m" or "0 3 * * 1"',
)
NO_BLOCK = Rule(
    "CHL-602",
    "error",
    "A type without its block",
    "A Schedule and a template hold the experiment in a field named after its kind: podChaos for PodChaos. Without it "
    "nothing can be started.",
    "write the block of the type",
)
STRAY = Rule(
    "CHL-603",
    "error",
    "A block that does not belong to the type",
    "Only the block of the type is used, or the webhook rejects the object.",
    "remove the block, or change the type",
)
POLICY = Rule(
    "CHL-604",
    "warning",
    "A Schedule without concurrencyPolicy",
    "The default is Forbid: while a run has not ended, the following runs are silently skipped.",
    "write concurrencyPolicy: Forbid or Allow",
)
LONG_NAME = Rule(
    "CHL-605",
    "error",
    "A name that is too long for its children",
    "A Schedule adds six characters to its name for each run: 57 at most, and 51 for a Workflow in it.",
    "write a shorter name",
)
OVERLAP = Rule(
    "CHL-606",
    "warning",
    "A run that lasts longer than the interval",
    "With Forbid, at least every second run is skipped; with Allow, the faults overlap.",
    "write a longer interval or a shorter duration",
)
NEVER = Rule(
    "CHL-607",
    "error",
    "A schedule that never fires",
    "There is no such day, or no such interval.",
    "write a day that exists",
)
TYPE = Rule(
    "CHL-609",
    "error",
    "A type that does not exist",
    "type and templateType are case-sensitive experiment kinds, or for templates Serial, Parallel, Suspend, "
    "Task, Schedule and StatusCheck.",
    "write a type that exists",
)
ENTRY = Rule(
    "CHL-610",
    "error",
    "A template that does not exist",
    "entry, children and targets of branches are names of templates of the same Workflow.",
    "write the name of a template",
)
TWICE = Rule(
    "CHL-611",
    "error",
    "Two templates with the same name",
    "The webhook rejects the Workflow.",
    "give each template its own name",
)
EMBEDDED = Rule(
    "CHL-612",
    "error",
    "An experiment with duration in a Workflow",
    "The webhook rejects it: in a Workflow the deadline of the template ends the experiment.",
    "write deadline on the template instead of duration in the experiment",
    fix="moves duration to the template's deadline where it has none",
)
DEADLINE = Rule(
    "CHL-613",
    "warning",
    "A template without deadline",
    "The experiment lasts until the Workflow is deleted, and what comes after it in a Serial never starts.",
    "write deadline",
)
SUSPEND = Rule(
    "CHL-614",
    "error",
    "A Suspend without deadline",
    "The webhook rejects it: a Suspend only waits for its deadline.",
    "write deadline",
)
CYCLE = Rule(
    "CHL-615",
    "error",
    "Templates that contain each other",
    "Such a Workflow never ends; it keeps creating WorkflowNodes.",
    "remove one of the references",
)
UNREACHED = Rule(
    "CHL-616",
    "warning",
    "A template that nothing starts",
    "It is not the entry and no template refers to it; it never runs.",
    "refer to it, or remove it",
)
NO_CHILDREN = Rule(
    "CHL-617",
    "error",
    "A Serial or Parallel without children, or children elsewhere",
    "Only Serial and Parallel have children, and without them they do nothing.",
    "write children, or change templateType",
)
URL = Rule(
    "CHL-620",
    "error",
    "A StatusCheck whose URL or status code does not parse",
    "url is an absolute URL with http or https; statusCode is a number from 1 to 999 or a range such as 200-299.",
    "write a URL and a code or a range",
)
NO_HTTP = Rule(
    "CHL-621",
    "error",
    "A StatusCheck without http",
    "type HTTP needs the block http; the webhook rejects it otherwise.",
    "write http with url and criteria.statusCode",
)

STEPS = ("Serial", "Parallel", "Suspend", "Task", "Schedule", "StatusCheck")
"""The types of a template that are not experiments."""
OWN_BLOCK = {**BLOCKS, "Task": "task", "Schedule": "schedule", "StatusCheck": "statusCheck"}
"""The field that holds the content of a template, for each type that has one."""


def schedule(subject: Subject) -> tuple[str, Node] | None:
    """Lints a Schedule, which may be in a template. Returns the kind and spec of its experiment."""
    report = subject.report
    spec = subject.spec
    hosted = subject.host == "Workflow"
    expression = string_at(spec, "schedule")
    parsed = None
    if expression:
        try:
            parsed = cron.parse(expression.value)
        except cron.CronError as error:
            report.add(CRON, expression, f"{short(expression.value)!r}: {error}")
        if parsed is not None and parsed.never:
            report.add(NEVER, expression, f"{short(expression.value)!r} never fires")
    if spec.get("concurrencyPolicy") is None:
        report.add(POLICY, spec, "concurrencyPolicy is not set, and defaults to Forbid", key=True)

    kind = spec.text("type")
    name = string_at(subject.root, "metadata", "name")
    max_length = 51 if kind == "Workflow" else 57
    if name and not hosted and len(name.value) > max_length:
        report.add(LONG_NAME, name, f"{len(name.value)} characters; at most {max_length}")

    choices = {**BLOCKS} if hosted else {**BLOCKS, "Workflow": "workflow"}
    block = _block(report, spec, kind, spec.get("type"), choices)
    if kind is None or block is None:
        return None

    duration = block.text("duration")
    length = go_durations.parse(duration) if duration else None
    once = kind == "PodChaos" and block.text("action") in ONE_SHOT
    if parsed is not None and length is not None and length >= parsed.interval and not once:
        policy = spec.text("concurrencyPolicy") or "Forbid"
        interval = expression.raw if expression else ""
        message = f"{block.text('duration')} is not shorter than the interval of {interval!r}"
        report.add(OVERLAP, block.get("duration"), f"{message}; concurrencyPolicy is {policy}")
    return kind, block


def _block(
    report: Report, holder: Node, kind: str | None, type_node: Node | None, choices: dict[str, str]
) -> Node | None:
    """Returns the block for ``kind`` in ``holder``. Reports an unknown kind, a missing block and unused blocks."""
    if kind is None:
        return None
    if kind not in choices and kind not in STEPS:
        near = nearest(kind, choices)
        hint = f"; did you mean {near!r}?" if near else ""
        report.add(
            TYPE, type_node, f"{short(kind)!r} is not one of {', '.join(sorted(choices))}{hint}"
        )
        return None

    block_name = choices.get(kind)
    for name in {*choices.values()}:
        node = holder.get(name)
        if node is not None and name != block_name:
            report.add(STRAY, node, f"it does not belong to {kind}", key=True)

    block = holder.get(block_name) if block_name else None
    if block_name and block is None:
        report.add(NO_BLOCK, type_node, f"{kind} needs the block {block_name!r}")
    if block is not None and isinstance(block.value, dict):
        return block
    return None


def workflow(subject: Subject) -> list[tuple[str, Node]]:
    """Lints a Workflow. Returns the kinds and specs in its templates."""
    report = subject.report
    spec = subject.spec
    members = (spec.get("templates") or spec).members
    templates = [member for member in members if isinstance(member.value, dict)]
    by_name = _check_template_names(report, templates)

    entry = string_at(spec, "entry")
    if entry:
        _check_reference(report, entry, by_name)

    references = {name: _references(template) for name, template in by_name.items()}
    for nodes in references.values():
        for node in nodes:
            _check_reference(report, node, by_name)

    inner_specs = []
    for template in templates:
        inner_specs += _check_template(subject, template)

    if entry and entry.value in by_name:
        _check_reachability(subject, entry.value, by_name, references)
    return inner_specs


def _check_template_names(report: Report, templates: list[Node]) -> dict[str, Node]:
    """Reports invalid and repeated names. Returns the first template of each name."""
    by_name: dict[str, Node] = {}
    for template in templates:
        name = string_at(template, "name")
        if name is None:
            continue

        if name.value in by_name:
            report.add(TWICE, name, f"{short(name.value)!r} is given twice")
        elif not is_subdomain(name.value):
            message = (
                f"{short(name.value)!r} cannot be a name: lowercase letters, digits, '-' and '.'"
            )
            report.add(ENTRY, name, message)
        by_name.setdefault(name.value, template)
    return by_name


def _check_reference(report: Report, node: Node, templates: dict[str, Node]) -> None:
    """Reports a reference to a template that does not exist."""
    if node.value in templates:
        return

    similar = nearest(node.value, templates)
    hint = f"; there is {similar!r}" if similar else ""
    report.add(ENTRY, node, f"no template is named {short(node.value)!r}{hint}")


def _references(template: Node) -> list[Node]:
    """Returns the nodes in which a template names other templates: its children, and the targets of its branches."""
    targets = (string_at(branch, "target") for branch in template.members_at("conditionalBranches"))
    return [*strings_at(template, "children"), *filter(None, targets)]


def _check_template(subject: Subject, template: Node) -> list[tuple[str, Node]]:
    """Lints one template of a Workflow. Returns the kind and spec in it, if it has one."""
    report = subject.report
    kind = template.text("templateType")
    deadline = template.get("deadline")
    length = timing.parsed(report, deadline)
    if length is not None and length <= 0:
        report.add(timing.NOT_POSITIVE, deadline, "a deadline of zero or less expires immediately")

    block = _block(report, template, kind, template.get("templateType"), OWN_BLOCK)
    _check_control_flow(report, template)
    if kind not in BLOCKS and kind not in {"Schedule", "StatusCheck"}:
        return []

    _check_end_of_fault(subject, template, block)
    if block is None:
        return []
    return [(str(kind), block)]


def _check_control_flow(report: Report, template: Node) -> None:
    """Reports children, branches and deadlines that do not suit the type of a template."""
    kind = template.text("templateType")
    type_node = template.get("templateType")

    children = template.get("children")
    has_children = children is not None and bool(children.value)
    needs_children = kind in {"Serial", "Parallel"}
    if needs_children and not has_children:
        report.add(NO_CHILDREN, children or type_node, f"{kind} has no children")
    elif has_children and not needs_children and kind in OWN_BLOCK:
        report.add(NO_CHILDREN, children, f"{kind} has no children", key=True)

    branches = template.get("conditionalBranches")
    if kind in {*BLOCKS, *STEPS} - {"Task"} and branches is not None and branches.value:
        report.add(STRAY, branches, f"it does not belong to {kind}", key=True)

    deadline = template.get("deadline")
    if kind == "Suspend" and (deadline is None or deadline.value == ""):
        report.add(SUSPEND, type_node, "it has no deadline")


def _check_end_of_fault(subject: Subject, template: Node, block: Node | None) -> None:
    """Reports a template whose fault has a ``duration``, or never ends.

    In a Workflow, the ``deadline`` of its template ends a fault. A ``duration`` is not allowed.
    """
    report = subject.report
    kind = template.text("templateType")
    deadline = template.get("deadline")

    if block is not None and kind in BLOCKS and "duration" in block.entries:
        duration = block.entries["duration"]
        edits = () if subject.shared else _to_deadline(subject, template, block, duration)
        remedy = "" if deadline is None else "remove duration; the template has a deadline"
        report.add(
            EMBEDDED, duration, "the webhook rejects it", key=True, remedy=remedy, edits=edits
        )
        return

    is_one_shot = kind == "PodChaos" and block is not None and block.text("action") in ONE_SHOT
    if deadline is None and not is_one_shot and kind != "StatusCheck":
        message = f"a {kind} without deadline lasts until it is deleted"
        report.add(DEADLINE, template.get("name") or template, message)


def _to_deadline(subject: Subject, template: Node, block: Node, duration: Node) -> tuple[Edit, ...]:
    """Moves the experiment's ``duration`` to the template's ``deadline``."""
    removals = removed(subject.report, block, duration)
    type_node = template.get("templateType")
    if type_node is None or type_node.key is None or type_node.line != type_node.end[0]:
        return ()
    if (
        not removals
        or template.flow
        or "deadline" in template.entries
        or not isinstance(duration.value, str)
    ):
        return ()

    lines = subject.report.lines
    after = (type_node.line + 1, 0)
    if type_node.line + 1 >= len(lines) or duration.line != duration.end[0]:
        return ()

    indent = " " * type_node.key[1]
    text = lines[duration.line][duration.column : duration.end[1]]
    return (Edit(after, after, f"{indent}deadline: {text}{subject.report.newline}"), *removals)


def _check_reachability(
    subject: Subject, entry: str, names: dict[str, Node], references: dict[str, list[Node]]
) -> None:
    """Reports cycles and unreachable templates."""
    report = subject.report
    # A depth-first search. Each template is pushed a second time, to leave it after its children.
    done = set[str]()
    ancestors = set[str]()
    stack: list[tuple[str, Node | None, bool]] = [(entry, None, False)]
    while stack:
        name, referrer, leaving = stack.pop()
        if leaving:
            ancestors.discard(name)
            done.add(name)
        elif name in ancestors:
            report.add(CYCLE, referrer, f"{short(name)!r} contains itself")
        elif name not in done:
            ancestors.add(name)
            stack.append((name, referrer, True))
            stack += [(node.value, node, False) for node in references[name] if node.value in names]

    for name, template in names.items():
        if name not in done:
            report.add(UNREACHED, template.get("name"), f"nothing starts {short(name)!r}")


def status_check(subject: Subject) -> None:
    """Lints a StatusCheck."""
    report = subject.report
    spec = subject.spec
    if spec.get("http") is None:
        report.add(NO_HTTP, spec.get("type") or spec, "the block 'http' is missing")
        return

    url = string_at(spec, "http", "url")
    code = string_at(spec, "http", "criteria", "statusCode")
    if url and not _is_url(url.value):
        report.add(URL, url, f"{short(url.value)!r} is not an absolute URL with http or https")
    if code:
        # A code such as 200, or a range such as 200-299.
        ends = code.value.split("-")
        valid = len(ends) <= 2 and all(
            re.fullmatch(r"[0-9]{1,3}", end, re.ASCII) and int(end) > 0 for end in ends
        )
        if not valid or int(ends[0]) > int(ends[-1]):
            report.add(URL, code, f"{short(code.value)!r} is not a status code or a range of codes")

    timing.parsed(report, spec.get("duration"))


def _is_url(text: str) -> bool:
    try:
        parts = urlsplit(text)
        return (
            parts.scheme in {"http", "https"}
            and bool(parts.hostname)
            and " " not in text
            and parts.port != 0
        )
    except ValueError:
        return False
