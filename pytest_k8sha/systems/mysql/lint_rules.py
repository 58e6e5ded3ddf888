"""What ``k8sha lint`` knows of the official images of MySQL and MariaDB, their dumps, and their replicas."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace

from pytest_k8sha.extension import Container, FieldPath, Finding, Image, LintRules, lint_rule
from pytest_k8sha.lint.containers import memory
from pytest_k8sha.lint.containers.servers import INIT_SCRIPTS, has_unseen_init_scripts
from pytest_k8sha.lint.containers.settings import setting
from pytest_k8sha.lint.declarations import ALL_IMAGES
from pytest_k8sha.lint.for_systems.mistakes import REPLICATION, VERSIONS
from pytest_k8sha.lint.for_systems.system_rules import Dump, Server, server_of

RENAMED = {
    "mysql": "mariadb",
    "mysqladmin": "mariadb-admin",
    "mysqldump": "mariadb-dump",
    "mysqld": "mariadbd",
}
"""The names that MariaDB's image has dropped since 11.0."""
PROGRAMS = (*RENAMED, *RENAMED.values())
OLD_XTRABACKUP = re.compile(r"google.samples/xtrabackup:1\.0|percona/percona-xtrabackup:2\.")


def _mysql_lacks(container: Container) -> dict[str, str]:
    """Returns the commands that the image lacks, with their replacements. Those on Oracle Linux have no hostname."""
    is_oracle = container.version >= (8, 0, 30) or (5, 7, 39) <= container.version < (8,)
    if is_oracle and not re.search("debian|bookworm", container.tag):
        return {"hostname": "$HOSTNAME"}
    return {}


def _data_directory(server: Container) -> str | None:
    """Returns the server's data directory, or None if the manifests do not show it for certain."""
    has_unseen_options = any(mount.path.startswith("/etc/my") for mount in server.unseen_mounts)
    if has_unseen_options or server.pod.text.count("datadir") > 1:
        return None

    option = setting(
        server, "datadir", files=[file for file in server.files if file.path.startswith("/etc/my")]
    )
    if option:
        return option.value
    if "datadir" in server.pod.text:
        return None
    return "/var/lib/mysql"


def _advice(argv: list[str]) -> Iterator[tuple[str, str, str]]:
    """Yields the code, message and remedy for each option that a dump command should have."""
    # Remove the options that turn something off, so that --skip-routines does not count as --routines.
    line = re.sub(r"(?i)--skip-\S+|--\S+=(0|off|false)\b", "", " ".join(argv).replace("_", "-"))
    if re.search(r"--defaults-|--no-data| -d\b", line):
        return
    if not re.search(r"--single-transaction|--lock-all-tables|--(master|source)-data| -x\b", line):
        message = "without --single-transaction, the dump blocks writes to each database or is not consistent"
        yield "no-single-transaction", message, "add --single-transaction"

    if not re.search(r"routines| -[A-Z]*R", line):
        yield (
            "no-routines",
            "by default, the dump omits stored routines and events",
            "add --routines --events",
        )


@lint_rule(REPLICATION, VERSIONS, images=["mysql", "mariadb"])
def _replicas(server: Container) -> Iterator[Finding]:
    """Yields the mistakes that keep a replica from being cloned, from logging in, or from resuming."""
    if not server_of(server):
        return

    pod = server.pod
    is_mysql_8 = server.repository == "mysql" and server.version >= (8,)
    for tool in pod.containers:
        if is_mysql_8 and OLD_XTRABACKUP.search(tool.image):
            message = f"{tool.image} has XtraBackup 2, which cannot copy {server.image}"
            remedy = "use the XtraBackup of the server's release series, or the clone plugin"
            yield VERSIONS.failed("old-xtrabackup", tool.location / "image", message, remedy)

    for text, at, runs_once in _statements(server):
        source = re.search(r"(MASTER|SOURCE)_HOST *=", text.upper())
        if not source:
            continue

        if is_mysql_8 and not _may_log_in(server):
            message = "without TLS or the source's public key, caching_sha2_password refuses the replica's login"
            remedy = f"add GET_{source[1]}_PUBLIC_KEY=1 to the statement"
            yield REPLICATION.failed("no-public-key", at, message, remedy)

        if runs_once:
            yield from _not_resumed(server)


