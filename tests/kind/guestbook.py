"""A project with the example guestbook, and a broken version of it for each of its four tests."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from pytest_k8sha.clusters.providers.kind.engine import Engine
from tests.kind.example_project import Team, build_python_example
from tests.kind.kind_clusters import Images

GOOD = "guestbook"
BROKEN = "broken-guestbook"
FLEET = "--k8sha-fleet fleet.yaml"
ONCE = "-k 'not east'"
"""A test with the fixture `cluster` would otherwise run on both clusters."""


@dataclass(frozen=True)
class Defect:
    """Replacements in one file of the example, and what the failure of its test must name."""

    file: str
    replacements: dict[str, str]
    cause: str


DEFECTS = {
    "test_isolation.py": Defect(
        "tenant/objects.yaml",
        {"[{podSelector: {}}]": "[{namespaceSelector: {}}]"},
        "same-namespace",
    ),
    "test_chaos.py": Defect(
        "k8s/web.yaml",
        {
            "replicas: 2": "replicas: 1",
            "periodSeconds: 1": "periodSeconds: 1, initialDelaySeconds: 5",
        },
        "downtime <= 2s",
    ),
    "test_failover.py": Defect(
        "k8s/store.yaml", {'DELAY, value: "0"': 'DELAY, value: "0.5"'}, "missing on west"
    ),
    "test_restore.py": Defect("k8s/store.yaml", {"value: /data": "value: /tmp"}, "hello"),
}
"""By the test that must fail."""


def replace_in(path: Path, old: str, new: str) -> None:
    text = path.read_text()
    assert old in text, f"{path} does not contain {old}"
    path.write_text(text.replace(old, new))


def copy_guestbook(home: Path, engine: Engine, images: Images, chaos_mesh: str) -> None:
    """Creates the folders `GOOD` and `BROKEN`. ``chaos_mesh`` replaces the value that would download the chart."""
    build_python_example(home / GOOD, engine, images)
    replace_in(home / GOOD / "fleet.yaml", "chaos_mesh: true", f"chaos_mesh: {chaos_mesh}")

    shutil.copytree(home / GOOD, home / BROKEN)
    for defect in DEFECTS.values():
        for old, new in defect.replacements.items():
            replace_in(home / BROKEN / defect.file, old, new)


@contextmanager
def guestbook_in(
    home: Path, engine: Engine, images: Images, chaos_mesh: str = "false"
) -> Iterator[Team]:
    """Copies the example to ``home``, and keeps its two clusters for the duration of the block."""
    copy_guestbook(home, engine, images, chaos_mesh)
    team = Team.at(home, images)
    try:
        team.run("k8sha up --fleet fleet.yaml", GOOD)
        yield team
    finally:
        team.run("k8sha down --all", GOOD)


def assert_fails_with_its_cause(team: Team, test: str) -> None:
    (result,) = team.results(f"pytest {test} {FLEET} {ONCE} || [ $? = 1 ]", BROKEN)
    first_line = result["reason"].partition("\n")[0]

    assert result["verdict"] == "failed"
    assert DEFECTS[test].cause in first_line
