"""Runs the pod that a dump is restored in: copies the dump into it, unpacks it, and runs the product's scripts."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.restore.databases import scratch_manifest
from pytest_k8sha.checks.restore.databases.dump_restore import INCOMPLETE, UNSUPPORTED, read_script
from pytest_k8sha.checks.restore.databases.dump_stores import (
    DUMPS,
    LIST,
    Dump,
    DumpBucket,
    StoredFile,
    parse_listing,
)
from pytest_k8sha.checks.restore.databases.scratch_manifest import FILES, SERVER
from pytest_k8sha.clusters import helper_pods
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive, K8shaError
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.kubernetes.pod_status import container_statuses
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.core.model import nonce
from pytest_k8sha.experiments.backups.helper_pod import HOME, temporary_object
from pytest_k8sha.experiments.databases.client_session import COMMAND_NOT_FOUND
from pytest_k8sha.experiments.databases.engine import Server
from pytest_k8sha.experiments.databases.pod_database import PodDatabase

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.databases.dump_restore import DumpScripts, StoredDumpRestore
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan

START_TIMEOUT = 300.0
MAX_OUTPUT = 4 << 20
"""The bytes of a script's output that are read. A failed restore can print a line for each row."""
LISTED_ERRORS = 3
KILLED = 137
"""The exit code of a shell for a process that got SIGKILL, as from the OOM killer."""
MORE_RESOURCES = (
    "raise `scratch_memory` or `scratch_storage` of the application in the restore plan"
)

_RUN = read_script(__file__, "run.sh", HOME=HOME, MAX_OUTPUT=MAX_OUTPUT, KILLED=KILLED)
"""Runs a script with its output in a file, so that a server that it starts does not keep the connection open. The empty
lines keep a load balancer from closing it. A server that was killed for its memory says nothing about the dump."""

_COPY = f"""
if [ -f "{DUMPS}/$1" ]; then cat "{DUMPS}/$1" > dump; exit; fi
mkdir dump || exit
for entry in "{DUMPS}/$1"/*; do [ "${{entry##*/}}" = lost+found ] || cp -R "$entry" dump/ || exit; done
"""
"""Copies the file or directory ``$1`` of the claim to ``dump``."""
_RECEIVE = f'cd {HOME} && mkdir -p "$(dirname "$1")" && head -c "$2" > "$1" && wc -c < "$1"'
"""Writes ``$2`` bytes of standard input to the file ``$1``, and prints the size of that file."""
_OWNERS = """
for folder in /proc/[0-9]*; do read -r name < $folder/comm && stat -c "%u %g $name" $folder; done 2> /dev/null; true
"""
"""Prints the user id, group id and name of each process."""
EMPTY, DAMAGED, NO_PROGRAM, NO_SPACE = 95, 96, 97, 98
"""The exit codes of `UNPACK`. For `DAMAGED` and `NO_PROGRAM` it prints the program."""

UNPACK = read_script(
    __file__, "unpack.sh", NO_SPACE=NO_SPACE, DAMAGED=DAMAGED, NO_PROGRAM=NO_PROGRAM, EMPTY=EMPTY
)
"""Replaces ``dump`` in the current directory with its content. The format is recognized by its first bytes, because
names mislead. tar accepts an archive that ends between two files, so its two final blocks of zeros are checked."""


class BadDump(Inconclusive):
    """The dump cannot be restored. The message continues a sentence about it, and ``code`` is the cause code."""

    def __init__(self, problem: str, code: str) -> None:
        super().__init__(problem)
        self.problem = problem
        self.code = code


