"""Restores the newest dump that a backup job has stored into a scratch server, and compares it with its source."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.checks.availability.stateful.database_replication import MAX_REPLICATION_LAG
from pytest_k8sha.checks.restore.backup_cronjobs import cronjob_of
from pytest_k8sha.checks.restore.controls import RESTORE
from pytest_k8sha.checks.restore.databases import (
    comparison,
    dump_source,
    dump_stores,
    job_runs,
    scratch_pod,
)
from pytest_k8sha.checks.restore.databases.dump_restore import StoredDumpRestore, Table
from pytest_k8sha.checks.restore.databases.scratch_pod import BadDump, ScratchPod
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.durations import format_hours
from pytest_k8sha.core.errors import Inconclusive, K8shaError, NotEvaluated, TransportError
from pytest_k8sha.core.finding import Finding, Subject
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.kubernetes.owners import workload_of
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.reason_code import MissingPrerequisite, ReasonCode
from pytest_k8sha.core.text import listed
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.backups import real_restores
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.experiments.databases.engine import Login, Server
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from pytest_k8sha.experiments.probes.cluster_health.control_plane import server_time
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.probes.thresholds import check_age, within

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.checks.restore.databases.dump_stores import Dump
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.plan import ApplicationPlan, Plan
    from pytest_k8sha.experiments.databases.named import NamedDatabase

TABLE = "stored dumps"
LISTED_DUMPS = 5
MAX_PARALLEL = 2
"""The number of dumps that are restored concurrently. More would distort their restore times."""

MARGIN = MAX_REPLICATION_LAG + job_runs.CLOCK_SKEW
"""A dump need not have the writes of this many seconds before it began: it may come from a replica."""


@check(
    "RST-APP-002",
    "The newest stored dump is complete, is within the RPO, and restores within the RTO",
    severity="critical",
    impact="disrupt",
    why="A recovery uses the dump that is stored, and a job can report success after it wrote an empty or partial one.",
    remedy="Make the job fail when any of its commands fails (set -o pipefail), dump every table, and run it again.",
    controls=RESTORE,
    requires=["nodes:real"],
    causes=[
        Cause(
            "stored-dump-not-restorable",
            "loss",
            "The stored dump of {object} is incomplete, too old or too slow to restore",
        )
    ],
)
def check_stored_dumps_restore(cluster: Cluster, restore_plan: Plan, judge: Judge) -> None:
    """The check takes these steps:

    1. The newest file or directory counts. Without `file`, checksums, logs, and hidden or temporary
       names are ignored. So is what an active job has written within the last `takes`. If one run
       writes several dumps, the largest counts and the others are named. List the job once for each
       `file` to test all.
    2. A claim is mounted read-only, on the node that uses it if it is ReadWriteOnce. An object is
       streamed through the API server, so the bucket's credentials never enter the cluster.
    3. gzip, zstd, bzip2, xz, lz4 and tar are recognised by content, and need their program in the
       image.
    4. The scratch server has the database's image and user, and none of its labels, variables or
       volumes. It listens only inside its pod, which has no DNS, no service account token, and a
       NetworkPolicy that allows no traffic.
    5. Only counts, hashes and names of tables are read. Errors are reported by code, without the
       data they quote.

    The pod and the policy are journalled, and are deleted at the end or by `k8sha recover`. A
    restore is stopped after `takes` or the RTO, whichever is longer. If the scratch server exceeds
    `scratch_memory` or `scratch_storage`, the result is inconclusive.

    It fails in these cases:

    - `dump-missing`, `dump-empty`: the job has ended or has been active for `max_age`, and there is
      no dump, or it is empty once unpacked.
    - `dump-truncated`: the dump's compression, archive, end marker or checksum is incomplete.
    - `restore-errors`: the server rejected a statement. Errors about roles, owners and privileges
      are only counted.
    - `table-missing`, `rows-differ`: the dump lacks a table or rows that existed before it began.
    - `backup-too-old`: the dump began more than `max_age` ago.
    - `objective-exceeded`: the time from creating the pod to the end of the load exceeds the RTO.

    A difference fails only if the source shows that the data existed 15 s before the dump began.
    That time comes from the Job or from the dump. If neither has it, the file's time minus `takes`
    is used.

    - A table passes if it has the same row count and sum of row hashes. It also passes if it has
      every sampled row from before the dump, and the finding then counts the rows that were not
      compared.
    - It fails if it is missing or lacks rows, and they are from before the dump.
    - It is inconclusive if it is missing or empty, and the source cannot date it.
    - It is skipped and named if it was created, filled, renamed, dropped or altered later, or
      differs in rows that cannot be dated.

    Large tables are sampled at a few thousand rows. A dump that has no row in common with its
    source never passes.

    PostgreSQL dates a row by its transaction (`xmin`), using the last checkpoint, the times of
    `ANALYZE` and those of table files. The last two need a superuser, and assume that no
    transaction is open for more than an hour, so they do not date the hour before the dump. With
    `track_commit_timestamp = on`, the times are exact.

    - The scratch server has the source's image and image volumes, in which CloudNativePG mounts
      extensions. If it cannot load an extension that the source has, the result is inconclusive.
    - TimescaleDB dumps are loaded with `timescaledb.restoring` on, into the version that the image
      installs by default. Neither TimescaleDB nor image volumes are tested.

    These formats are read, also if they are compressed:

    - PostgreSQL: `pg_dump` as SQL, custom, directory or tar, and `pg_dumpall`.
    - MySQL and MariaDB: `mysqldump` and `mariadb-dump`.
    - MongoDB: `mongodump` as a directory or an archive.
    - Redis and Valkey: RDB.

    An entry of `applications` in the restore plan has these keys:

    - `namespace` and `cronjob` name the backup job. The database must run in the same namespace.
    - `claim` is the PersistentVolumeClaim with the dumps.
    - `bucket`, `endpoint` and `region` name an S3 bucket, which is preferred to `claim`. It needs
      the extra `s3` and boto3's credentials.
    - `prefix` is the start of the dumps' paths, and `file` is a pattern for their names.
    - `system` is the database's name, or `NAME/SHARD`. The default is the only database, or the
      product that the job names.
    - `database` is the database to compare. The default is the one that the dump names, or all of
      the server. Set it for `pg_dump` in SQL without `--create`, `mysqldump` without comments, and
      a `mongodump` archive. For a dump of several databases, list the job once for each.
    - `excluded` lists tables that are left out on purpose, as `SCHEMA.TABLE`.
    - `max_age` limits the age of the last run and of the dump. The default is the RPO, or 26 h.
    - `takes` is the longest that a dump or a query takes (10 min).
    - `scratch_memory` and `scratch_storage` limit the scratch server. The defaults are the
      database's memory limit, and at least 1Gi, and 10Gi of storage.
    - `image` unpacks the dump. The default is the job's image for a claim, and the database's for a
      bucket.

    The check has these limits:

    - Only tables are compared, not sequences, views, large objects or roles.
    - The restore time is that of one pod with one connection and without `fsync`. A real recovery
      also needs a new cluster.
    - The isolation needs a network plugin that enforces NetworkPolicies. Another policy that
      selects all pods can allow traffic.
    - A ReadWriteOnce claim stays attached during the restore, which can delay a job on another
      node. A ReadWriteOncePod claim cannot be read while it is in use.
    - A dump from a replica that lags by more than 10 s can fail for the rows that it had not
      received.
    """
    restore(
        judge,
        cluster,
        restore_plan.applications,
        restore_plan.objectives.rto,
        restore_plan.databases,
    )


def restore(
    judge: Judge,
    cluster: Cluster,
    plans: Sequence[ApplicationPlan],
    rto: float,
    declared: Sequence[NamedDatabase] = (),
) -> None:
    """Tests every application that names a claim or a bucket. Raises `NotEvaluated` if none does."""
    if not any(plan.claim or plan.bucket for plan in plans):
        problem = "the restore plan names no application with the claim or bucket that its dumps are stored in"
        raise MissingPrerequisite(
            ReasonCode.NEEDS_RESTORE_PLAN,
            problem,
            remedy="set `claim` or `bucket` in `applications` of the restore plan",
        )

    judge.require(*(_subject(plan) for plan in plans if plan.claim or plan.bucket))
    restorations = [
        _DumpRestore(Judge(judge.rule, judge.remedy, namespace=plan.namespace), cluster, plan, rto)
        for plan in plans
    ]
    parallel_map(lambda restoration: restoration.run(declared), restorations, workers=MAX_PARALLEL)
    for restoration in restorations:
        judge.findings += restoration.judge.findings
        judge.measures += restoration.judge.measures
        real_restores.record(judge, restoration.attempts())

    rows = [restoration.row() for restoration in restorations if restoration.dump]
    if rows:
        judge.table(TABLE, rows)


@dataclass
class _DumpRestore:
    """The restore of one application's dump. Times are on the API server's clock."""

    judge: Judge
    cluster: Cluster
    plan: ApplicationPlan
    rto: float
    dump: Dump | None = None
    now: float = 0.0
    written: float = 0.0
    began: float | None = None
    """When the dump began, if the dump or its job says so."""
    steps: dict[str, float] = field(default_factory=dict)
    """The seconds that each finished step of the restore took."""
    workload: ObjectRef | None = None
    """The workload of the source database."""
    is_compared: bool = False
    only_database: str = ""
    """The one database of the server that was compared, if not all were."""
    _started: float = 0.0
    _rto_finding: Finding | None = None

    def run(self, declared: Sequence[NamedDatabase]) -> None:
        """Tests the dump, and records every outcome, including errors, in `judge`."""
        try:
            self._restore_and_compare(declared)
        except NotEvaluated as error:
            self.judge.skipped(_subject(self.plan), str(error))
        except BadDump as error:
            description = error.problem
            if self.dump:
                description = f"{self.dump} ({self.dump.size} bytes) {error.problem}"
            self.judge.failed(
                _subject(self.plan), seen=description, name=str(self.plan), code=error.code
            )
        except K8shaError as error:
            self.judge.inconclusive(
                _subject(self.plan), f"{self.dump}: {error}" if self.dump else str(error)
            )

        if self.dump:
            self._check_age()

    def row(self) -> dict[str, object]:
        """Returns this application's row for the table of stored dumps."""
        assert self.dump  # noqa: S101 - the caller has checked it
        age = max(0.0, self.now - (self.began or self.written))
        restore_time = f"{sum(self.steps.values()):.1f} s" if "load" in self.steps else ""
        steps = [f"{step} {seconds:.1f} s" for step, seconds in self.steps.items()]
        return {
            "application": str(self.plan),
            "dump": str(self.dump),
            "bytes": self.dump.size,
            "age": format_hours(age),
            "restore time": restore_time,
            "steps": ", ".join(steps),
            "verdict": str(self.judge.conclude()[0]),
        }

    def attempts(self) -> list[real_restores.RealRestore]:
        """Returns the restore for the table of recovery points. Empty if none was attempted."""
        # A restore that exceeds the RTO fails the check, but it still brings the data back.
        findings = [finding for finding in self.judge.findings if finding is not self._rto_finding]
        verdict, reason = Judge(findings=findings).conclude()

        is_loaded = "load" in self.steps
        # A skipped restore leaves only the finding about the age of the dump, which can pass.
        is_skipped = not self.is_compared and verdict in {Verdict.PASSED, Verdict.NOT_EVALUATED}
        if self.workload is None or is_skipped:
            return []

        backup = str(self.dump or "")
        if self.only_database:
            backup += f" (only the database {self.only_database})"

        point = self.began or self.written
        attempt = real_restores.RealRestore(
            self.cluster.name,
            self.workload,
            verdict,
            "dump",
            backup=backup,
            reason="" if verdict is Verdict.PASSED else reason,
            recovered_to=point if is_loaded else None,
            rpo=max(0.0, self.now - point) if is_loaded else None,
            duration=sum(self.steps.values()) if is_loaded else None,
        )
        return [attempt]

    def _restore_and_compare(self, declared: Sequence[NamedDatabase]) -> None:
        cluster = self.cluster
        plan = self.plan
        if not (plan.claim or plan.bucket):
            raise NotEvaluated("the restore plan names neither its `claim` nor its `bucket`")

        cronjob = cluster.resource("batch/v1", "CronJob").get(plan.cronjob, plan.namespace)
        database = self._source_database(cronjob, declared)
        primary = operators.await_primary(database)
        member = cluster.resource("v1", "Pod").get(primary, plan.namespace)
        owner = workload_of(member)
        self.workload = ObjectRef(owner.kind, owner.name, plan.namespace)
        self._started = clock.now()
        claim = "" if plan.bucket else plan.claim
        timeout = max(plan.takes, self.rto + 1)
        with scratch_pod.running(cluster, database, member, plan, claim, timeout) as pod:
            self._end_step("pod")
            try:
                harmless = self._restore(pod, cronjob)
            except TransportError:
                if not pod.deadline.passed:
                    raise
                problem = f"was not restored within {timeout:g} s; the RTO is {self.rto:g} s"
                raise BadDump(problem, "objective-exceeded") from None

            self._check_duration()

            login = database.login if isinstance(database, PodDatabase) else Login()
            server = Server(
                cluster, plan.namespace, name_of(member), database.container(primary), login
            )
            source = database.table_digests(server, pod.plan, None, scratch=False)
            restored = database.table_digests(pod.server, pod.plan, source, scratch=True)

        self.only_database = pod.plan.only_database
        if pod.plan.only_database != plan.only_database:
            only = f"the dump holds one database, which was compared with {pod.plan.database}"
            self.judge.skipped(_subject(self.plan, ": other databases"), only)

        if harmless:
            self.judge.skipped(
                _subject(self.plan, ": errors"), f"ignored errors that lose no data: {harmless}"
            )

        # If the start of the dump is unknown, assume that it took as long as the plan allows.
        cutoff = (self.began or self.written - plan.takes) - MARGIN
        report_tables(self.judge, plan, source, restored, cutoff)
        self.is_compared = True

    def _source_database(
        self, cronjob: Object, declared: Sequence[NamedDatabase]
    ) -> StoredDumpRestore:
        databases = dump_source.candidates(self.cluster, self.plan, declared)
        if not databases and not self.plan.system:
            raise NotEvaluated(f"its namespace has no {operators.engines()} to compare it with")

        database = dump_source.choose(databases, self.plan, cronjob)
        if not isinstance(database, StoredDumpRestore):
            raise NotEvaluated(f"the support for {database} cannot restore stored dumps")
        return database

    def _restore(self, pod: ScratchPod, cronjob: Object) -> int:
        """Copies, unpacks and loads the newest dump. Returns the number of harmless errors."""
        self._fetch(pod, cronjob)
        self._end_step("copy")
        timestamp = pod.inspect().get("taken", "")  # the job may have copied an old file
        if timestamp.isdecimal() and float(timestamp) < (self.began or self.written):
            self.began = float(timestamp)

        self._end_step("unpack")
        pod.start()
        self._end_step("start")
        errors, harmless = pod.load()
        if errors:
            raise BadDump(f"does not restore without errors: {errors}", "restore-errors")

        self._end_step("load")
        return harmless

    def _fetch(self, pod: ScratchPod, cronjob: Object) -> None:
        """Finds the newest dump, and copies it into the pod."""
        plan = self.plan
        bucket = dump_stores.DumpBucket(plan) if plan.bucket else None
        files, store_time = (bucket or pod).files()
        self.now = server_time(self.cluster)
        # Files have the times of the store's clock, and jobs those of the API server's.
        skew = self.now - store_time
        offset = skew if abs(skew) > job_runs.CLOCK_SKEW else 0.0

        runs = job_runs.runs(cronjob, self.cluster.resource("batch/v1", "Job").list(plan.namespace))
        dumps = dump_stores.dumps(files, plan, pod.scripts.directory)
        finished = []
        for candidate in dumps:
            # A sidecar can keep a job active long after its dump has ended.
            is_idle = candidate.written < store_time - plan.takes
            if is_idle or not job_runs.is_unfinished(candidate.written + offset, runs):
                finished.append(candidate)

        dump = dump_stores.newest(finished)
        if dump is None:
            store = f"the bucket {plan.bucket}" if bucket else f"the claim {plan.claim}"
            problem = f"{store} has no dump that matches {plan.prefix}{plan.file}"
            is_due = any(run.end or self.now - run.start > plan.max_age for run in runs)
            if dumps or not is_due:
                raise Inconclusive(f"{problem} from a finished run of CronJob {plan}")
            raise BadDump(problem, "dump-missing")

        self.dump = dump
        self.written = dump.written + offset
        self.began = job_runs.start_of(self.written, runs)

        # A job may write a dump for each database, and only one of them is restored.
        since = self.began - offset if self.began else dump.written - dump_stores.SAME_RUN_SECONDS
        siblings = [other for other in finished if other is not dump and other.written >= since]
        if siblings:
            self._skip_siblings(siblings)

        if not dump.size:
            raise BadDump("is empty", "dump-empty")
        if bucket:
            pod.download(dump, bucket)
        else:
            pod.copy(dump)

    def _skip_siblings(self, siblings: Sequence[Dump]) -> None:
        by_size = sorted(siblings, key=lambda dump: dump.size)
        names = [f"{dump} ({dump.size} bytes)" for dump in by_size]
        remedy = "to test them, list the job once for each `file` in the restore plan"
        description = f"not restored: {listed(names, LISTED_DUMPS)}; {remedy}"
        self.judge.skipped(_subject(self.plan, ": other dumps of that time"), description)

    def _end_step(self, step: str) -> None:
        self.steps[step] = clock.now() - self._started - sum(self.steps.values())

    def _check_duration(self) -> None:
        subject = _subject(self.plan, ": restore time")
        took = Interval.exactly(sum(self.steps.values()))
        remedy = "restore less data, use physical backups, or relax the RTO"
        within(self.judge, subject, took, self.rto, remedy, name=f"{self.plan}: restore time")
        self._rto_finding = self.judge.findings[-1]

    def _check_age(self) -> None:
        """Checks the dump's age from when it began, because a recovery loses what was written after that."""
        start = self.began or self.written
        created = Interval(start, start + 1)
        # A dump that seems to be from the future may be explained by clock skew.
        skew = job_runs.CLOCK_SKEW if start > self.now else 0.0
        now = Interval(self.now, self.now + 1 + skew)
        remedy = "find out why the job stores no new dump, run it more often, or relax the RPO"
        subject = _subject(self.plan, ": age")
        check_age(
            self.judge, subject, created, now, self.plan.max_age, remedy, name=f"{self.plan}: age"
        )


