"""The lint rules against the programs themselves: `haproxy -c`, `keepalived -t`, and a Consul agent."""

from __future__ import annotations

import json
import socket
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from tests.load_balancer_samples import CHANGES, GOOD, changed
from tests.third_party import program

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path


def cases(name: str, *rules: str) -> list[Any]:
    """The good file, and each change to it that the linter reports with one of these rules, or not at all."""
    changes = [
        c
        for c in CHANGES
        if c[1] == name and (not rules or c[0].startswith(rules) or c[0][:4].islower())
    ]
    return [
        pytest.param("", GOOD[name], id="good"),
        *(pytest.param(c[0], changed(*c[1:])[name], id=c[0]) for c in changes),
    ]


@pytest.mark.parametrize(("finding", "text"), cases("haproxy.cfg"))
def test_haproxy_rejects_exactly_the_syntax_errors(finding: str, text: str, tmp_path: Path) -> None:
    (tmp_path / "haproxy.cfg").write_text(text)
    done = processes.run(
        [program("haproxy"), "-c", "-f", tmp_path / "haproxy.cfg"], timeout=60, check=False
    )
    assert bool(done.code) == finding.startswith("LNT-057"), done.stderr


@pytest.mark.parametrize(("finding", "text"), cases("keepalived-lb1.conf"))
def test_keepalived_rejects_exactly_the_syntax_errors(
    finding: str, text: str, tmp_path: Path
) -> None:
    interfaces = [name for _, name in socket.if_nameindex() if name.startswith(("eth", "en"))]
    if not interfaces:
        pytest.skip("not run: Keepalived needs the name of an Ethernet interface")
    path = tmp_path / "keepalived.conf"
    path.write_text(
        text.replace("eth0", interfaces[0]).replace("script_user root", "script_user nobody")
    )
    done = processes.run(
        [program("keepalived"), "-t", "-f", path], timeout=60, check=False, whole=True
    )
    # The exit code says nothing: Keepalived 2.2.7 ends with SIGTERM after a valid file.
    assert bool(done.stderr) == finding.startswith("LNT-057"), done.stderr


@pytest.fixture(scope="module")
def write_entry(
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Callable[[dict[str, Any]], processes.Completed]]:
    """Writes config entries to an agent that listens on loopback only, and does not check for updates."""
    consul, folder = program("consul"), tmp_path_factory.mktemp("consul")
    listeners = {
        name: socket.create_server(("127.0.0.1", 0))
        for name in ("http", "server", "serf_lan", "serf_wan")
    }
    ports = {name: listener.getsockname()[1] for name, listener in listeners.items()}
    for listener in listeners.values():
        listener.close()
    config = {
        "disable_update_check": True,
        "bind_addr": "127.0.0.1",
        "ports": {**ports, "dns": -1, "grpc": -1},
    }
    (folder / "agent.json").write_text(json.dumps(config))
    env = {"CHECKPOINT_DISABLE": "1", "CONSUL_HTTP_ADDR": f"127.0.0.1:{ports['http']}"}
    agent = processes.start(
        [consul, "agent", "-dev", "-config-file", folder / "agent.json"],
        log=folder / "log",
        env=env,
    )

    def write(entry: dict[str, Any]) -> processes.Completed:
        argv = [consul, "config", "write", "-"]
        return processes.run(
            argv, stdin=json.dumps(entry).encode(), env=env, timeout=60, check=False
        )

    try:
        defaults = {"kind": "proxy-defaults", "name": "global", "config": {"protocol": "http"}}
        eventually(
            lambda: write(defaults).code == 0, what="Consul accepts a config entry", timeout=60
        )
        yield write
    finally:
        agent.end(grace=5)


@pytest.mark.parametrize(
    ("finding", "text"), cases("consul.yaml", "FLT-CON-001", "FLT-CON-002", "LNT-063 error unknown")
)
def test_consul_rejects_the_same_resolvers_and_splitters(
    finding: str,
    text: str,
    write_entry: Callable[[dict[str, Any]], processes.Completed],
    request: pytest.FixtureRequest,
) -> None:
    """Consul accepts a failover to the same instances, which only has no effect."""
    name = f"orders-{request.node.callspec.indices['text']}"
    specs = {obj["kind"]: obj.get("spec") for obj in yaml.safe_load_all(text)}
    entries = [
        {"kind": f"service-{kind.lower()}", "name": name, **specs[f"Service{kind}"]}
        for kind in ("Resolver", "Splitter")
    ]
    errors = [done.stderr for done in map(write_entry, entries) if done.code]
    assert bool(errors) == (" error " in finding and "failover-to-itself" not in finding), errors
