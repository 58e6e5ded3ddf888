"""How often tests of a healthy application do not pass while other programs keep every core busy.

It repeats the guestbook's four tests and a rolling restart on two kind clusters, after it has run the four tests on
a broken version. It needs what `ci/kind --prepare` provides, and a Chaos Mesh that was built on this machine.

    python -m benchmarks.busy_machine [ROUNDS]
"""

from __future__ import annotations

import os
import sys
import tempfile
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.core.runtime import processes
from tests.kind.chaos_mesh.mesh_chart import local_chart
from tests.kind.guestbook import BROKEN, FLEET, GOOD, ONCE, guestbook_in
from tests.kind.kind_clusters import Images

if TYPE_CHECKING:
    from tests.kind.example_project import Team

PROCESSES_PER_CORE = 4
ROUNDS = 10

ROLLING_RESTART = """
def test_the_service_survives_a_restart(cluster):
    cluster.apply("k8s/web.yaml")
    with cluster.traffic("service/guestbook", objective="downtime <= 5s"):
        cluster.restart("deployment/guestbook")
"""


@contextmanager
def busy_cores() -> Iterator[None]:
    with ExitStack() as stack:
        for _ in range(PROCESSES_PER_CORE * processes.usable_cores()):
            # Linux shares the cores between sessions first, so in ours they would not delay the probes.
            process = processes.start(
                [sys.executable, "-c", "while True: pass"], die_with_parent=True, detached=True
            )
            stack.callback(process.end, 1)
        yield


def count_verdicts(team: Team, folder: str) -> Counter[str]:
    """Runs the tests of a folder once. pytest's output has the reason of each test that does not pass."""
    results = team.results(f"pytest {FLEET} {ONCE} --durations=5 || true", folder)
    return Counter(result["verdict"] for result in results)


def main(rounds: int = ROUNDS) -> None:
    engine = Engine.find()
    with tempfile.TemporaryDirectory() as folder:
        home = Path(folder)
        with guestbook_in(home, engine, Images.of(engine), local_chart(home)) as team:
            team.env.setdefault("PYTEST_ADDOPTS", "")
            (home / GOOD / "test_restart.py").write_text(ROLLING_RESTART)

            with busy_cores():
                broken = count_verdicts(team, BROKEN)
                healthy: Counter[str] = Counter()
                for _ in range(rounds):
                    healthy += count_verdicts(team, GOOD)
                    print(f"so far: {dict(healthy)}, load {os.getloadavg()[0]:.0f}", flush=True)

    print(f"healthy: {dict(healthy)}")
    print(f"broken: {dict(broken)}")


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
