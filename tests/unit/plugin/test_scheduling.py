"""Which worker gets which tests."""

from __future__ import annotations

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from pytest_k8sha.plugin.parallel.scheduling import ClusterScheduling
from pytest_k8sha.plugin.parallel.xdist_files import MEETING


def test_the_tests_of_a_cluster_stay_together(tmp_path: Path) -> None:
    """Whatever their files; what needs no cluster of the plugin goes by its file, as in xdist's own scheduling."""
    cases = {
        "test_quota.py::test_a[east]": {"result": {"cluster": "east"}},
        "test_pods.py::test_b[east]": {"result": {"cluster": "east"}},
        "test_pods.py::test_b[west]": {"result": {"cluster": "west"}},
        "test_fleet.py::test_c": {"result": {"cluster": ""}},
    }
    (tmp_path / "cases.json").write_text(json.dumps(cases))
    stash = pytest.Stash()
    stash[MEETING] = str(tmp_path)
    scheduling = ClusterScheduling.__new__(ClusterScheduling)
    scheduling.config = SimpleNamespace(stash=stash)
    groups = [scheduling._split_scope(nodeid) for nodeid in (*cases, "test_plain.py::test_d")]
    assert groups == ["east", "east", "west", "", "test_plain.py"]
