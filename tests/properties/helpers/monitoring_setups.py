"""The set-up of the monitoring: a real Prometheus, and a PrometheusRule that it has loaded."""

from __future__ import annotations

from pathlib import Path
from tempfile import mkdtemp

from pytest_k8sha.checks.failover.monitoring import Monitoring
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.experiments.monitoring import plan
from pytest_k8sha.systems import prometheus
from pytest_k8sha.systems.prometheus.client import Client
from tests.integration.helpers.monitoring_rig import Programs
from tests.properties.helpers.setups import Setup


def _rule(name):
    group = {"name": name, "interval": "1s", "rules": [{"alert": "Down", "expr": "up == 0"}]}
    return {
        "apiVersion": "monitoring.coreos.com/v1",
        "kind": "PrometheusRule",
        "metadata": {"name": name, "namespace": "shop"},
        "spec": {"groups": [group]},
    }


class Prometheus:
    """A server that scrapes itself."""

    def __init__(self, lab, stack):
        folder = Path(mkdtemp(dir=lab.cluster.private))
        self._server = Programs(folder / "prometheus", folder, stack)

        rules = self._server.write("rules.yaml", _rule("loaded")["spec"])
        job = {"job_name": "self", "static_configs": [{"targets": self._server.addresses[:1]}]}
        config = {"global": {}, "rule_files": [str(rules)], "scrape_configs": [job]}
        self._server.add_prometheus(config)
        self._server.start()

        address = {"server": {"url": self._server.url}}
        content = {**address, "clusters": {lab.cluster.name: address}}
        self.plan_file = self._server.write("plan.yaml", content)

    def load(self, _case):
        self._server.await_series("up == 1")
        rules = Client(self._server.url).rules
        self._server.wait(lambda: any(rule.is_evaluated for rule in rules()), "the rule has run")


def _monitoring(lab, cluster):
    path = lab.environment.plan_file
    return Monitoring(plan.load(path, [cluster.name]), path.parent, {cluster.name: cluster})


RULE_NOT_LOADED = Mutant(
    name="rule-not-loaded",
    title="No server has loaded a PrometheusRule",
    checks=["FLT-MON-003"],
    overlay=[_rule("forgotten")],
)
SETUPS = [
    Setup(
        "monitoring",
        [RULE_NOT_LOADED],
        support=[*manifests.load([prometheus.SYSTEM.fixtures / "crd.yaml"]), _rule("loaded")],
        fixtures={"monitoring": _monitoring},
        environment=Prometheus,
    )
]
