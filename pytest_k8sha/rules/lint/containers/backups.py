"""Rules for scripts that dump a database: a failure must fail the job, and the dump must be complete and kept."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.objects import value_at
from pytest_k8sha.rules.lint import mistakes
from pytest_k8sha.rules.lint.containers.scripts import option_state
from pytest_k8sha.rules.lint.containers.shell import Command
from pytest_k8sha.rules.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.rules.lint.engine.finding import FieldPath, Rule, Severity
from pytest_k8sha.rules.lint.system_rules import Dump, catalogue

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.rules.lint.containers.pods import Container, Script

HIDDEN_FAILURE = Rule(
    "LNT-005",
    "error",
    "A script that reports a failed backup as a success",
    "The Job completes, no alert fires, and an empty or truncated dump replaces a good one.",
    "run the script with bash, and start it with set -eo pipefail",
)

_HARMLESS = frozenset({"echo", "printf", "true", ":", "date", "sleep", "find"})
"""Programs that succeed whether or not the dump did."""
_LOCAL = _HARMLESS | {
    *(
        "",
        "set",
        "export",
        "exit",
        "[",
        "[[",
        "test",
        "for",
        "mkdir",
        "rm",
        "ls",
        "du",
        "df",
        "stat",
        "wc",
        "cut",
    ),
    *("gzip", "bzip2", "xz", "zstd", "basename", "chmod", "sha256sum", "md5sum"),
}
"""Programs that cannot copy a dump out of the container."""
_VERIFIES = re.compile(r"(?i)\bgrep\b.*dump|restore\b|\bwc -c|\bstat -|PIPESTATUS")
_MORE_OPTIONS = re.compile(r"(?i)\$[{(]?(?:@|\*|\w*(?:opt|arg|flag|param|extra))")
"""Matches a variable that may hold further options."""


def dumps_of(script: Script) -> Iterator[tuple[Command, Command, Dump]]:
    """Yields each command that dumps a database, with the dump's own command line, which ``kubectl exec`` may wrap."""
    for command in script.commands:
        is_remote = command.program == "kubectl" and "--" in command.argv
        inner = Command(command.argv[command.argv.index("--") + 1 :]) if is_remote else command
        dump = catalogue().dumps.get(inner.program)
        if dump is None or {"--version", "--help"} & {*inner.argv}:
            continue
        if not dump.only_with_output or inner.option(*dump.output):
            yield command, inner, dump


def script_mistakes(script: Script) -> Iterator[Finding]:
    """Checks a script whose exit code decides whether a backup succeeded."""
    dumps = list(dumps_of(script))
    for command, inner, dump in dumps:
        if not any(map(_MORE_OPTIONS.match, inner.argv)):
            for code, message, remedy in dump.advice(inner.argv):
                yield mistakes.INCOMPLETE_BACKUP.failed(
                    code, script.at(command), message, remedy, "note"
                )

    if not dumps or not script.shell or script.is_open:
        return

    verifies = _VERIFIES.search(script.text)
    for command, inner, _ in dumps:
        is_checked = verifies or (command.writer is not command and "$?" in script.text)
        if (
            command.pipeline[1:]
            and not is_checked
            and not may_be_on(script, command.writer, "", "pipefail")
        ):
            effect = "if it fails, the pipe still succeeds with an empty or truncated dump"
            message = f"{inner.program} is piped without pipefail: {effect}"
            remedy = "start the script with set -eo pipefail"
            if script.shell != "bash":
                remedy += "; in an image based on Debian or Ubuntu, also run it with bash"
            yield HIDDEN_FAILURE.failed("no-pipefail", script.at(command), message, remedy)

    steps = [(command, inner.program) for command, inner, _ in dumps]
    uploads = [
        c
        for c in script.commands[script.commands.index(dumps[0][0]) :]
        if c.program in catalogue().uploads
    ]
    steps += [
        (command, command.program)
        for command in uploads
        if {"cp", "copy", "put", "sync"} & {*command.argv}
    ]
    if not verifies and not re.search(r"\$\{?\?|\btrap\b", script.text):
        yield from next(
            ([m] for command, name in steps if (m := _ignored_failure(script, command, name))), ()
        )


def may_be_on(script: Script, command: Command, letter: str, name: str) -> bool:
    """Whether anything turns on an option in the shell that runs a command."""
    if command.shell and "SHELLOPTS" in script.text:
        return True
    settings = [other.argv[1:] for other in script.runs("set") if other.shell is command.shell]
    settings.append(command.shell.argv[1:] if command.shell else list(script.options))
    return name in script.constants.get("SHELLOPTS", "") or any(
        option_state(s, letter, name) for s in settings
    )


