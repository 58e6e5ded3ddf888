"""How long the availability suite takes on a warm cluster of three members.

    python -m benchmarks.availability [PARTS]

PARTS are ``read`` (what only looks, three times; the target is 3 s, both for pytest and for the whole command),
``calm`` (all but the losses of members) and ``losses``; the target for these two together is 6 minutes on two cores.
Without any, all of them.
"""

from __future__ import annotations

import os
import signal
import sys
import tempfile
from pathlib import Path

from benchmarks.run import COMMAND, Took, judge, one
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.providers.base import ClusterState
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.core import clock
from pytest_k8sha.core.model import Run
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.models.workloads.inventory import settled

ROOT = Path(__file__).resolve().parents[1]
KEYS = "members=3,nodes=6,node-grace=6,toleration=2,cpu=64,pods=400,links=true,encryption=secretbox"
LOSSES = str(ROOT / "suites" / "availability" / "control_plane/test_member_failures.py")
PARTS = {
    "read": ["availability", "--impact", "observe"],
    "calm": ["availability", "--", f"--ignore={LOSSES}"],
    "losses": [LOSSES],
}
READ, WHOLE = 3.0, 360.0
"""The targets, in seconds."""


def main(parts: list[str]) -> None:
    with tempfile.TemporaryDirectory(prefix="k8sha-bench-") as folder:
        env = {**os.environ, "K8SHA_STATE": str(Path(folder) / "state")}
        # else each run compiles the suites anew, which a user's does not.
        env.pop("PYTHONDONTWRITEBYTECODE", None)
        cluster = ["--cluster", f"ha=local,{KEYS}"]
        try:
            timer = clock.Deadline(0)
            done = processes.run([*COMMAND, "up", *cluster], timeout=1800, env=env, check=False)
            assert done.code == 0, done.stderr
            print(f"three members: up in {timer.spent:.1f} s", flush=True)
            state = ClusterState.load(Path(folder) / "state" / "fleets" / "ha")
            made = Cluster(
                state,
                Registry().get("local"),
                run=Run("bench", "bench", 9_999_999_999),
                private=Path(folder),
            )
            made.apply(manifests.load([bundled("fixtures", "workloads", "good.yaml")]))
            settled(made, {"shop"})
            took: dict[str, list[Took]] = {part: [] for part in parts or PARTS}
            for part, runs in took.items():
                for number in range(3 if part == "read" else 1):
                    print(f"{part}: ", end="", flush=True)
                    runs.append(one(Path(folder) / f"{part}-{number}", env, *cluster, *PARTS[part]))
            if "read" in took:
                judge(
                    "the read-only part in pytest: best",
                    min(run.pytest for run in took["read"]),
                    READ,
                )
                judge(
                    "the read-only part as a command: best",
                    min(run.command for run in took["read"]),
                    READ,
                )
            if {"calm", "losses"} <= took.keys():
                judge("the whole suite", took["calm"][0].command + took["losses"][0].command, WHOLE)
        finally:
            processes.run([*COMMAND, "down", "--all"], timeout=120, env=env, check=False)


if __name__ == "__main__":
    # Ended early, it still ends the clusters.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    main(sys.argv[1:])
