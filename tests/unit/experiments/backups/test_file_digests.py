"""File trees by their digests: what a shell in a pod says, and what is told of two that differ."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from pytest_k8sha.checks.restore import volumes as restore_volumes
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups import helper_pod
from pytest_k8sha.experiments.backups.plan import VolumePlan
from pytest_k8sha.experiments.backups.volumes import file_digests
from pytest_k8sha.experiments.backups.volumes.file_digests import Entry
from pytest_k8sha.systems.csi_snapshots.snapshots import snapshots as judge_snapshots
from tests.platforms import linux_scripts

pytestmark = linux_scripts

if TYPE_CHECKING:
    from collections.abc import Sequence


@pytest.fixture
def volume(tmp_path: Path) -> Path:
    """Files with odd names, a link, an empty folder, and what a file system keeps for itself."""
    for name in ("lost+found", "empty", "a folder"):
        (tmp_path / name).mkdir()
    for name in ("lost+found/7", "a folder/back\\slash", "a folder/plain", "-n"):
        (tmp_path / name).write_text(name)
        (tmp_path / name).chmod(0o644)  # whatever the umask is
    (tmp_path / "link").symlink_to("a folder/plain")
    return tmp_path


def read(volume: Path) -> file_digests.Tree:
    return file_digests.parse(
        processes.run(["sh", "-c", file_digests.SCRIPT, "sh", volume], timeout=30).stdout
    )


def test_everything_but_lost_and_found_counts(volume: Path) -> None:
    """Each with its mode; the hash is that of the file, whatever its name."""
    found = read(volume)
    assert set(found) == {
        ".",
        "./empty",
        "./a folder",
        "./a folder/back\\slash",
        "./a folder/plain",
        "./-n",
        "./link",
    }
    assert found["./link"].content == "a folder/plain"
    assert found["./-n"].content.startswith("2 bytes, ")


def test_differences_are_named(volume: Path) -> None:
    """A byte, a mode, a file that is gone, one that is new: each changes the digest and is told."""
    before = read(volume)
    (volume / "-n").write_text("-m")
    (volume / "a folder" / "plain").chmod(0o600)
    (volume / "link").unlink()
    (volume / "new").touch()
    after = read(volume)
    message = file_digests.differences(before, after)
    assert [line.split(" ")[0] for line in message] == ["./-n", "./a", "./link", "./new"]
    assert "mode 0600" in message[1]
    assert file_digests.digest(before) != file_digests.digest(after)
    assert file_digests.differences(after, after) == []


def test_what_is_written_to_meanwhile_is_neither_right_nor_wrong() -> None:
    """A file that was changed, and changed back, says nothing of a backup; where all were, nothing is passed."""

    def judged(found: file_digests.Tree, moved: int) -> Verdict:
        before = {
            "a": Entry(0o100644, 0, 0, "one", changed=5),
            "b": Entry(0o100644, 0, 0, "two", changed=5),
        }
        after = {"a": before["a"], "b": Entry(0o100644, 0, 0, "two", changed=moved)}
        judge = Judge()
        restore_volumes.compare(
            judge, "claim", VolumePlan(namespace="shop", claim="photos"), before, found, after
        )
        return judge.conclude()[0]

    one, other = Entry(0o100644, 0, 0, "one"), Entry(0o100644, 0, 0, "other")
    assert judged({"a": one, "b": other}, moved=5) is Verdict.FAILED
    assert judged({"a": one, "b": other}, moved=7) is Verdict.PASSED
    assert judged({"b": other}, moved=7) is Verdict.FAILED
    judge, plan = Judge(), VolumePlan(namespace="shop", claim="photos")
    restore_volumes.compare(judge, "claim", plan, {"a": one}, {}, {"a": other})
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_what_was_changed_since_the_backup_is_left_out() -> None:
    """A photo of noon is not in the backup of last night, and one that was deleted since is. What is older must be as
    it was; where nothing is, nothing is passed."""
    old, new = (
        Entry(0o100644, 0, 0, "one", changed=1000),
        Entry(0o100644, 0, 0, "two", changed=9000),
    )
    folder = Entry(0o40755, 0, 0, changed=9000)

    def judged(
        source: file_digests.Tree, found: file_digests.Tree, taken: float | None = 5000
    ) -> Verdict:
        judge = Judge()
        restore_volumes.compare(
            judge,
            "claim",
            VolumePlan(namespace="shop", claim="photos"),
            source,
            found,
            source,
            taken,
        )
        return judge.conclude()[0]

    source = {".": folder, "old": old, "new": new}
    assert judged(source, {".": folder, "old": old, "deleted": old}) is Verdict.PASSED
    assert judged(source, {".": folder, "old": old}, None) is Verdict.FAILED
    assert judged(source, {".": folder}) is Verdict.FAILED
    assert judged(source, {".": folder, "old": new}) is Verdict.FAILED
    assert judged({".": folder, "new": new}, {".": folder}) is Verdict.INCONCLUSIVE


def test_a_list_that_was_cut_is_no_tree(volume: Path) -> None:
    """Half a list would be a volume with half of its files."""
    said = processes.run(["sh", "-c", file_digests.SCRIPT, "sh", volume], timeout=30).stdout
    with pytest.raises(Inconclusive):
        file_digests.parse(said[: said.index(file_digests.MARK)])


def test_a_name_with_a_line_end_is_refused(tmp_path: Path) -> None:
    """It could not be told from two files."""
    (tmp_path / "two\nlines").touch()
    done = processes.run(["sh", "-c", file_digests.SCRIPT, "sh", tmp_path], timeout=30, check=False)
    assert (done.code, "line break" in done.stderr) == (1, True)


@pytest.mark.parametrize(
    "phases", [["Succeeded", "Running"], ["Pending", "Running"], ["Running", "Pending"]]
)
def test_a_volume_is_read_where_it_is_used(phases: list[str]) -> None:
    """Not on the node of a job that has ended: many volumes can be on one node alone."""
    volumes = [{"name": "v", "persistentVolumeClaim": {"claimName": "photos"}}]
    pods = [
        {"spec": {"nodeName": phase, "volumes": volumes}, "status": {"phase": phase}}
        for phase in phases
    ]
    pods.insert(0, {"spec": {"nodeName": "of another claim"}, "status": {"phase": "Running"}})
    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(list=lambda _: pods))
    assert (
        helper_pod._pod_using_claim(cluster, "shop", "photos", "")["spec"]["nodeName"] == "Running"
    )


def snapshotted(
    cluster_has: list[str],
    named: list[VolumePlan],
    rpo: float | None = None,
    drivers: Sequence[str] = ("csi.example.com",),
    registered: Sequence[str] = (),
    **meta: str,
) -> Judge:
    """Claims that were all snapshotted 20 h ago, of which some are still there."""
    taken = {"readyToUse": True, "creationTime": "2026-12-16T16:00:00Z"}
    listed: dict[str, list[dict[str, Any]]] = {
        "VolumeSnapshot": [
            {
                "metadata": {
                    "namespace": "shop",
                    "name": claim,
                    "creationTimestamp": taken["creationTime"],
                    **meta,
                },
                "spec": {
                    "source": {"persistentVolumeClaimName": claim},
                    "volumeSnapshotClassName": "nightly",
                },
                "status": taken,
            }
            for claim in ("photos", "videos")
        ],
        "VolumeSnapshotClass": [{"metadata": {"name": "nightly"}, "driver": "csi.example.com"}],
        "CSIDriver": [{"metadata": {"name": name}} for name in drivers],
        "CSINode": [
            {"spec": {"drivers": None}},
            {"spec": {"drivers": [{"name": name} for name in registered]}},
        ],
        "PersistentVolumeClaim": [
            {"metadata": {"namespace": "shop", "name": name}} for name in cluster_has
        ],
    }
    cluster: Any = SimpleNamespace(
        resource=lambda _, kind: SimpleNamespace(list=lambda: listed[kind])
    )
    judge = Judge()
    judge_snapshots(judge, cluster, named, seconds_of("2026-12-17T12:00:00Z"), rpo)
    return judge


def test_a_snapshot_that_no_plan_names_is_held_to_the_promise() -> None:
    """One a day does not keep 15 minutes; without a promise the default counts, and an age of the plan above all."""
    both, plan = ["photos", "videos"], VolumePlan(namespace="shop", claim="photos", max_age=86400)
    assert snapshotted(both, []).conclude()[0] is Verdict.PASSED
    judge = snapshotted(both, [plan], 900)
    assert [(f.subject, f.verdict) for f in judge.findings] == [
        ("claim shop/photos", Verdict.PASSED),
        ("claim shop/videos", Verdict.FAILED),
    ]


def test_a_driver_need_not_have_an_object() -> None:
    """The kubelets register it (https://kubernetes-csi.github.io/docs/csi-driver-object.html)."""
    for registered, verdict in (["csi.example.com"], Verdict.PASSED), (["other"], Verdict.FAILED):
        assert (
            snapshotted(["photos"], [], drivers=(), registered=registered).conclude()[0] is verdict
        )


def test_a_deleted_claim_is_judged_where_the_plan_names_it() -> None:
    """A snapshot that is kept of one that is gone for good grows older for ever, and that is no fault."""
    plan = VolumePlan(namespace="shop", claim="videos", max_age=3600)
    for named, verdict in ([], Verdict.NOT_EVALUATED), ([plan], Verdict.FAILED):
        judge = snapshotted(["photos"], named)
        assert [f.verdict for f in judge.findings] == [Verdict.PASSED, verdict]
    assert snapshotted([], []).conclude()[0] is Verdict.NOT_EVALUATED, (
        "nothing to look at is no pass"
    )


def test_a_snapshot_that_is_being_deleted_is_none() -> None:
    """It is ready to use until it is gone."""
    judge = snapshotted(
        ["photos"],
        [VolumePlan(namespace="shop", claim="photos")],
        deletionTimestamp="2026-12-17T11:00:00Z",
    )
    assert judge.conclude()[0] is Verdict.FAILED, judge.findings


def test_a_copy_of_the_claim_itself_is_no_restored_one(monkeypatch: pytest.MonkeyPatch) -> None:
    """It equals its source whatever became of the backups."""
    copy = {"spec": {"dataSource": {"kind": "PersistentVolumeClaim", "name": "photos"}}}
    cluster: Any = SimpleNamespace(resource=lambda *_: SimpleNamespace(get=lambda *_: copy))
    files = {"a": Entry(0o100644, 0, 0, "1 bytes, x")}
    monkeypatch.setattr(restore_volumes, "_read_claims", lambda *_: (files, files, files))
    judge = Judge()
    restore_volumes.restored(
        judge, cluster, [VolumePlan(namespace="shop", claim="photos", restored="photos-2")]
    )
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE, judge.findings


@pytest.mark.parametrize(
    ("content", "verdict"), [("1 bytes, x", "passed"), ("1 bytes, y", "failed")]
)
def test_a_restored_claim_is_a_real_restore_of_its_source(
    monkeypatch: pytest.MonkeyPatch, content: str, verdict: str
) -> None:
    """It has the date of the restore, and not that of the comparison."""
    created = "2026-01-05T10:00:00Z"
    copy = {"metadata": {"creationTimestamp": created}, "spec": {}}
    cluster: Any = SimpleNamespace(
        name="east", resource=lambda *_: SimpleNamespace(get=lambda *_: copy)
    )
    files = {"a": Entry(0o100644, 0, 0, "1 bytes, x")}
    restored = {"a": Entry(0o100644, 0, 0, content)}
    monkeypatch.setattr(restore_volumes, "_read_claims", lambda *_: (files, restored, files))
    judge = Judge()

    restore_volumes.restored(
        judge, cluster, [VolumePlan(namespace="shop", claim="photos", restored="photos-2")]
    )

    (row,) = judge.tables["real restores"]
    assert (row["name"], row["verdict"], row["time"]) == ("photos", verdict, created)


def test_a_claim_whose_snapshots_are_all_being_deleted_is_open() -> None:
    """Velero makes one for a moment, to copy the data from it. That no other is kept breaks no promise by itself."""
    judge = snapshotted(["photos"], [], deletionTimestamp="2026-12-17T11:00:00Z")
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE, judge.findings
