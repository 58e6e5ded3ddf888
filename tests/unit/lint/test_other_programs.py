"""The linter judges the workloads and files of other programs as those programs do."""

from __future__ import annotations

import pytest

from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files


def codes(text: str, name: str = "input.yaml") -> list[str]:
    return [
        finding.code or finding.rule.id
        for finding in lint(files.Texts([files.Text(name, text)])).findings
    ]


@pytest.mark.parametrize(
    ("container", "reported"),
    [
        ("image: 'example.com:5000/thanos:v0.39.0', args: [compact]", False),
        ("image: 'thanos@sha256:00', command: [/bin/thanos, compact]", False),
        ("image: 'external-dns:v1'", False),
        ("image: 'thanos:v0.39.0', args: [query]", True),
        ("image: 'external-dns/dashboard:v1', args: [compact]", True),
    ],
)
def test_a_singleton_needs_no_second_replica(container: str, *, reported: bool) -> None:
    """Other subcommands of the same image, and other images of the same project, still need one."""
    text = f"""
apiVersion: apps/v1
kind: Deployment
metadata: {{name: one}}
spec:
  selector: {{matchLabels: {{app: one}}}}
  template: {{metadata: {{labels: {{app: one}}}}, spec: {{containers: [{{name: one, {container}}}]}}}}
"""
    assert ("single-replica" in codes(text)) is reported


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (
            "apiVersion: install.istio.io/v1alpha1\nkind: IstioOperator\nspec: {profile: minimal}\n",
            [],
        ),
        ("apiVersion: kind.x-k8s.io/v1alpha4\nkind: Cluster\n", []),
        ("apiVersion: cluster.x-k8s.io/v1beta1\nkind: Cluster\n", ["LNT-002"]),
        ("virtual_server 10.0.0.1 443 {\n  protocol TCP\n}\n", []),
        ("controlPlane: {statefulSet: {image: {tag: edge}}}\n", []),
        ("controlPlane:\n  distro:\n    k8s:\n      version: {{ .Version }}\n", ["not-rendered"]),
    ],
)
def test_a_configuration_file_is_not_an_incomplete_object(text: str, expected: list[str]) -> None:
    """An object for the API server still needs its name, and a template is reported as one."""
    assert codes(text) == expected


@pytest.mark.parametrize("newline", ["\n", "\r\n", "\r"])
def test_yaml_configuration_may_have_any_line_ending(newline: str) -> None:
    """The key that identifies the format is not on the first line."""
    assert codes(newline.join(["operator: {replicas: 1}", "hubble: {}", ""])) == ["one-replica"]


def test_a_string_does_not_hide_a_value() -> None:
    """Helm renders a quoted number as a number. A no-break space turns a key and its value into one string."""
    assert codes("hubble: {}\noperator: {replicas: '1'}\n") == ["one-replica"]
    assert codes("sync:\n  toHost:\n    pods:\n      enabled:\xa0true\n") == [
        "wrong-type:sync.toHost.pods"
    ]


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("apiVersion: chaos-mesh.org/v1alpha1\nkind: PodChaos", "k8sha chaos lint"),
        ("apiVersion: chaos.example.com/v1\nkind: PodChaos", "no rule"),
        ("apiVersion: v1\nkind: ConfigMap\ndata: {plan: 'annual_drills: []'}", "k8sha bcp check"),
        ("apiVersion: v1\nkind: ConfigMap\ndata: {compose: 'services: {}'}", "only the fields"),
    ],
)
def test_the_command_that_checks_an_object_is_named(text: str, reason: str) -> None:
    """The object still counts as not checked."""
    result = lint(files.Texts([files.Text("input.yaml", f"{text}\nmetadata: {{name: one}}\n")]))
    assert (result.exit_code, [reason in entry.reason for entry in result.skipped]) == (5, [True])
