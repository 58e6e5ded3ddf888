"""Power losses as users write them. tests/kind/power_loss runs these on a cluster with the option `disk`."""

import os
import signal
from pathlib import Path

import pytest

from pytest_k8sha import Inconclusive
from pytest_k8sha.clusters.providers.kind.disks import VOLUMES, NodeDisks
from pytest_k8sha.clusters.providers.kind.engine import Engine

HERE = Path(__file__).parent
IMAGE = os.environ["K8SHA_POSTGRES_IMAGE"]

SYNCED = "for number in {1..100}; do echo $number >> /data/synced; sync /data/synced /data; done"
UNSYNCED = "for number in {1..100}; do echo $number | tee -a /data/unsynced /scratch/unsynced; done"


def write_lines(cluster, *pods):
    """The syncs come first: a later one would also save the lines that the kernel has written back by then."""
    for script in (SYNCED, UNSYNCED):
        for pod in pods:
            assert cluster.execute(pod, ["bash", "-ec", script])


def lines(cluster, pod):
    """The numbers of synced and other lines on the claim, and of those in the emptyDir."""
    count = 'for file; do cat "$file" | wc -l; done'
    files = ["/data/synced", "/data/unsynced", "/scratch/unsynced"]
    result = cluster.execute(pod, ["bash", "-c", count, "bash", *files])
    return tuple(map(int, result.stdout.split()))


def write_back_before_copy(monkeypatch, times):
    """Does what the kernel may do at any time: writes the cached data to the node's disk."""
    copy = NodeDisks.copy
    remaining = iter(range(times))

    def write_back_and_copy(disks, node):
        if next(remaining, None) is not None:
            Engine.find().execute(node, "sync", "--file-system", str(VOLUMES))
        copy(disks, node)

    monkeypatch.setattr(NodeDisks, "copy", write_back_and_copy)


def test_files_keep_only_synced_writes(cluster):
    cluster.apply(HERE / "files.yaml", image=IMAGE, replicas=3)
    pods = ["pod/files-0", "pod/files-1", "pod/files-2"]
    write_lines(cluster, *pods)

    cluster.lose_power("statefulset/files", members="all")
    assert [lines(cluster, pod) for pod in pods] == [(100, 0, 0)] * 3

    # What survived one power loss is on the disk, and survives the next.
    cluster.lose_power("statefulset/files", members="all")
    assert [lines(cluster, pod) for pod in pods] == [(100, 0, 0)] * 3


def test_files_of_another_pod_on_the_node_are_not_touched(cluster):
    cluster.apply(HERE / "files.yaml", image=IMAGE, replicas=3)
    pods = cluster.pods("statefulset/files")
    nodes = [pod["spec"]["nodeName"] for pod in pods]
    first, second, *_ = (
        f"pod/{pod['metadata']['name']}" for pod in pods if nodes.count(pod["spec"]["nodeName"]) > 1
    )
    write_lines(cluster, second)

    cluster.lose_power(first)
    assert lines(cluster, second) == (100, 100, 100)


def test_files_lose_power_by_an_experiment_file(cluster, chaos):
    cluster.apply(HERE / "files.yaml", image=IMAGE, replicas=1)
    write_lines(cluster, "pod/files-0")

    chaos.run("power-loss.yaml")

    assert lines(cluster, "pod/files-0") == (100, 0, 0)


def test_files_are_not_reverted_to_a_disk_that_changed(cluster, monkeypatch):
    cluster.apply(HERE / "files.yaml", image=IMAGE, replicas=1)
    write_lines(cluster, "pod/files-0")

    write_back_before_copy(monkeypatch, times=100)
    with pytest.raises(Inconclusive):
        cluster.lose_power("statefulset/files")
    assert lines(cluster, "pod/files-0") == (100, 100, 100)

    monkeypatch.undo()
    write_back_before_copy(monkeypatch, times=1)
    cluster.lose_power("statefulset/files")
    assert lines(cluster, "pod/files-0") == (100, 100, 0)


def test_files_of_a_store_that_syncs_the_whole_disk_survive(cluster):
    cluster.apply(HERE / "files.yaml", image=IMAGE, replicas=1)

    def write(cluster, key, value):
        script = 'echo "$1 $2" >> /data/entries && sync --file-system /data'
        return bool(cluster.execute("pod/files-0", ["bash", "-c", script, "bash", key, value]))

    def read(cluster):
        entries = cluster.execute("pod/files-0", "cat /data/entries").stdout
        return [line.split(" ", 1) for line in entries.splitlines()]

    with cluster.writes(write, read, rate=10):
        cluster.lose_power("statefulset/files")


@pytest.mark.parametrize("step", ["copy", "revert"])
def test_the_run_is_killed_after(cluster, monkeypatch, step):
    cluster.apply(HERE / "files.yaml", image=IMAGE, replicas=1)
    original = getattr(NodeDisks, step)

    def run_and_die(*arguments):
        original(*arguments)
        os.kill(os.getpid(), signal.SIGKILL)

    monkeypatch.setattr(NodeDisks, step, run_and_die)
    cluster.lose_power("statefulset/files")


def test_postgres_by_default(cluster):
    cluster.apply(HERE / "postgres.yaml", image=IMAGE, fsync="on")

    with cluster.writes("statefulset/db"):
        cluster.lose_power("statefulset/db")


def test_postgres_without_fsync(cluster):
    cluster.apply(HERE / "postgres.yaml", image=IMAGE, fsync="off")

    with cluster.writes("statefulset/db", timeout=10):
        cluster.lose_power("statefulset/db")


def test_postgres_without_fsync_is_only_killed(cluster):
    cluster.apply(HERE / "postgres.yaml", image=IMAGE, fsync="off")

    with cluster.writes("statefulset/db"):
        cluster.kill("statefulset/db")
