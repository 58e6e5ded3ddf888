"""What ``k8sha lint`` knows of PostgreSQL's official image and programs, and its rules for streaming replicas."""

from __future__ import annotations

import re
from collections.abc import Iterator
from posixpath import join, normpath, relpath
from typing import TYPE_CHECKING

from pytest_k8sha.extension import Container, Finding, Image, LintRules, lint_rule
from pytest_k8sha.lint.containers import memory
from pytest_k8sha.lint.containers.pods import NEWEST
from pytest_k8sha.lint.containers.servers import INIT_SCRIPTS, has_unseen_init_scripts
from pytest_k8sha.lint.containers.settings import setting
from pytest_k8sha.lint.declarations import ALL_IMAGES
from pytest_k8sha.lint.for_systems.mistakes import DATA_DIRECTORY, REPLICATION
from pytest_k8sha.lint.for_systems.system_rules import Dump, Server, base_lacks, server_of

if TYPE_CHECKING:
    from pytest_k8sha.models.scripts.shell import Command

PROGRAMS = ("psql", "pg_dump", "pg_dumpall", "pg_restore", "pg_basebackup", "pg_isready")
HOME = "/var/lib/postgresql"


def _data_directory(server: Container) -> str | None:
    """Returns the server's data directory, or None if the manifests do not show it for certain."""
    if server.unseen_mounts and (setting(server, "config_file") or setting(server, "D")):
        return None  # a configuration file there may set data_directory

    option = setting(server, "data_directory") or setting(server, "D")
    if option:
        return option.value
    if re.search(r"data.directory| -D", server.text):
        return None

    major = server.version[0] if server.version else NEWEST
    if major == NEWEST:
        return server.value("PGDATA")

    # The official image moved its default in version 18.
    return server.value("PGDATA", f"{HOME}/{major}/docker" if major >= 18 else f"{HOME}/data")


def _on_volume(container: Container, path: str | None) -> tuple[str, str] | None:
    """Returns the volume of a directory and its path within it, since containers may mount it at different paths."""
    mount = container.mount_of(path) if path and "$" not in path else None
    if mount and path:
        return (mount.name, normpath(join(mount.sub_path, relpath(path, mount.path))))
    return None


@lint_rule(DATA_DIRECTORY, REPLICATION, images=["postgres"])
def _replicas(server: Container) -> Iterator[Finding]:
    """Checks each pg_basebackup with which an init container copies the primary."""
    if not server_of(server):
        return

    for init in server.pod.containers:
        if init.is_init and init.argv:
            for command in init.scripts[0].runs("pg_basebackup"):
                yield from _clone(server, init, command)


def _clone(server: Container, init: Container, command: Command) -> Iterator[Finding]:
    """Reports a pg_basebackup whose copy the server does not use, or that cannot log in to the primary."""
    script = init.scripts[0]
    pod = server.pod
    directory = _data_directory(server)
    at = script.at(command)
    target = script.resolve(command.option("-D", "--pgdata"))
    copy = _on_volume(init, target)
    data = _on_volume(server, directory)
    if copy and data and copy != data and not script.runs("mv", "cp", "rsync", "tar", "ln"):
        message = f"pg_basebackup writes to {target}, but the server uses {directory} and starts as a new primary"
        yield DATA_DIRECTORY.failed(
            "clone-not-used", at, message, "use the server's PGDATA throughout the script"
        )

    user = script.resolve(command.option("-U", "--username"))
    # Collect the variables that hold this user's password, in primary_conninfo and in PGPASSWORD.
    names = {*re.findall(rf"user={re.escape(user)} password=\$\{{?(\w+)", script.text)}
    names |= {*re.findall(r"^\$\{?(\w+)", command.assignments.get("PGPASSWORD", ""))}
    # A variable with a literal value has been replaced.
    password = command.assignments.get("PGPASSWORD")
    if password:
        names |= {name for name in command.variables if script.constants.get(name) == password}
    # Variables that differ only in their name hold the same password.
    if len({str({**init.env[name], "name": ""}) for name in names & {*init.env}}) > 1:
        message = f"user {user} logs in with two passwords: {' and '.join(sorted(names))}"
        yield REPLICATION.failed(
            "two-passwords", at, message, "use one for both PGPASSWORD and primary_conninfo"
        )

    # The primary's users and pg_hba.conf are known only if it is pod 0 of this StatefulSet.
    host = script.resolve(command.option("-h", "--host"))
    if not host.startswith(f"{pod.name}-0.") or has_unseen_init_scripts(server):
        return

    text = f"{pod.text}\n{pod.scope.job_text}"
    is_other_user = re.fullmatch(r"[\w-]+", user) and server.value(
        "POSTGRES_USER", "postgres"
    ) not in {user, None}
    if is_other_user and not re.search(r"(?i)create\s*(user|role)", text):
        remedy = (
            f"create it with REPLICATION, LOGIN and a password, from a script in {INIT_SCRIPTS}"
        )
        yield REPLICATION.failed(
            f"user-not-created:{user}", at, f"nothing creates the user {user}", remedy
        )

    if not re.search(r"pg_hba|hba.file|HOST_AUTH_METHOD=.*\n\s*host", text):
        message = (
            "the image's pg_hba.conf allows no replication from other hosts, and nothing changes it"
        )
        remedy = "mount a pg_hba.conf with a line for the database replication, and pass -c hba_file=PATH"
        yield REPLICATION.failed("replication-not-allowed", at, message, remedy)


@lint_rule(memory.MEMORY, images=ALL_IMAGES)
def _memory(container: Container) -> Iterator[Finding]:
    """Reports shared buffers for which the memory limit has no room, in an image of any registry."""
    found = memory.server_setting(
        container,
        "postgres(ql)?|postgis|timescaledb",
        "shared_buffers",
        files=r"/postgresql\.conf$|/conf\.d/",
        unit=8192,
    )
    if found:
        yield from memory.above_limit(container, found, share=0.25)


_SERVER = Server(
    programs=("postgres",),
    data_directory=_data_directory,
    image_volume=lambda container: f"{HOME}/data" if () < container.version < (18,) else HOME,
    entrypoint_variables="POSTGRES_(PASSWORD|USER|DB|INITDB_ARGS|HOST_AUTH_METHOD)(_FILE)?",
    config_files={
        r"postgresql\.conf": "add -c config_file={path} to args, and set listen_addresses = '*' in the file",
        r"pg_hba\.conf": "add -c hba_file={path} to args",
    },
    config_paths=("/usr/share/postgresql", "/usr/local/share/postgresql", HOME),
    replication="basebackup|primary_conninfo|standby|subscription|citus",
)
_IMAGE = Image(
    repositories=("postgres",),
    programs=PROGRAMS,
    lacks=lambda container: base_lacks(container, alpine_has_bash=True),
    variables="PGDATA|PG_MAJOR|PG_VERSION",
    server=_SERVER,
)
_DUMP = Dump(
    programs=("pg_dump", "pg_dumpall"), output=("-f", "--file"), host=("-h", "--host", "$PGHOST")
)
LINT_RULES = [LintRules.of(__name__, programs=PROGRAMS, images=(_IMAGE,), dumps=(_DUMP,))]
