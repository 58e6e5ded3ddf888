"""A backup CronJob is judged by the script that it runs, and by the paths that the script copies."""

from __future__ import annotations

import pytest

from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.core import clock
from pytest_k8sha.core.kubernetes.pod_templates import pod_spec_of
from tests.unit.checks.restore.test_recovery_points import DB, job, mounted, result_of
from tests.unit.models.diagnosis.test_health import NOW, make

UPLOAD = "aws s3 sync /mnt/db s3://b"


@pytest.fixture(autouse=True)
def _fixed_clock(monkeypatch):
    monkeypatch.setattr(clock, "epoch", lambda: NOW)


def inline_job(script):
    return [job(script, mounted("db"), image="amazon/aws-cli")]


def file_job(script, key="run.sh", other_files=(), **source):
    """Returns a job that runs /mnt/scripts/run.sh, and its ConfigMap."""
    volume = {"name": "scripts", "configMap": {"name": "scripts", **source}}
    config_map = make("v1/ConfigMap", "scripts") | {"data": {key: script, **dict(other_files)}}
    return [job("/mnt/scripts/run.sh", mounted("db"), volume, image="amazon/aws-cli"), config_map]


def verdict_of(objects):
    _, findings = result_of(*DB, *objects)
    return findings["db"].verdict.name


@pytest.mark.parametrize("create", [inline_job, file_job])
class TestInTheCommandOrInAFile:
    @pytest.mark.parametrize(
        "script",
        [
            UPLOAD,
            f"#!/bin/sh\nset -e\n{UPLOAD}\nexit 0\n",
            f"ls /mnt/db ||\n  exit 0\n{UPLOAD}",
            f"if [ -e /off ]; then\nexit 0\nfi\n{UPLOAD}",
            "aws s3 sync /mnt/ s3://b",
            "aws s3 sync $SOURCE s3://b",
            "cd /mnt; aws s3 sync db s3://b",
            "tar czf /tmp/a mnt/db; aws s3 cp /tmp/a s3://b",
            "tar czf /tmp/a -C /mnt/db . && aws s3 cp /tmp/a s3://b",
            "tar czf - /mnt/db/* | aws s3 cp - s3://b/$(date +%F)",
        ],
    )
    def test_a_script_that_may_upload_the_whole_claim_passes(self, create, script):
        assert verdict_of(create(script)) == "PASSED"

    @pytest.mark.parametrize("path", ["/srv", "/mnt/db/logs", "/mnt/db2"])
    def test_an_upload_of_another_directory_does_not_pass(self, create, path):
        assert verdict_of(create(f"aws s3 sync {path} s3://b")) == "NOT_EVALUATED"

    @pytest.mark.parametrize(
        "script",
        [f"echo off\nexit 0\n{UPLOAD}", "tar czf /tmp/a /mnt/db", "aws s3 sync s3://b /mnt/db"],
    )
    def test_a_script_that_uploads_nothing_fails(self, create, script):
        assert verdict_of(create(script)) == "FAILED"

    def test_a_copy_of_a_good_job_does_not_show_its_store(self, create):
        rows, findings = result_of(*DB, *map(redact, create(UPLOAD)))

        assert (rows["db"].status, rows["db"].survives) == ("backed-up", "unknown")
        assert findings["db"].verdict.name == "NOT_EVALUATED"


@pytest.mark.parametrize("script", ["", f"# {UPLOAD}"])
def test_a_file_without_commands_does_not_pass(script):
    assert verdict_of(file_job(script)) == "NOT_EVALUATED"


def test_a_file_that_nothing_runs_does_not_count():
    assert verdict_of(file_job("echo off", other_files={"old.sh": UPLOAD})) == "FAILED"


@pytest.mark.parametrize(
    ("items", "verdict"),
    [([], "NOT_EVALUATED"), ([{"key": "backup.sh", "path": "run.sh"}], "PASSED")],
)
def test_the_script_must_be_at_the_path_that_the_job_runs(items, verdict):
    assert verdict_of(file_job(UPLOAD, key="backup.sh", items=items)) == verdict


@pytest.mark.parametrize(
    ("command", "verdict"),
    [(["ls", "/mnt/db"], "NOT_EVALUATED"), (["cp", "-a", "/mnt/db", "/mnt/work"], "PASSED")],
)
def test_an_init_container_that_alone_mounts_the_claim_must_copy_it(command, verdict):
    work = {"name": "work", "emptyDir": {}}
    cronjob = job("aws s3 sync /mnt/work s3://b", mounted("db"), work, image="amazon/aws-cli")
    pod = pod_spec_of(cronjob)
    (uploader,) = pod["containers"]
    pod["initContainers"] = [{**uploader, "name": "init", "command": command}]
    uploader["volumeMounts"] = uploader["volumeMounts"][1:]

    assert verdict_of([cronjob]) == verdict