def _subject(plan: ApplicationPlan, suffix: str = "") -> Subject:
    return Subject(f"stored dump of {plan}{suffix}", cronjob_of(plan))


def report_tables(
    judge: Judge,
    plan: ApplicationPlan,
    source: Mapping[str, Table],
    restored: Mapping[str, Table],
    cutoff: float,
) -> None:
    """Records a finding for each table. The dump must have everything from before ``cutoff``."""
    subject = _subject(plan)
    results = comparison.compare(source, restored, cutoff, plan.excluded)
    for table, result in results.items():
        table_subject = _subject(plan, f": table {table}")
        name = f"{plan}: {table}"
        if result.verdict is Verdict.FAILED:
            judge.failed(table_subject, seen=result.description, name=name, code=result.code)
        elif result.verdict is Verdict.INCONCLUSIVE:
            judge.inconclusive(table_subject, result.description, name=name)
        elif result.verdict is Verdict.PASSED:
            judge.passed(table_subject, result.description)
        else:
            judge.skipped(table_subject, result.description)

    if not any(
        result.shares_rows or result.verdict is Verdict.FAILED for result in results.values()
    ):
        rows = sum(table.rows for table in source.values())
        restored_rows = sum(table.rows for table in restored.values())
        problem = f"none of its {restored_rows} rows is known to match one of the {rows} rows of the source"
        remedy = "check `system` and `database` in the restore plan, or run the backup job and repeat the check"
        judge.inconclusive(subject, f"{problem}; remedy: {remedy}")
