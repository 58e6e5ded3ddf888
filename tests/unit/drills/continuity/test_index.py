"""Concurrent runs append to one index, in a folder and in a bucket, without a lost or forked entry."""

from __future__ import annotations

import errno
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.drills.continuity.index import entries, reader, writer
from pytest_k8sha.drills.continuity.index.writer import IndexWriter
from pytest_k8sha.nightly.night_index import copy_index
from pytest_k8sha.nightly.stores import open_store
from pytest_k8sha.results.store import FolderStore


class PlainStore:
    """A store without conditional writes."""

    location = "plain://"

    def __init__(self):
        self.objects = {}

    def get(self, key):
        return self.objects.get(key)

    def put(self, key, content):
        self.objects[key] = content

    def create(self, key, content):
        self.put(key, content)
        return True

    def list_keys(self, folder):
        return [key for key in list(self.objects) if key.startswith(f"{folder}/")]


@pytest.fixture
def bucket(monkeypatch):
    pytest.importorskip("moto", reason="moto is not installed; `ci/tools` installs it")
    from tests.integration.helpers import s3

    with s3.service() as url:
        settings = {**s3.KEYS, "aws_endpoint_url": url, "aws_default_region": s3.REGION}
        s3.use_credentials(monkeypatch, settings)
        yield open_store("s3://bare/k8sha")


@pytest.fixture
def no_pause(monkeypatch):
    monkeypatch.setattr(writer, "SETTLE", 0)


def start(name):
    return entries.RunStart(folder=f"nights/{name}", name=name)


def read(store, folder):
    copy_index(store, FolderStore(folder))
    return reader.read(folder)


def test_concurrent_runs_make_one_chain_that_verifies_as_a_record(tmp_path):
    store = FolderStore(tmp_path)
    together = threading.Barrier(6, timeout=60)

    def append(run):
        together.wait()
        return [IndexWriter(store).append(start(f"{run}-{number}")) for number in range(4)]

    with ThreadPoolExecutor(6) as pool:
        heads = [head for of_run in pool.map(append, range(6)) for head in of_run]

    index = reader.read(tmp_path)
    assert (index.problems, len(index.runs)) == ([], 24)
    assert {head.head for head in heads} <= index.hashes

    record = tmp_path / "whole.jsonl"
    record.write_bytes(index.content)
    assert hash_chain.verify(record, index.head.head, 25).ok


@pytest.mark.slow
def test_a_run_that_loses_the_race_in_a_bucket_appends_after_the_winner(
    bucket, tmp_path, monkeypatch
):
    IndexWriter(bucket).append(start("first"))
    slow = open_store(bucket.location)
    create = slow.create

    def create_after_a_rival(key, content):
        if key == entries.entry_key(2):
            IndexWriter(bucket).append(start("winner"))
        return create(key, content)

    monkeypatch.setattr(slow, "create", create_after_a_rival)
    loser = IndexWriter(slow)
    loser.append(start("loser"))

    index = read(bucket, tmp_path)
    assert loser.has_conditional_writes
    assert (index.problems, [run.name for run in index.runs]) == ([], ["first", "winner", "loser"])


@pytest.mark.slow
@pytest.mark.parametrize("answer", ["ignores", "refuses"])
def test_a_service_without_conditional_writes_is_recognised(
    bucket, answer, no_pause, tmp_path, monkeypatch
):
    from botocore.exceptions import ClientError

    put_object = bucket._client.put_object

    def put_without_condition(**arguments):
        if arguments.pop("IfNoneMatch", None) and answer == "refuses":
            raise ClientError({"Error": {"Code": "NotImplemented"}}, "PutObject")
        return put_object(**arguments)

    monkeypatch.setattr(bucket._client, "put_object", put_without_condition)
    index_writer = IndexWriter(bucket)
    index_writer.append(start("a"))
    index_writer.append(start("b"))

    assert not index_writer.has_conditional_writes
    assert [run.name for run in read(bucket, tmp_path).runs] == ["a", "b"]


def test_an_entry_that_another_run_overwrites_is_written_again(tmp_path, monkeypatch):
    """The other run saw the same last entry, and its write arrives while this one waits."""
    store = PlainStore()
    monkeypatch.setattr(clock, "pause", lambda _: None)
    head = IndexWriter(store).append(start("first"))
    key = entries.entry_key(head.length)
    _, rival = hash_chain.new_line(
        head.length, head.head, "run.start", {"folder": "nights/rival", "name": "rival"}
    )

    def overwrite(_seconds):
        if key in store.objects:
            store.objects[key] = rival

    monkeypatch.setattr(clock, "pause", overwrite)
    IndexWriter(store).append(start("own"))

    index = read(store, tmp_path)
    assert (index.problems, [run.name for run in index.runs]) == ([], ["first", "rival", "own"])


def test_a_folder_without_hard_links_is_indexed(tmp_path, monkeypatch, no_pause):
    def refuse(*_):
        raise OSError(errno.EPERM, "Operation not permitted")

    monkeypatch.setattr(os, "link", refuse)
    index_writer = IndexWriter(FolderStore(tmp_path))
    index_writer.append(start("a"))

    assert not index_writer.has_conditional_writes
    assert [run.name for run in reader.read(tmp_path).runs] == ["a"]


def test_a_damaged_last_entry_stops_no_run_and_stays_visible(tmp_path):
    store = FolderStore(tmp_path)
    IndexWriter(store).append(start("a"))
    (tmp_path / entries.HEAD_KEY).unlink()
    (tmp_path / entries.entry_key(1)).write_bytes(b"\0")

    IndexWriter(store).append(start("b"))

    index = reader.read(tmp_path)
    assert index.problems
    assert [run.name for run in index.runs] == ["b"]


def append_raw(store: Path, kind, data):
    head = IndexWriter(FolderStore(store)).append(start("a"))
    _, content = hash_chain.new_line(head.length, head.head, kind, data)
    (store / entries.entry_key(head.length)).write_bytes(content)


def test_an_entry_cannot_name_a_file_outside_its_store(tmp_path):
    record = {"file": "../../../key", "head": "0", "length": 1}
    append_raw(tmp_path, "run.end", {"folder": "nights/a", "records": [record]})

    index = reader.read(tmp_path)

    assert index.problems
    assert index.runs[0].end is None


def test_an_index_of_a_newer_release_is_refused(tmp_path):
    append_raw(tmp_path, "index.start", {"version": entries.VERSION + 1})

    with pytest.raises(UsageError):
        reader.read(tmp_path)
