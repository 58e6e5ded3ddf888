"""What the proxy needs on a node: its mounted source, and the node's iptables."""

import json
import os
import subprocess  # noqa: TID251 - starts Python as the pod does
import sys
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from pytest_k8sha.clusters.kube.streaming.exec_session import CommandEnded
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated
from pytest_k8sha.experiments.calls import agents
from pytest_k8sha.experiments.calls.agent import iptables
from tests.platforms import linux_scripts

pytestmark = linux_scripts


def test_the_mounted_source_is_all_that_the_proxy_imports(tmp_path):
    for package in agents.MOUNTED_PACKAGES.values():
        files = agents.source_files(package)
        # The limit of a ConfigMap.
        assert sum(len(text.encode()) for text in files.values()) < 2**20

        folder = tmp_path.joinpath(*package.split("."))
        folder.mkdir(parents=True)
        for name, text in files.items():
            (folder / name).write_text(text, encoding="utf-8")

    code = "from pytest_k8sha.experiments.calls.agent import __main__, control\n"
    code += "import hpack; print(hpack.__file__)"
    output = subprocess.check_output(
        [sys.executable, "-E", "-B", "-S", "-c", code], cwd=tmp_path, timeout=60
    )
    assert (tmp_path / "hpack" / "__init__.py").samefile(os.fsdecode(output.strip()))


@pytest.fixture
def init(tmp_path, monkeypatch):
    """Stands for /proc/1 of a node whose root is that of this machine."""
    monkeypatch.setattr(iptables, "INIT", tmp_path)
    (tmp_path / "root").symlink_to("/")
    return tmp_path


@pytest.mark.parametrize("environment", [None, b"", b"\0\0\0", b"HOME=/\0PATH=/bin:/bin/aux\0"])
def test_the_directory_of_k3s_is_searched_whatever_the_first_process_shows(init, environment):
    if environment is not None:
        (init / "environ").write_bytes(environment)
    directories = iptables.search_path().split(":")
    assert directories.index("/usr/sbin") < directories.index("/bin/aux")


def test_the_absolute_directories_of_the_first_process_are_searched(init):
    (init / "environ").write_bytes(b"MANPATH=/man\0PATH=/opt/net/bin::tools\0")
    directories = iptables.search_path().split(":")
    assert "/opt/net/bin" in directories
    assert not {"/man", "", "tools"} & set(directories)


@pytest.mark.skipif(os.geteuid() != 0, reason="chroot needs root")
def test_a_missing_program_is_told_apart_from_one_that_fails(init):
    program = init / "example-tables"
    program.write_text('#!/bin/sh\n[ "$2" = good ] && echo "$@"\n')
    program.chmod(0o755)
    with pytest.raises(iptables.NotInstalled, match=program.name):
        iptables.run(program.name, "good")

    (init / "environ").write_text(f"PATH={init}\0")
    assert iptables.run(program.name, "good") == "-w good\n"
    with pytest.raises(OSError, match=program.name) as caught:
        iptables.run(program.name, "bad")
    assert not isinstance(caught.value, iptables.NotInstalled)


def test_the_remedy_of_an_agent_reaches_the_user():
    answer = json.dumps({"error": "no iptables", "remedy": iptables.NotInstalled.remedy})
    running = agents.Agents(cluster=None)
    running.sessions["worker"] = SimpleNamespace(ask=lambda *_: (b"", answer))

    with pytest.raises(Inconclusive) as caught:
        running.ask("worker", {"pods": {}})
    assert caught.value.remedy == iptables.NotInstalled.remedy


TRACEBACK = "Traceback (most recent call last):\nModuleNotFoundError: No module named 'ctypes'\n"
CRASHED = {"containerStatuses": [{"state": {"terminated": {"exitCode": 1, "message": TRACEBACK}}}]}
READY = {"conditions": [{"type": "Ready", "status": "True"}]}


@pytest.fixture
def session(monkeypatch):
    session = MagicMock()
    session.ask.return_value = (b"", b"{}")
    monkeypatch.setattr(agents, "ExecSession", lambda *_: session)
    monkeypatch.setenv("K8SHA_PROXY_IMAGE", "tiny:1")
    return session


def cluster_with(status):
    """Returns a cluster in which each pod and node has this status."""
    item = {"metadata": {"name": "proxy", "namespace": "proxy"}, "spec": {}, "status": status}
    cluster = MagicMock()
    cluster.client.resource().create.return_value = item
    cluster.resource().get.return_value = item
    return cluster


@pytest.mark.usefixtures("session")
@pytest.mark.parametrize(
    ("reported", "is_copied"), [("docker.io/library/tiny:1", False), ("localhost/tiny:1", True)]
)
def test_the_image_is_copied_unless_the_node_reports_it(reported, is_copied):
    cluster = cluster_with({**READY, "images": [{"names": [reported]}]})
    agents.Agents(cluster).start(["worker"])
    assert cluster.provider.ensure_image.called == is_copied


@pytest.mark.parametrize("status", [CRASHED, READY], ids=["before it is ready", "afterwards"])
def test_an_image_whose_python_fails_is_named_with_a_remedy(session, status):
    cluster = cluster_with(status)
    session.ask.side_effect = CommandEnded("python3", 1, TRACEBACK)

    with pytest.raises(NotEvaluated, match=r"tiny:1.*ctypes") as caught:
        agents.Agents(cluster).start(["worker"])
    assert "K8SHA_PROXY_IMAGE" in caught.value.remedy
    assert "Traceback" not in str(caught.value)


# As iptables 1.8.9 and 1.8.11 print it, with both nf_tables and the legacy backend.
WITH_OPTION = """\
-N K
-A K -p tcp -m mark --mark 0x6b38 -c 0 0 -j RETURN
-A K -d 127.0.0.2/32 -p tcp -m tcp --dport 80 -c 3 180 -j REJECT --reject-with tcp-reset
"""
# The form of iptables-save.
WITH_PREFIX = """\
-N K
[0:0] -A K -p tcp -m mark --mark 0x6b38 -j RETURN
[3:180] -A K -d 127.0.0.2/32 -p tcp -m tcp --dport 80 -j REJECT --reject-with tcp-reset
"""


@pytest.mark.parametrize("listing", [WITH_OPTION, WITH_PREFIX])
def test_both_forms_of_packet_counters_are_read(listing):
    assert iptables.packet_counts(listing) == [0, 3]


def test_a_rule_without_a_counter_is_an_error_and_not_zero():
    with pytest.raises(OSError, match="RETURN"):
        iptables.packet_counts("-N K\n-A K -p tcp -j RETURN\n")
