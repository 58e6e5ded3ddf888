"""The fixture `helm` installs real releases and removes them, with the real Helm 3 and Helm 4."""

from __future__ import annotations

import sys

import pytest

from pytest_k8sha.core.runtime import processes
from tests.integration.helpers import release_charts as charts
from tests.integration.helpers.commands import COMMAND_TIMEOUT, Home

USER_TESTS = """
import pytest

from pytest_k8sha import ReleaseFailed
from pytest_k8sha.core.errors import NodesSimulated


def image(cluster):
    return cluster.get("deployment/web")["spec"]["template"]["spec"]["containers"][0]["image"]


def test_each_step(helm, cluster):
    release = helm.install("old", values="values.yaml", size=2)
    password = cluster.get("secret/login")["data"]
    assert cluster.get("configmap/values")["data"] == {"colour": "green", "size": "2"}
    assert cluster.get("pvc/data-db-0")["status"]["phase"] == "Bound"
    assert cluster.get("service/web")["status"]["loadBalancer"]["ingress"]

    release.upgrade("new", size=3)
    assert image(cluster).endswith(":2.0.0")
    assert cluster.get("secret/login")["data"] == password
    assert cluster.get("configmap/values")["data"] == {"colour": "green", "size": "3"}

    release.upgrade(values={"size": 4})
    assert cluster.get("configmap/values")["data"] == {"colour": "", "size": "4"}

    release.rollback(1)
    assert image(cluster).endswith(":1.0.0")
    assert release.revision == 4
    with pytest.raises(NodesSimulated):
        release.test()

    release.uninstall()
    assert not cluster.resource("apps/v1", "Deployment").list(release.namespace)
    assert cluster.get("clusterrole/shop-reader")


def test_nothing_is_left(cluster):
    roles = cluster.resource("rbac.authorization.k8s.io/v1", "ClusterRole")
    assert not roles.find("shop-reader") and not roles.find("shop-hook")
    assert not cluster.resource("v1", "ConfigMap").find("shop-elsewhere", "kube-public")
    assert not cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition").list()


class TestSharedRelease:
    @pytest.fixture(scope="class")
    @classmethod
    def shared(cls, helm):
        return helm.install("old")

    def test_its_name_cannot_be_taken(self, helm, shared):
        with pytest.raises(ReleaseFailed):
            helm.install("old", namespace=shared.namespace)

    def test_it_outlives_that_test(self, cluster, shared):
        assert cluster.get("deployment/web", shared.namespace)


def test_a_failure_has_the_message_and_the_event(helm):
    release = helm.install("old")
    with pytest.raises(ReleaseFailed) as error:
        release.upgrade("hook-without-account")
    for text in ("UPGRADE FAILED", "FailedCreate", "migrator"):
        assert text in str(error.value)


@pytest.mark.xfail(raises=ReleaseFailed, strict=True)
def test_a_traceback_is_printed(helm):
    helm.install("quotes", env=[{"name": "API_TOKEN", "value": "made-up-4711"}])


def test_one_line(helm):
    helm.check("new", previous="old")
    with pytest.raises(AssertionError, match="AVL-REL-002"):
        helm.check("claim-renamed", previous="old")
"""
VALUES = """
apiVersion: v1
kind: ConfigMap
metadata: {name: values}
data: {colour: "{{ .Values.colour }}", size: "{{ .Values.size }}"}
"""


@pytest.mark.timeout(900)
@pytest.mark.parametrize("major", [3, 4])
def test_a_users_tests_pass(major, tmp_path):
    home = Home(tmp_path)
    files = {
        "both/templates/wide.yaml": charts.CLUSTER_WIDE,
        "both/templates/values.yaml": VALUES,
        "both/crds/wheel.yaml": charts.CRD,
    }
    charts.write_pair(home.work, charts.variant("shop", files=files))
    for name in ("hook-without-account", "claim-renamed"):
        charts.write(home.work / name, charts.MUTANTS[name], "new")
    quoting = {"new/templates/no.yaml": "{{ fail (first .Values.env).value }}"}
    charts.write(home.work / "quotes", charts.variant("quotes", files=quoting), "new")
    (home.work / "values.yaml").write_text("{colour: green, size: 1}")
    (home.work / "test_user.py").write_text(USER_TESTS)

    # The variable would otherwise send Helm to another cluster.
    env = {**home.env, "PATH": charts.path_with_helm(major), "HELM_KUBECONTEXT": "production"}
    command = [sys.executable, "-m", "pytest", "--xfail-tb", f"--k8sha-cluster={charts.CLUSTER}"]
    done = processes.run(command, timeout=COMMAND_TIMEOUT, env=env, cwd=home.work, check=False)

    assert done.code == 0, done.stdout + done.stderr
    assert "6 passed" in done.stdout
    assert "no.yaml" in done.stdout
    assert "made-up-4711" not in done.stdout
    assert not home.processes()
