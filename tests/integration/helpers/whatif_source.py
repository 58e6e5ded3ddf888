"""A cluster that `k8sha whatif` copies."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.kubernetes.well_known_labels import ZONE
from pytest_k8sha.core.wait import eventually
from tests.integration.helpers.commands import Home

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.runtime.processes import Completed

ZONES = "AVL-WIF-001"
PROD = "--cluster=prod=context:source"


def deployment(namespace: str, name: str, zone: str) -> dict[str, Any]:
    pod = {"nodeSelector": {ZONE: zone}, "containers": [{"name": "app", "image": "app:1"}]}
    template = {"metadata": {"labels": {"app": name}}, "spec": pod}
    spec = {"replicas": 2, "selector": {"matchLabels": {"app": name}}, "template": template}
    metadata = {"namespace": namespace, "name": name}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}


@dataclass
class Source:
    home: Home
    cluster: Cluster
    zone: str

    def run(self, *arguments: str, code: int) -> Completed:
        done = self.home.run(*arguments, KUBECONFIG=self.cluster.state.kubeconfig)
        assert done.code == code, done.stdout + done.stderr
        return done

    def deploy(self, namespace: str, name: str) -> None:
        """Starts a workload that can run in only one zone."""
        self.cluster.apply([deployment(namespace, name, self.zone)])
        deployments = self.cluster.resource("apps/v1", "Deployment")
        eventually(
            lambda: all(
                item["status"].get("readyReplicas") == 2 for item in deployments.list(namespace)
            ),
            what=f"{name} is ready",
            timeout=180,
        )

    def read(self, path: str) -> str:
        return (self.home.work / path).read_text()

    def zone_findings(self, path: str) -> dict[str, Any]:
        """The results of a SARIF file for lost zones, by subject."""
        results = json.loads(self.read(path))["runs"][0]["results"]
        return {
            item["message"]["text"].partition(":")[0]: item
            for item in results
            if item["ruleId"] == ZONES
        }
