"""Connects backups to the running test: their lifetime, their report, and the rule that each must be restored."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.methods.backup_verbs import NamespaceBackup
from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import blocks
from pytest_k8sha.core.errors import ImpactRefused, Inconclusive, K8shaError, UsageError
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.verdicts.judge import add_table_rows
from pytest_k8sha.plugin.item_state import judge_of

if TYPE_CHECKING:
    import pytest

    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.namespaces.method import SavedNamespace
    from pytest_k8sha.plugin.session import Session

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

RESTORES = "restores"
WARNINGS = "what the restores do not cover"


@dataclass
class _OpenBackup:
    saved: SavedNamespace
    is_of_default_namespace: bool
    outlives_test: bool
    is_restored: bool = False
    has_failed_restore: bool = False

    def require_restored(self) -> None:
        if not self.is_restored:
            raise UsageError(
                f"the backup of namespace {self.saved.content.namespace} was never restored, so it was not tested",
                remedy="pass it to cluster.restore(…)",
            )


@dataclass
class OpenBackups:
    """The backups that can be restored, on all clusters. ``item`` returns the running test, and ``request`` the request
    of that test or of the wider-scoped fixture that is being set up."""

    session: Session
    item: Callable[[], Any]
    request: Callable[[], pytest.FixtureRequest]
    by_name: dict[str, _OpenBackup] = field(default_factory=dict)

    def attach(self, cluster: Cluster) -> None:
        cluster._backups_of_tests = ClusterBackups(cluster, self)  # noqa: SLF001 - not part of the API

    def add(self, saved: SavedNamespace, *, is_of_default_namespace: bool) -> _OpenBackup:
        """Keeps a backup until its test or fixture ends."""
        request = self.request()
        backup = _OpenBackup(saved, is_of_default_namespace, request.scope != "function")
        self.by_name[saved.name] = backup
        earlier_failures = request.session.testsfailed

        def close() -> None:
            del self.by_name[saved.name]
            # A test that has failed may not have reached its restore.
            if backup.outlives_test and request.session.testsfailed == earlier_failures:
                backup.require_restored()

        request.addfinalizer(close)
        return backup

    def find(self, backup: object) -> _OpenBackup:
        if not isinstance(backup, NamespaceBackup):
            problem = "restore takes the result of cluster.backup(), and got another type"
            raise UsageError(problem, value=type(backup).__name__)

        if backup.name not in self.by_name:
            raise UsageError(
                f"the backup {backup.name} was deleted with the test that created it",
                remedy="create it in this test, or in a fixture with a wider scope",
            )
        return self.by_name[backup.name]

    def require_restored(self) -> None:
        """Raises `UsageError` if the running test has not restored one of its backups."""
        for backup in self.by_name.values():
            if not backup.outlives_test:
                backup.require_restored()


@dataclass
class ClusterBackups:
    """Implements the methods of `BackupVerbs` for one cluster."""

    cluster: Cluster
    backups: OpenBackups

    def backup(self, namespace: str, method: str, timeout: float) -> NamespaceBackup:
        from pytest_k8sha.experiments.backups.namespaces.backup import back_up

        cluster = self.cluster
        namespace = namespace or cluster.namespace
        is_default = cluster.guard.owns(namespace) and namespace == cluster.namespace
        cluster.await_applied()

        cleanup = self._cleanup(f"the backup of namespace {namespace}")
        saved = back_up(cluster, namespace, method, cleanup, clock.Deadline(timeout))
        opened = self.backups.add(saved, is_of_default_namespace=is_default)

        # This runs before the callbacks that delete the backup.
        session = self.backups.request().session
        cleanup.callback(self._keep_if_needed, opened, session, session.testsfailed)

        claims = saved.claims_with_data
        return NamespaceBackup(saved.name, namespace, saved.method, claims, saved.not_saved)

    def _keep_if_needed(
        self, opened: _OpenBackup, session: pytest.Session, earlier_failures: int
    ) -> None:
        saved = opened.saved
        if opened.has_failed_restore:
            reason = "its restore failed"
        elif saved.content.is_own:
            return
        elif not opened.is_restored or session.testsfailed > earlier_failures:
            reason = "no test has shown that it restores"
        elif not self._has_original(saved):
            reason = "the original may be gone"
        else:
            return

        what = f"the backup {saved.name} of namespace {saved.content.namespace}"
        whereabouts = saved.keep()
        line = f"{self.cluster.name}: {what} is kept, because {reason}: {whereabouts}"
        self.backups.session.progress.warn(line)

    def _has_original(self, saved: SavedNamespace) -> bool:
        """Whether the namespace of a backup still has the objects that were saved."""
        from pytest_k8sha.experiments.backups.namespaces.content import list_objects

        content = saved.content
        try:
            live = list_objects(self.cluster, content.namespace)
        except K8shaError:
            return False

        remaining = {key for key, obj in live.items() if not is_being_deleted(obj)}
        return content.restorable.keys() <= remaining

    def restore(
        self,
        backup: NamespaceBackup,
        namespace: str,
        timeout: float,
        *,
        isolated: bool,
        allow_kinds: Sequence[str],
    ) -> str:
        from pytest_k8sha.experiments.backups.namespaces.restore import restore

        cluster = self.cluster
        opened = self.backups.find(backup)
        opened.is_restored = True
        saved = opened.saved
        if not namespace:
            namespace = cluster.namespace if opened.is_of_default_namespace else backup.namespace

        # Before the restore, so that a failure also shows what was tested.
        claims = ", ".join(backup.claims) or "none"
        source = saved.content.cluster
        self._say(f"restoring from {source} with {saved.title}; claims with data: {claims}")
        self._warn({name: f"not saved: {reason}" for name, reason in saved.not_saved.items()})
        empty = "it is empty, so the application may keep its data elsewhere"
        self._warn({f"claim {name}": empty for name in sorted(saved.empty_claims)})
        self._warn(saved.warnings)
        row: dict[str, Any] = {
            "from": f"{source}/{backup.namespace}",
            "to": f"{cluster.name}/{namespace}",
            "method": saved.title,
            "claims with data": claims,
            "result": "not restored",
        }
        self._add_row(RESTORES, row)

        deadline = clock.Deadline(timeout)
        cleanup = self._cleanup(f"the restore of namespace {namespace}")
        try:
            restore(
                saved,
                cluster,
                namespace,
                cleanup,
                deadline,
                isolated=isolated,
                allow_kinds=allow_kinds,
                report=self._warn,
            )
        except BaseException as error:
            # A call that is refused has restored nothing, and says nothing about the backup.
            is_refused = isinstance(error, (UsageError, ImpactRefused))
            opened.has_failed_restore |= not is_refused
            if isinstance(error, K8shaError):
                # The frames of a wait would push the cause far down.
                raise error.with_traceback(None) from None
            raise

        row["result"] = f"ready after {deadline.spent:.1f} s"

        # A failed assertion of the test says more, so this comes at its end.
        blocks.check_at_end(partial(_require_data, saved))

        # The restore of a wider-scoped fixture may be meant for a later test.
        has_volumes = saved.content.bound_claims or backup.not_saved
        if has_volumes and self.backups.request().scope == "function":
            # Without claims, the restored data is in the objects.
            in_objects = frozenset(() if saved.content.bound_claims else ("configmaps", "secrets"))
            cluster.guard.unread[namespace] = in_objects
            blocks.check_at_end(partial(self._require_read, namespace))
        return namespace

    def _require_read(self, namespace: str) -> None:
        """An application can become ready without its data, so only the test can tell whether they are back."""
        if namespace in self.cluster.guard.unread:
            raise Inconclusive(
                f"the test never checked the restored data in namespace {namespace} on cluster {self.cluster.name}",
                remedy="assert the result of request, execute or checksum, on that cluster and in that namespace; "
                "the path of a health probe does not count",
            )

    def fill(self, pod: Object, path: str, container: str, size: str | int) -> str:
        from pytest_k8sha.experiments.backups.volumes.pod_directory import PodDirectory

        directory = PodDirectory(self.cluster, pod, path, container)
        directory.fill(size)
        return directory.checksum()

    def checksum(self, pod: Object, path: str, container: str) -> str:
        from pytest_k8sha.experiments.backups.volumes.pod_directory import PodDirectory

        return PodDirectory(self.cluster, pod, path, container).checksum()

    def _cleanup(self, what: str) -> ExitStack:
        """Returns a stack that is closed when the test or the fixture ends."""
        stack = ExitStack()
        self.backups.request().addfinalizer(partial(self._close, stack, what))
        return stack

    def _close(self, stack: ExitStack, what: str) -> None:
        try:
            stack.close()
        except K8shaError as error:
            self.backups.session.leave(what, self.cluster.name, error)

    def _warn(self, reasons: Mapping[str, str]) -> None:
        for subject, reason in reasons.items():
            self._say(f"{subject}: {reason}")
            self._add_row(WARNINGS, {"subject": subject, "reason": reason})

    def _say(self, text: str) -> None:
        line = f"{self.cluster.name}: {text}"
        self.backups.session.progress.say(line)
        # A failure shows it too, since a volume that was not saved may be the cause.
        self.backups.item().add_report_section("call", "k8sha restore", line)

    def _add_row(self, table: str, row: dict[str, Any]) -> None:
        add_table_rows(judge_of(self.backups.item()), table, [row])


def _require_data(saved: SavedNamespace) -> None:
    """An application that writes beside its claims comes back as if it were new."""
    if saved.empty_claims and not saved.claims_with_data:
        raise Inconclusive(
            f"every claim in the backup of namespace {saved.content.namespace} was empty "
            f"({', '.join(sorted(saved.empty_claims))}), so the restore of their data was not tested",
            remedy="write data before the backup, and check that the application stores it below the claim's mountPath",
        )
