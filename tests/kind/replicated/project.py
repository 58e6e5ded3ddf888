"""A user's project with a queue and two databases of three members each, and the mistakes that break them."""

from __future__ import annotations

import shutil
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

from pytest_k8sha.systems import mongodb, postgres
from tests.kind.guestbook import replace_in
from tests.kind.kind_clusters import ROOT

EXAMPLE = ROOT / "examples" / "orders"
SCENARIOS = ROOT / "tests" / "kind" / "data" / "replicated"
DATABASES = {
    "patroni.yaml": Path(postgres.__file__).with_name("fixtures") / "good.yaml",
    "mongodb.yaml": Path(mongodb.__file__).with_name("fixtures") / "replica-set.yaml",
}
IMAGES = {
    "nats": "nats:2.15-alpine",
    "postgres": "${postgres}",
    "mongodb": "${mongodb}",
}
"""For each script of ci/install, the text that stands for its image in the manifests."""


@dataclass(frozen=True)
class Edit:
    file: str
    old: str
    new: str


MISTAKES = {
    "one-replica": [Edit("order_queue.py", "num_replicas=3", "num_replicas=1")],
    "in-memory": [Edit("order_queue.py", "num_replicas=3", 'num_replicas=3, storage="memory"')],
    "one-zone": [
        Edit(
            "broker.yaml",
            "      containers:",
            "      nodeSelector: {topology.kubernetes.io/zone: zone-c}\n      containers:",
        )
    ],
    "majority-in-west": [Edit("test_two_clusters.py", "IN_EAST = 2", "IN_EAST = 1")],
    "asynchronous-commits": [
        Edit(
            "patroni.yaml",
            "dcs: {synchronous_mode: true}",
            'dcs: {postgresql: {parameters: {synchronous_commit: "off", wal_writer_delay: 10s}}}',
        )
    ],
    "left-paused": [
        Edit(
            "test_patroni.py",
            "    return cluster.in_namespace()",
            "    cluster.wait(DATABASE)\n"
            '    assert cluster.execute(DATABASE, ["patronictl", "-c", "/etc/patroni", "pause", "--wait"])\n'
            "    return cluster.in_namespace()",
        )
    ],
    "write-concern-1": [
        Edit(
            "mongodb.yaml",
            "  30-user.js: |",
            "  40-write-concern.js: |\n"
            "    if (admin.isMaster().ismaster) {\n"
            "      assert.commandWorked(admin.runCommand({setDefaultRWConcern: 1, defaultWriteConcern: {w: 1}}));\n"
            "    }\n"
            "  30-user.js: |",
        )
    ],
    "one-electable-member": [
        Edit("mongodb.yaml", "[{}, {}, {}]", "[{}, {priority: 0}, {priority: 0}]")
    ],
    "data-outside-the-volume": [Edit("mongodb.yaml", "mountPath: /data}", "mountPath: /mnt}")],
    "one-member": [
        Edit("mongodb.yaml", "[{}, {}, {}]", "[{}]"),
        Edit("mongodb.yaml", "replicas: 3", "replicas: 1"),
    ],
}


def create(folder: Path, images: Mapping[str, str], mistakes: Iterable[str] = ()) -> None:
    """Writes the project into a new folder. ``images`` are those of the scripts of ci/install, by their name."""
    shutil.copytree(EXAMPLE, folder, ignore=shutil.ignore_patterns("chart", "test_chart.py"))
    shutil.copytree(SCENARIOS, folder, dirs_exist_ok=True)

    for name, path in DATABASES.items():
        (folder / name).write_text(_without_namespace(path.read_text()))

    for program, image in images.items():
        for path in folder.glob("*.yaml"):
            path.write_text(path.read_text().replace(IMAGES[program], image))

    for mistake in mistakes:
        for edit in MISTAKES[mistake]:
            replace_in(folder / edit.file, edit.old, edit.new)


def _without_namespace(manifests: str) -> str:
    """Leaves the choice of the namespace to the test."""
    _namespace, others = manifests.split("---\n", 1)
    return others.replace(", namespace: shop", "")
