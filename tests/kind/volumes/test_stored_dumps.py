"""Stored dumps of a real PostgreSQL, from a claim and from MinIO, restored after their source has changed."""

from __future__ import annotations

import base64
import gzip
import io
import tarfile
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from typing import Any

import pytest

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.restore.databases import scratch_pod
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult, execute
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.helper_pod import HOME
from pytest_k8sha.experiments.backups.plan import ApplicationPlan
from pytest_k8sha.experiments.databases import operators
from pytest_k8sha.systems.postgres import SYSTEM
from pytest_k8sha.systems.postgres.database import PostgresDatabase
from pytest_k8sha.systems.postgres.psql import Psql
from pytest_k8sha.systems.postgres.transactions import Transactions
from tests import detection
from tests.integration.helpers.s3 import use_credentials
from tests.kind import serving_rig
from tests.kind.databases.dump_trials import PROVABLE_AFTER, DumpTrials, codes, concurrently
from tests.matrix import Matrix
from tests.minio_server import MinioServer, minio_server

MUTANTS = {
    mutant.name: mutant
    for mutant in mutants.load([SYSTEM.fixtures / "mutants" / "stored-dumps"]).values()
}
CODES = {
    "stored-empty": {"dump-empty"},
    "stored-rows-rejected": {"restore-errors"},
    "stored-table-left-out": {"table-missing", "rows-differ"},
    "stored-too-old": {"backup-too-old"},
    "stored-too-slow": {"objective-exceeded"},
    "stored-truncated-archive": {"dump-truncated"},
    "stored-truncated-gzip": {"dump-truncated"},
    "stored-truncated-sql": {"dump-truncated"},
}
FORMATS = {
    "custom": "",
    "plain": "pg_dump --clean > /dumps/shop.sql; sha256sum /dumps/shop.sql > /dumps/shop.sql.sha256",
    "gzip": "pg_dump --create | gzip > /dumps/shop.sql.gz",
    "directory": "pg_dump --format=directory --file=/dumps/$(date +%s)",
    "tar": "pg_dump --format=tar --file=/dumps/shop.tar",
    "all": "pg_dumpall --clean | gzip > /dumps/all.dump.gz",
}
MEMBER = "orders-0"

BEFORE = """
CREATE ROLE clerk
CREATE TABLE orders (id INT PRIMARY KEY, item TEXT, at TIMESTAMPTZ DEFAULT now())
INSERT INTO orders SELECT n, 'confidential-' || md5(n::text) FROM generate_series(1, 20000) n
ALTER TABLE orders OWNER TO clerk
CREATE TABLE payments AS VALUES (1, 9.99), (2, 0.50), (2, 0.50)
CREATE TABLE visits AS SELECT generate_series(1, 50) AS page, 0 AS seen
CREATE TABLE queue (task TEXT)
CREATE TABLE customers AS SELECT generate_series(1, 9) AS id
CREATE TABLE drafts AS SELECT generate_series(11, 19) AS id
CREATE TABLE coupons AS SELECT generate_series(21, 29) AS id
CHECKPOINT
"""
AFTER = """
UPDATE visits SET seen = 1 WHERE page < 5
DELETE FROM visits WHERE page > 45
INSERT INTO visits VALUES (0, 0)
INSERT INTO queue VALUES ('new')
ALTER TABLE customers ADD COLUMN tier INT DEFAULT 1
ALTER TABLE drafts RENAME TO offers
DROP TABLE coupons
CREATE TABLE refunds AS VALUES (1)
"""
EXPECTED = {
    "orders": (Verdict.PASSED, "all 20000 rows are equal"),
    "payments": (Verdict.PASSED, "all 3 rows are equal"),
    "visits": (
        Verdict.PASSED,
        "all 41 sampled rows from before the dump were restored, and 5 that may be newer",
    ),
    "queue": (Verdict.NOT_EVALUATED, "only from after the dump began"),
    "customers": (Verdict.NOT_EVALUATED, "its columns have changed"),
    "offers": (Verdict.NOT_EVALUATED, "public.drafts"),
    "coupons": (Verdict.NOT_EVALUATED, "the source no longer has it"),
    "refunds": (Verdict.NOT_EVALUATED, "only from after the dump began"),
}


