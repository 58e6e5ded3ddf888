"""Which stored dump is restored, how it is unpacked, and what the scratch pod may do."""

from __future__ import annotations

import gzip
import io
import os
import tarfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.restore.databases import (
    dump_source,
    dump_stores,
    job_runs,
    scratch_manifest,
    scratch_pod,
    stored_dumps,
)
from pytest_k8sha.checks.restore.databases.dump_restore import DumpScripts
from pytest_k8sha.checks.restore.databases.dump_stores import StoredFile
from pytest_k8sha.checks.restore.databases.job_runs import Run
from pytest_k8sha.checks.restore.databases.scratch_pod import BadDump
from pytest_k8sha.clusters.kube.streaming.execute import ExecResult
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.model import ObjectRef, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.plan import ApplicationPlan, aged
from pytest_k8sha.experiments.databases.pod_database import PodDatabase
from tests.platforms import linux_scripts

pytestmark = linux_scripts

DAY = 86400
DIRECTORY = r"(.*)/toc\.dat"


def plan(**keys: Any) -> ApplicationPlan:
    return ApplicationPlan(namespace="shop", cronjob="backup", claim="dumps", **keys)


@pytest.mark.parametrize(
    ("files", "keys", "expected"),
    [
        ([], {}, None),
        ([("db-1.sql.gz", 900, 0), ("db-2.sql.gz", 0, 60)], {}, ("db-2.sql.gz", 0)),
        ([("mon.sql", 900, 0), ("tue.sql", 0, DAY)], {}, ("tue.sql", 0)),
        (
            [("db.sql", 0, 0), ("db.sql.sha256", 80, 1), ("job.log", 500, 2), (".keep", 9, 3)],
            {},
            ("db.sql", 0),
        ),
        ([("db.dump", 900, 0), ("roles.sql", 50, 5)], {}, ("db.dump", 900)),
        ([("db.dump", 900, 0), ("roles.sql", 50, 5)], {"file": "*.sql"}, ("roles.sql", 50)),
        ([("a/1.dump", 9, 0), ("b/2.dump", 90, DAY)], {"prefix": "a/"}, ("a/1.dump", 9)),
        (
            [("1/toc.dat", 5, 0), ("2/toc.dat", 5, DAY), ("2/7.dat.gz", 20, DAY), ("2/", 0, DAY)],
            {},
            ("2", 25),
        ),
        (
            [("db-1/toc.dat", 5, 0), ("db-1/7.dat", 2, 0), ("x-2/toc.dat", 5, DAY)],
            {"file": "db-*"},
            ("db-1", 7),
        ),
        ([("toc.dat", 5, 0), ("7.dat", 2, 0)], {}, ("/", 7)),
        (
            [("1/toc.dat", 5, 0), ("next.tmp/toc.dat", 9, DAY), (".part/toc.dat", 9, DAY)],
            {},
            ("1", 5),
        ),
    ],
)
def test_the_newest_dump_is_chosen(
    files: list[tuple[str, int, int]], keys: dict[str, str], expected: Any
) -> None:
    """Neither an earlier dump nor another file of the job hides an empty one."""
    dump = dump_stores.newest(
        dump_stores.dumps([StoredFile(*file) for file in files], plan(**keys), DIRECTORY)
    )
    assert (dump and (str(dump), dump.size)) == expected


def test_a_plan_without_a_database_means_all_of_them() -> None:
    assert (aged(plan(), 60).only_database, aged(plan(database="postgres"), 60).only_database) == (
        "",
        "postgres",
    )
    assert plan(database="shop", all_databases=True).only_database == ""
    assert plan(database="").all_databases


def test_a_redis_database_may_be_a_number() -> None:
    assert plan(database=0).only_database == "0"