def _statements(server: Container) -> list[tuple[str, FieldPath, bool]]:
    """Returns each text that may be SQL, its location, and whether it runs only at the first start."""
    statements = []
    for file in server.files:
        if file.path.startswith(INIT_SCRIPTS):
            for number, line in enumerate(file.code.split("\n")):
                statements.append((line, file.location.at_line(number), True))

    scripts = [script for container in server.pod.containers for script in container.scripts]
    for script in scripts:
        # A script that tests for a file is taken to use it as a marker of the first start.
        tests_file = any({"-f", "-e", "-s"} & {*command.condition} for command in script.commands)
        for command in script.commands:
            is_in_block = any(keyword != "{" for keyword, _ in command.blocks)
            is_conditional = command.before in {"&&", "||"} or is_in_block
            text = " ".join([*command.arguments, command.input])
            statements.append((text, script.at(command), tests_file and is_conditional))
    return statements


def _may_log_in(server: Container) -> bool:
    """Whether a replica has what caching_sha2_password needs, or may get it from files that were not read."""
    text = server.pod.text + server.pod.scope.job_text
    if re.search(r"(?i)PUBLIC.KEY|(MASTER|SOURCE)_SSL|native.password", text):
        return True
    return bool(has_unseen_init_scripts(server) or server.unseen_mounts)


def _not_resumed(server: Container) -> Iterator[Finding]:
    """Reports skip-replica-start in a pod that starts replication in only one place."""
    pod = server.pod
    if len(re.findall(r"(?i)START\s+(?:SLAVE|REPLICA)\b", pod.text)) != 1:
        return

    # Another container may copy its files into the server's configuration.
    files = [file for container in pod.containers for file in container.files]
    names = (
        "skip-slave-start",
        "skip-replica-start",
        "loose-skip-slave-start",
        "loose-skip-replica-start",
    )
    skip = setting(server, *names, files=files)
    if skip and skip.is_on:
        message = (
            f"{skip.name} stops replication at each restart, and {pod.name} starts it only once"
        )
        yield REPLICATION.failed("not-resumed", skip.at, message, f"remove {skip.name}")


@lint_rule(memory.MEMORY, images=ALL_IMAGES)
def _memory(container: Container) -> Iterator[Finding]:
    """Reports a buffer pool for which the memory limit has no room, in an image of any registry."""
    found = memory.server_setting(
        container,
        "mysql|mariadb(-galera)?|percona(-server)?",
        "innodb_buffer_pool_size",
        files=r"\.cnf$",
    )
    if found:
        yield from memory.above_limit(container, found, share=0.6)


_SERVER = Server(
    programs=("mysqld", "mariadbd"),
    data_directory=_data_directory,
    image_volume=lambda _: "/var/lib/mysql",
    entrypoint_variables="(MYSQL|MARIADB)_(ROOT_PASSWORD|DATABASE|USER|PASSWORD|ALLOW_EMPTY_(ROOT_)?PASSWORD)(_FILE)?",
    config_files={r"(my|mysqld|server|custom)\.cnf": "mount the file in /etc/mysql/conf.d"},
    config_paths=("/etc/mysql", "/etc/my.cnf", "/etc/my.cnf.d", "/usr/etc"),
    replication="server.id|wsrep|replica|(master|source)_host|ndb",
)
_IMAGE = Image(
    repositories=(), programs=PROGRAMS, variables=r"M\w+_(MAJOR|VERSION)", server=_SERVER
)
_IMAGES = (
    replace(_IMAGE, repositories=("mysql",), programs=(*RENAMED,), lacks=_mysql_lacks),
    replace(
        _IMAGE,
        repositories=("mariadb",),
        lacks=lambda c: RENAMED if c.version >= (11,) and "ubi" not in c.tag else {},
    ),
)
_DUMP = Dump(
    programs=("mysqldump", "mariadb-dump"),
    output=("-r", "--result-file"),
    host=("-h", "--host", "$MYSQL_HOST"),
    advice=_advice,
)
LINT_RULES = [LintRules.of(__name__, programs=PROGRAMS, images=_IMAGES, dumps=(_DUMP,))]
