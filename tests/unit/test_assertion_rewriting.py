"""pytest rewrites the assertions of the scenarios, but does not compile the installed package again."""

import json
import os
import sys
from pathlib import Path

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import bundled

SPY = """
import json, sys
from pathlib import Path
from pytest_k8sha import Cluster

def pytest_collection_finish(session):
    hook = session.config.pluginmanager.rewrite_hook
    specs = [getattr(module, "__spec__", None) for module in list(sys.modules.values())]
    rewritten = [spec.origin for spec in specs if spec and spec.loader is hook]
    Path("rewritten.json").write_text(json.dumps(rewritten))
"""


def install_spy(site):
    """Installs a plugin whose distribution lists our package, as our wheel does. pytest then marks the package."""
    files = {
        "spy.py": SPY,
        "pytest_k8sha/__init__.py": "",  # the real package comes first on the path
        "spy-1.dist-info/METADATA": "Name: spy\nVersion: 1\n",
        "spy-1.dist-info/RECORD": "pytest_k8sha/__init__.py,,\n",
        "spy-1.dist-info/entry_points.txt": "[pytest11]\nspy = spy\n",
    }
    for name, text in files.items():
        (site / name).parent.mkdir(parents=True, exist_ok=True)
        (site / name).write_text(text)


def test_the_scenarios_are_rewritten_and_the_package_is_not(tmp_path):
    """The spy is a plugin that is loaded before ours, and imports the package first."""
    root = Path(__file__).parents[2]
    scenarios = bundled("suites", "tenancy", "test_scenarios.py")
    install_spy(tmp_path / "site")
    path = os.pathsep.join([str(root), str(tmp_path / "site")])
    (tmp_path / "pytest.ini").write_text("[pytest]")
    argv = [sys.executable, "-m", "pytest", "-p", "spy", "-c", "pytest.ini", "--co", scenarios]

    processes.run(argv, timeout=120, cwd=tmp_path, env={**os.environ, "PYTHONPATH": path})

    rewritten = [Path(file) for file in json.loads((tmp_path / "rewritten.json").read_text())]
    package = root / "pytest_k8sha"
    assert scenarios in rewritten
    assert package / "__init__.py" in rewritten, "pytest has marked the package"
    assert package / "plugin" / "fixtures.py" not in rewritten
    assert not [file for file in rewritten if file.is_relative_to(package / "core")]