def fetch(
    monkeypatch: pytest.MonkeyPatch, files: list[tuple[str, int, int]], runs: list[Run], now: float
) -> Any:
    """Returns a trial that has selected one of the files."""
    monkeypatch.setattr(stored_dumps, "server_time", lambda _: now)
    monkeypatch.setattr(job_runs, "runs", lambda *_: runs)
    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=lambda _: []))
    listing, scripts = ([StoredFile(*file) for file in files], now), DumpScripts("", "", "", "")
    pod: Any = SimpleNamespace(files=lambda: listing, scripts=scripts, copy=lambda _: None)
    trial = stored_dumps._DumpRestore(Judge(), cluster, plan(), 60)
    trial._fetch(pod, {})
    return trial


@pytest.mark.parametrize(("age", "expected"), [(60, "1.sql"), (3600, "2.sql")])
def test_a_job_that_never_ends_does_not_hide_its_dump(
    age: int, expected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A sidecar keeps a job active after its dump is stored."""
    files, runs = [("1.sql", 9, 50), ("2.sql", 9, 9 * DAY)], [Run(0, 60), Run(9 * DAY - 50, None)]
    assert fetch(monkeypatch, files, runs, 9 * DAY + age).dump.path == expected


@pytest.mark.parametrize(("now", "is_bad"), [(3600, False), (2 * DAY, True)])
def test_a_job_that_hangs_without_a_dump_fails(
    now: int, is_bad: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(Inconclusive, match="has no dump") as raised:
        fetch(monkeypatch, [], [Run(0, None)], now)
    assert isinstance(raised.value, BadDump) is is_bad


@pytest.mark.parametrize("runs", [[], [Run(DAY - 9, DAY + 9)]])
def test_the_other_dumps_of_a_run_are_named(
    runs: list[Run], monkeypatch: pytest.MonkeyPatch
) -> None:
    trial = fetch(
        monkeypatch,
        [("old.sql", 9, 0), ("shop.sql", 9, DAY), ("users.sql", 0, DAY)],
        runs,
        DAY + 60,
    )
    [finding] = trial.judge.findings
    assert (finding.verdict, finding.seen.partition(";")[0]) == (
        Verdict.NOT_EVALUATED,
        "not restored: users.sql (0 bytes)",
    )


def test_a_file_belongs_to_the_run_that_wrote_it() -> None:
    """The run at 500 hangs. It hides neither the file before it nor that of a later run."""
    runs = [Run(100, 200), Run(500, None), Run(800, 900)]
    assert [job_runs.start_of(time, runs) for time in (50, 199, 600, 899)] == [None, 100, None, 800]
    assert [job_runs.is_unfinished(time, runs) for time in (50, 199, 600, 899)] == [
        False,
        False,
        True,
        False,
    ]


def test_runs_come_from_its_own_jobs_or_its_status() -> None:
    status = {
        "lastScheduleTime": "1970-01-01T00:10:00Z",
        "lastSuccessfulTime": "1970-01-01T00:11:00Z",
    }
    cronjob = {"metadata": {"uid": "1"}, "status": status}

    def job(owner: str) -> dict[str, Any]:
        metadata = {"ownerReferences": [{"uid": owner, "controller": True}]}
        return {"metadata": metadata, "status": {"startTime": "1970-01-01T00:10:01Z"}}

    assert job_runs.runs(cronjob, [job("2")]) == [Run(600, 660)]
    assert job_runs.runs(cronjob, [job("1")]) == [Run(601, None)]


def test_the_job_decides_between_products_in_one_namespace() -> None:
    def database(name: str, keywords: str) -> Any:
        engine: Any = SimpleNamespace(keywords=keywords)
        return PodDatabase(engine, engine, "shop", name, {})

    spec = {"containers": [{"image": "tools", "command": ["sh", "-c", "mysqldump -A"]}]}
    cronjob = {"spec": {"jobTemplate": {"spec": {"template": {"spec": spec}}}}}
    databases = [database("cart", "redis"), database("orders", "mysql")]
    assert dump_source.choose(databases, plan(), cronjob).name == "orders"
    with pytest.raises(Inconclusive, match="found: cart, orders, users"):
        dump_source.choose([*databases, database("users", "mysql")], plan(), cronjob)


def tar(**files: bytes) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.USTAR_FORMAT) as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name.replace("__", "/"))
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return buffer.getvalue()


def unpacked(folder: Path, content: bytes) -> dict[str, bytes]:
    (folder / "dump").write_bytes(content)
    done = processes.run(
        ["sh", "-c", scratch_pod.UNPACK], cwd=folder, timeout=60, check=False, env=dict(os.environ)
    )
    scratch_pod.raise_for_unpacking(ExecResult(done.code, done.stdout, done.stderr))
    files = [path for path in folder.rglob("*") if path.is_file() and path.name != "unpack.log"]
    return {path.relative_to(folder).as_posix(): path.read_bytes() for path in files}


@pytest.mark.parametrize(
    ("content", "files"),
    [
        (b"rows", {"dump": b"rows"}),
        (gzip.compress(gzip.compress(b"rows")), {"dump": b"rows"}),
        (tar(only=gzip.compress(b"rows")), {"dump": b"rows"}),
        (tar(tmp__only=b"rows"), {"dump": b"rows"}),
        (
            gzip.compress(tar(top__db__a=b"1", top__db__b=b"")),
            {"dump/top/db/a": b"1", "dump/top/db/b": b""},
        ),
    ],
    ids=["plain", "gzip twice", "tar of gzip", "tar of one path", "tar of a directory"],
)
def test_each_layer_is_unpacked(content: bytes, files: dict[str, bytes], tmp_path: Path) -> None:
    assert unpacked(tmp_path, content) == files


@pytest.mark.parametrize(
    ("content", "code"),
    [
        (gzip.compress(b""), "dump-empty"),
        (gzip.compress(tar()), "dump-empty"),
        (tar(a=b"", b=b""), "dump-empty"),
        (gzip.compress(b"rows")[:-1], "dump-truncated"),
        (tar(a=b"1", b=b"2")[:1024], "dump-truncated"),
        (gzip.compress(tar(a=bytes(9000), b=b"2")[:4096]), "dump-truncated"),
    ],
    ids=[
        "empty gzip",
        "empty tar",
        "empty files",
        "cut gzip",
        "tar cut between files",
        "tar cut in a file",
    ],
)
def test_an_empty_or_truncated_layer_fails(content: bytes, code: str, tmp_path: Path) -> None:
    with pytest.raises(BadDump) as raised:
        unpacked(tmp_path, content)
    assert raised.value.code == code


def test_restore_errors_are_reported_without_their_data() -> None:
    scripts = DumpScripts("", "", "", error=r"^(ERROR \d+)", harmless="owner")
    output = "ERROR 1 no owner\nnotice\n" + "ERROR 2 bad value 'secret'\n" * 5
    assert scratch_pod.load_errors(ExecResult(0, output, ""), scripts) == (
        "ERROR 2; ERROR 2; ERROR 2; 2 more",
        1,
    )
    assert scratch_pod.load_errors(ExecResult(3, "secret", ""), scripts) == ("exit code 3", 0)
    for unknown in ("ERROR 2 No space left on device", "x" * scratch_pod.MAX_OUTPUT):
        with pytest.raises(Inconclusive):
            scratch_pod.load_errors(ExecResult(0, unknown, ""), scripts)


def test_an_evicted_pod_is_not_a_bad_dump() -> None:
    scratch_pod.raise_if_lost({"status": {"containerStatuses": [{"state": {"running": {}}}]}})
    with pytest.raises(Inconclusive, match="exceeds the limit") as raised:
        scratch_pod.raise_if_lost(
            {"status": {"message": "emptyDir exceeds the limit"}}, BadDump("is cut", "code")
        )
    assert not isinstance(raised.value, BadDump)


def test_the_scratch_pod_gets_no_access_of_its_source() -> None:
    """Only the container with the job's image and user mounts the claim, read-only and on the claim's node."""
    server = {
        "name": "db",
        "image": "db",
        "env": [{"name": "PASSWORD"}],
        "securityContext": {"privileged": True},
    }
    source = {"containers": [server], "securityContext": {"runAsUser": 0}, "hostNetwork": True}
    writer = {"name": "dump", "image": "tools", "volumeMounts": [{"name": "out"}]}
    volumes = [{"name": "out", "persistentVolumeClaim": {"claimName": "dumps"}}]
    job = {
        "containers": [{"image": "proxy"}, writer],
        "volumes": volumes,
        "securityContext": {"runAsUser": 7},
    }
    pod = scratch_manifest.pod(
        "p", plan(), source, "db", user=(99, 98), job=job, claim="dumps", node="n1"
    )
    spec = pod["spec"]
    assert [
        (
            c["image"],
            c["securityContext"]["runAsUser"],
            c["securityContext"]["privileged"],
            len(c["volumeMounts"]),
        )
        for c in spec["containers"]
    ] == [("db", 99, False, 1), ("tools", 7, False, 2)]
    assert spec["volumes"][1]["persistentVolumeClaim"] == {"claimName": "dumps", "readOnly": True}
    assert "['n1']" in str(spec["affinity"])
    assert [word for word in ("PASSWORD", "hostNetwork") if word in str(pod)] == []
    policy = scratch_manifest.network_policy("p")["spec"]
    assert policy["podSelector"]["matchLabels"].items() <= pod["metadata"]["labels"].items()
    assert (policy.keys(), policy["policyTypes"]) == (
        {"podSelector", "policyTypes"},
        ["Ingress", "Egress"],
    )


def test_the_scratch_server_has_the_image_volumes_of_the_source() -> None:
    """CloudNativePG mounts extensions that way. No other volume is carried over."""
    image = {"reference": "example.test/pgvector:18", "pullPolicy": "IfNotPresent"}
    volumes = [
        {"name": "home", "image": image},
        {"name": "data", "persistentVolumeClaim": {"claimName": "data"}},
    ]
    mounts = [
        {"name": "home", "mountPath": "/extensions/pgvector"},
        {"name": "data", "mountPath": "/data"},
    ]
    source = {
        "containers": [{"name": "db", "image": "db", "volumeMounts": mounts}],
        "volumes": volumes,
    }
    spec = scratch_manifest.pod("p", plan(), source, "db")["spec"]
    by_name = {volume["name"]: volume.get("image") for volume in spec["volumes"]}
    mounted = [
        (mount["mountPath"], by_name[mount["name"]])
        for mount in spec["containers"][0]["volumeMounts"]
    ]
    assert (mounted[1:], len(by_name)) == ([("/extensions/pgvector", image)], 2)


@pytest.mark.parametrize(
    ("is_compared", "is_fresh", "expected"),
    [(True, True, ["passed"]), (True, False, ["failed"]), (False, True, [])],
)
def test_only_a_compared_dump_is_a_passed_real_restore(
    is_compared: bool, is_fresh: bool, expected: list[str]
) -> None:
    cluster: Any = SimpleNamespace(name="east")
    workload = ObjectRef("StatefulSet", "db", "shop")
    trial = stored_dumps._DumpRestore(
        Judge(), cluster, plan(), 60, workload=workload, is_compared=is_compared
    )

    trial.judge.that(is_fresh, "age", "it is a day old")

    assert [attempt.verdict for attempt in trial.attempts()] == expected


@pytest.mark.parametrize(("is_complete", "expected"), [(True, "passed"), (False, "failed")])
def test_a_slow_restore_fails_the_check_and_is_recorded_by_its_data(is_complete, expected):
    trial = stored_dumps._DumpRestore(
        Judge(),
        SimpleNamespace(name="east"),
        plan(),
        rto=60,
        steps={"load": 61},
        workload=ObjectRef("StatefulSet", "db", "shop"),
        is_compared=True,
    )

    trial._check_duration()
    trial.judge.that(is_complete, "table orders", "it has 4 rows")

    (attempt,) = trial.attempts()
    assert (attempt.verdict, attempt.duration) == (expected, 61)
    assert trial.judge.conclude()[0] is Verdict.FAILED