@dataclass
class ScratchPod:
    """A running pod. Its methods raise `BadDump`, and another `K8shaError` if nothing is known about the dump."""

    server: Server
    scripts: DumpScripts
    plan: ApplicationPlan
    deadline: clock.Deadline

    def files(self) -> tuple[list[StoredFile], float]:
        """Returns the files of the claim, and the current time on the pod's clock."""
        done = _shell(self.server, FILES, LIST, timeout=120)
        if done.code:
            problem = f"the claim {self.plan.claim} cannot be read: {done.stderr.strip()[-300:]}"
            remedy = "if a program is missing, set `image` of the application in the restore plan"
            raise Inconclusive(problem, remedy=remedy)

        return parse_listing(done.stdout)

    def copy(self, dump: Dump) -> None:
        """Copies a dump from the claim to where the scratch server can read it."""
        done = self._run(FILES, "copy", _COPY, dump.path)
        if done.code:
            raise Inconclusive(
                f"{dump} cannot be copied from the claim: {done.stdout.strip()[-300:]}"
            )

    def download(self, dump: Dump, bucket: DumpBucket) -> None:
        """Streams a dump from a bucket through this machine, so that the pod needs no credentials and no network."""
        server = self.server
        for file in dump.files:
            path = f"dump/{file.path.removeprefix(dump.path).lstrip('/')}".rstrip("/")
            if ".." in path.split("/"):
                raise Inconclusive(f"the key {file.path} is not a valid path")

            arguments = (path, str(file.size))
            chunks = bucket.read(file)
            done = _shell(
                server, FILES, _RECEIVE, *arguments, stdin=chunks, timeout=self._time_left()
            )
            if done.code or done.stdout.strip() != str(file.size):
                raise Inconclusive(
                    f"{file.path} did not reach {server} completely: {done.stderr.strip()[-300:]}"
                )

    def inspect(self) -> dict[str, str]:
        """Unpacks the dump and verifies that it is complete. Returns what `DumpScripts.inspect` printed, by key."""
        raise_for_unpacking(self._run(FILES, "unpack", UNPACK))
        done = self._run(SERVER, "inspect", self.scripts.inspect)
        if done.code == INCOMPLETE:
            raise BadDump(
                "is truncated or damaged: its end marker or checksum is missing or wrong",
                "dump-truncated",
            )

        if done.code == UNSUPPORTED:
            raise Inconclusive(
                "it is not a dump in a supported format; encrypted dumps are not supported",
                remedy="select the dumps with `file` or `prefix` of the application in the restore plan; for a tar "
                "archive, set `image` to one that has tar",
            )

        if done.code:
            raise Inconclusive(
                f"it could not be inspected in {self.server} (exit code {done.code})"
            )

        facts = dict(re.findall(r"^(taken|database)=(.+)$", done.stdout, re.MULTILINE))
        if "database" in facts:
            self.plan = self.plan.model_copy(
                update={"database": facts["database"], "all_databases": False}
            )
        return facts

    def start(self) -> None:
        """Starts the empty server. Its output cannot quote the dump yet."""
        done = self._run(SERVER, "start", self.scripts.start)
        if done.code:
            raise Inconclusive(
                f"no server could be started for the dump: {done.stdout.strip()[-500:]}"
            )

    def load(self) -> tuple[str, int]:
        """Loads the dump into the server. Returns its errors, and the number of harmless ones."""
        return load_errors(self._run(SERVER, "load", self.scripts.load), self.scripts)

    def _time_left(self) -> float:
        return max(self.deadline.left, 1.0)

    def _run(self, container: str, step: str, script: str, *arguments: str) -> ExecResult:
        """Runs the script of one step. Raises `Inconclusive` if it is killed, or if the image lacks a program."""
        server = self.server
        arguments = (script, self.plan.only_database, step, *arguments)
        done = _shell(server, container, _RUN, *arguments, timeout=self._time_left())
        if done.code == KILLED:
            raise Inconclusive(f"the step `{step}` was killed in {server}", remedy=MORE_RESOURCES)
        if done.code == COMMAND_NOT_FOUND:
            # Such as "sh: 1: psql: not found", or "sh: line 3: psql: command not found".
            missing = re.findall(
                r"^sh: (?:\w+:? )*?([\w.-]+): (?:command )?not found$", done.stdout, re.MULTILINE
            )
            raise Inconclusive(
                f"the image lacks a program for the step `{step}`: {', '.join(missing) or 'unknown'}"
            )
        return done


def _shell(
    server: Server, container: str, script: str, *arguments: str, **options: Any
) -> ExecResult:
    """Runs a script in a container of the server's pod. ``options`` are those of `execute`."""
    command = ["sh", "-c", script, "sh", *arguments]
    client = server.cluster.client
    return execute(client, server.pod, server.namespace, command, container=container, **options)


def raise_for_unpacking(done: ExecResult) -> None:
    """Raises `BadDump` or `Inconclusive` unless `UNPACK` succeeded."""
    name = done.stdout.strip().rpartition("\n")[2]
    if done.code == EMPTY:
        raise BadDump("is empty once it is unpacked", "dump-empty")
    if done.code == DAMAGED:
        raise BadDump(
            f"is truncated or damaged: {name} cannot unpack it to its end", "dump-truncated"
        )

    if done.code == NO_PROGRAM:
        remedy = "set `image` of the application in the restore plan to one that has it"
        raise Inconclusive(f"the image has no {name} to unpack it with", remedy=remedy)

    if done.code:
        problem = "the disk is full" if done.code == NO_SPACE else f"exit code {done.code}"
        raise Inconclusive(f"it could not be unpacked: {problem}")


