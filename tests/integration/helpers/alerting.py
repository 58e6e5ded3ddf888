"""A Prometheus that looks at one cluster, and its Alertmanager, with rules that work and rules that do not."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.clusters.providers.local import ports
from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.failover.http_server import Response, Server
from pytest_k8sha.systems.alertmanager.client import Monitor
from tests.beside import served

ROOT = Path(__file__).parents[3]
CANNOT = 75
"""The exit code of ``ci/install/monitoring`` on a machine that cannot provide the programs."""

LOST = 'up{job="api"} == 0'
EVERY = "2s"
RULES: Mapping[str, Mapping[str, str]] = {
    "ClusterUnreachable": {"for": "2s"},
    "ClusterMisspelt": {"expr": 'up{job="apiserver"} == 0'},
    "ClusterForEver": {"keep_firing_for": "1h"},
    "ClusterHushed": {},
    "ClusterAlways": {"expr": "up"},
    "ClusterLate": {"for": "1h"},
    "ClusterElsewhere": {},
    "ClusterBroken": {"expr": 'up * on() {__name__=~"up|scrape_duration_seconds"}'},
}


def programs() -> tuple[Path, str]:
    """The folder that they are in, and why they cannot be had, which is empty where they can."""
    done = processes.run([ROOT / "ci" / "install" / "monitoring"], timeout=300, check=False)
    assert done.code in {0, CANNOT}, done.stderr
    return Path(done.stdout.strip()), done.stderr.strip() if done.code else ""


@contextmanager
def watching(
    where: Path, cluster: Cluster, folder: Path, state: Path, *, heard: bool = True
) -> Iterator[dict[str, Any]]:
    """Runs both for the time of the block, and yields their part of a failover plan, with the alert that works. Unless
    the pager is to be ``heard`` its address leads nowhere."""
    folder.mkdir(mode=0o700)
    with ExitStack() as stack:
        hold = ports.reserve(state / "ports", 2)
        stack.callback(hold.release)
        first, second = (f"127.0.0.1:{port}" for port in hold.ports)
        (folder / "rules.yaml").write_text(yaml.safe_dump({"groups": [_group()]}))
        (folder / "prometheus.yaml").write_text(
            yaml.safe_dump(_prometheus(cluster, folder, second))
        )
        routes = {
            "receiver": "pager",
            "group_wait": "0s",
            "group_interval": "1s",
            "routes": [{"receiver": "nobody", "matchers": ["alertname=ClusterElsewhere"]}],
        }
        pager = stack.enter_context(
            served(Server("127.0.0.1:0", lambda _: Response(200 if heard else 404)))
        )
        hooks = [{"url": f"http://127.0.0.1:{pager.server_port}/"}]
        receivers = {
            "route": routes,
            "receivers": [{"name": "pager", "webhook_configs": hooks}, {"name": "nobody"}],
        }
        (folder / "alertmanager.yaml").write_text(yaml.safe_dump(receivers))
        for name, address, more in (
            (
                "prometheus-alertmanager",
                second,
                ["--cluster.listen-address=", f"--storage.path={folder / 'alerts'}"],
            ),
            ("prometheus", first, [f"--storage.tsdb.path={folder / 'series'}"]),
        ):
            config = folder / f"{name.rpartition('-')[2]}.yaml"
            argv = [
                where / name,
                f"--config.file={config}",
                f"--web.listen-address={address}",
                *more,
            ]
            program = processes.start(
                argv, log=folder / f"{name}.log", die_with_parent=True, detached=True
            )
            stack.callback(program.end, 5.0)
        source = Monitor(f"http://{second}", f"http://{first}")
        eventually(
            lambda: _evaluated(source),
            what="every rule was evaluated, and one of them fails",
            timeout=60,
            describe=lambda _: "\n".join(log.read_text()[-2000:] for log in folder.glob("*.log")),
        )
        _hush(source.alertmanager, "ClusterHushed")
        good = {"ClusterUnreachable": {"labels": {"cluster": cluster.name}, "receiver": "pager"}}
        yield {
            "alertmanager": source.alertmanager,
            "prometheus": source.prometheus,
            "expected": good,
        }


def _evaluated(source: Monitor) -> bool:
    try:
        source.silences()
        # Without data even the broken one is well.
        health = {rule.name: rule.health for rule in source.rules()}
        return health == {name: "err" if name == "ClusterBroken" else "ok" for name in RULES}
    except Inconclusive:
        return False


def _hush(url: str, name: str) -> None:
    silence = {
        "matchers": [{"name": "alertname", "value": name, "isRegex": False}],
        "startsAt": "2020-01-01T00:00:00Z",
        "endsAt": "2100-01-01T00:00:00Z",
        "createdBy": "somebody",
        "comment": "for the night of the upgrade",
    }
    body, headers = json.dumps(silence).encode(), {"Content-Type": "application/json"}
    reply = http_request.ask("POST", f"{url}/api/v2/silences", body, timeout=10, headers=headers)
    assert reply.status == 200, reply.text


def _group() -> dict[str, Any]:
    rules = [{"alert": name, "expr": LOST, **rule} for name, rule in RULES.items()]
    return {"name": "clusters", "interval": "1s", "rules": rules}


def _prometheus(cluster: Cluster, folder: Path, alertmanager: str) -> dict[str, Any]:
    job = api_server_job(Path(cluster.state.kubeconfig), folder)
    job["static_configs"][0]["labels"] = {"cluster": cluster.name}
    return {
        "global": {"scrape_interval": EVERY, "scrape_timeout": EVERY},
        "rule_files": ["rules.yaml"],
        "alerting": {"alertmanagers": [{"static_configs": [{"targets": [alertmanager]}]}]},
        "scrape_configs": [job],
    }


def api_server_job(kubeconfig: Path, folder: Path) -> dict[str, Any]:
    """The scrape job ``api``. Its requests are those of an administrator, whose key it keeps in ``folder``."""
    config = yaml.safe_load(kubeconfig.read_text())
    user = config["users"][0]["user"]
    for name in ("client-certificate", "client-key"):
        file = folder / name
        file.touch(mode=0o600)
        file.write_bytes(base64.b64decode(user[f"{name}-data"]))
    tls = {"cert_file": str(folder / "client-certificate"), "key_file": str(folder / "client-key")}
    server = config["clusters"][0]["cluster"]["server"].removeprefix("https://")
    return {
        "job_name": "api",
        "scheme": "https",
        "metrics_path": "/metrics/slis",
        "tls_config": {**tls, "insecure_skip_verify": True},
        "static_configs": [{"targets": [server]}],
    }
