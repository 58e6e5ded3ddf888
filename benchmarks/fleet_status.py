"""Looks at 20 contexts of which 5 hang, and prints what that cost beside one time-out and beside one look.

usage: python benchmarks/fleet_status.py [TIMEOUT IN SECONDS]
The contexts all lead to one local cluster, so that the machine, and not twenty clusters, is what is measured. The
promise is one time-out and 2 s.
"""

from __future__ import annotations

import json
import signal
import socket
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.spec import from_options
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Impact, Run
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.models.fleet.overview import collect_status

GOOD, HANGING = 15, 5
MORE = 2.0
"""Seconds beyond one time-out."""


def main() -> None:
    timeout = float(sys.argv[1]) if len(sys.argv) > 1 else 5.0
    with tempfile.TemporaryDirectory(prefix="k8sha-bench-") as base, socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        silent.listen(64)
        registry = Registry()
        keeper = ClusterProvisioner(
            replace(Settings.from_environment(), state=Path(base) / "state"),
            registry,
            lambda _: None,
        )
        kept = keeper.keep(from_options(["one=local"], registry))["one"]
        quiet = Path(base) / "quiet"
        port = silent.getsockname()[1]
        server = {"server": f"https://127.0.0.1:{port}", "insecure-skip-tls-verify": True}
        config = {
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "q",
            "clusters": [{"name": "q", "cluster": server}],
            "users": [{"name": "q", "user": {"token": "x"}}],
            "contexts": [{"name": "q", "context": {"cluster": "q", "user": "q"}}],
        }
        quiet.write_text(json.dumps(config))
        try:
            run = Run(id="bench", owner="bench", expires=0)

            def cluster(name: str, state: ClusterState) -> Cluster:
                provider = registry.get(state.provider)
                return Cluster(
                    replace(state, name=name),
                    provider,
                    run=run,
                    private=Path(base),
                    ceiling=Impact.OBSERVE,
                )

            alone = clock.Deadline(0)
            collect_status({"one": cluster("one", kept)}, timeout)
            single = alone.spent
            silence = ClusterState("q", "context", base, str(quiet), "q")
            many = {f"good-{n}": cluster(f"good-{n}", kept) for n in range(GOOD)}
            many |= {f"quiet-{n}": cluster(f"quiet-{n}", silence) for n in range(HANGING)}
            seen = collect_status(many, timeout)
        finally:
            keeper.drop("one")
    whole = [s for s in seen.statuses if s.is_reachable and not s.unread]
    print(f"one look at one cluster: {single:.2f} s")
    print(
        f"{GOOD + HANGING} contexts, {HANGING} of them silent, time-out {timeout:g} s: {seen.took:.2f} s"
    )
    print(
        f"that is {seen.took / timeout:.2f} time-outs; {len(whole)} of {GOOD} answering clusters were seen whole"
    )
    print(
        f"{timeout + MORE:g} s are allowed; as promised: {'yes' if seen.took <= timeout + MORE else 'no'}"
    )
    assert len(whole) == GOOD, [s.unread or s.failure for s in seen.statuses[:GOOD]]


if __name__ == "__main__":
    # Ended early, it still ends the cluster.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    main()
