"""A local cluster that stands for a user's production cluster."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import yaml
from click.testing import CliRunner

from pytest_k8sha import results as reports
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.cli.app import app
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.model import ReportModel
from pytest_k8sha.results.terminal.screen import rows
from pytest_k8sha.results.threshold import is_open
from tests.integration.helpers.audit_log import READS, is_review
from tests.integration.helpers.commands import Home

RBAC = "rbac.authorization.k8s.io/v1"
JUDGED = {Verdict.PASSED, Verdict.FAILED}
SKIP = "--skip=AVL-API-001,AVL-CRT-001"
"""They dial the addresses that a cluster advertises, and a local one does not listen there. tests/kind runs them."""
OF_THE_CONNECTION = ("FLT-API-", "FLT-NET-")
"""They judge whether and how fast the server answers, and fail rightly in bad weather."""
LEAK = """
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: leak, namespace: globex}
rules: [{apiGroups: [""], resources: [secrets], resourceNames: [database], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: leak, namespace: globex}
roleRef: {kind: Role, name: leak}
subjects: [{kind: ServiceAccount, name: default, namespace: acme}]
"""


class Production(Home):
    """Two tenants and a shop. A service account of one tenant may read one Secret of the other."""

    cluster: Cluster

    def kubeconfig(self, *, role: str = "", server: str = "") -> Path:
        """With ``role`` that of a new service account, to which this ClusterRole is bound."""
        name, config = (
            nonce("login"),
            yaml.safe_load(Path(self.cluster.state.kubeconfig).read_text()),
        )
        if role:
            self.cluster.resource("v1", "ServiceAccount").create(
                {"metadata": {"name": name}}, "kube-system"
            )
            subjects = [{"kind": "ServiceAccount", "name": name, "namespace": "kube-system"}]
            binding = {"roleRef": {"kind": "ClusterRole", "name": role}, "subjects": subjects}
            self.cluster.resource(RBAC, "ClusterRoleBinding").create(
                {"metadata": {"name": name}, **binding}
            )
            path = f"/api/v1/namespaces/kube-system/serviceaccounts/{name}/token"
            answer = self.cluster.client.request(
                "POST", path, body={"spec": {"expirationSeconds": 90 * 86400}}
            )
            config["users"][0]["user"] = {"token": answer["status"]["token"]}
        config["clusters"][0]["cluster"] |= {"server": server} if server else {}
        (self.base / name).write_text(yaml.safe_dump(config))
        return self.base / name

    def login(self, *command: str) -> Path:
        """A kubeconfig with exactly the role that a command prints."""
        objects = yaml.safe_load_all(CliRunner().invoke(app, command).stdout)
        role = next(obj for obj in objects if obj["kind"] == "ClusterRole") | {
            "metadata": {"name": nonce("role")}
        }
        self.cluster.apply([role])
        return self.kubeconfig(role=role["metadata"]["name"])

    def observe(self, kubeconfig: Path, keys: str = "", *options: str) -> ReportModel:
        out = self.work / nonce("out")
        done = self.run(
            "run",
            f"--cluster=prod=context,kubeconfig={kubeconfig}{keys}",
            f"--out={out}",
            SKIP,
            *options,
        )
        (out / "log").write_text(done.stdout + done.stderr)
        assert done.code == 1, done.stdout + done.stderr
        # Ten entries with their fixes take up to two screens.
        assert rows(done.stdout.splitlines()) <= 90, done.stdout
        return reports.load([out / "record.jsonl"])

    @cached_property
    def reference(self) -> ReportModel:
        """What cluster-admin finds without a mapping, dry runs included."""
        return self.observe(self.kubeconfig(role="cluster-admin"), ",ceiling=rehearse")

    def losses(self, model: ReportModel, *may_fail: str) -> list[str]:
        """The checks that the reference has judged and this run has not. Asserts that the report says so, and that no
        verdict or finding is wrong, except those of the checks that ``may_fail``."""
        ignored = (*OF_THE_CONNECTION, *may_fail)
        expected = {
            result.nodeid: result for result in (*self.reference.results, *self.reference.absent)
        }
        results = [
            r for r in model.results if r.impact == "observe" and not r.check.startswith(ignored)
        ]
        changed = [r for r in results if r.verdict is not expected[r.nodeid].verdict]
        assert not [
            (r.name, r.verdict, r.reason) for r in changed if r.verdict in JUDGED or not is_open(r)
        ]
        ids = {offender.id for offender in offenders(self.reference)}
        assert not [
            o for o in offenders(model) if o.id not in ids and not o.check.startswith(ignored)
        ]
        assert len(model.results) + len(model.absent) == len(expected)
        return [result.name for result in changed if expected[result.nodeid].verdict in JUDGED]

    def writes(self, model: ReportModel) -> list[dict[str, Any]]:
        """What the audit log has of a run besides reads and reviews."""
        log, mark = self.cluster.provider.logs(self.cluster.state)["audit-0"], nonce("mark")
        self.cluster.client.get("/version", mark=mark)
        eventually(lambda: mark in log.read_text(), what="the audit log has everything")
        events = [
            json.loads(line)
            for line in log.read_text().splitlines()
            if f"(run {model.runs[0].id})" in line
        ]
        assert sum("impersonatedUser" in event for event in events) > 100
        return [event for event in events if event["verb"] not in READS and not is_review(event)]
