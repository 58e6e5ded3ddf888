"""A check is declared once: the role, the linter, the twin and the problems follow from its one source file."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

import pytest

from pytest_k8sha import check
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.runtime import processes

ROOT = Path(__file__).parents[4]

DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: shop}
spec:
  revisionHistoryLimit: 0
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: "web:1"}]}
"""

TEST_FILE = """
from project.rules import history
from pytest_k8sha.core.catalogue.declaration import include

test_history = include(history.check_history)
"""

PROGRAM = """
import json
from pathlib import Path
from pytest_k8sha.core.catalogue import index_file
from pytest_k8sha.checks.index_builder import index_of

# What a checkout does after an edit, for a folder of suites that has only the new check.
index_file.read()["checks"] |= index_of(Path("suites"), "project")["checks"]

from click.testing import CliRunner
from pytest_k8sha.cli.app import app
from pytest_k8sha.results.problems.cause_table import cause_table
from pytest_k8sha.plugin.twins import allowed_checks

print(json.dumps({
    "role": json.loads(CliRunner().invoke(app, ["rbac", "--json"]).output)["rules"],
    "lint": json.loads(CliRunner().invoke(app, ["lint", "--format", "json", "web.yaml"]).stdout)["findings"],
    "twin": allowed_checks.ALLOWED,
    "cause": cause_table().rows["AVL-WRK-900"][""][0].name,
}))
"""


def test_the_manuals_example_needs_only_its_file_and_its_line_in_the_suites(tmp_path):
    manual = (ROOT / "docs/writing-checks.md").read_text().partition("## Adding a bundled check")[2]
    source = manual.partition("```python\n")[2].partition("```")[0]
    (tmp_path / "project/rules").mkdir(parents=True)
    source = source.replace("controllerrevisions.apps", "widgets.example.com")
    (tmp_path / "project/rules/history.py").write_text(source)
    (tmp_path / "suites").mkdir()
    (tmp_path / "suites/test_history.py").write_text(TEST_FILE)
    (tmp_path / "web.yaml").write_text(DEPLOYMENT)
    env = {**os.environ, "PYTHONPATH": os.pathsep.join([str(ROOT), str(tmp_path)])}

    derived = json.loads(
        processes.run([sys.executable, "-c", PROGRAM], timeout=120, cwd=tmp_path, env=env).stdout
    )

    assert ["widgets"] in [
        rule["resources"] for rule in derived["role"] if rule.get("apiGroups") == ["example.com"]
    ]
    [finding] = [finding for finding in derived["lint"] if finding["rule"] == "AVL-WRK-900"]
    assert (finding["line"], finding["object"]["name"]) == (6, "web")
    assert "AVL-WRK-900" in derived["twin"]
    assert derived["cause"] == "no-rollback"


@pytest.mark.parametrize(
    "arguments", [{"on_copy": "yes"}, {"reads": "pods"}, {"reads": ["apps/v1/Deployment"]}]
)
def test_an_invalid_declaration_is_refused(arguments):
    with pytest.raises(UsageError):
        check("AVL-WRK-900", "A title", severity="low", impact="observe", **arguments)
