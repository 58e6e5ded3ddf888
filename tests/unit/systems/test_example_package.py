"""The example system works in the commands that need no cluster, through its entry point alone."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.cli.app import app
from pytest_k8sha.core.registry import TYPE_NAMES
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.settings import bundled
from tests.example_system import CHECK, FIXTURES, MUTANT, PACKAGE, PROJECT, broken

pytestmark = pytest.mark.usefixtures("site")


def k8sha(*arguments: str | Path, code: int = 0) -> Any:
    option = "--format=json" if arguments[0] == "lint" else "--json"
    result = CliRunner().invoke(app, [*map(str, arguments), option])
    assert result.exit_code == code, result.output
    return json.loads(result.stdout)


def lint(folder: Path, text: str, code: int) -> Any:
    (folder / "cache.yaml").write_text(text)
    return k8sha("lint", folder / "cache.yaml", code=code)


def test_lint_passes_the_good_manifest() -> None:
    assert k8sha("lint", FIXTURES / "good.yaml")["findings"] == []


def test_lint_reports_the_mutant_with_file_and_line(tmp_path: Path) -> None:
    (finding,) = lint(tmp_path, yaml.safe_dump_all(broken()), code=1)["findings"]
    assert (finding["rule"], finding["code"], finding["line"]) == (CHECK, "few-replicas", 7)
    assert Path(finding["path"]).name == "cache.yaml"
    (expected,) = MUTANT.findings
    assert (finding["code"], expected.object in finding["message"]) == (expected.code, True)


@pytest.mark.parametrize(
    ("old", "new"), [("example.com", "example.org"), ("/v1", "/v2"), ("Memcached", "Redis")]
)
def test_lint_ignores_other_kinds(tmp_path: Path, old: str, new: str) -> None:
    assert lint(tmp_path, yaml.safe_dump_all(broken()).replace(old, new), code=5)["findings"] == []


def test_lint_does_not_pass_a_field_of_the_wrong_type(tmp_path: Path) -> None:
    output = lint(tmp_path, (FIXTURES / "good.yaml").read_text().replace("3", "three"), code=5)
    assert "the check raised TypeError" in json.dumps(output)


def test_lint_rejects_the_id_of_a_built_in_rule(site: Path) -> None:
    checks = site / PACKAGE / "checks.py"
    checks.write_text(checks.read_text().replace(CHECK, "AVL-WRK-001"))
    result = CliRunner().invoke(app, ["lint", str(FIXTURES / "good.yaml")])
    assert (result.exit_code, "two checks share an id" in result.output) == (2, True)


def test_the_catalog_lists_the_check() -> None:
    (row,) = [row for row in k8sha("catalog") if row["id"] == CHECK]
    assert (row["suite"], row["requires"]) == (
        "availability",
        ["kind:memcacheds.cache.example.com"],
    )
    assert row["mutants"] == ["k8sha_memcached/one-replica"]


@pytest.mark.parametrize(
    ("suite", "resources"), [("availability", [["memcacheds"]]), ("tenancy", [])]
)
def test_the_role_allows_its_reads(suite: str, resources: list[list[str]]) -> None:
    rules = k8sha("rbac", "--suite", suite)["rules"]
    assert [
        rule["resources"] for rule in rules if rule.get("apiGroups") == ["cache.example.com"]
    ] == resources


def test_pytest_collects_the_check(site: Path, tmp_path: Path) -> None:
    index = bundled("suites", "availability", "test_systems.py")
    command = [
        sys.executable,
        "-m",
        "pytest",
        "--collect-only",
        "-q",
        index,
        "--k8sha-cluster",
        "a=local",
    ]
    env = {**os.environ, "PYTHONPATH": str(site), "K8SHA_STATE": str(tmp_path / "state")}
    assert "::test_avl_mem_001" in processes.run(command, env=env, cwd=tmp_path, timeout=120).stdout


def test_the_manual_quotes_the_example() -> None:
    page = (PROJECT.parents[1] / "docs" / "writing-systems.md").read_text()
    source = (PROJECT / PACKAGE / "checks.py").read_text()
    assert source[source.index("@resource_check") :] in page
    declaration = (PROJECT / PACKAGE / "__init__.py").read_text()
    assert declaration[declaration.index("from ") :] in page


def test_the_manual_lists_each_type() -> None:
    page = (PROJECT.parents[1] / "docs" / "writing-systems.md").read_text()
    assert sorted(name for name in TYPE_NAMES if f"\n| `{name}` |" not in page) == []
