"""Partitions, delays and packet loss, with the commands of a user. The tests themselves are data/network_faults.py."""

from __future__ import annotations

import re
import signal
import subprocess  # noqa: TID251 - the test kills the run, and nothing else

import pytest

from pytest_k8sha.core.wait import eventually
from tests.kind.example_project import DEV, team_in


@pytest.fixture(scope="module")
def team(engine, images, proxy_image, tmp_path_factory):
    with team_in(tmp_path_factory.mktemp("team"), engine, images) as created:
        created.env["K8SHA_PROXY_IMAGE"] = proxy_image
        yield created


def test_faults_within_a_cluster(team):
    selection = "-k 'not killed and not clusters'"
    assert (
        len(team.passes(f"network_faults.py -s {selection} --k8sha-cluster zones=kind,nodes=3"))
        == 10
    )


def test_faults_between_clusters(team):
    clusters = "--k8sha-cluster east=kind,nodes=1 --k8sha-cluster west=kind,nodes=1"
    assert len(team.passes(f"network_faults.py -k clusters {clusters}")) == 1


def test_no_rule_is_left_when_the_run_is_killed(engine, team):
    context = re.search(r"context kind-(\S+?)\)", team.run("k8sha up --cluster dev=kind"))[1]

    def rules():
        script = "for net in /run/netns/*; do nsenter --net=$net iptables-save; done | grep K8SHA- || true"
        nodes = engine.nodes(context)
        return "".join(engine.execute(node.name, "sh", "-c", script).stdout for node in nodes)

    folder = team.home / "shop"
    command = ["pytest", "network_faults.py", "-k", "killed", *DEV.split()]
    with subprocess.Popen(command, cwd=folder, env=team.env) as run:
        try:
            eventually((folder / "held").exists, timeout=300)
            assert "NFQUEUE" in rules()
            assert "DROP" in rules()
        finally:
            run.send_signal(signal.SIGKILL)

    eventually(lambda: "NFQUEUE" not in rules(), timeout=60)
    team.run("k8sha recover")
    assert not rules()
