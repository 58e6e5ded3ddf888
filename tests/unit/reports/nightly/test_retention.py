"""A store remembers how many nights it keeps, and only `--keep` shortens that."""

from __future__ import annotations

import json

import pytest

from pytest_k8sha.cli.production.nightly import nightly
from pytest_k8sha.reports.nightly.baseline import KEY
from pytest_k8sha.reports.nightly.store import open_store
from tests.unit.reports.nightly.test_nightly import NIGHTS


@pytest.fixture(autouse=True)
def short_default(monkeypatch):
    (option,) = (option for option in nightly.params if option.name == "keep")
    monkeypatch.setattr(option, "default", 1)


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


def test_a_new_store_gets_the_default(site, store):
    night(site, store)
    night(site, store)

    assert nights(store) == {"n2"}


def test_a_run_without_the_option_uses_the_retention_of_the_store(site, store):
    night(site, store, "--keep=2")
    night(site, store)
    night(site, store)

    assert nights(store) == {"n2", "n3"}


def test_a_lower_value_names_each_night_that_it_deletes(site, store):
    night(site, store, "--keep=500")
    night(site, store)

    log = night(site, store, "--keep=1")

    assert nights(store) == {"n3"}
    assert f"{store.location}/nights/n1" in log
    assert f"{store.location}/nights/n2" in log


def test_the_store_of_an_earlier_release_loses_no_night(site, store):
    night(site, store)
    baseline = json.loads(store.get(KEY))
    del baseline["keep"]
    store.put(KEY, json.dumps(baseline).encode())

    night(site, store)
    log = night(site, store)

    assert nights(store) == {"n1", "n2", "n3"}
    assert "--keep" in log


def test_deleting_the_baseline_does_not_bring_the_default_back(site):
    store = open_store(str(NIGHTS.parent))
    night(site, store, "--keep=500")
    (NIGHTS.parent / KEY).unlink()

    night(site, store)
    night(site, store)

    assert nights(store) == {"n1", "n2", "n3"}
