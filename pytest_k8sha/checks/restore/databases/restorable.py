"""The base class of a database product whose dumps can be restored."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from typing import TYPE_CHECKING

from pytest_k8sha.checks.restore.databases import dump_stores, scratch_pod
from pytest_k8sha.checks.restore.databases.dump_stores import DUMPS
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.experiments.databases.engine import Server
from pytest_k8sha.experiments.databases.pod_database import PodDatabase

if TYPE_CHECKING:
    from pytest_k8sha.checks.restore.databases.dump_restore import (
        DumpScripts,
        ScratchServer,
        StoredDumpRestore,
        Table,
    )
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan


class RestorableDatabase(PodDatabase, ABC):
    """Implements `DumpRestore` and `StoredDumpRestore` with the two abstract methods. Name the subclass as
    `Engine.database_class`.

    The core finds the newest dump, copies it into a helper pod, unpacks it, runs the scripts, measures the time and
    compares the tables.

    For example::

        class ExampleDatabase(RestorableDatabase):
            def dump_scripts(self, member):
                return SCRIPTS

            def table_digests(self, server, plan, like, *, scratch):
                return read_digests(server, plan.only_database)
    """

    @abstractmethod
    def dump_scripts(self, member: str) -> DumpScripts:
        """See `StoredDumpRestore.dump_scripts`."""

    @abstractmethod
    def table_digests(
        self,
        server: Server,
        plan: ApplicationPlan,
        like: Mapping[str, Table] | None,
        *,
        scratch: bool,
    ) -> dict[str, Table]:
        """See `StoredDumpRestore.table_digests`."""

    def is_dump_source(self) -> bool:
        return True

    def digests(
        self, member: str, plan: ApplicationPlan, like: Mapping[str, Table] | None = None
    ) -> dict[str, Table]:
        server = Server(self.cluster, self.namespace, member, self.container(member), self.login)
        return self.table_digests(server, plan, like, scratch=False)

    def scratch_server(
        self, pod: Object, claim: str, plan: ApplicationPlan
    ) -> AbstractContextManager[ScratchServer]:
        return self._claim_server(pod, claim, plan)

    @contextmanager
    def _claim_server(
        self, pod: Object, claim: str, plan: ApplicationPlan
    ) -> Iterator[ScratchServer]:
        with scratch_pod.running(self.cluster, self, pod, plan, claim, plan.takes) as scratch:
            yield ClaimServer(self, scratch)


class ClaimServer:
    """Implements `ScratchServer` for the claim of a job that was just run. A damaged dump is loaded as far as possible,
    so that the report can name the tables that it lacks."""

    def __init__(self, database: StoredDumpRestore, pod: scratch_pod.ScratchPod) -> None:
        self._database = database
        self._pod = pod
        files, _ = pod.files()
        self._dumps = dump_stores.dumps(files, pod.plan, pod.scripts.directory)
        self.damage = ""
        """Why the dump is not complete, whatever its tables hold."""

    def dump(self) -> tuple[str, int]:
        dump = dump_stores.newest(self._dumps)
        return (f"{DUMPS}/{dump.path}", dump.size) if dump else ("", 0)

    def restore(self, path: str) -> str:
        self._pod.copy(next(dump for dump in self._dumps if f"{DUMPS}/{dump.path}" == path))
        try:
            self._pod.inspect()
        except scratch_pod.BadDump as error:
            self.damage = f"{path} {error.problem}"

        self._pod.start()
        errors, _ = self._pod.load()
        if errors and not self.damage:
            self.damage = f"{path} does not restore without errors: {errors}"
        return self.damage

    def digests(self, like: Mapping[str, Table]) -> dict[str, Table]:
        try:
            return self._database.table_digests(
                self._pod.server, self._pod.plan, like, scratch=True
            )
        except K8shaError:
            if self.damage:  # some servers do not start with a damaged dump
                return {}
            raise
