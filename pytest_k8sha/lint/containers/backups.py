"""Rules for scripts that dump a database: a failure must fail the job, and the dump must be complete and kept.

`shell` describes how the rules see a script.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.lint.containers.scripts import option_state
from pytest_k8sha.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, Rule, Severity
from pytest_k8sha.lint.for_systems import mistakes
from pytest_k8sha.lint.for_systems.system_rules import Dump, catalogue
from pytest_k8sha.models.scripts.shell import Command

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.containers.pods import Container, Mount, Pod, Script

HIDDEN_FAILURE = Rule(
    "LNT-005",
    "error",
    "A script that reports a failed backup as a success",
    "The Job completes, no alert fires, and an empty or truncated dump replaces a good one. The rule finds a pipe "
    "without `pipefail`, a missing `set -e`, and `|| true` after a dump or an upload.",
    "run the script with bash, and start it with set -eo pipefail",
)

_HARMLESS = frozenset({"echo", "printf", "true", ":", "date", "sleep", "find"})
"""Programs that succeed whether or not the dump did."""
_SHELL_WORDS = {"", "set", "export", "exit", "[", "[[", "test", "for"}
_FILE_TOOLS = {"mkdir", "rm", "ls", "du", "df", "stat", "wc", "cut", "basename", "chmod"}
_COMPRESSORS = {"gzip", "bzip2", "xz", "zstd"}
_LOCAL = _HARMLESS | _SHELL_WORDS | _FILE_TOOLS | _COMPRESSORS | {"sha256sum", "md5sum"}
"""Programs that cannot copy a dump out of the container."""
_VERIFIES = re.compile(r"(?i)\bgrep\b.*dump|restore\b|\bwc -c|\bstat -|PIPESTATUS")
"""Any sign that a script inspects its dump."""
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
        if any(_MORE_OPTIONS.match(argument) for argument in inner.argv):
            continue

        for code, message, remedy in dump.advice(inner.argv):
            yield mistakes.INCOMPLETE_BACKUP.failed(
                code, script.at(command), message, remedy, "note"
            )

    if not dumps or not script.shell or script.is_open:
        return
    if _VERIFIES.search(script.text):
        return  # it notices a failure in another way

    for command, inner, _ in dumps:
        if _pipe_hides_failure(script, command):
            yield _no_pipefail(script, command, inner.program)

    if re.search(r"\$\{?\?|\btrap\b", script.text):
        return  # it may handle failures itself

    steps = [(command, inner.program) for command, inner, _ in dumps]
    first_dump, _ = steps[0]
    steps += [(command, command.program) for command in _uploads_from(script, first_dump)]
    for command, program in steps:
        finding = _ignored_failure(script, command, program)
        if finding is not None:
            yield finding
            return


def _pipe_hides_failure(script: Script, command: Command) -> bool:
    """Whether a command is piped to another. Without ``pipefail``, a pipeline has the status of its last command."""
    if len(command.pipeline) == 1:
        return False
    if command.writer is not command and "$?" in script.text:
        return False  # the block around it is piped, and may test its status
    return not may_be_on(script, command.writer, "", "pipefail")


def _no_pipefail(script: Script, command: Command, program: str) -> Finding:
    effect = "if it fails, the pipe still succeeds with an empty or truncated dump"
    message = f"{program} is piped without pipefail: {effect}"
    remedy = "start the script with set -eo pipefail"
    if script.shell != "bash":
        remedy = f"{remedy}; in an image based on Debian or Ubuntu, also run it with bash"
    return HIDDEN_FAILURE.failed("no-pipefail", script.at(command), message, remedy)


def _uploads_from(script: Script, first: Command) -> Iterator[Command]:
    """Yields the commands from ``first`` on that copy a file to remote storage."""
    for command in script.commands[script.commands.index(first) :]:
        copies = not {"cp", "copy", "put", "sync"}.isdisjoint(command.argv)
        if copies and command.program in catalogue().uploads:
            yield command


def may_be_on(script: Script, command: Command, letter: str, name: str) -> bool:
    """Whether anything turns on an option in the shell that runs a command."""
    if command.shell and "SHELLOPTS" in script.text:
        return True
    settings = [other.argv[1:] for other in script.runs("set") if other.shell is command.shell]
    settings.append(command.shell.argv[1:] if command.shell else list(script.options))
    is_inherited = name in script.constants.get("SHELLOPTS", "")
    return is_inherited or any(option_state(setting, letter, name) for setting in settings)


def _ignored_failure(script: Script, command: Command, program: str) -> Finding | None:
    """Follows a script from a failed command to its end, and reports it if the script may still succeed."""
    is_condition = bool(command.keyword)
    if is_condition or any(keyword in {"function", "$("} for keyword, _ in command.blocks):
        return None

    # If the command fails, the shell skips the rest of its && list.
    end_of_pipeline = command.pipeline[-1]
    last = end_of_pipeline
    while last.operator in {"&&", "|"} and last.next:
        last = last.next

    rest = script.commands[script.commands.index(last) + 1 :]
    following = [later for later in rest if _encloses(later, command)]
    is_group_tested = any(later.is_end_of_block and later.operator != ";" for later in following)
    if is_group_tested or any(map(_may_fail_script, rest)):
        return None

    statements = [later for later in following if later.program]
    fallback = last.next if last.operator == "||" else None
    if fallback and fallback.program in _HARMLESS and fallback.operator == ";":
        cause = f"|| {fallback.program} discards its exit code"
        remedy = "exit with 1 after ||"
    elif last.operator != ";" or not statements:
        return None
    elif not may_be_on(script, statements[0], "e", "errexit"):
        cause = "the script has no set -e"
        remedy = "start the script with set -e"
        if last is not end_of_pipeline:
            remedy += ", and put each command on its own line, without &&"
    elif last is not end_of_pipeline:
        cause = "set -e does not apply to a command before &&"
        remedy = "put each command on its own line, without &&"
    else:
        return None

    is_certain = _ends_with_success(statements)
    result = "succeeds" if is_certain else "may succeed"
    message = f"if {program} fails, the script continues and {result}: {cause}"
    severity: Severity = "error" if is_certain and last.operator == ";" else "warning"
    return HIDDEN_FAILURE.failed("failure-ignored", script.at(command), message, remedy, severity)


def _encloses(outer: Command, inner: Command) -> bool:
    """Whether ``outer`` is in the same block as ``inner``, or in one around it."""
    return outer.blocks == inner.blocks[: len(outer.blocks)]


def _may_fail_script(command: Command) -> bool:
    return command.program in {"exit", "return", "false"} and command.argv[1:] != ["0"]


def _ends_with_success(statements: list[Command]) -> bool:
    """Whether the last statement succeeds without a dump. Other programs may fail in turn, because it is missing."""
    if not statements:
        return True

    last = statements[-1]
    return last.program in {*_HARMLESS, "exit"} and last.before != "&&"


@lint_rule(HIDDEN_FAILURE, mistakes.ENDLESS, mistakes.INCOMPLETE_BACKUP, images=ALL_IMAGES)
def backup_jobs(container: Container) -> Iterator[Finding]:
    """Checks the command of a container that dumps a database and runs to completion."""
    pod = container.pod
    if not container.argv or not (pod.is_job or container.is_init):
        return

    script = container.scripts[0]
    dumps = list(dumps_of(script))
    if not dumps:
        return

    yield from script_mistakes(script)
    for command, inner, dump in dumps:
        runs_in_this_pod = inner is command
        if runs_in_this_pod and pod.is_job:
            yield from _dump_not_kept(container, script, command, dump)
            yield from _dump_from_any_member(container, script, command, dump)

    yield from _missing_deadline(pod, script)


def _missing_deadline(pod: Pod, script: Script) -> Iterator[Finding]:
    """Reports a CronJob in which nothing ends a run that hangs."""
    job = value_at(pod.owner, "spec.jobTemplate.spec")
    if not job or job.get("activeDeadlineSeconds") or pod.spec.get("activeDeadlineSeconds"):
        return

    policy = value_at(pod.owner, "spec.concurrencyPolicy")
    if policy == "Replace" or re.search(r"\btimeout ", script.text):
        return

    at = FieldPath(pod.owner, ("spec", "jobTemplate"))
    effect = "blocks all later runs" if policy == "Forbid" else "later runs pile up"
    message = f"the backup has no deadline, so a run that hangs never fails, and {effect}"
    remedy = "set spec.jobTemplate.spec.activeDeadlineSeconds to a few times the usual duration"
    yield mistakes.ENDLESS.failed("no-deadline", at, message, remedy, "note")


def _dump_not_kept(
    container: Container, script: Script, command: Command, dump: Dump
) -> Iterator[Finding]:
    """Reports a dump that is written to storage that ends with the pod."""
    last = command.pipeline[-1]
    path = script.resolve(last.output or command.option(*dump.output) or last.writer.output)
    # The path up to its first variable or substitution, such as /backup/ for /backup/$(date).sql.
    known_part = re.split(r"[$`]", path)[0]
    if not known_part.startswith("/") or known_part.startswith(("/dev/", "/proc/")):
        return
    if _may_copy_dump(script, command):
        return

    # The rest of the path may lead into a volume.
    if known_part != path and any(mount.path.startswith(known_part) for mount in container.mounts):
        return
    if container.handlers:
        return  # a hook may copy it

    mount = container.mount_of(known_part)
    if mount and (mount.is_persistent or _is_shared(container, mount)):
        return

    storage = f"the temporary volume {mount.name}" if mount else "the container's file system"
    message = f"{command.program} writes to {storage}, and nothing copies the dump elsewhere: it is lost with the pod"
    remedy = "upload the dump to an object store outside the cluster"
    yield mistakes.INCOMPLETE_BACKUP.failed(
        "dump-not-kept", script.at(command), message, remedy, "error"
    )


def _may_copy_dump(script: Script, dump: Command) -> bool:
    """Whether a script may get the dump out of its container."""
    if script.is_open or script.programs_without_shells.difference(_LOCAL, catalogue().dumps):
        return True
    # It may wait for kubectl cp.
    return any(sleep.line >= dump.line for sleep in script.runs("sleep"))


def _is_shared(container: Container, mount: Mount) -> bool:
    """Whether another container of the pod mounts the same volume."""
    others = [other for other in container.pod.containers if other is not container]
    return any(each.name == mount.name for other in others for each in other.mounts)


def _dump_from_any_member(
    container: Container, script: Script, command: Command, dump: Dump
) -> Iterator[Finding]:
    """Reports a dump that connects to a headless Service of several pods."""
    host = script.resolve(_host_argument(command, dump))
    name, _, domain = host.partition(".")
    namespace = domain.partition(".")[0] or container.pod.namespace

    scope = container.pod.scope
    service = scope.by_name("", "Service", namespace).get(name)
    if service is None or value_at(service, "spec.clusterIP") != "None":
        return

    for pod in scope.pods:
        if pod.namespace == namespace and pod.replicas > 1 and pod.is_selected_by(service):
            message = (
                f"{command.program} connects to the headless Service {name}, which resolves to any of the "
                f"{pod.replicas} pods of {pod.name}, including a replica that has stopped replicating"
            )
            remedy = "connect to a Service that selects only the primary, or to one pod by its name"
            yield mistakes.INCOMPLETE_BACKUP.failed(
                "dump-from-any-member", script.at(command), message, remedy
            )
            return


def _host_argument(command: Command, dump: Dump) -> str:
    """Returns the value of the option that names the server, or else the variable that the program reads instead."""
    options = [name for name in dump.host if name.startswith("-")]
    host = command.option(*options)
    if host:
        return host

    variables = [name for name in dump.host if name.startswith("$")]
    return variables[0] if variables else ""