@dataclass
class Shop:
    """A database that has changed since each of its backup jobs ran."""

    trials: DumpTrials
    database: PostgresDatabase
    plans: dict[str, ApplicationPlan]
    uploads: dict[str, bytes]
    dumped_at: float = 0.0

    def run(self, statements: str, database: str = "shop") -> None:
        with self.database.sql(MEMBER, database, timeout=120) as sql:
            for statement in statements.strip().splitlines():
                sql(statement)

    def shell(self, script: str, pod: str = MEMBER) -> ExecResult:
        script = f"export PGUSER=postgres PGPASSWORD=$POSTGRES_PASSWORD; {script}"
        client, container = self.trials.cluster.client, "postgres" if pod == MEMBER else "server"
        return execute(
            client,
            pod,
            self.trials.namespace,
            ["sh", "-ec", script],
            container=container,
            timeout=120,
        )

    def output(self, command: str) -> bytes:
        done = self.shell(f"{command} | base64")
        assert (done.code, done.stderr) == (0, "")
        return base64.b64decode(done.stdout)


@pytest.fixture(scope="module")
def shop(kind_cluster: Cluster, postgres_image: str) -> Iterator[Shop]:
    cluster, namespace, values = (
        kind_cluster,
        kind_cluster.create_namespace("dumps"),
        {"postgres": postgres_image},
    )
    try:
        cluster.provider.ensure_image(cluster.state, postgres_image)
        server = manifests.load([SYSTEM.fixtures / "standalone.yaml"], values)
        cluster.apply([serving_rig.moved(one, namespace) for one in server])
        serving_rig.whole(cluster, [namespace], timeout=400)
        (database,) = operators.discover(cluster, [namespace])
        assert isinstance(database, PostgresDatabase)
        shop = Shop(DumpTrials(cluster, namespace), database, {}, {})
        shop.run("CREATE DATABASE shop", "postgres")
        shop.run(BEFORE)
        provable = clock.Deadline(PROVABLE_AFTER)
        backup = manifests.load([SYSTEM.fixtures / "backup.yaml"], values)
        for name, script in FORMATS.items():
            keys = {} if name in {"all", "custom", "gzip"} else {"database": "shop"}
            shop.plans[name] = shop.trials.add(backup[-1], name, script, **keys)
        for name, mutant in MUTANTS.items():
            shop.plans[name] = shop.trials.add(mutant.changed(backup)[-1], name, database="shop")
        clock.pause(provable.left + 2)
        shop.dumped_at = clock.now()
        shop.uploads = {
            "all": shop.output("pg_dumpall --clean | gzip"),
            "tar": shop.output("pg_dump -Ft shop"),
        }
        shop.trials.run(*shop.plans.values())
        shop.run(AFTER)
        yield shop
    finally:
        cluster.delete_namespace(namespace, wait=False)


def text_of(judge: Judge) -> str:
    return "\n".join(
        f"{finding.verdict}: {finding.subject}: {finding.seen}" for finding in judge.findings
    )


def assert_good(judge: Judge) -> None:
    """Unchanged rows are proved, each change is named, and none is an alarm."""
    assert codes(judge) == set(), text_of(judge)
    tables = {f.subject.rpartition(".")[2]: f for f in judge.findings if ": table " in f.subject}
    assert {name: finding.verdict for name, finding in tables.items()} == {
        n: v for n, (v, _) in EXPECTED.items()
    }
    assert [
        name for name, (_, words) in EXPECTED.items() if words not in tables[name].seen
    ] == [], text_of(judge)
    assert [measure.name.rpartition(": ")[2] for measure in judge.measures] == [
        "restore time",
        "age",
    ]


