"""Follows the data of a claim through the commands of a backup job, from the dump or the mount to the store.

The data passes only through the programs and options that are known to keep all of it.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.coverage.jobs.scripts import DUMP_PROGRAM
from pytest_k8sha.checks.restore.coverage.jobs.steps import STREAM, Step, step_of
from pytest_k8sha.models.backups.objects import is_redacted

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.coverage.jobs.backup_job import BackupJob
    from pytest_k8sha.checks.restore.coverage.jobs.containers import JobContainer
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.models.scripts.shell import Command

_SERVER_DATABASE = {
    "MARIADB_DATABASE", "MONGO_INITDB_DATABASE", "MONGODB_DATABASE", "MYSQL_DATABASE", "POSTGRES_DB",
    "POSTGRES_DATABASE", "POSTGRESQL_DATABASE",
}  # fmt: skip
_KEEPS_NEW_UPLOADS = {
    "ls", "lsd", "lsf", "lsl", "lsjson", "du", "size", "stat", "info", "cat", "check", "hash", "md5sum", "presign",
    "mb", "mkdir", "rmdirs", "tag", "retention", "--min-age", "--older-than",
}  # fmt: skip
"""The subcommands of an upload program that delete no file, and the options that limit it to old files."""
_NOT_LITERAL = re.compile(r"[$`*?{\[]")


def lost_on_the_way(job: BackupJob, claim: Claim) -> str:
    """Returns why the store may lack data of a claim. Empty if all arrives, or if no command shows what it does."""
    if is_redacted(job.settings.script):
        return ""

    variables = job.settings.variables
    scripts = {each: each.commands(variables) for each in job.settings.job_containers}
    visible = [container for container in scripts if _has_known_step(scripts[container])]
    if not visible:
        names_dump = DUMP_PROGRAM.search(job.settings.script)
        return f"its commands do not show how it runs {names_dump[0]}" if names_dump else ""

    flow = _Flow(claim in job.connections.dumped, _declared_database(claim))
    sources = job.volumes.names_of_claim(claim) if claim in job.volumes.copied else set()
    filled = set(sources)
    is_handed_over = False
    for container, commands in scripts.items():
        if container in visible:
            filled |= flow.follow(container, commands, filled)
            is_handed_over = False
        elif container.known_script is None:
            # The program of an image may make the dump for the next container, or upload that of the previous one.
            mounted = set(container.mount_paths.values())
            is_handed_over = is_handed_over or bool(mounted & (filled - sources))
            filled |= mounted

    if flow.uploads or is_handed_over or filled & job.outside_volumes:
        return ""
    return next(iter(flow.doubts), "no known command takes its data to the store")


def _has_known_step(commands: Iterable[Command]) -> bool:
    return any(step_of(command.argv) for command in commands)


@dataclass
class _Flow:
    """Where the data is, after the commands so far. ``database`` is the name that its server declares."""

    is_dumped: bool
    database: str
    doubts: list[str] = field(default_factory=list)
    uploads: list[tuple[str, str]] = field(default_factory=list)
    """The program and the target of each upload of the data."""
    files: set[str] = field(default_factory=set)
    other_files: set[str] = field(default_factory=set)
    """The files that were written with something else, such as a list or a partial archive."""
    piped: set[Command] = field(default_factory=set)
    """The commands that get the data on their standard input."""

    def follow(
        self, container: JobContainer, commands: tuple[Command, ...], filled: set[str]
    ) -> set[str]:
        """Returns the names of the volumes to which a container writes the data. ``filled`` has it already."""
        mounts = container.mount_paths
        inherited = {path for path, volume in mounts.items() if volume in filled}
        self.files = set(inherited)
        self.other_files = set()
        for command in commands:
            self._run(command)

        written = self.files - inherited
        return {mounts[path] for path in mounts if any(_may_overlap(path, f) for f in written)}

    def _run(self, command: Command) -> None:
        step = step_of(command.argv)
        if step is None:
            self._run_other(command)
            return

        has_data = self._reads_data(command, step)
        doubt = step.doubt or self._other_database(step)
        if has_data and doubt:
            self.doubts.append(doubt)
        if command in self.piped and not has_data:
            self.doubts.append(f"{command.program} does not read the data that is piped to it")

        is_complete = has_data and not doubt
        if is_complete and step.is_upload:
            self.uploads.append((command.program, "".join(step.writes)))
        elif not step.is_upload:
            for target in step.writes:
                self._write(command, target, is_complete=is_complete)

    def _run_other(self, command: Command) -> None:
        """A command that is not known to pass data on. It may also delete a copy."""
        if command in self.piped:
            self.doubts.append(
                f"it pipes the data to {command.program or 'a block'}, which is not known to keep all of it"
            )
        if command.output and command.argv:
            self.other_files.add(command.output)
        if command.program == "rm":
            self.files -= set(command.argv)

        if _KEEPS_NEW_UPLOADS.isdisjoint(word.partition("=")[0] for word in command.argv):
            for program, target in list(self.uploads):
                if program == command.program and _names_upload(command, target):
                    self.uploads.remove((program, target))
                    self.doubts.append(f"a later command of {program} may delete the upload")

    def _reads_data(self, command: Command, step: Step) -> bool:
        if not step.reads:
            return self.is_dumped
        if STREAM in step.reads:
            # Without a pipe, the input is redirected from a file, whose name the parser does not keep.
            return command in self.piped if command.before == "|" else bool(self.files)
        return any(map(self._may_have_data, step.reads))

    def _may_have_data(self, path: str) -> bool:
        if path in self.files:
            return True
        if "://" in path or any(f"{path}.".startswith(f"{other}.") for other in self.other_files):
            return False
        return any(_may_overlap(path, file) for file in self.files)

    def _write(self, command: Command, target: str, *, is_complete: bool) -> None:
        writer = command.writer
        if target == STREAM and not writer.output:
            if is_complete and writer.operator == "|" and writer.next:
                self.piped.add(writer.next)
            return

        file = writer.output if target == STREAM else target
        if is_complete and not file.startswith("/dev/"):
            self.files.add(file)
            self.other_files.discard(file)
        else:
            self.other_files.add(file)

    def _other_database(self, step: Step) -> str:
        are_others = [_is_literal_name(name) and name != self.database for name in step.databases]
        if self.database and are_others and all(are_others):
            return "it dumps another database than the one in the server's environment variables"
        return ""


def _names_upload(command: Command, target: str) -> bool:
    """Whether a command names the target of an upload, or a directory that contains it."""
    prefixes = [word.rstrip("/*") for word in command.argv[1:]]
    return any(prefix and f"{target}/".startswith(f"{prefix}/") for prefix in prefixes)


def _may_overlap(first: str, second: str) -> bool:
    """Whether one path may be, or contain, the other. A relative path may be anywhere."""
    if not first.startswith("/") or not second.startswith("/"):
        return True

    if _NOT_LITERAL.search(first + second):
        one, other = (_NOT_LITERAL.split(path)[0] for path in (first, second))
        return one.startswith(other) or other.startswith(one)
    return PurePosixPath(first).is_relative_to(second) or PurePosixPath(second).is_relative_to(
        first
    )


def _declared_database(claim: Claim) -> str:
    """Returns the database that the server's image creates. Every server has `postgres`, so that does not count."""
    containers = claim.workload.default_containers if claim.workload else []
    for container in containers:
        for variable in container.get("env") or ():
            name: str = variable.get("value") or ""
            if (
                variable["name"] in _SERVER_DATABASE
                and _is_literal_name(name)
                and name != "postgres"
            ):
                return name
    return ""


def _is_literal_name(text: str) -> bool:
    return bool(re.fullmatch(r"[\w.-]+", text)) and not is_redacted(text)
