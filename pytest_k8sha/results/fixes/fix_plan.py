"""Orders the fixes of problems, directs each at its cluster, and formats them as a shell script and as files."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core import commands
from pytest_k8sha.core.combined_fix import by_workload
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.text import one_line, printable
from pytest_k8sha.results import copies
from pytest_k8sha.results.fixes import fix_text
from pytest_k8sha.results.terminal.screen import wrap

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Change, Fix
    from pytest_k8sha.results.model import ReportModel
    from pytest_k8sha.results.problems import Problem

SCRIPT = "apply.sh"
ROLLOUT_TIMEOUT = "10m"
"""The default progress deadline of a Deployment."""


@dataclass(frozen=True)
class Target:
    """The cluster that a command is for. ``context`` is empty if the record does not say."""

    name: str
    context: str = ""
    kubeconfig: str = ""
    uid: str = ""

    @classmethod
    def of(cls, model: ReportModel, name: str) -> Target:
        """Returns the target for a cluster of the report, from the facts that the run recorded."""
        facts = next((cluster.facts for cluster in model.clusters if cluster.name == name), {})
        # A fix is for the cluster that was copied.
        prefix = "source_" if copies.is_twin(facts) else ""
        return cls(
            name, *(str(facts.get(prefix + key) or "") for key in ("context", "kubeconfig", "uid"))
        )

    def __str__(self) -> str:
        cluster = f"cluster {self.name}" if self.name else "unnamed cluster"
        context = f"context {self.context}" if self.context else "check your current context"
        return f"{cluster} ({context})"

    @property
    def kubectl(self) -> str:
        """The command ``kubectl`` with the options that select this cluster."""
        return commands.command(
            "kubectl {}", commands.options(kubeconfig=self.kubeconfig, context=self.context)
        )

    def command(self, change: Change) -> str:
        """Returns the command for a change, with the options that select this cluster."""
        return fix_text.command(change, kubeconfig=self.kubeconfig, context=self.context)

    def rollout(self, verb: str, change: Change) -> str:
        """Returns the ``kubectl rollout`` command for the workload of a change."""
        options = commands.options(kubeconfig=self.kubeconfig, context=self.context)
        kind = change.kind.lower()
        return commands.command(
            "kubectl {} -n {} rollout {} {}/{}", options, change.namespace, verb, kind, change.name
        )


def can_be_printed(command: str) -> bool:
    """Returns whether a command is one line that reaches a terminal or a CI log unchanged."""
    return printable(command) == command and "\n" not in command and "\t" not in command


@dataclass
class FixStep:
    """The fix of one problem or of one workload. ``changes`` omits those that an earlier step makes."""

    number: int
    problem: Problem
    target: Target
    summary: str
    changes: list[Change]
    warnings: list[str]
    """Why some or all of the commands must not be run as they are. A script has those as comments."""
    problems: Sequence[Problem] = ()
    """All problems that it fixes. ``problem`` is the first."""
    is_blocked: bool = False
    """Whether none of its changes can be applied as it is, not even in the source of its object."""
    direct: list[Change] = field(default_factory=list)
    """The changes whose commands a script runs."""


@dataclass
class Plan:
    """The fixes of some problems, in the order in which to apply them, and the problems that have none."""

    steps: list[FixStep] = field(default_factory=list)
    decisions: list[Problem] = field(default_factory=list)

    @property
    def targets(self) -> list[Target]:
        return list(dict.fromkeys(step.target for step in self.steps))


def plan(problems: Iterable[Problem], model: ReportModel, context: str = "") -> Plan:
    """Returns the plan for problems, in their order. ``context`` replaces the context that the run used."""
    problems = [part for problem in problems for part in problem.to_fix]
    result = Plan(decisions=[problem for problem in problems if problem.fix is None])
    # The changes that are planned for each object, each with the number of its step.
    earlier: dict[tuple[str, ...], list[tuple[Change, int]]] = {}
    for fix, members in _combined(problems):
        problem = members[0]
        target = Target.of(model, problem.cluster)
        target = Target(target.name, context, uid=target.uid) if context else target
        warnings = fix_text.warnings(fix)
        step = FixStep(len(result.steps) + 1, problem, target, fix.summary, [], warnings, members)
        step.is_blocked = bool(fix_text.redaction_warnings(fix))
        for change in fix.changes:
            planned = earlier.get(_key(problem, change), [])
            if any(change == other for other, _ in planned):
                continue

            step.changes.append(change)
            conflict = next((number for other, number in planned if conflicts(other, change)), None)
            if conflict:
                step.is_blocked = True
                warnings.append(
                    f"step {conflict} changes {_name(change)} too: apply it, then run the checks again"
                )

        if not step.is_blocked:
            _choose_direct_changes(step)

        # Later steps can rely only on the commands that are run.
        for change in step.direct:
            earlier.setdefault(_key(problem, change), []).append((change, step.number))
        result.steps.append(step)
    return result


def _choose_direct_changes(step: FixStep) -> None:
    """Sets `FixStep.direct` to the changes of objects that no tool manages, except those that must wait for another."""
    deferred: list[Change] = []
    for change in step.changes:
        awaited = next((other for other in deferred if _must_follow(other, change)), None)
        if change.managed_by:
            deferred.append(change)
        elif awaited:
            deferred.append(change)
            step.warnings.append(
                f"run the command for {_name(change)} only after the change to {_name(awaited)} is deployed"
            )
        else:
            step.direct.append(change)


def _must_follow(first: Change, second: Change) -> bool:
    """Whether the second change of a fix can do harm without the first, as a policy that denies traffic does without
    the one that allows it. Two patches, such as those of a workload and of its autoscaler, work in any order."""
    return not (first.is_workload_patch and second.action == "patch")


def _combined(problems: Sequence[Problem]) -> Iterator[tuple[Fix, list[Problem]]]:
    """Yields the fixes of each cluster with their problems."""
    for cluster in dict.fromkeys(problem.cluster for problem in problems):
        fixed = [
            (problem, problem.fix)
            for problem in problems
            if problem.fix and problem.cluster == cluster
        ]
        for fix, indexes in by_workload([fix for _, fix in fixed]):
            yield fix, [fixed[index][0] for index in indexes]


def _key(problem: Problem, change: Change) -> tuple[str, ...]:
    """Identifies the object that a change applies to."""
    return problem.cluster, change.api_version, change.kind, change.namespace, change.name


def conflicts(first: Change, second: Change) -> bool:
    """Returns whether the second change, which was computed without the first, cannot follow it."""
    if _name(first) != _name(second):
        return False
    if "delete" in {first.action, second.action} or "create" in {first.action, second.action}:
        return True
    if first.patch_type == second.patch_type == "json":  # a removal shifts the indexes of a list
        return '"op": "remove"' in json.dumps(first.body)
    return False


def _name(change: Change) -> str:
    return f"{change.kind} {'/'.join(filter(None, [change.namespace, change.name]))}"


def description(change: Change) -> str:
    """Describes a change in one sentence, for the comment above its YAML."""
    if change.patch_field:
        return (
            f"Kustomize patch for {_name(change)}; in {change.managed_by}, add it to {change.patch_field}. If the same "
            "Kustomization changes its name or namespace, write the original ones in the target"
        )
    if change.action == "patch":
        return f"{change.patch_type} patch for {_name(change)}"
    return f"{change.action} {_name(change)}"


def _yaml(change: Change) -> str:
    return fix_text.as_kustomize(change) or fix_text.as_yaml(change)


def _titles(step: FixStep) -> list[str]:
    return [f"{problem.title} [{problem.id}]" for problem in step.problems or [step.problem]]


def comment(text: str) -> list[str]:
    """Returns text as shell comments."""
    return [f"# {line[2:]}" for line in wrap(text, "  ")]


def step_lines(step: FixStep, *, exits: bool = False) -> Iterator[str]:
    """Yields a step as lines of a shell script: everything except the commands to run is a comment. If it ``exits``,
    a failed rollout ends the shell."""
    for title in _titles(step):
        yield from comment(f"{step.number}. {title}")
    yield from change_lines(step, exits=exits)


def change_lines(step: FixStep, *, exits: bool = False) -> Iterator[str]:
    """Like `step_lines`, without the title of the problem."""
    yield from comment(f"On {step.target}: {step.summary}")
    # Each distinct outcome is printed once, with the id of the first problem that has it.
    rehearsals = {str(problem.rehearsal): problem.id for problem in reversed(step.problems)}
    for text, problem_id in reversed(rehearsals.items()):
        of_problem = f" of [{problem_id}]" if len(rehearsals) > 1 else ""
        yield from comment(f"The patch{of_problem} was {text}.")

    for problem in step.problems:
        remaining = fix_text.unresolved(problem)
        if remaining:
            explain = commands.command("k8sha explain {}", problem.id)
            rest = f" (and {len(remaining) - 1} more: `{explain}`)" if remaining[1:] else ""
            yield from comment(
                f"Partial fix of [{problem.id}]. Still open: {remaining[0].subject}: {remaining[0].seen}{rest}"
            )

    warnings = list(step.warnings)
    lines = [step.target.command(change) for change in step.changes]
    direct = step.direct
    if not all(map(can_be_printed, lines)):
        direct = []
        warnings.append(
            "a command contains characters that cannot be printed: `k8sha fix --json` has it"
        )

    for warning in warnings:
        yield from comment(f"Warning: {warning}.")

    if not step.changes:
        yield "# An earlier step makes this change."

    for change, command in zip(step.changes, lines, strict=True):
        yield from comment(description(change) + (":" if change.body is not None else ""))
        yield from (printable(f"#   {line}") for line in _yaml(change).splitlines())
        if can_be_printed(command):
            yield command if change in direct else f"# {command}"

    for change in direct:
        # A change to the pod template starts a rollout, which must finish before the next step.
        if change.is_workload_patch and "template" in change.body.get("spec", {}):
            wait = f"{step.target.rollout('status', change)} --timeout={ROLLOUT_TIMEOUT}"
            yield f"{wait} || {_abort(_undo(step, change))}" if exits else wait


def _undo(step: FixStep, change: Change) -> str:
    """Returns the message for a rollout that did not finish, with the command that reverts it."""
    # A StatefulSet waits for its broken pod to become ready, even after its template is reverted.
    stuck = ", and then delete its pod that is not ready" if change.kind == "StatefulSet" else ""
    return (
        f"step {step.number}: the rollout of {_name(change)} did not finish, so no later step was run. To restore its "
        f"pod template, run `{step.target.rollout('undo', change)}`{stuck}. The other changes of this step stay."
    )


def _abort(message: str) -> str:
    """Returns shell code that prints a message to stderr and exits."""
    return f"{{ printf '%s\\n' {commands.quote(message)} >&2; exit 1; }}"


def decision_lines(problems: Sequence[Problem]) -> Iterator[str]:
    """Yields the problems that have no fix, each with its remedy, as shell comments."""
    if problems:
        yield "# These problems need a decision, so they have no patch:"

    # The problems of a fault search often have the same remedy, which follows the last of them.
    groups = grouped((p.remedy if p.call else p.id, p) for p in problems)
    for group in groups.values():
        for problem in group:
            cluster = f" on {problem.cluster}" if problem.cluster else ""
            yield from comment(f"- {problem.title}{cluster} [{problem.id}]")

        first = group[0]
        lines = wrap(first.remedy, "    ") if first.remedy else []
        if first.no_fix_reason:
            lines += wrap(first.no_fix_reason, "    no patch: ")
        yield from (f"#{line[1:]}" for line in lines)


def files(fixes: Plan) -> dict[str, str]:
    """Returns the contents of a folder by relative path: for each cluster its YAML files and its script."""
    contents: dict[str, str] = {}
    for target, folder in cluster_folders(fixes).items():
        steps = [step for step in fixes.steps if step.target == target]
        contents[f"{folder}/{SCRIPT}"] = "\n".join(_script(target, steps)) + "\n"
        for name, text in _yaml_files(target, steps):
            contents[f"{folder}/{name}"] = text

    if fixes.decisions:
        # The same text as in a script, without the "# " of its comments.
        lines = [line[2:] for line in decision_lines(fixes.decisions)]
        contents["DECISIONS.txt"] = "\n".join(lines) + "\n"
    return contents


def cluster_folders(fixes: Plan) -> dict[Target, str]:
    """Returns the name of the folder for each cluster."""
    taken: set[str] = set()
    return {target: unique_name(target.name, taken) for target in fixes.targets}


def unique_name(text: str, taken: set[str]) -> str:
    """Returns a name for a folder that is not in ``taken``, and adds it there."""
    name = _file_name(text) or "cluster"
    while name in taken:
        name += "_"
    taken.add(name)
    return name


def _yaml_files(target: Target, steps: Iterable[FixStep]) -> Iterator[tuple[str, str]]:
    """Yields the name and the content of a file for each change that has a body. The names sort in this order."""
    changes = []
    for step in steps:
        changes += [(step, change) for change in step.changes if change.body is not None]

    digits = max(2, len(str(len(changes))))
    for number, (step, change) in enumerate(changes, 1):
        notes = [*_titles(step), f"On {target}: {description(change)}"]
        if change not in step.direct:
            notes += step.warnings
        if change.patch_field and not step.is_blocked:
            notes.append(
                "Do not join this file with others: Kustomize would keep only the last `patches`. The folder for "
                f"{change.managed_by}, next to this file, has all of its patches."
            )

        lines = [line for note in notes for line in comment(note)]
        lines.append(_yaml(change))

        name = _file_name("-".join([change.namespace, change.kind, change.name]))
        yield f"{number:0{digits}}-{name}.{_file_ending(change)}", "\n".join(lines)


def _file_ending(change: Change) -> str:
    if change.patch_field:
        return "kustomize.yaml"
    return "patch.yaml" if change.action == "patch" else "yaml"


def _script(target: Target, steps: Iterable[FixStep]) -> Iterator[str]:
    """Yields the lines of the script for one cluster."""
    yield "#!/bin/sh"
    yield from comment(
        f"The fixes for {target}. Read them before you run this script. It waits for each rollout, and stops at the "
        "first error. It does not read the YAML files next to it, which have the same changes for your repository. "
        "The changes for each Helm release, Flux object or Argo CD Application are in a folder next to it."
    )
    yield "set -eu"
    # The UID of the namespace kube-system identifies a cluster, whatever its context is called.
    if target.uid:
        message = one_line(
            f"nothing was changed: kubectl is not connected to the cluster {target.name}"
        )
        yield f"uid=$({target.kubectl} get namespace kube-system -o 'jsonpath={{.metadata.uid}}')"
        yield f'[ "$uid" = {commands.quote(target.uid)} ] || {_abort(message)}'

    for step in steps:
        yield ""
        yield from step_lines(step, exits=True)


def _file_name(text: str) -> str:
    return re.sub(r"[^a-z0-9]+", "-", text.lower())[:100].strip("-")
