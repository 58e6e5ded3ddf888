"""The checks of a rebuild, on a real control plane and with a login that may not read Secrets. No operator runs."""

from dataclasses import replace

import pytest
from click.testing import CliRunner

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.restore.rebuild.checks import check_recovery, check_recreation
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.model import Impact, Run, Verdict
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually
from tests import detection
from tests.integration.helpers.statuses import REBUILD_KINDS, defined, kept, schemaless_crd

pytestmark = pytest.mark.proof

BASE = bundled("fixtures", "restore") / "rebuild.yaml"
MUTANTS = mutants.load([bundled("fixtures", "mutants", "rebuild")])
CHECKS = {"RST-CLU-001": check_recreation, "RST-CLU-002": check_recovery}


@pytest.fixture(scope="module")
def run_checks(local_cluster, tmp_path_factory):
    folder = tmp_path_factory.mktemp("rebuild")
    run = Run("r-rebuild", "test", 2**31)
    admin = Cluster(local_cluster.state, LocalProvider(), run=run, private=folder)

    login = str(folder / "first-look")
    arguments = ["rbac", "--suite=restore", f"--write-kubeconfig={login}"]
    result = CliRunner().invoke(app, arguments, env={"KUBECONFIG": str(admin.state.kubeconfig)})
    assert result.exit_code == 0, result.output
    state = replace(admin.state, kubeconfig=login)

    def has_pods(namespace):
        deployments = admin.resource("apps/v1", "Deployment").list(namespace)
        return len(admin.resource("v1", "Pod").list(namespace)) >= len(deployments)

    def on(mutant):
        namespace = admin.create_namespace("shop")
        judges = {check: Judge() for check in CHECKS}
        with kept(admin, mutant, BASE, {"shop": namespace}):
            eventually(lambda: has_pods(namespace), what="each Deployment has a pod", timeout=60)
            reader = Cluster(
                state, LocalProvider(), run=run, private=folder, ceiling=Impact.OBSERVE
            )
            for check, function in CHECKS.items():
                function(reader, [namespace], judges[check])
        admin.delete_namespace(namespace, wait=False)
        return judges

    crds = folder / "crds.yaml"
    crds.write_text("---\n".join(yaml_io.dump(schemaless_crd(*kind)) for kind in REBUILD_KINDS))
    with defined(admin, crds):
        yield on


def test_the_good_set_up_passes(run_checks):
    judges = run_checks(mutants.Mutant(title="unchanged", checks=list(CHECKS)))

    for judge in judges.values():
        assert {finding.verdict for finding in judge.findings} == {Verdict.PASSED}, judge.findings


@pytest.mark.parametrize("name", MUTANTS)
def test_each_mutant_is_detected(run_checks, name):
    detection.assert_detected(MUTANTS[name], run_checks(MUTANTS[name]))