@pytest.fixture(scope="module")
def restores(shop: Shop) -> dict[str, Any]:
    def restore(name: str) -> Judge:
        objectives = MUTANTS[name].plan.get("objectives", {}) if name in MUTANTS else {}
        return shop.trials.restore(shop.plans[name], **objectives)

    return concurrently(restore, shop.plans)


@pytest.mark.parametrize("name", FORMATS)
def test_a_good_dump_passes_after_its_source_has_changed(
    name: str, restores: dict[str, Any], matrix: Matrix
) -> None:
    judge = restores[name].result()
    if name == "custom":
        matrix.put("RST-APP-002", "stored-dumps/good", str(judge.conclude()[0]))
    assert_good(judge)


@pytest.mark.parametrize("mutant", MUTANTS.values(), ids=MUTANTS)
def test_a_bad_dump_of_a_successful_job_fails(
    mutant: Mutant, restores: dict[str, Any], matrix: Matrix
) -> None:
    """The findings give the cause, and quote none of the dump's data."""
    judge = restores[mutant.name].result()
    matrix.put("RST-APP-002", f"stored-dumps/{mutant.name}", str(judge.conclude()[0]))
    assert {f.code for f in judge.findings if f.verdict is Verdict.FAILED} == CODES[mutant.name], (
        text_of(judge)
    )
    detection.assert_detected(mutant, {"RST-APP-002": judge})
    assert "confidential" not in f"{judge.findings}{judge.tables}"


@pytest.fixture(scope="module")
def minio(tmp_path_factory: pytest.TempPathFactory) -> Iterator[MinioServer]:
    with (
        minio_server(tmp_path_factory.mktemp("minio")) as server,
        pytest.MonkeyPatch.context() as patch,
    ):
        use_credentials(patch, server.env)
        yield server


def restore_objects(
    shop: Shop, minio: MinioServer, objects: dict[str, bytes], **keys: Any
) -> Judge:
    """Uploads the objects to a new bucket in this order, as a job would, and restores from it."""
    bucket = nonce("backups")
    with closing(minio.client()) as client:
        client.create_bucket(Bucket=bucket)
        for key, content in objects.items():
            client.put_object(Bucket=bucket, Key=key, Body=content)
    takes = clock.now() - shop.dumped_at  # no Job shows when these dumps began
    keys = {
        "cronjob": "backup-all",
        "bucket": bucket,
        "endpoint": minio.url,
        "takes": takes,
        **keys,
    }
    return shop.trials.restore(ApplicationPlan(namespace=shop.trials.namespace, **keys))


def assert_restored(judge: Judge) -> None:
    assert codes(judge) == set(), text_of(judge)
    assert "public.orders: all 20000 rows are equal" in text_of(judge)


def test_a_dump_of_all_databases_restores_from_a_bucket(shop: Shop, minio: MinioServer) -> None:
    """The plan names only the CronJob and the bucket. An earlier, damaged dump is not used."""
    dump = shop.uploads["all"]
    objects = {
        "postgres-20260101-030000.dump.gz": dump[:-9],
        "postgres-20260102-030000.dump.gz": dump,
    }
    assert_restored(restore_objects(shop, minio, objects))


def test_a_directory_restores_from_a_bucket(shop: Shop, minio: MinioServer) -> None:
    with tarfile.open(fileobj=io.BytesIO(shop.uploads["tar"])) as archive:
        files = {member.name: archive.extractfile(member) for member in archive}
        objects = {f"nightly/0102/{name}": file.read() for name, file in files.items() if file}
    assert_restored(
        restore_objects(shop, minio, {**objects, "other/1.dump": b""}, prefix="nightly/")
    )


