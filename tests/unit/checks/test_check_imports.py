"""A read-only check does not import what only its neighbours in the module, or other clusters, need."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from pytest_k8sha.core.catalogue.check_index import function_of
from pytest_k8sha.core.runtime import processes


@pytest.mark.parametrize("check", ["AVL-DNS-001", "TEN-POD-006"])
def test_a_read_only_check_imports_no_fault_engine_and_no_provider(check: str) -> None:
    code = f"import sys, {function_of(check).partition(':')[0]}; print(*sys.modules)"
    env = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[3])}
    imported = processes.run([sys.executable, "-c", code], timeout=60, env=env).stdout.split()
    unused = ("experiments.faults.experiment", "clusters.providers.local.provider")
    assert not {f"pytest_k8sha.{name}" for name in unused}.intersection(imported)
