"""The backups of tests: their lifetime, their report, and the rule that each must be restored."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from pytest_k8sha.api.running_test import OpenBackup
from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import blocks
from pytest_k8sha.core.errors import ImpactRefused, Inconclusive, K8shaError, UsageError
from pytest_k8sha.core.kubernetes.objects import is_being_deleted
from pytest_k8sha.core.verdicts.judge import add_table_rows
from pytest_k8sha.experiments.backups.manifests.backup import list_objects
from pytest_k8sha.experiments.backups.namespaces.backup import back_up
from pytest_k8sha.experiments.backups.namespaces.restore import restore
from pytest_k8sha.experiments.backups.restore.destination import Destination

if TYPE_CHECKING:
    from pytest_k8sha.api.running_test import RunningTest
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.backups.namespaces.method import SavedNamespace

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks

RESTORES = "restores"
WARNINGS = "what the restores do not cover"


@dataclass(frozen=True)
class NamespaceBackup:
    """The result of `Cluster.backup`::

        backup = cluster.backup()
        assert not backup.not_saved
        fleet["west"].restore(backup)

    It can be restored until the test or the fixture that created it ends.
    """

    name: str
    namespace: str
    method: str
    """``velero`` or ``copy``."""
    claims: tuple[str, ...]
    """The PersistentVolumeClaims whose data it holds. A claim without a file is not among them."""
    not_saved: Mapping[str, str]
    """The volumes whose data it does not hold, each with the reason."""


@dataclass
class ClusterBackups:
    """Backs up and restores the namespaces of one cluster for a test."""

    test: RunningTest
    cluster: ConnectedCluster

    def backup(self, namespace: str, method: str, timeout: float) -> NamespaceBackup:
        cluster = self.cluster
        namespace = namespace or cluster.namespace
        is_current = cluster.guard.owns(namespace) and namespace == cluster.namespace
        is_default = is_current and not cluster.bound_namespace
        cluster.await_applied()

        cleanup = self._cleanup(f"the backup of namespace {namespace}")
        saved = back_up(cluster, namespace, method, cleanup, clock.Deadline(timeout))
        opened = self._open(saved, is_of_default_namespace=is_default)

        # This runs before the callbacks that delete the backup.
        cleanup.callback(self._keep_if_needed, opened, self.test.failed_tests)

        claims = saved.claims_with_data
        return NamespaceBackup(saved.name, namespace, saved.method, claims, saved.not_saved)

    def _open(self, saved: SavedNamespace, *, is_of_default_namespace: bool) -> OpenBackup:
        """Keeps a backup until its test or fixture ends."""
        test = self.test
        backup = OpenBackup(saved, is_of_default_namespace, test.scope.scope != "function")
        test.backups[saved.name] = backup
        earlier_failures = test.failed_tests

        def close() -> None:
            del test.backups[saved.name]
            # A test that has failed may not have reached its restore.
            if backup.outlives_test and test.failed_tests == earlier_failures:
                backup.require_restored()

        test.scope.addfinalizer(close)
        return backup

    def _find(self, backup: object) -> OpenBackup:
        if not isinstance(backup, NamespaceBackup):
            problem = "restore takes the result of cluster.backup(), and got another type"
            raise UsageError(problem, value=type(backup).__name__)

        if backup.name not in self.test.backups:
            raise UsageError(
                f"the backup {backup.name} was deleted with the test that created it",
                remedy="create it in this test, or in a fixture with a wider scope",
            )
        return self.test.backups[backup.name]

    def _keep_if_needed(self, opened: OpenBackup, earlier_failures: int) -> None:
        saved = opened.saved
        if opened.has_failed_restore:
            reason = "its restore failed"
        elif saved.content.is_own:
            return
        elif not opened.is_restored or self.test.failed_tests > earlier_failures:
            reason = "no test has shown that it restores"
        elif not self._has_original(saved):
            reason = "the original may be gone"
        else:
            return

        what = f"the backup {saved.name} of namespace {saved.content.namespace}"
        whereabouts = saved.keep()
        line = f"{self.cluster.name}: {what} is kept, because {reason}: {whereabouts}"
        self.test.warn(line)

    def _has_original(self, saved: SavedNamespace) -> bool:
        """Whether the namespace of a backup still has the objects that were saved."""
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
        cluster = self.cluster
        opened = self._find(backup)
        opened.is_restored = True
        saved = opened.saved
        namespace = namespace or cluster.bound_namespace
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
        destination = Destination(cluster, {backup.namespace: namespace}, cleanup, simulate=False)
        try:
            restore(
                saved,
                destination,
                timeout,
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
        if has_volumes and self.test.scope.scope == "function":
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

    def _cleanup(self, what: str) -> ExitStack:
        """Returns a stack that is closed when the test or the fixture ends."""
        stack = ExitStack()
        self.test.scope.addfinalizer(partial(self._close, stack, what))
        return stack

    def _close(self, stack: ExitStack, what: str) -> None:
        try:
            stack.close()
        except K8shaError as error:
            self.test.leave(what, self.cluster.name, error)

    def _warn(self, reasons: Mapping[str, str]) -> None:
        for subject, reason in reasons.items():
            self._say(f"{subject}: {reason}")
            self._add_row(WARNINGS, {"subject": subject, "reason": reason})

    def _say(self, text: str) -> None:
        line = f"{self.cluster.name}: {text}"
        self.test.say(line)
        self.test.restore_log.append(line)  # a volume that was not saved may cause a failure

    def _add_row(self, table: str, row: dict[str, Any]) -> None:
        add_table_rows(self.test.judge, table, [row])


def _require_data(saved: SavedNamespace) -> None:
    """An application that writes beside its claims comes back as if it were new."""
    if saved.empty_claims and not saved.claims_with_data:
        raise Inconclusive(
            f"every claim in the backup of namespace {saved.content.namespace} was empty "
            f"({', '.join(sorted(saved.empty_claims))}), so the restore of their data was not tested",
            remedy="write data before the backup, and check that the application stores it below the claim's mountPath",
        )
