"""SIGKILL of a command alone, not of its process group, leaves no process. `k8sha recover` then leaves no file."""

from __future__ import annotations

import shutil
import signal
import sys

import pytest

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.hash_chain import Record
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results.formats.pdf import BROWSERS
from tests.integration.helpers.commands import COMMAND, Home
from tests.integration.safety.helpers.relay import relay

CLUSTER = "--cluster=prod=context"
SCRIPT = "timeout 300 sh -c 'touch {ready}; sleep 300; true' & wait"
"""A program with descendants in two process groups."""
DRILL = """
scenario: a kill
people: {{operator: Ada, witness: Ben, approver: Carla}}
steps:
- {{name: script, command: [sh, -c, "{script}"], timeout: 5m}}
"""
TEST = "import subprocess\ndef test_script(cluster):\n    subprocess.run({script!r}, shell=True)\n"

CASES = {
    "run": (["run", CLUSTER, "test_script.py"], "ready"),
    "run with a worker": (["run", "-n1", CLUSTER, "AVL-WRK"], "stalled"),
    "nightly": (["nightly", CLUSTER, "test_script.py"], "ready"),
    "whatif": (
        ["whatif", CLUSTER, "--change=change.yaml"],
        "state/runs/*/clusters/*/logs/kube-apiserver*",
    ),
    "snapshot": (["snapshot", CLUSTER, "prod.jsonl"], "stalled"),
    "drill": (["drill", "run", "killed.drill.yaml"], "ready"),
    "report": (["report", "--pdf", "record.jsonl"], "tmp/k8sha-*/profile/Default"),
}
"""The arguments of each command, and a file that exists once it is in the middle of its work."""


@pytest.mark.parametrize("command", CASES)
def test_a_killed_command_leaves_nothing(local_cluster, tmp_path, command):
    home, (arguments, marker) = Home(tmp_path), CASES[command]
    if command == "report" and not any(map(shutil.which, BROWSERS)):
        pytest.skip("there is no Chromium on PATH")
    script = SCRIPT.format(ready=tmp_path / "ready")
    (home.work / "test_script.py").write_text(TEST.format(script=script))
    (home.work / "killed.drill.yaml").write_text(DRILL.format(script=script))
    (home.work / "change.yaml").write_text(
        "{apiVersion: v1, kind: Namespace, metadata: {name: added}}"
    )
    with Record(home.work / "record.jsonl", "run") as record:
        record.append("run.start", {"clusters": []})
    with relay(
        local_cluster, tmp_path, after=10_000 if marker == "stalled" else sys.maxsize, stall=True
    ) as config:
        env = {**home.env, "KUBECONFIG": str(config)}
        program = processes.start(
            [*COMMAND, *arguments], log=home.log, env=env, cwd=home.work, detached=True
        )
        try:
            eventually(
                lambda: program.code is not None or any(tmp_path.glob(marker)),
                what=marker,
                timeout=300,
            )
            assert program.code is None, home.log.read_text()
        finally:
            program.signal(signal.SIGKILL)
            program.wait(30)
        eventually(
            home.processes, what="no process is left", timeout=20, accept=lambda left: not left
        )
        done = home.run("recover", KUBECONFIG=str(config))
    assert done.code == 0, done.stdout + done.stderr
    left = [*home.temporary.iterdir(), *home.state.glob("runs/*"), *home.state.glob("temporary*")]
    assert [*left, *tmp_path.rglob("*.part")] == []
