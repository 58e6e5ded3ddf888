"""`k8sha nightly` lists each night in the index of its store, and the pack reads it from there."""

from __future__ import annotations

import json
import signal
import sys
from pathlib import Path

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue import system_checks
from pytest_k8sha.core.notifications.delivery import Notification, with_index
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.drills.continuity.index import reader
from pytest_k8sha.nightly.stores import open_store
from tests.unit.audits.command import k8sha
from tests.unit.audits.packs import write_key
from tests.unit.nightly.test_nightly import CHECK, failed
from tests.unit.results.test_findings import WEB

STORE = Path("k8sha-records")
KILLED_NIGHT = """
import os, signal
from pytest_k8sha.cli.app import app
from pytest_k8sha.cli.production import nightly

nightly.observer_of = lambda *_: (["east"], lambda *_: os.kill(os.getpid(), signal.SIGKILL))
app(["nightly", "--night=killed"])
"""


@pytest.fixture(autouse=True)
def _few_checks(monkeypatch):
    """A full night has only the check that the site always passes."""
    monkeypatch.setattr(system_checks, "built_in_ids", lambda: {"AVL-API-001"})


def irregularities(*options):
    """Packs today, and returns the irregularities about nights by their kind."""
    write_key(Path())
    today = clock.wall().date()
    Path("empty").mkdir(exist_ok=True)
    Path("bia.yaml").write_text("services: [{name: shop, criticality: low, rto: 1h, rpo: 1h}]")
    sources = " ".join(options) or f"--records {STORE}"
    arguments = f"--period {today.year - 1}-12-31..{today} --key key --no-pdf --json"
    output = k8sha(f"evidence pack empty {sources} {arguments}")

    found = dict(
        entry.split(": ", 1) for entry in json.loads(output)["predicate"]["irregularities"]
    )
    for kind in ("No calendar", "Nights not checked"):
        found.pop(kind, None)
    return found


def test_a_night_lists_its_cluster_and_its_notification_has_the_head(site):
    site.facts = {"capabilities": {"nodes:real": "3 nodes"}}

    site.night(failed(WEB))

    index = reader.read(STORE)
    (cluster,) = index.runs[0].end.clusters
    assert (cluster.name, cluster.uid, cluster.nodes) == ("east", "uid-1", "real")
    assert site.hook.bodies[0]["data"]["index"] == [index.head.model_dump()]
    assert irregularities() == {}


def test_a_chat_message_keeps_the_head_when_it_is_cut():
    head = {"head": "ab" * 32, "length": 7}
    message = with_index(Notification("findings", "title", "text " * 900, link="https://x"), head)

    assert head["head"] in message.plain(2048)


def test_a_night_that_leaves_out_checks_is_incomplete(site, monkeypatch):
    monkeypatch.setattr(system_checks, "built_in_ids", lambda: {"AVL-API-001", "A-1", "A-2"})

    site.night([])

    assert "2 checks" in irregularities()["Incomplete checks"]


def test_the_exceptions_of_a_filtered_night_are_those_of_its_whole_record(site):
    site.night(failed(WEB, "Deployment pay/api"))
    until = clock.wall().date().replace(day=1, year=clock.wall().year + 1)
    k8sha(
        f"accept --all --record k8sha-nightly --reason known --owner Ada --until {until} --exceptions e.yaml"
    )

    site.night(failed(WEB, "Deployment pay/api"), "--exceptions=e.yaml", "--namespace=shop")

    exceptions = reader.read(STORE).runs[-1].end.exceptions
    names = [finding.name for entry in exceptions for finding in entry.findings]
    assert len(names) == 2
    assert all(CHECK in name for name in names)


def test_retention_is_listed_and_differs_from_a_deletion(site):
    for _ in range(3):
        site.night([], "--keep=2")
    (STORE / "nights/n2/record-east.jsonl").unlink()

    assert reader.read(STORE).deleted == {STORE / "nights/n1"}
    assert irregularities().keys() == {"Deleted night", "Missing record"}


def test_shards_share_one_night(site):
    site.clusters = ("east", "west")
    for shard in ("1/2", "0/2", "2/2"):
        site.nights = 0
        assert site.night([], f"--shard={shard}").exit_code == 0

    (run,) = reader.read(STORE).runs
    assert (len(run.starts), run.clusters) == (3, ["east", "west"])
    assert irregularities() == {}


def test_a_killed_night_is_abandoned_also_after_a_later_one(site):
    process = processes.run([sys.executable, "-c", KILLED_NIGHT], timeout=300, check=False)
    assert process.code == -signal.SIGKILL, process.stderr

    site.night([])

    assert irregularities().keys() == {"Abandoned night"}


def test_a_store_that_cannot_be_indexed_says_so_and_keeps_the_night(site):
    STORE.mkdir()
    (STORE / "index").touch()

    done = site.night(failed(WEB))

    (body,) = site.hook.bodies
    assert done.exit_code == 3
    assert "index" in body["text"]
    assert WEB in body["text"]
    assert irregularities().keys() == {"Missing index"}


@pytest.mark.slow
def test_the_index_of_a_bucket_reaches_the_pack(site, monkeypatch):
    pytest.importorskip("moto", reason="moto is not installed; `ci/tools` installs it")
    from tests.integration.helpers import s3

    with s3.service() as url:
        settings = {**s3.KEYS, "aws_endpoint_url": url, "aws_default_region": s3.REGION}
        s3.use_credentials(monkeypatch, settings)
        for _ in range(2):
            assert site.night([], "--records=s3://bare/k8sha").exit_code == 0
        open_store("s3://bare/k8sha").delete("nights/n1")

        assert irregularities("--records s3://bare/k8sha").keys() == {"Missing record"}
