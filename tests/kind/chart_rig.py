"""Writes small charts whose pods really run, and tests them with `k8sha chart`."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.systems.helm import SYSTEM
from tests.integration.helpers.commands import Home
from tests.integration.helpers.release_charts import results

Objects = list[dict[str, Any]]

MUTANTS = {m.name: m for m in mutants.load([SYSTEM.fixtures / "mutants" / "real-pods"]).values()}
PASSWORD = "correct-horse-battery"
TIMEOUT = 240


def templates(base: str) -> Objects:
    return list(yaml.safe_load_all((SYSTEM.fixtures / f"{base}.yaml").read_text()))


def versions(name: str) -> tuple[Objects, Objects]:
    """Returns the templates of a mutant's good and broken version."""
    mutant = MUTANTS[name]
    good = templates(mutant.base)
    return good, mutant.changed(good)


@dataclass(frozen=True)
class Run:
    code: int
    output: str
    out: Path

    @property
    def checks(self) -> dict[str, Any]:
        return dict(results(self.out))

    def table(self, name: str) -> list[dict[str, Any]]:
        return list(self.checks["AVL-REL-001"]["tables"][name])

    def subjects(self, check: str, verdict: str) -> list[str]:
        findings = self.checks[check]["findings"]
        return sorted(each["subject"] for each in findings if each["verdict"] == verdict)


@dataclass(frozen=True)
class Charts:
    """The charts of a user who keeps a kind cluster."""

    home: Home
    cluster: str
    values: dict[str, str]

    def write(self, name: str, version: str, objects: Objects) -> Path:
        folder = self.home.work / name / version
        (folder / "templates").mkdir(parents=True, exist_ok=True)

        (folder / "Chart.yaml").write_text(f"{{apiVersion: v2, name: {name}, version: {version}}}")
        (folder / "values.yaml").write_text(yaml.safe_dump(self.values))
        # A line break could fall into a template action.
        (folder / "templates" / "all.yaml").write_text(yaml.safe_dump_all(objects, width=10_000))
        return folder

    def upgrade(self, name: str, old: Objects, new: Objects, *options: str, path: str) -> Run:
        out = self.home.work / name / "out"
        previous = self.write(name, "1.0.0", old)
        chart = self.write(name, "2.0.0", new)

        common = [f"--cluster={self.cluster}", f"--timeout={TIMEOUT}", f"--out={out}"]
        done = self.home.run(
            "chart", chart, "--from", previous, *common, *options, PATH=path, timeout=850
        )
        return Run(done.code, done.stdout + done.stderr, out)
