"""Power loss on a kind cluster whose nodes have disks on loop devices, and what it leaves on the host."""

from __future__ import annotations

from contextlib import contextmanager

import pytest

from pytest_k8sha.clusters.providers.kind.disks import VOLUMES, NodeDisks
from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from tests.kind import kind_clusters
from tests.kind.example_project import Team

TESTS = kind_clusters.ROOT / "tests" / "kind" / "data" / "power_loss" / "user_tests.py"
CLUSTER = "power=kind,nodes=2,disk=1Gi"
PYTEST = f"pytest --noconftest -p no:cacheprovider {TESTS}"

FOREIGN_DISK = """
truncate --size=16M /var/foreign.img && mkfs.ext4 -q /var/foreign.img
mount -o loop /var/foreign.img /mnt && echo untouched > /mnt/file
"""


class Host:
    """The engine's machine, seen from a container that has a loop device of its own."""

    def __init__(self, engine, container):
        self._engine = engine
        self._container = container

    def run(self, script):
        return self._engine.execute(self._container, "sh", "-ec", script).stdout

    def loop_files(self, name):
        """The backing files of the loop devices that have ``name`` in their path."""
        files = self.run("cat /sys/block/loop*/loop/backing_file").splitlines()
        return [file for file in files if name in file]

    def await_loop_devices(self, name, count):
        """The kernel detaches a device shortly after its last use."""
        eventually(
            lambda: self.loop_files(name),
            what=f"{name} has {count} loop devices",
            accept=lambda files: len(files) == count,
        )

    def assert_foreign_device_is_untouched(self):
        assert self.loop_files("/var/foreign.img")
        assert self.run("cat /mnt/file") == "untouched\n"


@contextmanager
def idle_node(engine, images):
    """Yields the name of a container of the node image in which nothing runs."""
    if not images.node:
        pytest.skip("not run, since the name of a node image is unknown")

    name = nonce("idle-node")
    options = ["--privileged", "--network=none", "--volume=/var", "--entrypoint=sleep"]
    engine.run("run", "-d", f"--name={name}", *options, images.node, "3600")
    try:
        yield name
    finally:
        engine.run("rm", "-f", "-v", name)


@pytest.fixture(scope="module")
def host(engine, images):
    with idle_node(engine, images) as name:
        machine = Host(engine, name)
        machine.run(FOREIGN_DISK)
        yield machine


@pytest.fixture(scope="module")
def team(host, images, postgres_image, tmp_path_factory):
    """A user who keeps the cluster. After it is deleted, only the foreign loop device may be left."""
    team = Team.at(tmp_path_factory.mktemp("team"), images)
    team.env["K8SHA_POSTGRES_IMAGE"] = postgres_image
    try:
        team.run(f"k8sha up --cluster {CLUSTER}", ".")
        yield team
    finally:
        team.run("k8sha down --all", ".")

    host.await_loop_devices("k8sha-power-", 0)
    host.assert_foreign_device_is_untouched()


@pytest.fixture
def nodes(team, engine):
    (cluster,) = (name for name in engine.clusters() if name.startswith("k8sha-power-"))
    return engine.names(cluster)


def verdicts(team, selection):
    command = f"{PYTEST} -k {selection} --k8sha-cluster {CLUSTER} || true"
    results = team.results(command, ".")
    return [result["verdict"] for result in results]


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        ("rm /dev/loop-control", "/dev/loop-control"),
        ("rm /sbin/mkfs.ext4", "mkfs.ext4"),
        (f"mkdir -p {VOLUMES}/data", str(VOLUMES)),
    ],
)
def test_a_node_that_cannot_have_a_disk_says_why(host, engine, images, change, cause):
    with idle_node(engine, images) as node:
        engine.execute(node, "sh", "-ec", change)

        with pytest.raises(EnvironmentFailure, match=cause):
            NodeDisks(engine).create(node, 2**28)

        assert host.loop_files(node) == []


def test_files_keep_what_was_synced_and_lose_the_rest(team, host):
    assert verdicts(team, "test_files") == ["passed"] * 5
    host.await_loop_devices("k8sha-power-", 2)


def test_postgres_without_fsync_survives_a_kill_but_no_power_loss(team):
    assert verdicts(team, "test_postgres") == ["passed", "failed", "passed"]


@pytest.mark.parametrize("step", ["copy", "revert"])
def test_recover_removes_the_copy_and_leaves_no_container_paused(team, host, engine, nodes, step):
    team.run(
        f"{PYTEST} -k 'killed_after and {step}' --k8sha-cluster {CLUSTER} || [ $? = 137 ]", "."
    )
    host.await_loop_devices("k8sha-power-", 3)

    team.run("k8sha recover", ".")

    host.await_loop_devices("k8sha-power-", 2)
    host.assert_foreign_device_is_untouched()
    for node in nodes:
        assert "k8sha-disk" not in engine.execute(node, "cat", "/proc/mounts").stdout
        assert "PAUSED" not in engine.execute(node, "ctr", "-n", "k8s.io", "tasks", "ls").stdout


def test_a_node_that_was_stopped_returns_with_its_disk(host, engine, nodes):
    (worker,) = (node for node in nodes if node.endswith("worker"))
    file = f"{VOLUMES}/file"
    engine.execute(worker, "touch", file)

    engine.run("kill", worker)
    host.await_loop_devices(worker, 0)
    engine.run("start", worker)

    host.await_loop_devices(worker, 1)
    eventually(
        lambda: engine.execute(worker, "rm", file, check=False).code == 0, what="the file is back"
    )


def test_recover_removes_the_loop_devices_of_a_cluster_that_was_not_kept(
    host, images, postgres_image, tmp_path
):
    team = Team.at(tmp_path, images)
    team.env["K8SHA_POSTGRES_IMAGE"] = postgres_image
    cluster = "--k8sha-cluster brief=kind,nodes=1,disk=1Gi"
    try:
        team.run(f"{PYTEST} -k 'killed_after and copy' {cluster} || [ $? = 137 ]", ".")
        host.await_loop_devices("k8sha-brief-", 2)
    finally:
        team.run("k8sha recover", ".")

    host.await_loop_devices("k8sha-brief-", 0)
    host.assert_foreign_device_is_untouched()