@pytest.mark.parametrize(("kept", "code"), [(0, "dump-empty"), (100_000, "dump-truncated")])
def test_a_good_dump_does_not_hide_a_newer_bad_one(
    kept: int, code: str, shop: Shop, minio: MinioServer
) -> None:
    dump = shop.uploads["all"]
    objects = {
        "postgres-1.dump.gz": dump,
        "postgres-2.dump.gz": gzip.compress(gzip.decompress(dump)[:kept]),
    }
    assert codes(restore_objects(shop, minio, objects)) == {code}


def test_an_empty_bucket_fails_and_a_refused_login_is_inconclusive(
    shop: Shop, minio: MinioServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert codes(restore_objects(shop, minio, {})) == {"dump-missing"}
    use_credentials(monkeypatch, {"AWS_SECRET_ACCESS_KEY": "wrong-secret"})
    judge = restore_objects(shop, minio, {"postgres-1.dump.gz": shop.uploads["all"]})
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE
    assert "SignatureDoesNotMatch" in text_of(judge)
    assert "wrong-secret" not in text_of(judge)


def test_the_scratch_server_is_isolated_and_removed(shop: Shop) -> None:
    """It cannot reach its source by name or through dblink."""
    cluster, namespace, plan = shop.trials.cluster, shop.trials.namespace, shop.plans["plain"]
    pods, source = cluster.resource("v1", "Pod"), shop.database.pods()[0]
    with scratch_pod.running(cluster, shop.database, source, plan, plan.claim, 300) as pod:
        pod.start()
        name = pod.server.pod
        with Psql(
            cluster.client, name, namespace, container="server", host=HOME, timeout=60
        ) as sql:
            assert sql("SHOW listen_addresses") == [("",)]
            sql("CREATE EXTENSION dblink")
            with pytest.raises(Inconclusive, match="08001 could not establish connection"):
                sql(f"SELECT dblink_connect('host={HOME} user=postgres')")
        assert "could not translate host name" in shop.shell("psql --host=orders", name).stderr
        assert shop.shell("ls /k8sha; printenv POSTGRES_PASSWORD", name).stdout == "home\n"
        written = execute(
            cluster.client, name, namespace, ["touch", "/k8sha/dumps/x"], container="files"
        )
        assert "Read-only file system" in written.stderr
        assert "app" not in pods.get(name, namespace)["metadata"]["labels"]
    assert [name_of(pod) for pod in pods.list(namespace) if name_of(pod).startswith("k8sha-")] == []
    assert cluster.resource("networking.k8s.io/v1", "NetworkPolicy").list(namespace) == []


def test_rows_are_dated_by_files_and_by_analyze(shop: Shop) -> None:
    """A busy server has had a checkpoint since the dump, so other traces must show that its rows are older."""
    shop.run("CREATE DATABASE dated", "postgres")
    shop.run(
        "CREATE TABLE quiet AS VALUES (1)\nCREATE TABLE busy AS VALUES (1)\nANALYZE busy", "dated"
    )
    shop.run("INSERT INTO quiet VALUES (2)\nINSERT INTO busy VALUES (2)\nCHECKPOINT", "dated")
    shop.shell(
        """cd /data/pg; touch -d '2 days ago' $(psql -Atc "SELECT pg_relation_filepath('quiet')" dated)"""
    )
    plan = shop.plans["plain"].model_copy(update={"database": "dated"})
    busy, yesterday = shop.database.digests(MEMBER, plan)["public.busy"], clock.epoch() - 86400
    assert busy.created is not None
    assert [busy.created < yesterday, *(time < yesterday for _, time in busy.row_times)] == [
        True,
        True,
        False,
    ]
    with shop.database.sql(MEMBER, "dated") as sql:
        [(analyze,)] = sql("SELECT xmin FROM pg_statistic WHERE starelid = 'busy'::regclass")
        assert int(analyze) in dict(Transactions.read(sql).ended)
    shop.run("DROP DATABASE dated WITH (FORCE)", "postgres")
