"""How long backups and restores take: manifests and etcd, on local clusters.

usage: python benchmarks/restore.py [PART…]   parts: manifests etcd equality (default: all)
"""

from __future__ import annotations

import base64
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.spec import ClusterSpec
from pytest_k8sha.core import clock
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.experiments.backups.manifests import backup
from pytest_k8sha.experiments.backups.manifests.restore import ManifestRestore
from pytest_k8sha.experiments.backups.plan import EtcdPlan
from pytest_k8sha.experiments.backups.restore.destination import Destination
from pytest_k8sha.experiments.backups.restore.driver import Restore
from pytest_k8sha.systems.etcd import content
from pytest_k8sha.systems.etcd import restore as drill
from pytest_k8sha.systems.etcd.gateway import Gateway

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.base import ClusterState

WIDTH = 0.25
"""Seconds that the error bar of an RTO may be wide, at ten probes a second."""

AT_ONCE = 100
"""Keys that one transaction of etcd writes; it takes 128 at most."""

SPACES = 50
"""Namespaces that the objects are spread over."""

OBJECTS, KEYS = 5000, 50_000


def fill(cluster: Cluster, count: int) -> None:
    """So many ConfigMaps of half a kilobyte."""
    spaces = [cluster.create_namespace("bench") for _ in range(SPACES)]
    maps = cluster.resource("v1", "ConfigMap")

    def one(number: int) -> Any:
        body = {"metadata": {"name": f"object-{number}"}, "data": {"text": "x" * 500}}
        return maps.create(body, spaces[number % SPACES])

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(one, range(count)))


def write(cluster: Cluster, count: int) -> None:
    """So many keys of a kilobyte, straight into etcd."""
    value = base64.b64encode(b"x" * 1000).decode()

    def some(start: int) -> None:
        keys = [
            base64.b64encode(b"/bench/%08d" % n).decode()
            for n in range(start, min(start + AT_ONCE, count))
        ]
        puts = [{"requestPut": {"key": key, "value": value}} for key in keys]
        cluster.etcd.ask(0, "/v3/kv/txn", {"success": puts}, timeout=30)

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(some, range(0, count, AT_ONCE)))


def ratio(what: str, seconds: float, allowed: float) -> None:
    print(
        f"{what:60} {seconds:7.2f} s, {seconds / allowed:5.2f} of the {allowed:g} s allowed",
        flush=True,
    )


class Bench:
    """The parts, on clusters that end with the block. ``source`` has three members."""

    def __init__(self, folder: Path) -> None:
        self._folder, self._registry = folder, Registry()
        self._run = RunFolder.create(Settings.from_environment())
        self._made: list[ClusterState] = []
        self.source = self.cluster("source", members=3)

    def cluster(self, name: str, **options: Any) -> Cluster:
        keeper = ClusterProvisioner(Settings.from_environment(), self._registry, lambda _: None)
        order = ClusterSpec.model_validate({"provider": "local", "nodes": 1, **options})
        self._made.append(keeper.further(self._run, name, order))
        return Cluster(
            self._made[-1],
            self._registry.get("local"),
            run=self._run.run,
            private=self._run.private,
        )

    def close(self) -> None:
        for state in self._made:
            self._registry.get("local").delete(state)
        self._run.close(clean=True)

    def manifests(self) -> None:
        timer = clock.Deadline(0)
        written = backup.make(self.source, self._folder / "backup")
        ratio(f"backup of {len(written.objects)} objects", timer.spent, 10)
        target = self.cluster("target")
        timer = clock.Deadline(0)
        method = ManifestRestore(written, target)
        restore = Restore(method, Destination(target))
        restore.prepare()
        restore.create()
        ratio(f"restored ({method.applied.count}) and compared", timer.spent, 60)
        assert restore.comparison.complete, restore.comparison.counts

    def etcd(self) -> None:
        space = self.source.create_namespace("drill")
        timer = clock.Deadline(0)
        found = drill.run(self.source, EtcdPlan(), space, self._folder)
        ratio(f"etcd restore, 3 members, {len(found.taken.content)} keys", timer.spent, 90)
        assert not any(member.difference for member in found.members)
        assert found.rto is not None
        print(f"RTO {found.rto} s, RPO {found.loss.rpo(found.inject)} s; {found.rta}")
        ratio("error bar of the RTO", found.rto.width, WIDTH)
        print(
            f"  of it {found.inject.width:.3f} s for the killing, the rest for the probe's period and answer"
        )

    def equality(self) -> None:
        write(self.source, KEYS)
        members = Gateway.all_of(self.source.storage.access)[:2]
        timer = clock.Deadline(0)
        revision = min(member.revision for member in members)
        with ThreadPoolExecutor(len(members)) as pool:
            one, other = pool.map(lambda member: member.content(revision), members)
        assert not content.compare(one, other)
        assert content.digest(one) == content.digest(other)
        ratio(f"equality of {len(one)} keys, read from two members", timer.spent, 10)


PARTS = {"manifests": Bench.manifests, "etcd": Bench.etcd, "equality": Bench.equality}


def main(names: list[str]) -> None:
    with tempfile.TemporaryDirectory() as folder:
        bench = Bench(Path(folder))
        try:
            if names != ["equality"]:
                fill(bench.source, OBJECTS)
            for name in names:
                PARTS[name](bench)
        finally:
            bench.close()


if __name__ == "__main__":
    main(sys.argv[1:] or list(PARTS))
