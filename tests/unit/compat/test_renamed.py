"""Functions, classes and constants that were renamed or moved import by their earlier names."""

from __future__ import annotations

import runpy
import shutil
import sys
from importlib import import_module
from pathlib import Path

import pytest

from pytest_k8sha._compat import MODULES, PACKAGE, PREFIXES, current_name
from pytest_k8sha._compat.attributes import IMPORTED_NAMES
from pytest_k8sha._compat.fields import FIELDS
from pytest_k8sha._compat.finder import WITHOUT_ROWS
from pytest_k8sha._compat.members import MEMBERS
from pytest_k8sha._compat.names import NAMES
from pytest_k8sha._compat.parameters import PARAMETERS
from pytest_k8sha.core import processes
from tests.unit.compat.test_surface import holds, missing

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


def test_renamed_names_import() -> None:
    """Each entry of the table leads to a value."""
    paths = [f"{PACKAGE}{module}:{name}" for module, names in NAMES.items() for name in names]
    holds(filter(None, map(missing, paths)))


def test_no_row_is_skipped() -> None:
    """If you add a row for a module of `WITHOUT_ROWS`, remove the module from that set."""
    assert WITHOUT_ROWS & {*NAMES, *IMPORTED_NAMES, *MEMBERS, *FIELDS, *PARAMETERS} == set()


def test_moved_modules_import() -> None:
    """Every entry of the table leads to a module."""
    holds(filter(None, (missing(PACKAGE + name) for name in (*MODULES, *PREFIXES))))


def test_a_moved_module_runs_as_a_program(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """``python -m OLD_NAME`` runs the current module, with the same arguments."""
    (tmp_path / "current.py").write_text(
        "import sys\nif __name__ == '__main__': sys.exit(int(sys.argv[1]))\n"
    )
    package = import_module("pytest_k8sha")
    monkeypatch.setattr(package, "__path__", [*package.__path__, str(tmp_path)])
    monkeypatch.setitem(MODULES, "earlier", "current")
    monkeypatch.setattr("sys.argv", ["earlier", "7"])
    with pytest.raises(SystemExit) as ended:
        runpy.run_module("pytest_k8sha.earlier", run_name="__main__")
    assert ended.value.code == 7


SOURCE = Path(__file__).parents[3] / "pytest_k8sha"

EARLIER_PROGRAM = """
import inspect, sys
import pytest_k8sha

def test_earlier_names():
    from pytest_k8sha.rules.workloads.model import Inventory
    assert inspect.unwrap(Inventory.whereabouts) is Inventory.domains_by_node  # without an import of the earlier module
    assert pytest_k8sha.errors.K8shaError is pytest_k8sha.K8shaError
    import pytest_k8sha.kube.client as earlier
    from pytest_k8sha.kube import client
    assert earlier is client is sys.modules["pytest_k8sha.clusters.kube.client"]
    from pytest_k8sha.chaos.engines import engine_for
    assert engine_for.__module__ == "pytest_k8sha.faults.chaos.engines.registry"
"""


def test_no_current_module_has_an_earlier_name():
    """The finder of earlier names comes first, so it would hide such a module."""
    names = [
        ".".join(path.relative_to(SOURCE).with_suffix("").parts) for path in SOURCE.rglob("*.py")
    ]
    assert [
        name
        for name in (name.removesuffix(".__init__") for name in names)
        if current_name(name) != name
    ] == []


def test_a_module_that_never_existed_is_not_found():
    """The error names the module that the program asked for."""
    with pytest.raises(ModuleNotFoundError) as error:
        import_module("pytest_k8sha.kube.absent")
    assert error.value.name == "pytest_k8sha.kube.absent"


@pytest.mark.parametrize("rewritten", [False, True], ids=["python", "pytest-loader"])
def test_earlier_names_work_in_a_new_process(tmp_path, rewritten):
    """Also if pytest loads the modules, and if a checkout still has the empty folder of an earlier package."""
    package = tmp_path / "pytest_k8sha"
    (package / "kube" / "__pycache__").mkdir(parents=True)
    for entry in SOURCE.iterdir():
        if entry.name not in {"kube", "__init__.py"}:
            (package / entry.name).symlink_to(entry)
    shutil.copy(SOURCE / "__init__.py", package)
    (tmp_path / "test_program.py").write_text(EARLIER_PROGRAM)
    (tmp_path / "conftest.py").write_text(
        "import pytest\npytest.register_assert_rewrite('pytest_k8sha.rules')\n"
    )
    code = "import test_program; test_program.test_earlier_names()"
    if rewritten:
        code = "import pytest_k8sha, pytest; raise SystemExit(pytest.main(['test_program.py', '-p', 'no:k8sha']))"
    done = processes.run([sys.executable, "-c", code], cwd=tmp_path, timeout=120.0, check=False)
    assert done.code == 0, done.stdout + done.stderr


def test_a_name_that_a_module_only_imported_can_still_be_imported_from_it() -> None:
    from pytest_k8sha.plugin.progress import DISPLAY_DELAY
    from pytest_k8sha.plugin.waits import PATIENCE

    assert PATIENCE == DISPLAY_DELAY
    for module, names in IMPORTED_NAMES.items():
        assert [
            name for name in names if not hasattr(import_module(f"pytest_k8sha.{module}"), name)
        ] == []
