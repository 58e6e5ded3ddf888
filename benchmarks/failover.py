"""How long the failover suite takes on two warm clusters, and how wide the intervals are that it measures.

    python -m benchmarks.failover

It keeps two local clusters, runs the example on them as a user does, and the suite once. The promises, on two cores
with nothing else to do: five minutes, and 0.25 s for an interval at ten probes a second. It needs HAProxy.
"""

from __future__ import annotations

import os
import signal
import sys
import tempfile
from pathlib import Path

from benchmarks.run import COMMAND, one
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.hash_chain import read
from pytest_k8sha.core.wait import eventually

CLUSTERS = ["--cluster", "east=local,nodes=1", "--cluster", "west=local,nodes=1"]
LONGEST, WIDEST = 300.0, 0.25
"""Seconds."""


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="k8sha-bench-") as folder:
        base, env = Path(folder), {**os.environ, "K8SHA_STATE": str(Path(folder) / "state")}
        log, example = base / "example.log", None
        try:
            done = processes.run([*COMMAND, "up", *CLUSTERS], timeout=1800, env=env, check=False)
            assert done.code == 0, done.stderr
            argv = [*COMMAND, "failover", "example", "--out", str(base / "example")]
            example = processes.start(argv, log=log, env=env, die_with_parent=True)
            eventually(
                lambda: example.code is not None or "k8sha run failover" in log.read_text(),
                timeout=300,
            )
            assert example.code is None, log.read_text()
            plan = str(base / "example" / "failover.yaml")
            spent = one(
                base / "out", env, *CLUSTERS, "failover", "--", "--k8sha-failover", plan
            ).command
            widest = widths(base / "out" / "record.jsonl")
        finally:
            if example is not None:
                example.end(60)
            processes.run([*COMMAND, "down", "--all"], timeout=120, env=env, check=False)
    kept = spent <= LONGEST and widest <= WIDEST
    print(
        f"the suite took {spent:.0f} s of {LONGEST:.0f}; the widest interval is {widest:.3f} s of {WIDEST:g}"
    )
    print(f"as promised: {'yes' if kept else 'no'}")


def widths(record: Path) -> float:
    """Prints the width of each interval that a failover was measured by, and returns the greatest. Infinite when a
    trial did not pass: what was not measured is no narrow interval. The parts of a recovery time are left out: they
    also go by when the mechanism was asked, and not by the probes alone."""
    found = []
    for data in (line["data"] for line in read(record).lines if line["kind"] == "result"):
        if "test_failover.py" not in data["nodeid"] or data["verdict"] == "not evaluated":
            continue
        if data["verdict"] != "passed":
            print(f"  {data['check']} {data['verdict']}: {data['reason']}")
            found.append(float("inf"))
        for name, measure in data["measures"].items():
            if measure["unit"] == "s" and "lo" in measure and not name.startswith("RTA "):
                found.append(float(measure["hi"]) - float(measure["lo"]))
                print(f"  {found[-1]:6.3f} s  {data['check']} {name}")
    return max(found, default=float("inf"))


if __name__ == "__main__":
    # Ended early, it still ends the clusters.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    main()
