"""Type checkers follow the old import paths that the manual of an earlier release showed."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest

from pytest_k8sha import _process
from pytest_k8sha._compat import PACKAGE, current_name

STUBS = Path(__file__).parents[3] / "pytest_k8sha" / "_compat" / "stubs"

PROGRAM = """
from pytest_k8sha import availability, check, expect_denied, inside, nonce
from pytest_k8sha.chaos.engines import engine_for
from pytest_k8sha.chaos.experiment import Experiment
from pytest_k8sha.chaos.mesh import build
from pytest_k8sha.chaos.order import order
from pytest_k8sha.chaos.serving.gates import Finder
from pytest_k8sha.clusters.kube.quantity import parse
from pytest_k8sha.faults.probes.stores import HttpStore
from pytest_k8sha.errors import ApiError
from pytest_k8sha.kube import kubeconfig, manifests
from pytest_k8sha.model import Impact, Run
from pytest_k8sha.failover.engines import FederationEngine
from pytest_k8sha.probes.interval import Interval
from pytest_k8sha.recovery.ledger import Ledger
from pytest_k8sha.recovery.stores import ConfigMapStore
from pytest_k8sha.recovery.writer import LedgerWriter
from pytest_k8sha.stateful.storage import Storage
"""


def target(stub: Path) -> str:
    """The module that stands behind a stub."""
    (name,) = re.findall(r"^from (\S+) import \*$", stub.read_text(), re.MULTILINE)
    return str(name)


@pytest.mark.slow
def test_mypy_accepts_the_imports_of_the_manual(tmp_path: Path) -> None:
    """The modules are found, and have the names. Only those behind the stubs are read, which is quick."""
    config = ["[mypy]", "strict = True", "follow_imports = skip"]
    config += [
        line
        for stub in STUBS.rglob("*.pyi")
        for line in (f"[mypy-{target(stub)}]", "follow_imports = silent")
    ]
    (tmp_path / "mypy.ini").write_text("\n".join(config))
    (tmp_path / "program.py").write_text(PROGRAM)
    done = _process.run(
        [sys.executable, "-m", "mypy", "program.py"], cwd=tmp_path, timeout=120.0, check=False
    )
    assert done.code == 0, done.stdout


@pytest.mark.parametrize(
    "stub", sorted(STUBS.rglob("*.pyi")), ids=lambda path: str(path.relative_to(STUBS))
)
def test_a_stub_names_the_module_that_is_imported(stub: Path) -> None:
    """What a type checker reads is what the program gets when it runs."""
    old = ".".join(stub.relative_to(STUBS).with_suffix("").parts)
    assert target(stub) == PACKAGE + current_name(old.removesuffix(".__init__"))