def load_errors(done: ExecResult, scripts: DumpScripts) -> tuple[str, int]:
    """Returns the errors of a restore without the data that they quote, and the number of harmless errors.

    Raises `Inconclusive` if the scratch server ran out of disk space, or lacks an extension of the source.
    """
    _require_capable_server(done.stdout, scripts)

    harmless = 0
    harmful = []
    for line in done.stdout.splitlines():
        match = re.search(scripts.error, line)
        if not match:
            continue
        if scripts.harmless and re.search(scripts.harmless, line):
            harmless += 1
        else:
            # The groups of the pattern leave out the quoted data.
            description = " ".join(group for group in match.groups() if group)
            harmful.append(description[:120] or "an error")

    errors = harmful[:LISTED_ERRORS]
    if len(harmful) > LISTED_ERRORS:
        errors.append(f"{len(harmful) - LISTED_ERRORS} more")
    if done.code:
        errors.append(f"exit code {done.code}")

    if not errors and len(done.stdout.encode()) >= MAX_OUTPUT:
        raise Inconclusive(
            f"the restore printed more than {MAX_OUTPUT >> 20} MiB, so its errors could not all be read"
        )
    return "; ".join(errors), harmless


def _require_capable_server(output: str, scripts: DumpScripts) -> None:
    """Raises `Inconclusive` for the errors that the scratch server causes, because they say nothing about the dump."""
    if "No space left on device" in output:
        raise Inconclusive("the node of the scratch server ran out of disk space")
    if not scripts.missing_extension:
        return

    missing = set(re.findall(scripts.missing_extension, output))
    if missing:
        raise Inconclusive(
            f"the scratch server cannot load the extension {', '.join(sorted(missing))}, which the source has",
            remedy="put the extension and its libraries into the database's image, or restore this dump by hand",
        )


@contextmanager
def running(
    cluster: ConnectedCluster,
    database: StoredDumpRestore,
    source: Object,
    plan: ApplicationPlan,
    claim: str,
    timeout: float,
) -> Iterator[ScratchPod]:
    """Runs the pod during the block, with the image of the member ``source``, and with ``claim`` unless it is empty.
    ``timeout`` limits the whole restore."""
    name = nonce("k8sha-scratch")
    namespace = plan.namespace
    deadline = clock.Deadline(timeout)
    member = Server(cluster, namespace, name_of(source), database.container(name_of(source)))
    scripts = database.dump_scripts(member.pod)
    programs = scripts.programs or (
        database.engine.programs if isinstance(database, PodDatabase) else ()
    )
    user = _server_user(member, programs)
    job = (
        pod_spec_of(cluster.resource("batch/v1", "CronJob").get(plan.cronjob, namespace))
        if claim
        else None
    )
    node = _attached_node(cluster, namespace, claim) if claim else ""
    spec = source["spec"]
    container = member.container
    manifest = scratch_manifest.pod(
        name, plan, spec, container, user=user, job=job, claim=claim, node=node
    )
    policies = cluster.resource("networking.k8s.io/v1", "NetworkPolicy")
    with (
        temporary_object(policies, scratch_manifest.network_policy(name), namespace),
        helper_pods.created(cluster, [manifest], namespace) as pods,
    ):
        helper_pods.wait_for(
            cluster, pods, what=f"pod {namespace}/{name} is ready", timeout=START_TIMEOUT
        )
        try:
            yield ScratchPod(Server(cluster, namespace, name, SERVER), scripts, plan, deadline)
        except K8shaError as error:
            raise_if_lost(helper_pods.surviving(cluster, pods[0]), error)
            raise


def raise_if_lost(pod: Object | None, cause: Exception | None = None) -> None:
    """Raises `Inconclusive` if the scratch pod was deleted, evicted or killed, which also looks like a bad dump."""
    if pod is None:
        raise Inconclusive("the scratch pod was deleted during the restore") from cause

    statuses = container_statuses(pod)
    reasons = [
        value_at(pod, "status.message"),
        *(value_at(status, "state.terminated.reason") for status in statuses),
    ]
    reason = next(filter(None, reasons), "")
    if reason:
        raise Inconclusive(
            f"the scratch pod was stopped: {reason}", remedy=MORE_RESOURCES
        ) from cause


def _server_user(member: Server, programs: Collection[str]) -> tuple[int, int] | None:
    """Returns the user and group of the server process, or None if it cannot be seen."""
    done = _shell(member, member.container, _OWNERS, timeout=60)
    processes = re.findall(r"^(\d+) (\d+) (.+)$", done.stdout, re.MULTILINE)
    return max(
        ((int(user), int(group)) for user, group, name in processes if name in programs),
        default=None,
    )


def _attached_node(cluster: ConnectedCluster, namespace: str, claim: str) -> str:
    """Returns the node that a ReadWriteOnce claim is in use on, or an empty string if any node may mount it."""
    obj = cluster.resource("v1", "PersistentVolumeClaim").get(claim, namespace)
    modes = obj["spec"].get("accessModes") or []
    if {"ReadWriteMany", "ReadOnlyMany"} & set(modes):
        return ""

    for pod in cluster.resource("v1", "Pod").list(namespace):
        if value_at(pod, "status.phase") == "Running" and claim in claim_names(pod["spec"]):
            return str(pod["spec"]["nodeName"])
    return ""
