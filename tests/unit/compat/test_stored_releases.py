"""What later releases stored opens whole. `record_files.sh` wrote each archive of `stored/releases/` with the release's
own command. Its folder ``answers`` has what that release said about the files."""

import json
import tarfile
from pathlib import Path

import pytest

from pytest_k8sha.clusters.providers.twin import snapshot_file
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.drills.continuity.index import entries
from pytest_k8sha.drills.continuity.index.writer import IndexWriter
from pytest_k8sha.experiments.backups.manifests import backup
from pytest_k8sha.results.store import FolderStore
from tests.unit.audits.packs import write_key
from tests.unit.compat.test_stored import STORED, asked, lost

ARCHIVES = sorted((STORED / "releases").glob("*.tar.gz"))


@pytest.fixture(autouse=True, params=ARCHIVES, ids=lambda path: path.name.partition(".")[0])
def _unpacked(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with tarfile.open(request.param) as archive:
        archive.extractall(filter="data")


def earlier_answer(command):
    return json.loads(Path("answers", f"{command}.json").read_text())


def test_a_record_is_whole():
    assert not [*lost(earlier_answer("verify"), asked("verify", "run/record.jsonl"))]


def test_a_record_has_the_same_results():
    report = asked("report", "run/record.jsonl", "--out", "report")

    assert not [*lost(earlier_answer("report")["results"], report["results"])]


def test_a_store_has_the_same_open_problems():
    earlier = earlier_answer("history")["open"]
    for problem in earlier:
        del problem["title"]  # it is not stored, and each release can reword it

    assert earlier
    assert not [*lost(earlier, asked("history", "store")["open"])]


def test_an_evidence_pack_verifies():
    """`asked` requires the exit code 0."""
    assert asked("verify", "evidence.tar.gz", "--key", "public.pem")


@pytest.mark.parametrize("gets_index", [False, True])
def test_a_store_is_packed_with_its_night(gets_index, tmp_path):
    """That night is in no index, which is no irregularity."""
    (record,) = Path("store").glob("nights/*/record-*.jsonl")
    day = hash_chain.read(record).lines[0]["time"][:10]
    if gets_index:
        IndexWriter(FolderStore(Path("store"))).append(entries.Retention(folders=(), keep=30))
    write_key(tmp_path)
    Path("bia.yaml").write_text("services: [{name: shop, criticality: low, rto: 1h, rpo: 1h}]")

    options = ("--period", f"{day}..{day}", "--key", "key", "--no-pdf")
    predicate = asked("evidence", "pack", "store", *options)["predicate"]

    kinds = {text.partition(":")[0] for text in predicate["irregularities"]}
    assert predicate["nights"] == {"checked": 1, "total": 1}
    assert [entry["head"] for entry in predicate["records"]] == [hash_chain.read(record).head]
    assert kinds <= {"No calendar", "Incomplete checks", "Simulated nights"}


def test_a_snapshot_has_all_its_objects():
    """The file has a header, and then one line for each object."""
    path = Path("snapshot.jsonl")
    _, *lines = path.read_bytes().splitlines()

    snapshot = snapshot_file.load(path)

    assert sum(map(len, snapshot.objects.values())) == len(lines) > 100


def test_a_backup_has_all_its_objects():
    objects = backup.read(Path("backup")).objects

    assert len(objects) == sum(earlier_answer("backup")["counts"].values()) > 10