def _ignored_failure(script: Script, command: Command, program: str) -> Finding | None:
    """Follows a script from a failed command to its end. ``set -e`` does not apply to the left side of ``&&``."""
    if command.keyword or any(keyword in {"function", "$("} for keyword, _ in command.blocks):
        return None

    first = last = command.pipeline[-1]
    while last.operator in {"&&", "|"} and last.next:
        last = last.next

    rest = script.commands[script.commands.index(last) + 1 :]
    following = [later for later in rest if later.blocks == command.blocks[: len(later.blocks)]]
    if any(
        not later.arguments and not later.assignments and later.operator != ";"
        for later in following
    ):
        return None  # the result of an enclosing group is used

    if any(
        later.program in {"exit", "return", "false"} and later.argv[1:] != ["0"] for later in rest
    ):
        return None

    statements = [later for later in following if later.program]
    if (
        last.operator == "||"
        and last.next
        and last.next.program in _HARMLESS
        and last.next.operator == ";"
    ):
        cause = f"|| {last.next.program} discards its exit code"
        remedy = "exit with 1 after ||"
    elif last.operator != ";" or not statements:
        return None
    elif not may_be_on(script, statements[0], "e", "errexit"):
        cause = "the script has no set -e"
        remedy = "start the script with set -e"
    elif first is not last:
        cause = "set -e does not apply to a command before &&"
        remedy = "put each command on its own line"
    else:
        return None

    # Other programs may fail in turn, because the dump is missing.
    certain = not statements or (
        statements[-1].program in {*_HARMLESS, "exit"} and statements[-1].before != "&&"
    )
    message = f"if {program} fails, the script continues and {'succeeds' if certain else 'may succeed'}: {cause}"
    severity: Severity = "error" if certain and last.operator == ";" else "warning"
    return HIDDEN_FAILURE.failed("failure-ignored", script.at(command), message, remedy, severity)


@lint_rule(HIDDEN_FAILURE, mistakes.ENDLESS, mistakes.INCOMPLETE_BACKUP, images=ALL_IMAGES)
def backup_jobs(container: Container) -> Iterator[Finding]:
    """Checks the command of a container that runs to completion."""
    pod = container.pod
    script = container.scripts[0] if container.argv and (pod.is_job or container.is_init) else None
    if script is None or not (dumps := list(dumps_of(script))):
        return

    yield from script_mistakes(script)
    for command, inner, dump in dumps:
        if inner is command and pod.is_job:
            yield from _not_kept(container, script, command, dump)
            yield from _any_member(container, script, command, dump)

    job = value_at(pod.owner, "spec.jobTemplate.spec")
    if job and not job.get("activeDeadlineSeconds") and not pod.spec.get("activeDeadlineSeconds"):
        policy = value_at(pod.owner, "spec.concurrencyPolicy")
        at = FieldPath(pod.owner, ("spec", "jobTemplate"))
        if policy != "Replace" and not re.search(r"\btimeout ", script.text):
            effect = "blocks all later runs" if policy == "Forbid" else "later runs pile up"
            message = f"the backup has no deadline, so a run that hangs never fails, and {effect}"
            remedy = (
                "set spec.jobTemplate.spec.activeDeadlineSeconds to a few times the usual duration"
            )
            yield mistakes.ENDLESS.failed("no-deadline", at, message, remedy, "note")


def _not_kept(
    container: Container, script: Script, command: Command, dump: Dump
) -> Iterator[Finding]:
    last = command.pipeline[-1]
    path = script.resolve(last.output or command.option(*dump.output) or last.writer.output)
    directory = re.split(r"[$`]", path)[0]
    if not directory.startswith("/") or directory.startswith(("/dev/", "/proc/")) or script.is_open:
        return
    if script.programs_without_shells.difference(_LOCAL, catalogue().dumps):
        return
    # It may wait for kubectl cp.
    if any(sleep.line >= command.line for sleep in script.runs("sleep")):
        return
    if directory != path and any(mount.path.startswith(directory) for mount in container.mounts):
        return

    mount = container.mount_of(directory)
    readers = [
        other
        for other in container.pod.containers
        for m in other.mounts
        if mount and m.name == mount.name
    ]
    if container.handlers or (
        mount and (mount.is_persistent or any(other is not container for other in readers))
    ):
        return

    storage = f"the temporary volume {mount.name}" if mount else "the container's file system"
    message = f"{command.program} writes to {storage}, and nothing copies the dump elsewhere: it is lost with the pod"
    remedy = "write the dump to a PersistentVolumeClaim, or upload it"
    yield mistakes.INCOMPLETE_BACKUP.failed(
        "dump-not-kept", script.at(command), message, remedy, "error"
    )


def _any_member(
    container: Container, script: Script, command: Command, dump: Dump
) -> Iterator[Finding]:
    options = [name for name in dump.host if name.startswith("-")]
    host = script.resolve(
        command.option(*options) or next((name for name in dump.host if name[0] == "$"), "")
    )
    name, _, domain = host.partition(".")
    scope = container.pod.scope
    namespace = domain.partition(".")[0] or container.pod.namespace
    service = scope.by_name("", "Service", namespace).get(name)
    if service is None or value_at(service, "spec.clusterIP") != "None":
        return

    members = (pod for pod in scope.pods if pod.namespace == namespace and pod.replicas > 1)
    pod = next((member for member in members if member.is_selected_by(service)), None)
    if pod:
        message = f"{command.program} connects to the headless Service {name}, which resolves to any of the "
        message += (
            f"{pod.replicas} pods of {pod.name}, including a replica that has stopped replicating"
        )
        remedy = "connect to a Service that selects only the primary, or to one pod by its name"
        yield mistakes.INCOMPLETE_BACKUP.failed(
            "dump-from-any-member", script.at(command), message, remedy
        )
