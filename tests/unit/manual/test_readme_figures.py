"""Each figure of the README agrees with its source."""

from __future__ import annotations

import re
import tomllib

from tests.unit.manual.examples import ROOT


def figure(page: str, pattern: str) -> str:
    """Returns the first group of the first match in a page."""
    match = re.search(pattern, (ROOT / page).read_text(), re.MULTILINE)
    assert match, f"{page} has no text that matches {pattern}"
    return match[1]


def test_the_share_of_faults_with_a_patch_is_that_of_the_generated_table() -> None:
    generated = figure("docs/problems.md", r"^\| all \|.*\| (\d+) % \|$")
    assert figure("README.md", r"(\d+) % have a patch") == generated


def test_the_time_for_a_thousand_nodes_is_the_measured_one() -> None:
    measured = figure("docs/performance.md", r"^\|[^|]*read-only[^|]*1,000 nodes[^|]*\| (\d+) s\b")
    assert figure("README.md", r"1,000 nodes takes (\d+) s\b") == measured


def test_the_python_versions_are_those_of_the_package() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    versions = re.findall(r"Python :: (3\.\d+)", "\n".join(project["classifiers"]))

    assert project["requires-python"] == f">={versions[0]}"
    assert figure("README.md", r"Python (3\.\d+ to 3\.\d+)") == f"{versions[0]} to {versions[-1]}"
