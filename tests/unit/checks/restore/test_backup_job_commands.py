"""The success of a backup CronJob counts only if its commands saved the data."""

import pytest

from pytest_k8sha.core import clock
from tests.unit.checks.restore.test_recovery_points import (
    DB,
    DUMP,
    MINIO,
    ON_CLAIM,
    TO_CLOUD,
    TO_MINIO,
    UPLOAD,
    job,
    result_of,
    server,
)
from tests.unit.models.diagnosis.test_health import DAY, HOUR, NOW, ago, make


@pytest.fixture(autouse=True)
def _fixed_clock(monkeypatch):
    monkeypatch.setattr(clock, "epoch", lambda: NOW)


def status_of(*objects, database="orders"):
    env = [*ON_CLAIM, {"name": "POSTGRES_DB", "value": database}]
    rows, _ = result_of(*server("db", "postgres:17", 5432, env=env), *objects)
    return rows["db"].status


@pytest.mark.parametrize(
    ("options", "status"),
    [
        ("--section=pre-data", "no-backup"),
        ("--section pre-data --section post-data", "no-backup"),
        ("--exclude-table-data='*'", "no-backup"),
        ("--exclude-table-data '*.*'", "no-backup"),
        ("--section=data --section=pre-data", "unknown"),
        ("--section=pre-data --section=$OTHER", "unknown"),
        ("--exclude-table-data='*_log'", "unknown"),
    ],
)
def test_a_dump_needs_rows(options, status):
    assert status_of(job(f"{DUMP} {options} | {UPLOAD}")) == status


@pytest.mark.parametrize(
    ("commands", "status"),
    [
        ("aws s3 ls s3://b", "no-backup"),
        ("aws s3 cp /work/old.sql s3://b; rm /work/new.sql", "unknown"),
        ("aws s3 cp /work/new.sql s3://b; aws s3 ls s3://b", "backed-up"),
        ("s5cmd cp /work/new.sql s3://b; aws s3 ls s3://b", "backed-up"),
        ("gzip /work/new.sql; aws s3 cp /work/new.sql.gz s3://b", "backed-up"),
        ("mv /work/n* /out; aws s3 sync /out s3://b", "backed-up"),
        ("tar czf /a.tgz -C /work .; aws s3 cp /a.tgz s3://b", "backed-up"),
        ("aws s3 sync /work/ s3://b", "backed-up"),
        ("aws s3 cp new.sql s3://b", "backed-up"),
        ("aws s3 cp $FILE s3://b", "backed-up"),
        (f"{UPLOAD} < /work/new.sql", "backed-up"),
    ],
)
def test_the_file_of_a_dump_must_be_uploaded(commands, status):
    assert status_of(job(f"{DUMP} > /work/new.sql; {commands}")) == status


@pytest.mark.parametrize(
    ("script", "status"),
    [
        (f"echo {DUMP} | {UPLOAD}", "unknown"),
        (f"echo starting pg_dump; {DUMP} | {UPLOAD}", "backed-up"),
        (f"echo {DUMP} | sh | {UPLOAD}", "unknown"),
    ],
)
def test_a_printed_command_is_not_a_dump(script, status):
    assert status_of(job(script)) == status


@pytest.mark.parametrize(
    ("arguments", "status"),
    [
        ("postgres", "unknown"),
        ("-U app -Fc --no-owner staging", "unknown"),
        ("--dbname=postgres", "unknown"),
        ("orders -t versions", "unknown"),
        ("--table=public.versions orders", "unknown"),
        ("-U postgres -F c orders", "backed-up"),
        ("--username postgres", "backed-up"),
        ("$DATABASE", "backed-up"),
        ("-d postgres://db/orders", "backed-up"),
        ("orders -T sessions", "unknown"),
        ("orders -t 'public.*'", "unknown"),
        (f"postgres | {UPLOAD}; {DUMP} orders", "backed-up"),
        (f"-t versions | {UPLOAD}; pg_dumpall -h db", "backed-up"),
    ],
)
def test_a_dump_must_select_the_whole_database_of_the_server(arguments, status):
    assert status_of(job(f"{DUMP} {arguments} | {UPLOAD}")) == status


@pytest.mark.parametrize("database", ["", "postgres", "$(NAME)"])
def test_any_database_counts_if_the_server_declares_none(database):
    assert status_of(job(f"{DUMP} blog | {UPLOAD}"), database=database) == "backed-up"


def to_bucket(name, script=TO_CLOUD, **container):
    return job(script, env=[{"name": "BUCKET", "value": name}], **container)


def successful_job(cronjob, age=2 * HOUR):
    spec = cronjob["spec"]["jobTemplate"]["spec"]
    status = {"completionTime": ago(age)}
    return make("batch/v1/Job", f"run-{age}", spec=spec, status=status, owner=cronjob)


OLD_SCRIPT = to_bucket("new", f"{DUMP} > /tmp/a")


@pytest.mark.parametrize(
    ("jobs", "status"),
    [
        pytest.param([successful_job(OLD_SCRIPT)], "unknown", id="script"),
        pytest.param([successful_job(to_bucket("old"))], "unknown", id="address"),
        pytest.param(
            [successful_job(to_bucket("new", image="postgres:16"))], "unknown", id="image"
        ),
        pytest.param([successful_job(OLD_SCRIPT, DAY)], "backed-up", id="last-job-deleted"),
        pytest.param(
            [successful_job(OLD_SCRIPT), successful_job(to_bucket("new"), HOUR)],
            "backed-up",
            id="next-success",
        ),
    ],
)
def test_a_success_from_before_a_change_does_not_count(jobs, status):
    assert status_of(to_bucket("new"), *jobs) == status


@pytest.mark.parametrize("script", [TO_MINIO, f"{DUMP} -s | {UPLOAD}", f"{DUMP} > /tmp/a"])
def test_the_remedy_for_a_store_or_script_ends_with_a_new_backup(script):
    _, findings = result_of(*DB, *MINIO, job(script))
    assert findings["db"].remedy.endswith("create a backup")


@pytest.mark.parametrize(
    ("arguments", "status"),
    [
        ("-u root -psecret orders", "backed-up"),
        ("--all-databases", "backed-up"),
        ("--databases blog orders", "backed-up"),
        ("$OPTIONS orders", "backed-up"),
        ("blog", "unknown"),
        ("orders invoices", "unknown"),
    ],
)
def test_a_dump_of_mysql_must_select_the_whole_database(arguments, status):
    database = server("db", "mysql:8", 3306, env=[{"name": "MYSQL_DATABASE", "value": "orders"}])
    dump = job(f"mysqldump -h db {arguments} | {UPLOAD}", image="mysql:8")

    rows, _ = result_of(*database, dump)

    assert rows["db"].status == status
