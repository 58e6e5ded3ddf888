"""The linter is silent on rules that work, and names the one mistake of each broken rule."""

from __future__ import annotations

from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from tests.unit.systems.prometheus.linting import codes, custom, findings, rule_object
from tests.unit.systems.prometheus.rule_cases import GOOD_RULES, MISLEADING, NEVER_FIRING, REJECTED

RULE_FILE = "groups:\n- name: shop\n  rules:\n  - alert: Down\n    expr: up > 1\n"


@pytest.mark.parametrize("rule", GOOD_RULES, ids=lambda rule: rule["expr"])
def test_a_rule_that_works_has_no_finding(rule: dict[str, Any]) -> None:
    assert findings(rule_object(rule)) == []


@pytest.mark.parametrize(("expression", "expected"), (NEVER_FIRING | MISLEADING).items())
def test_the_mistake_of_an_expression_is_named(expression: str, expected: str) -> None:
    assert codes(rule_object({"alert": "A", "expr": expression})) == [expected]


@pytest.mark.parametrize(("rule", "code"), REJECTED)
def test_a_rule_that_prometheus_rejects_is_an_error(rule: dict[str, Any], code: str) -> None:
    assert codes(rule_object(rule)) == [f"error {code}"]


@pytest.mark.parametrize(
    "expression",
    [
        "rate(a[5m * 2]) > 0",
        "xrate(a[5m]) > 0",
        "a > ${limit}",
        'rate({app="a"} |= "error" [5m]) > 0',
        r'a{b=~"[\\w-.]+"} > 0',
        "(" * 30000 + "a" + ")" * 30000,
    ],
    ids=lambda text: text[:30],
)
def test_an_expression_that_a_server_may_accept_is_only_listed(expression: str) -> None:
    assert codes(rule_object({"alert": "A", "expr": expression})) == ["note not-analyzed"]


def test_the_longest_expression_that_is_analyzed_does_not_exhaust_the_stack() -> None:
    assert codes(rule_object({"alert": "A", "expr": "(" * 245 + "up > 1" + ")" * 245})) == [
        "error impossible-comparison"
    ]


def test_a_template_needs_the_labels_that_it_prints() -> None:
    rule = {
        "alert": "A",
        "expr": "sum by (job) (a) > 0",
        "annotations": {"summary": "{{ $labels.pod }} is slow"},
    }
    (finding,) = findings(rule_object(rule))
    assert (finding.code, finding.field) == (
        "label-dropped",
        "spec.groups[0].rules[0].annotations.summary",
    )
    assert codes(rule_object({**rule, "annotations": {}, "labels": {"value": "{{ $value }}"}})) == [
        "warning value-in-label"
    ]


def test_a_long_interval_leaves_gaps() -> None:
    rules = {"record": "a:sum", "expr": "sum(a)"}, {"alert": "A", "expr": "rate(a[5m]) > 0"}
    assert codes(rule_object(*rules, interval="1h")) == [
        "warning recorded-too-rarely",
        "warning range-shorter-than-interval",
    ]
    assert codes(rule_object(*rules, interval="1m")) == []


def test_usage_divided_by_a_quota_gets_a_note() -> None:
    expression = 'sum(container_memory_rss) / sum(kube_resourcequota{type="hard"})'
    assert codes(rule_object({"record": "a:ratio", "expr": expression})) == [
        "note usage-is-not-quota"
    ]


def test_other_rules_and_jobs_can_make_a_rule_correct() -> None:
    down, old = (
        {"alert": "A", "expr": 'up{job="shop"} == 0'},
        {"alert": "B", "expr": "kube_hpa_labels > 0"},
    )
    assert len(codes(rule_object(down, old))) == 2
    others = (
        {"alert": "C", "expr": 'absent(up{job="shop"})'},
        {"record": "kube_hpa_labels", "expr": "a"},
    )
    assert codes(rule_object(down, old, *others)) == []
    static = yaml.safe_dump(
        {"scrape_configs": [{"job_name": "shop", "static_configs": [{"targets": ["a:1"]}]}]}
    )
    config_map = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "a"},
        "data": {"p.yml": static},
    }
    assert codes(rule_object(down), config_map) == []


def test_group_names_and_label_types() -> None:
    group = {"name": "a", "rules": [{"alert": "A", "expr": "a > 0", "labels": {"page": True}}]}
    assert sorted(codes(custom("PrometheusRule", {"groups": [group, {"name": "a"}]}))) == [
        "error group-name",
        "error wrong-type",
    ]
    # Prometheus itself reads any scalar as a string.
    assert codes(yaml.safe_dump({"groups": [group]})) == []


def test_a_rule_file_has_the_line_of_its_mistake() -> None:
    config_map = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: rules}\ndata:\n  shop.yml: |\n"
    config_map += "".join(f"    {line}\n" for line in RULE_FILE.splitlines())
    assert [(f.path, f.line) for f in findings(RULE_FILE, config_map)] == [
        ("0.yaml", 5),
        ("1.yaml", 10),
    ]


def test_a_good_rule_file_counts_as_evaluated() -> None:
    result = lint(files.Texts([files.Text("rules.yml", RULE_FILE.replace("> 1", "< 1"))]))
    assert (result.exit_code, result.findings, result.skipped) == (0, [], [])


def test_a_rule_file_cannot_show_that_the_targets_of_a_job_may_vanish() -> None:
    assert codes(RULE_FILE.replace("up > 1", 'up{job="a"} == 0')) == ["note up-without-absent"]


def test_a_target_in_another_cluster_needs_a_name_that_resolves() -> None:
    text = "scrape_configs:\n- job_name: a\n  static_configs: [targets: ['prometheus.monitoring.svc.%s:9090']]\n"
    assert codes(text % "east.global") == ["warning unresolvable-address"]
    assert codes(text % "clusterset.local") == []


def test_the_rules_of_a_file_with_a_stray_backslash_are_still_checked() -> None:
    rule = {"alert": "A", "expr": "up > 1", "annotations": {"summary": "TEXT"}}
    text = yaml.safe_dump(rule_object(rule)).replace("TEXT", '"{{ \\$value }}"')
    result = lint(files.Texts([files.Text("a.yaml", text)]))
    assert (sorted(finding.rule.id for finding in result.findings), result.exit_code) == (
        ["LNT-001", "LNT-066"],
        2,
    )


def test_the_rule_file_of_another_ruler_is_left_alone() -> None:
    text = RULE_FILE.replace("  rules:", "  type: graphite\n  rules:")
    assert lint(files.Texts([files.Text("rules.yml", text, explicit=False)])).findings == []


def test_a_backslash_from_a_here_document_is_not_taken_for_a_template() -> None:
    text = 'apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  a: "{{ \\$value }}"\n'
    (finding,) = lint(files.Texts([files.Text("a.yaml", text)])).findings
    assert (finding.line, finding.remedy) == (5, "remove the backslash before each $")


@given(st.text(alphabet='ab01{}[]()"`\\$.*+-=!~<>, |:m', max_size=30))
def test_any_text_is_judged_without_an_exception(text: str) -> None:
    """`findings` asserts that no rule gave up."""
    findings(rule_object({"alert": "A", "expr": text, "annotations": {"a": f"{{{{{text}"}}))
