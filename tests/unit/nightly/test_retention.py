"""Only `--keep` deletes a night, and no run replaces the records of another."""

from __future__ import annotations

import fcntl
import json
import shutil

import pytest

from pytest_k8sha.nightly.stores import open_store
from tests.unit.nightly.test_nightly import NIGHTS, OUT


@pytest.fixture(params=["folder", pytest.param("bucket", marks=pytest.mark.slow)])
def store(request, site, monkeypatch):
    if request.param == "folder":
        yield open_store("records")
        return

    pytest.importorskip("moto", reason="moto is not installed; `ci/tools` installs it")
    from tests.integration.helpers import s3

    with s3.service() as url:
        settings = {**s3.KEYS, "aws_endpoint_url": url, "aws_default_region": s3.REGION}
        for name, value in settings.items():
            monkeypatch.setenv(name.upper(), value)
        yield open_store("s3://bare/k8sha")


def night(site, store, *options):
    done = site.night([], f"--records={store.location}", *options)
    assert done.exit_code == 0, done.output
    return done.stderr


def nights(store):
    return {key.split("/")[1] for key in store.list_keys("nights")}


def test_a_run_without_the_option_deletes_nothing(site, store):
    """Not even if an earlier run had it, or if an earlier release noted its default in the store."""
    night(site, store, "--keep=1")
    baseline = json.loads(store.get("baseline.json"))
    store.put("baseline.json", json.dumps({**baseline, "keep": 1}).encode())

    night(site, store)
    night(site, store)

    assert nights(store) == {"n1", "n2", "n3"}


def test_a_lower_value_names_each_night_that_it_deletes(site, store):
    night(site, store, "--keep=500")
    night(site, store)

    log = night(site, store, "--keep=1")

    assert nights(store) == {"n3"}
    assert f"{store.location}/nights/n1" in log
    assert f"{store.location}/nights/n2" in log


def test_old_nights_are_deleted_before_anything_is_written(site):
    """So a full volume gets room. The last complete record stays, although this night stores none."""
    for _ in range(3):
        site.night([])
    (NIGHTS / "n4").touch()

    assert site.night([], "--keep=1").exit_code == 3

    assert {path.name for path in NIGHTS.iterdir() if path.is_dir()} == {"n3"}


def test_runs_of_the_same_second_get_their_own_folders(site):
    for _ in range(3):
        assert site.night([], "--night=").exit_code == 0

    assert len(list(NIGHTS.glob("*/record-east.jsonl"))) == 3


@pytest.mark.parametrize("options", [(), ("--shard=0/1",)])
def test_a_night_that_was_started_is_not_replaced(site, store, options):
    night(site, store, "--night=first", "--shard=0/1")
    record = store.get("nights/first/record-east.jsonl")

    done = site.night([], f"--records={store.location}", "--night=first", *options)

    assert done.exit_code == 2
    assert store.get("nights/first/record-east.jsonl") == record


def test_two_runs_do_not_share_an_output_folder(site):
    site.night([])
    shutil.rmtree(NIGHTS.parent)

    with (OUT / ".nightly").open() as marker:
        fcntl.flock(marker, fcntl.LOCK_EX)
        assert site.night([]).exit_code == 2

    assert (OUT / "record-east.jsonl").exists()
    assert not NIGHTS.exists()
