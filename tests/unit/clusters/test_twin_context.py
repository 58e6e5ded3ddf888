"""A context that points to a twin is recognized, whatever the run has read."""

from __future__ import annotations

from pathlib import Path

import pytest

from pytest_k8sha.clusters.providers.twin import origin
from pytest_k8sha.plugin.twin_checks import is_twin_context
from tests.unit.disaster_recovery.multicluster.test_cluster_status import asked


@pytest.mark.parametrize("annotations", [{}, {origin.ANNOTATION: "{}"}])
def test_a_twin_is_recognized_without_a_list_of_namespaces(tmp_path: Path, annotations: dict[str, str]) -> None:
    namespace = {"metadata": {"name": "kube-system", "uid": "u", "annotations": annotations}}
    answers = {"/version": (200, {"gitVersion": "v1.36.3"}), "/api/v1/namespaces/kube-system": (200, namespace)}
    with asked(tmp_path, answers) as cluster:
        assert is_twin_context(cluster) is bool(annotations)
