"""The write ledger in files of a real pod: what goes with a container that is killed, and what a volume keeps."""

from __future__ import annotations

from contextlib import ExitStack
from pathlib import Path
from typing import Any

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.core import clock
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.stores import FileStore
from pytest_k8sha.experiments.writes.data_loss.writer import LedgerWriter
from pytest_k8sha.experiments.writes.data_loss.writes import WriteOutcome
from tests.kind.kind_clusters import Images

PLACES = {"volume": "/kept/ledger", "container": "/ledger"}


def test_a_volume_keeps_what_a_container_loses(
    kind_cluster: Cluster, space: str, images: Images, tmp_path: Path
) -> None:
    """Two ledgers are written while the container is killed: of the file on the volume nothing that was acknowledged is
    lost, of the one beside it everything from before; writes that found no container are no loss."""
    pods = kind_cluster.resource("v1", "Pod")
    container = {
        "name": "main",
        "image": images.shell,
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", "while :; do sleep 1; done"],
        "volumeMounts": [{"name": "kept", "mountPath": "/kept"}],
    }
    spec = {
        "containers": [container],
        "volumes": [{"name": "kept", "emptyDir": {}}],
        "terminationGracePeriodSeconds": 1,
    }
    pods.create({"metadata": {"name": "writer"}, "spec": spec}, space)

    def status(restarts: int) -> dict[str, Any]:
        """The container's, once it runs and was started anew so often."""
        seen = pods.get("writer", space)
        found: list[dict[str, Any]] = seen["status"].get("containerStatuses") or []
        return (
            {**found[0], "node": seen["spec"]["nodeName"]}
            if found and _runs(found[0], restarts)
            else {}
        )

    first = eventually(lambda: status(0), what="the container runs", timeout=300)
    # Each write starts a process in the container, which takes a busy node seconds: few at a time, and with patience.
    stores = {
        name: FileStore(kind_cluster.client, "writer", space, path, timeout=30)
        for name, path in PLACES.items()
    }
    assert stores["volume"].read() == [], "a file that is not there yet holds nothing"
    ledgers = {name: Ledger.open(tmp_path / f"{name}.jsonl") for name in PLACES}

    def written(count: int, since: float) -> bool:
        taken = [
            [a for a in list(one.attempts.values()) if a.invoked > since]
            for one in ledgers.values()
        ]
        return all(sum(a.outcome is WriteOutcome.OK for a in some) >= count for some in taken)

    with ExitStack() as stack:
        for name, ledger in ledgers.items():
            stack.callback(ledger.close)
            stack.enter_context(LedgerWriter(ledger, stores[name], rate=2, threads=1))
        eventually(lambda: written(10, 0.0), what="writes before the fault", timeout=300)
        before = clock.now()
        kind_cluster.faults.kill_container(first["node"], first["containerID"])
        inject = Interval(before, clock.now())
        eventually(lambda: status(1), what="the container runs again", timeout=300)
        again = clock.now()
        eventually(lambda: written(3, again), what="writes after the fault", timeout=300)
    kept, lost = (ledgers[name].compare(stores[name].read(), inject=inject) for name in PLACES)
    assert kept.clean, str(kept)
    assert kept.rpo(inject).lo == 0
    assert len(lost.lost) >= 10
    assert not lost.altered, str(lost)
    assert lost.rpo(inject).hi == float("inf")


def _runs(status: dict[str, Any], restarts: int) -> bool:
    return status["restartCount"] >= restarts and "running" in status["state"]
