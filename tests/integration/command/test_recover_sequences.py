"""In any sequence of runs, kills and recoveries, `k8sha recover` deletes the objects of killed runs, and no others."""

import json
import random
import shutil
import subprocess  # noqa: TID251 - written as a user would
import sys
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from pytest_k8sha.extension import eventually
from tests.integration.helpers.commands import COMMAND, COMMAND_TIMEOUT, Home
from tests.integration.helpers.kubectl_program import kubectl  # noqa: F401

SEED = 9
"""With this seed, both kinds of recovery happen while one run is active and another is killed."""
STEPS = 14
MOST_ACTIVE = 2
CLUSTER = "kept=local,nodes=1"
IN_ANOTHER_CONTAINER = ["unshare", "--user", "--map-root-user", "--pid", "--fork", "--mount-proc"]

USER_TEST = """
import os
from pathlib import Path

from pytest_k8sha.extension import eventually


def test_waits(cluster):
    name = os.environ["NAME"]
    config_maps = cluster.resource("v1", "ConfigMap")
    config_maps.create({"metadata": {"name": f"{name}-labelled"}}, "default")
    config_maps.create({"metadata": {"name": f"{name}-bare"}}, "default")
    config_maps.patch(f"{name}-bare", {"metadata": {"labels": None}}, "default")

    Path(f"{name}.started").touch()
    eventually(Path(f"{name}.finish").exists, timeout=600)
"""


@dataclass
class Machine:
    """A user's machine with one kept cluster, and the ConfigMaps that the cluster must have."""

    home: Home
    kubectl_program: Path
    active: dict = field(default_factory=dict)
    killed: list = field(default_factory=list)
    copies: set = field(default_factory=set)

    def start(self, name):
        argv = [sys.executable, "-m", "pytest", "test_waits.py", "--k8sha-cluster", CLUSTER]
        environment = {**self.home.env, "NAME": name}
        with (self.home.work / f"{name}.log").open("w") as log:
            self.active[name] = subprocess.Popen(
                argv, env=environment, cwd=self.home.work, stdout=log, stderr=log
            )
        eventually((self.home.work / f"{name}.started").exists, timeout=COMMAND_TIMEOUT)

    def kill(self, name):
        process = self.active.pop(name)
        process.kill()
        process.wait(COMMAND_TIMEOUT)
        self.killed.append(name)

    def finish(self, name):
        (self.home.work / f"{name}.finish").touch()
        exit_code = self.active.pop(name).wait(COMMAND_TIMEOUT)
        assert exit_code == 0, (self.home.work / f"{name}.log").read_text()

    def copy(self, name):
        """A person copies an object of a run, with its labels."""
        original = json.loads(self.kubectl("get", "configmap", f"{name}-labelled", "-o", "json"))
        original["metadata"] = {"name": f"{name}-copy", "labels": original["metadata"]["labels"]}
        self.kubectl("apply", "-f", "-", stdin=json.dumps(original))
        self.copies.add(f"{name}-copy")

    def recover(self):
        done = self.home.run("recover")
        assert done.code == 0, done.stdout + done.stderr
        self.killed.clear()

    def recover_elsewhere(self):
        """It cannot see the cluster's processes, so it must keep the journals of killed runs too."""
        argv = [*IN_ANOTHER_CONTAINER, *COMMAND, "recover"]
        done = subprocess.run(argv, env=self.home.env, timeout=COMMAND_TIMEOUT, check=False)
        assert done.returncode == (3 if self.killed else 0)

    def kubectl(self, *arguments, stdin=""):
        (cluster,) = self.home.json("status")["clusters"]
        argv = [self.kubectl_program, "--kubeconfig", cluster["kubeconfig"], *arguments]
        return subprocess.check_output(argv, input=stdin, text=True, timeout=COMMAND_TIMEOUT)

    def assert_expected_objects(self, history):
        expected = {"kube-root-ca.crt", *self.copies}
        for name in [*self.active, *self.killed]:
            expected |= {f"{name}-labelled", f"{name}-bare"}

        names = self.kubectl("get", "configmaps", "-o", "jsonpath={.items[*].metadata.name}")
        assert set(names.split()) == expected, history


def can_create_pid_namespace():
    if not shutil.which("unshare"):
        return False
    return (
        subprocess.call([*IN_ANOTHER_CONTAINER, "true"], stderr=subprocess.DEVNULL, timeout=60) == 0
    )


@pytest.fixture
def machine(tmp_path, kubectl):  # noqa: F811 - the imported fixture
    machine = Machine(Home(tmp_path), kubectl)
    (machine.home.work / "test_waits.py").write_text(USER_TEST)
    try:
        assert machine.home.run("up", "--cluster", CLUSTER).code == 0
        machine.home.settled("kept")
        yield machine
    finally:
        for name in list(machine.active):
            machine.kill(name)
        machine.home.run("down", "--all", "--force")
        machine.home.run("recover")


@pytest.mark.timeout(1500)
@pytest.mark.skipif(not can_create_pid_namespace(), reason="this machine allows no PID namespace")
def test_only_the_objects_of_killed_runs_are_deleted(machine):
    chance = random.Random(SEED)  # noqa: S311 - a sequence of steps, not a secret
    history = []

    for number in range(STEPS):
        choices = [("recover",), ("recover_elsewhere",)]
        if len(machine.active) < MOST_ACTIVE:
            choices += [("start", f"run{number}")] * 3
        for name in machine.active:
            choices += [("kill", name), ("finish", name)]
        choices += [("copy", name) for name in machine.killed]

        step, *arguments = chance.choice(choices)
        history.append(step)
        getattr(machine, step)(*arguments)
        machine.assert_expected_objects(history)

    machine.recover()
    machine.assert_expected_objects(history)
    assert set(history) == {"start", "kill", "finish", "copy", "recover", "recover_elsewhere"}
