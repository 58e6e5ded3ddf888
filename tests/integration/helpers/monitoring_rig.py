"""A Prometheus beside each of several local clusters, and a global view of them by federation or by Thanos. All
programs listen on loopback only."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.clusters.providers.local import ports
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.failover.http_server import Request, Response
from pytest_k8sha.systems.prometheus.client import Client
from tests.integration.helpers import alerting

EVERY = "2s"
START_TIMEOUT = 120
WAITING_RULES = {
    "ErrorsOnly": "rate(scrape_errors_total[5m]) > 0",
    "OtherValue": 'up{instance="not-yet:1"} == 0',
    "Absent": "absent(shop_maintenance) and on () vector(0) > 1",
    "Recorded": "job:up:down > 0",
}
"""Correct alerts whose series do not exist in a healthy system."""


def program(script: str, name: str) -> Path:
    """Skips the test if the script in ``ci/`` cannot provide the program."""
    done = processes.run([alerting.ROOT / "ci" / "install" / script], timeout=1800, check=False)
    assert done.code in {0, alerting.CANNOT}, done.stderr
    if done.code or not Path(done.stdout.strip(), name).exists():
        pytest.skip(f"not run: {done.stderr.strip() or f'there is no {name}'}")
    return Path(done.stdout.strip(), name)


def responds(url: str) -> bool:
    try:
        return http_request.ask("GET", url, timeout=5).status == 200
    except OSError:
        return False


@dataclass
class Programs:
    """Programs that start and stop together. Their files are in ``folder``."""

    folder: Path
    state: Path
    stack: ExitStack
    commands: dict[str, list[str]] = field(default_factory=dict)
    running: list[Any] = field(default_factory=list)

    def __post_init__(self) -> None:
        self.folder.mkdir(mode=0o700)
        hold = ports.reserve(self.state / "ports", 4)
        self.stack.callback(hold.release)
        self.stack.callback(self.stop)
        self.addresses = [f"127.0.0.1:{port}" for port in hold.ports]
        self.url = f"http://{self.addresses[0]}"

    def write(self, name: str, content: Any) -> Path:
        (self.folder / name).write_text(yaml.safe_dump(content))
        return self.folder / name

    def add_prometheus(self, config: dict[str, Any]) -> None:
        config["global"] |= {"scrape_interval": EVERY, "scrape_timeout": EVERY}
        self.commands["prometheus"] = [
            str(program("monitoring", "prometheus")),
            f"--config.file={self.write('prometheus.yaml', config)}",
            f"--web.listen-address={self.addresses[0]}",
            f"--storage.tsdb.path={self.folder / 'series'}",
        ]

    def add_thanos(self, component: str, http: int, grpc: int, *flags: str) -> None:
        listeners = (
            f"--http-address={self.addresses[http]}",
            f"--grpc-address={self.addresses[grpc]}",
        )
        self.commands[component] = [str(program("thanos", "thanos")), component, *listeners, *flags]

    def start(self) -> None:
        self.stop()
        self.running = [
            processes.start(
                argv, log=self.folder / f"{name}.log", die_with_parent=True, detached=True
            )
            for name, argv in self.commands.items()
        ]

    def stop(self) -> None:
        while self.running:
            self.running.pop().end(0.0)

    def await_series(self, query: str, count: int = 1) -> None:
        self.wait(
            lambda: len(Client(self.url).evaluate(query)) >= count, f"{query} has {count} series"
        )

    def wait(self, condition: Any, what: str) -> None:
        def attempt() -> bool:
            try:
                return bool(condition())
            except Inconclusive:
                return False

        def logs(_: object) -> str:
            return "\n".join(
                f"{log.name}: {log.read_text()[-1500:]}" for log in self.folder.glob("*.log")
            )

        eventually(
            attempt, what=what, timeout=START_TIMEOUT, interval=0.5, growth=1.0, describe=logs
        )


def cluster_monitoring(programs: Programs, name: str, kubeconfig: Path) -> None:
    """A Prometheus that scrapes the API server, and names its cluster only in an external label."""
    job = alerting.api_server_job(kubeconfig, programs.folder)
    programs.add_prometheus(
        {"global": {"external_labels": {"cluster": name}}, "scrape_configs": [job]}
    )
    programs.start()


def add_sidecar(programs: Programs) -> None:
    if "sidecar" not in programs.commands:
        flags = f"--prometheus.url={programs.url}", f"--tsdb.path={programs.folder / 'series'}"
        programs.add_thanos("sidecar", 1, 2, *flags, "--prometheus.get_config_interval=1s")
        programs.start()
        programs.wait(
            lambda: responds(f"http://{programs.addresses[1]}/-/ready"), "the sidecar is ready"
        )


def power_switch(sites: Mapping[str, Programs], request: Request) -> Response:
    """Serves ``/NAME/lose`` and ``/NAME/restore``."""
    name, action = request.path.strip("/").split("/")
    sites[name].stop() if action == "lose" else sites[name].start()
    return Response()


def _rule_files(view: Programs, alerts: list[str], change: Mapping[str, Any], **group: str) -> Path:
    """Returns the file that the server loads."""

    def document(rules: list[dict[str, str]]) -> dict[str, Any]:
        return {"groups": [{"name": "clusters", "interval": "1s", "rules": rules, **group}]}

    if unloaded := change.get("unloaded"):
        view.write(
            "unloaded.yaml",
            document([{"alert": name, "expr": expr} for name, expr in unloaded.items()]),
        )
    rules = [
        {"alert": "ClusterLost", "expr": change.get("alert") or " or ".join(alerts), "for": "2s"}
    ]
    rules += [
        {"alert": name, "expr": expr}
        for name, expr in (WAITING_RULES | change.get("rules", {})).items()
    ]
    return view.write(
        "rules.yaml",
        document([*rules, {"record": "job:up:down", "expr": 'count(up{job="x"} or up < 0)'}]),
    )


@contextmanager
def global_view(
    system: str, sites: Mapping[str, Programs], folder: Path, change: Mapping[str, Any]
) -> Iterator[Programs]:
    """Runs a ``federation`` or ``thanos`` server over the sites. ``change`` is the part ``server`` of a mutant."""
    with ExitStack() as stack:
        view, visible = Programs(folder, next(iter(sites.values())).state, stack), len(sites)
        if system == "federation":
            targets = [
                {"targets": [site.addresses[0]], "labels": {"cluster": name}}
                for name, site in sites.items()
            ]
            match = change.get("match", ['{job="api",__name__=~"up|scrape_.*"}'])
            job = {
                "job_name": "federate",
                "metrics_path": "/federate",
                "honor_labels": True,
                "static_configs": targets,
            }
            rules = _rule_files(view, ['up{job="federate"} == 0'], change)
            jobs = [job | {"params": {"match[]": match}}]
            view.add_prometheus({"global": {}, "rule_files": [str(rules)], "scrape_configs": jobs})
            ready = 'up{job="api"} == 1' if match else 'up{job="federate"} == 1'
        else:
            for site in sites.values():
                add_sidecar(site)
            flags = {"east": "--endpoint", "west": "--endpoint-strict"} | change.get(
                "endpoints", {}
            )
            endpoints = [
                f"{flags[name]}={site.addresses[2]}" for name, site in sites.items() if flags[name]
            ]
            view.add_thanos("query", 0, 1, *endpoints, f"--endpoint={view.addresses[3]}")
            alerts = [f'absent(up{{cluster="{name}"}})' for name in sites]
            rules = _rule_files(view, alerts, change, partial_response_strategy="warn")
            files = f"--rule-file={rules}", f"--data-dir={folder / 'ruler'}"
            view.add_thanos(
                "rule", 2, 3, *files, f"--query={view.addresses[0]}", '--label=ruler="global"'
            )
            ready, visible = 'up{job="api"} == 1', len(endpoints)
        view.start()
        view.await_series(ready, visible)

        def is_settled() -> bool:
            rules = Client(view.url).rules()
            failing = {rule.name for rule in rules if rule.error or not rule.is_evaluated}
            is_quiet = visible < len(sites) or not any(rule.firing for rule in rules)
            return (
                bool(rules)
                and is_quiet
                and failing == {"Ambiguous"} & {rule.name for rule in rules}
            )

        view.wait(is_settled, "every rule was evaluated with data")
        yield view
