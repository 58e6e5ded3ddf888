"""How long the checks take on two warm, kept clusters. The target is 30 s on two cores.

    python benchmarks/run.py [TIMES]

It makes the two clusters of the demo fleet, runs the bundled suites TIMES times (default 3), each time in a process of
its own as a user does, and ends the clusters again. Printed: seconds of wall clock for each run from the command's
start to its end, with making and deleting the tenants, and the share of pytest.
"""

from __future__ import annotations

import json
import os
import resource
import signal
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from pytest_k8sha.core import clock
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.hash_chain import read

TARGET = 30.0
COMMAND = [sys.executable, "-m", "pytest_k8sha.cli"]


def main(times: int) -> None:
    with tempfile.TemporaryDirectory(prefix="k8sha-bench-") as folder:
        env = {**os.environ, "K8SHA_STATE": str(Path(folder) / "state")}
        try:
            timer = clock.Deadline(0)
            done = processes.run([*COMMAND, "up"], timeout=1800, env=env, check=False)
            assert done.code == 0, done.stderr
            print(f"two clusters, four control-plane members: up in {timer.spent:.1f} s")
            judge(
                "best",
                min(one(Path(folder) / f"out-{number}", env).command for number in range(times)),
                TARGET,
            )
        finally:
            processes.run([*COMMAND, "down", "--all"], timeout=120, env=env, check=False)


class Took(NamedTuple):
    """Seconds of one `k8sha run`: as a user waits for it, and from pytest's first test file to the last verdict."""

    command: float
    pytest: float


def judge(what: str, seconds: float, target: float) -> None:
    """A figure beside what it is held to. Nothing follows from it: who else is on the machine counts as well."""
    print(
        f"{what} {seconds:.1f} s, target {target:.0f} s: {'kept' if seconds <= target else 'missed'}",
        flush=True,
    )


def one(out: Path, env: dict[str, str], *words: str) -> Took:
    """One `k8sha run`, and what it says of itself."""
    timer, before = clock.Deadline(0), _busy()
    done = processes.run(
        [*COMMAND, "run", "--out", out, "--json", *words], timeout=900, env=env, check=False
    )
    spent, busy = timer.spent, _busy() - before
    assert done.code in {0, 1}, done.stderr
    totals = {cluster["name"]: cluster["totals"] for cluster in json.loads(done.stdout)["clusters"]}
    lines = read(out / "record.jsonl").lines
    results = [line["data"] for line in lines if line["kind"] == "result"]
    checks = {result["check"] for result in results}
    slowest = sorted(results, key=lambda result: -result["duration"])[:3]
    print(
        f"{spent:5.1f} s ({busy:.1f} s of a processor) for {len(checks)} checks, {len(results)} results ({totals})"
    )
    inside = float(lines[-1]["data"]["duration"])
    print(f"        pytest itself {inside:.1f} s; slowest checks: ", end="")
    print(
        ", ".join(
            f"{r['check'] or r['nodeid']} on {r['cluster']} {r['duration']:.1f} s" for r in slowest
        )
    )
    return Took(spent, inside)


def _busy() -> float:
    """Seconds of processor time of all programs that have ended: on a busy machine the clock says little."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


if __name__ == "__main__":
    # Ended early, it still ends the clusters.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 3)
