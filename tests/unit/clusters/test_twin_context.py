"""A context that points to a twin is recognized, whatever the run has read."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from pytest_k8sha import results as reports
from pytest_k8sha.clusters.providers.twin import origin
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.plugin.collection.twin_checks import is_twin_context
from tests.unit.models.fleet.test_cluster_status import asked


@pytest.mark.parametrize("annotations", [{}, {origin.ANNOTATION: "{}"}])
def test_a_twin_is_recognized_without_a_list_of_namespaces(
    tmp_path: Path, annotations: dict[str, str]
) -> None:
    namespace = {"metadata": {"name": "kube-system", "uid": "u", "annotations": annotations}}
    answers = {
        "/version": (200, {"gitVersion": "v1.36.3"}),
        "/api/v1/namespaces/kube-system": (200, namespace),
    }
    with asked(tmp_path, answers) as cluster:
        assert is_twin_context(cluster) is bool(annotations)


def test_the_first_check_of_a_run_is_not_evaluated_on_a_twin(tmp_path: Path) -> None:
    """FLT-RNG-002 reads only the overview, so nothing has opened the cluster before its fixtures."""
    namespace = {
        "metadata": {"name": "kube-system", "uid": "u", "annotations": {origin.ANNOTATION: "{}"}}
    }
    answers = {
        "/version": (200, {"gitVersion": "v1.36.3"}),
        "/api/v1/namespaces/kube-system": (200, namespace),
    }
    env = {
        **os.environ,
        "PYTHONPATH": str(Path(__file__).parents[3]),
        "K8SHA_STATE": str(tmp_path / "state"),
    }
    with asked(tmp_path, answers) as cluster:
        order = f"--cluster=east=context:c,kubeconfig={cluster.state.kubeconfig}"
        argv = [sys.executable, "-m", "pytest_k8sha.cli", "run", "FLT-RNG-002", order]
        processes.run(argv, timeout=120, cwd=tmp_path, env=env, check=False)

    [result] = reports.load([tmp_path / "k8sha-out" / "record.jsonl"]).results
    assert result.verdict is Verdict.NOT_EVALUATED
    assert "is a twin" in result.reason
