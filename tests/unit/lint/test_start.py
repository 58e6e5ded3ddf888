"""The linter imports the rules of a system only for input that mentions it."""

from __future__ import annotations

import json
import subprocess  # noqa: TID251 - only a new interpreter shows what is imported
import sys
from pathlib import Path
from unittest.mock import Mock

import pytest

from pytest_k8sha.core.yaml_io import parser, tree
from pytest_k8sha.lint.for_systems.system_rules import LINT_RULES, LintRules, terms_of

PLAIN = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template: {metadata: {labels: {app: web}}, spec: {containers: [{name: web, image: "web:1"}]}}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: web}
data: {level: debug}
"""
PROGRAM = """
import sys
from pytest_k8sha.lint.sources import files
from pytest_k8sha.lint import linter
assert linter.lint(files.Texts([files.Text("web.yaml", sys.stdin.read())])).judged
print(*sys.modules)
"""
CUSTOM = """---
{apiVersion: monitoring.coreos.com/v1, kind: ThanosRuler, metadata: {name: rules}, spec: {replicas: 1}}
---
{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: web}, spec: {hosts: [web]}}
"""
COMMAND = """
import sys
from pytest_k8sha.cli.checks.lint import lint
lint.main(sys.argv[2:], standalone_mode=False)
print(*sys.modules, file=sys.stderr)
"""


def test_plain_manifests_import_no_parser_and_no_rules_of_other_kinds() -> None:
    output = subprocess.run(
        [sys.executable, "-c", PROGRAM], input=PLAIN, text=True, capture_output=True, check=True
    )
    optional = {
        f"{system.package}.lint_rules" for system, _ in LINT_RULES.items() if terms_of(system)
    }
    assert "pytest_k8sha.systems.istio.lint_rules" in optional
    assert {*output.stdout.split()} & {
        "promql_parser",
        "tree_sitter",
        "pydantic",
        *optional,
    } == set()


def test_a_folder_of_plain_manifests_imports_nothing_for_threads_programs_or_hashes(
    tmp_path: Path,
) -> None:
    (tmp_path / "web.yaml").write_text(PLAIN)
    command = [sys.executable, "-c", COMMAND, "lint", str(tmp_path)]
    modules = {
        *subprocess.run(
            command, text=True, capture_output=True, check=False, cwd=tmp_path
        ).stderr.split()
    }

    assert "pytest_k8sha.lint.output" in modules
    assert (
        modules & {"concurrent.futures", "logging", "subprocess", "ctypes", "hashlib", "zoneinfo"}
        == set()
    )


def test_a_script_with_the_signs_of_an_anchor_and_an_alias_is_parsed_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    parsers = Mock(wraps=parser._FAST_PARSER)
    monkeypatch.setattr(parser, "_FAST_PARSER", parsers)
    documents, mistakes = tree.parse("command: cd /data && rm *.tmp")
    assert (documents[0].root.plain(), mistakes) == ({"command": "cd /data && rm *.tmp"}, [])
    assert parsers.call_count == 1


def test_a_custom_resource_imports_only_the_checks_of_its_own_system(tmp_path: Path) -> None:
    (tmp_path / "web.yaml").write_text(PLAIN + CUSTOM)
    command = [sys.executable, "-c", COMMAND, "lint", "--format", "json", str(tmp_path)]
    output = subprocess.run(command, text=True, capture_output=True, check=False, cwd=tmp_path)
    modules = {*output.stderr.split()}
    of_systems = [name for name in modules if name.startswith("pytest_k8sha.systems.")]
    systems = {name.split(".")[2] for name in of_systems if name.endswith(".checks")}
    assert systems == {"thanos", "prometheus"}  # the first uses the second
    assert "pydantic" not in modules
    assert any(
        finding.get("object", {}).get("kind") == "ThanosRuler"
        for finding in json.loads(output.stdout)["findings"]
    )


def test_the_terms_of_a_system_cover_its_own_kinds() -> None:
    """The other groups are those whose objects a rule judges only if they name the system."""
    others = {
        "cert-manager.io",
        "types.kubefed.io",
        "helm.toolkit.fluxcd.io",
        "argoproj.io",
        "monitoring.coreos.com",
    }
    for system, rules in LINT_RULES.items():
        if terms := terms_of(system):
            assert rules == LintRules(objects=rules.objects, repositories=rules.repositories), (
                system.name
            )
            groups = {
                group
                for group, _ in rules.objects
                if "." in group and not group.endswith(".k8s.io")
            } - others
            assert [group for group in groups if not any(term in group for term in terms)] == [], (
                system.name
            )
