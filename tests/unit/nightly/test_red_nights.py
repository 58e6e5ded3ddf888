"""Every night with an exit code other than 0 names its cause, and a failure of the run itself is notified."""

from __future__ import annotations

import errno
import json
import os
import signal
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.production import nightly
from pytest_k8sha.core import temporary
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from tests.unit.nightly.test_inconclusive_subjects import ANY, QUEUE, accept, acceptable, checked
from tests.unit.nightly.test_nightly import CHECK, NIGHTS, OUT, failed
from tests.unit.results.test_findings import NEW, WEB
from tests.unit.results.test_model import result
from tests.webhook import webhook


def fill(site, pattern):
    """Writing a file that matches the pattern fails as on a full disk: with an error that has no file name."""
    chmod = Path.chmod

    def full(part, mode):
        if part.match(f"{pattern}.k8sha-*.part"):
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        chmod(part, mode)

    site.patch.setattr(Path, "chmod", full)


def sent(site):
    return "\n".join(f"{body['title']}\n{body['text']}" for body in site.hook.bodies)


@pytest.mark.parametrize(
    "file", ["record-east.jsonl", "index.html", "findings.sarif", "k8sha.prom", "*"]
)
def test_a_full_output_folder_loses_no_finding(site, file):
    fill(site, f"{OUT}/{file}")
    done = site.night(failed(WEB))
    assert done.exit_code == 3
    for text in (done.stderr, sent(site)):
        assert f"{OUT}/{file.strip('*')}" in text
        assert "No space left" in text
    assert WEB in sent(site)
    assert len(site.hook.bodies) == (2 if file == "k8sha.prom" else 1)
    assert (NIGHTS / "n1" / "index.html").exists()


@pytest.mark.parametrize(
    "file", ["n2/shard-0.json", "n2/record-east.jsonl", "n2/junit.xml", "baseline.json"]
)
def test_a_full_store_is_notified_and_the_next_night_has_the_finding(site, file):
    site.alarm(failed(WEB))
    with pytest.MonkeyPatch.context() as site.patch:
        fill(site, file)
        done = site.night(failed(WEB, NEW))
    first = sent(site)
    assert (done.exit_code, file in done.stderr, file in first) == (3, True, True)
    with pytest.MonkeyPatch.context() as site.patch:
        assert NEW in first + site.alarm(failed(WEB, NEW))


def test_a_shard_that_fails_gives_its_reason_to_the_last_one(site):
    fill(site, "n/record-east.jsonl")
    assert (site.night(failed(WEB), "--night=n", "--shard=0/1").exit_code, sent(site)) == (3, "")
    assert "No space left" in site.alarm(None, "--night=n", "--shard=1/1")


@pytest.mark.parametrize(
    "option", ["--shard=5/4", "--night=../x", "--team=nobody", "NO-SUCH-CHECK"]
)
def test_an_invalid_option_is_notified(site, option):
    assert site.night(failed(WEB), option).exit_code == 2
    assert option.rpartition("=")[2] in sent(site)


def test_a_refused_push_and_a_bug_are_notified(site):
    with webhook() as gateway:  # it does not support PUT
        assert site.night(failed(WEB), f"--push={gateway.url}").exit_code == 3
    assert "Pushgateway" in sent(site)
    site.patch.setattr(nightly, "_night", lambda *_: 1 / 0)
    assert site.night(failed(WEB)).exit_code == 3
    assert "ZeroDivisionError" in sent(site)


def test_sigterm_is_notified(site):
    code = (
        "import signal; from pathlib import Path; from pytest_k8sha.cli import app\n"
        "from pytest_k8sha.cli.production import nightly\n"
        "nightly.observer_of = lambda *_: (Path('ready').touch(), signal.pause())\n"
        "app.app.run()"
    )
    program = processes.start(
        [sys.executable, "-c", code, "nightly", f"--notify={site.hook.url}"], die_with_parent=True
    )
    eventually(Path("ready").exists, what="the run has begun", timeout=60)
    program.signal(signal.SIGTERM)
    assert (program.wait(60), "SIGTERM" in sent(site)) == (128 + signal.SIGTERM, True)


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (failed(WEB), WEB),
        (checked([QUEUE]), QUEUE),
        (result("inconclusive", CHECK, reason="timed out"), "timed out"),
    ],
)
def test_a_known_cause_is_named_every_night(site, data, cause):
    site.night(data, ANY)
    done = site.night(data, ANY)
    (line,) = [line for line in done.stdout.splitlines() if line.startswith("FAILS --fail-on")]
    assert done.exit_code == 1
    assert all(part in line for part in (CHECK, "east", cause, *acceptable().values()))


def test_an_expired_exception_is_named_in_later_notifications(site):
    site.night(failed(WEB))
    accept(WEB)
    path = Path("exceptions.yaml")
    path.write_text(path.read_text().replace("2999", "2020"))
    site.night(failed(WEB))
    text = site.alarm(failed(WEB, NEW))
    assert (WEB in text, "2020-01-01" in text) == (True, True)


@pytest.mark.parametrize(
    "night", [None, result("inconclusive", CHECK)], ids=["lost cluster", "inconclusive check"]
)
def test_findings_that_were_not_checked_again_are_still_open(site, night):
    site.alarm(failed(WEB, NEW))
    assert "0 resolved, 2 still open (2 not checked again)" in site.alarm(night)


def test_a_cluster_that_is_lost_during_its_checks_resolves_nothing(site):
    site.alarm(failed(WEB))
    site.facts = {"problem": "the connection was lost", "unjudged": 1}
    assert "0 resolved, 1 still open" in site.alarm(result("passed", CHECK))


def test_a_lost_cluster_without_findings_claims_nothing(site):
    site.night(result("passed", CHECK))
    assert "still open" not in site.alarm(None)


@pytest.mark.parametrize(
    "error", [OSError(errno.EIO, "I/O error"), PermissionError(errno.EACCES, "denied", "a-file")]
)
def test_an_error_of_the_system_is_not_a_bug(monkeypatch, error):
    def fail(*_, **__):
        raise error

    monkeypatch.setattr(temporary, "remove_abandoned", fail)
    monkeypatch.setenv("K8SHA_STATE", "/dev/null/state")
    done = CliRunner().invoke(app, ["recover", "--json"])
    message = json.loads(done.stdout)["error"]["message"]
    assert (done.exit_code, "a bug" in message) == (3, False)
    assert error.strerror in message
    assert (error.filename or "") in message
