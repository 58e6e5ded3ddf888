"""An invalid monitoring plan is reported with its line, before any request."""

from __future__ import annotations

from pathlib import Path

import pytest

from pytest_k8sha.core.errors import FileProblems
from pytest_k8sha.experiments.monitoring import plan

SERVER = "server: {url: 'http://127.0.0.1:9'}\n"


def load(folder: Path, text: str) -> plan.MonitoringPlan:
    (folder / "plan.yaml").write_text(text)
    return plan.load(folder / "plan.yaml", ["east", "west"])


def test_by_default_every_cluster_is_known_by_its_name(tmp_path: Path) -> None:
    def values(text: str) -> dict[str, str]:
        return {
            name: cluster.value
            for name, cluster in load(tmp_path, text).monitored(["east", "west"]).items()
        }

    assert values(SERVER) == {"east": "east", "west": "west"}
    assert values(SERVER + "clusters: {west: {value: 2}}") == {"west": "2"}


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("clusters: {north: }", "the fleet has no such cluster; it has east, west"),
        ("clusters: {east: , west: {value: east}}", "the same value as east"),
        (
            "clusters: {east: {loss: {lose: ./off, restore: 'http://a', shows: 'http://a'}}}",
            "no executable program",
        ),
        (
            "clusters: {east: {server: {url: 'http://a', system: graphite}}}",
            "allowed: prometheus, thanos",
        ),
        ("clusters: {east: {server: {url: 'http://a/api/v1/query'}}}", "the base URL"),
        (
            "clusters: {east: {server: {url: 'http://a', token: 'env:NO_SUCH_TOKEN'}}}",
            "the token is missing",
        ),
        ("clusters: {east: {server: {url: 'http://a', token: hunter2}}}", "write env:VARIABLE"),
        ("clusters: {east: {server: {url: 'http://ada:hunter2@a'}}}", "neither credentials"),
        ("heartbeat: up) or vector(1", "not a series selector"),
        ("heartbeat: sum(up)", "not a series selector"),
        ("label: 'a) or (b'", "pattern"),
        ("rules: {files: [none.yaml]}", "is not a file"),
        ("rules: {optional: '('}", "not a valid regular expression"),
    ],
)
def test_a_mistake_has_its_line_and_shows_no_secret(
    tmp_path: Path, line: str, message: str
) -> None:
    with pytest.raises(FileProblems) as error:
        load(tmp_path, SERVER + line)
    assert [(problem.line, message in problem.message) for problem in error.value.problems] == [
        (2, True)
    ]
    assert "hunter2" not in str(error.value)
