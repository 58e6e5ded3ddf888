"""A role loses the permission to list the kind of a broken object."""

from __future__ import annotations

import json

import pytest
import yaml

from pytest_k8sha.clusters.providers.local.nodes import connect
from pytest_k8sha.core.wait import eventually
from tests.conftest import kept
from tests.integration.helpers.commands import Home

RBAC = "rbac.authorization.k8s.io/v1"
OPTIONS = ("AVL-RUN-002", "--cluster=prod=context,metadata_service=none", "--fail-on=problems")
OBJECTS = f"""
- apiVersion: apiextensions.k8s.io/v1
  kind: CustomResourceDefinition
  metadata: {{name: queues.example.com}}
  spec:
    group: example.com
    scope: Cluster
    names: {{kind: Queue, plural: queues}}
    versions:
    - name: v1
      served: true
      storage: true
      schema: {{openAPIV3Schema: {{type: object, x-kubernetes-preserve-unknown-fields: true}}}}
- apiVersion: {RBAC}
  kind: ClusterRoleBinding
  metadata: {{name: reader}}
  roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: reader}}
  subjects: [{{kind: User, name: reader}}]
"""
QUEUES = "/apis/example.com/v1/queues"
BROKEN_QUEUE = """
apiVersion: example.com/v1
kind: Queue
metadata: {name: orders}
status:
  conditions: [{type: Ready, status: "False", reason: Failed, lastTransitionTime: "2020-01-01T00:00:00Z"}]
"""


class Production:
    """A cluster with a broken Queue, and a user with the role for a first look."""

    def __init__(self, cluster, folder):
        self.home = Home(folder)
        self.client = connect(cluster.kubeconfig, folder)
        self.rules = yaml.safe_load(self.home.run("rbac", "--first-look").stdout)["rules"]

        for obj in yaml.safe_load(OBJECTS):
            self.client.resource(obj["apiVersion"], obj["kind"]).apply(obj)
        eventually(lambda: self.client.answer(QUEUES).status == 200, timeout=120)
        self.client.request("POST", QUEUES, body=yaml.safe_load(BROKEN_QUEUE))

        config = yaml.safe_load(cluster.kubeconfig.read_text())
        config["users"][0]["user"]["as"] = "reader"
        self.kubeconfig = folder / "reader.kubeconfig"
        self.kubeconfig.write_text(json.dumps(config))
        self.reader = connect(self.kubeconfig, folder)

    def set_role(self, *, with_queues):
        rules = list(self.rules)
        if with_queues:
            rules.append({"apiGroups": ["example.com"], "resources": ["queues"], "verbs": ["list"]})

        role = {"apiVersion": RBAC, "kind": "ClusterRole", "metadata": {"name": "reader"}}
        self.client.resource(RBAC, "ClusterRole").apply({**role, "rules": rules})
        status = 200 if with_queues else 403
        eventually(lambda: self.reader.answer(QUEUES).status == status, timeout=120)

    def assert_exit_code(self, code):
        for command in ("nightly", "run"):
            done = self.home.run(command, *OPTIONS, KUBECONFIG=str(self.kubeconfig))
            assert done.code == code, done.stdout + done.stderr
            assert ("Queue orders" in done.stdout) is bool(code), done.stdout + done.stderr

    def open_problems(self):
        lines = (self.home.work / "k8sha-nightly" / "k8sha.prom").read_text().splitlines()
        samples = [line for line in lines if line.startswith("k8sha_open_problems")]
        return sum(int(line.split()[-1]) for line in samples)


@pytest.fixture
def production(tmp_path):
    with kept(tmp_path / "cluster", "prod=local,nodes=1") as cluster:
        yield Production(cluster, tmp_path)


def test_a_hidden_problem_fails_until_the_role_shows_that_it_is_fixed(production):
    """The role can never read Secrets, which does not keep it from showing the fix."""
    production.set_role(with_queues=True)
    production.assert_exit_code(1)

    production.set_role(with_queues=False)
    for _ in range(2):
        production.assert_exit_code(1)
        assert production.open_problems() == 1

    production.client.request("DELETE", f"{QUEUES}/orders")
    production.set_role(with_queues=True)
    production.assert_exit_code(0)
    assert production.open_problems() == 0
