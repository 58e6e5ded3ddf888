"""The local Velero server reads a private copy of its backup."""

from __future__ import annotations

from contextlib import closing
from http.client import HTTPConnection

import pytest

from pytest_k8sha.experiments.backups.plan import ObjectStorePlan
from pytest_k8sha.systems.velero import private_store

ARCHIVE = "backups/night/night.tar.gz"


@pytest.fixture
def store(tmp_path):
    (tmp_path / ARCHIVE).parent.mkdir(parents=True)
    (tmp_path / ARCHIVE).write_bytes(b"objects")
    with private_store.serving(ObjectStorePlan(name="user", folder=tmp_path), "night") as store:
        yield store


def send(store, method, key, body=None, access_key=None):
    headers = {"Authorization": f"AWS4-HMAC-SHA256 Credential={access_key or store.access_key}/s3"}
    with closing(HTTPConnection("127.0.0.1", store.server_port, timeout=30)) as connection:
        connection.request(method, f"/{store.plan.bucket}/{key}", body, headers)
        response = connection.getresponse()
        return response.status, response.read()


def test_only_its_own_access_key_reads_the_backup(store):
    assert send(store, "GET", ARCHIVE) == (200, b"objects")
    assert send(store, "GET", ARCHIVE, access_key="another")[0] == 403


def test_changes_do_not_reach_the_users_store(store, tmp_path):
    send(store, "PUT", "restores/one/log.gz", b"log")
    send(store, "DELETE", ARCHIVE)

    assert send(store, "GET", "restores/one/log.gz") == (200, b"log")
    assert list(tmp_path.rglob("*.gz")) == [tmp_path / ARCHIVE]


def test_velero_does_not_get_the_users_credentials(store, monkeypatch):
    monkeypatch.setenv("AWS_SESSION_TOKEN", "of-the-user")

    assert "of-the-user" not in store.environment.values()
