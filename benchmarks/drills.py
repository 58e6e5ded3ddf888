"""Times and intervals of bundled drills, the runner's overhead, and what a SIGKILL leaves.

usage: python -m benchmarks.drills [NAME…] [--overhead] [--kills N]
"""

from __future__ import annotations

import argparse
import signal
import tempfile
from functools import partial
from pathlib import Path

from pytest_k8sha.core import clock
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.drills.conclusion import describe
from pytest_k8sha.drills.continuity import drill_record
from tests.drill_files import drill_file
from tests.integration.helpers.commands import COMMAND_TIMEOUT, Home

WAITS, SECONDS = 20, 3
KILLED = """
clusters: {east: {}}
impact: disrupt
steady_state: [{name: steady, wait: {object: namespace/default}}]
steps:
- {name: apply, apply: marker.yaml}
- {name: change, command: touch changed, rollback: [{name: undo, command: rm -f changed}]}
- name: cordon
  experiment: {action: cordon, nodes: {count: 1}}
  during:
  - {name: together, parallel: [{name: a, wait: 200ms}, {name: b, command: sleep 0.2}]}
- {name: undo, command: rm changed}
"""


def timed(home: Home, drill: str | Path) -> tuple[float, drill_record.DrillResult]:
    timer = clock.Deadline(0)
    folder = home.json("drill", "run", drill)["folder"]
    return timer.spent, drill_record.load(Path(folder))[0]


def overhead(home: Home) -> None:
    steps = f"- {{name: wait, wait: {SECONDS}s}}\n" * WAITS
    seconds, result = timed(
        home, drill_file(home.work, f"steps:\n{steps}- {{name: end, command: 'true'}}")
    )
    recorded, waited = (
        ((result.ended or result.started) - result.started).total_seconds(),
        WAITS * SECONDS,
    )
    print(
        f"beyond {waited} s of waits: {recorded / waited - 1:.1%} in the record, {seconds / waited - 1:.1%} in all"
    )


def has_lines(out: Path, count: int) -> bool:
    return sum(path.read_bytes().count(b"\n") for path in out.rglob("record.jsonl")) >= count


def kills(home: Home, count: int) -> None:
    """Kills a drill on a kept cluster after each of ``count`` lines of its record, and recovers it."""
    (home.work / "marker.yaml").write_text(
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: marker}}"
    )
    path = drill_file(home.work, KILLED)
    home.run("up", "--cluster", "east=local")
    try:
        cluster, length = home.kept("east"), timed(home, path)[1].records[0].length
        for index in range(count):
            line, out = 2 + index * (length - 2) // count, home.work / f"out-{index}"
            drill = home.start("drill", "run", path, "--out", out)
            eventually(
                partial(has_lines, out, line), timeout=COMMAND_TIMEOUT, interval=0.01, growth=1.0
            )
            drill.signal(signal.SIGKILL)
            drill.wait(60)
            code = home.run("recover").code
            objects = [
                node
                for node in cluster.resource("v1", "Node").list()
                if node["spec"].get("unschedulable")
            ]
            for kind in (("v1", "ConfigMap"), ("coordination.k8s.io/v1", "Lease")):
                objects += cluster.resource(*kind).list(labels=LABEL_RUN)
            left = [obj["metadata"]["name"] for obj in objects]
            left += [
                *home.work.glob("changed"),
                *home.state.glob("runs/*"),
                *home.state.glob("drills/*"),
            ]
            left += processes.processes_by_path(out, programs=["python"])
            (result,) = drill_record.load(*out.glob("drills/*"))
            state = f"{result.end.status}, {'intact' if result.intact else 'damaged'}"
            print(
                f"line {line}: recover exits {code}; record {state}; left: {left or 'nothing'}",
                flush=True,
            )
    finally:
        home.run("down", "east")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*")
    parser.add_argument("--overhead", action="store_true")
    parser.add_argument("--kills", type=int, default=0)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="k8sha-drills-") as folder:
        home = Home(Path(folder))
        for name in arguments.names:
            seconds, result = timed(home, name)
            print(
                f"{name}: {result.verdict} in {seconds:.0f} s",
                *map(describe, result.objectives.values()),
                sep="\n  ",
            )
        if arguments.overhead:
            overhead(home)
        if arguments.kills:
            kills(home, arguments.kills)


if __name__ == "__main__":
    main()
