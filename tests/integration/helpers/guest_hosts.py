"""What the tests with a real system for guests share: guests, checks and the linter on a host."""

from __future__ import annotations

import inspect
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from functools import reduce
from pathlib import Path
from typing import Any

import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.lint.linter import lint
from pytest_k8sha.lint.sources import files
from pytest_k8sha.models.tenants.guests.model import Guest
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.plugin.fixture_support import inline_checks
from pytest_k8sha.results import load
from pytest_k8sha.results.model import Result
from tests.integration.helpers.commands import Home


@dataclass
class Host:
    cluster: Cluster
    folder: Path

    def template(self, original: Path, changes: Iterable[Mutant], **values: str) -> Path:
        """Returns a copy of a template with the changes of mutants."""
        paths = [path for path in sorted(original.iterdir()) if path.name != "tenant.yaml"]
        values["tenant"] = "${tenant}"
        objects = reduce(
            lambda current, mutant: mutant.changed(current), changes, manifests.load(paths, values)
        )
        (copy := self.folder / nonce("template")).mkdir()
        (copy / "tenant.yaml").write_text((original / "tenant.yaml").read_text())
        (copy / "objects.yaml").write_text(yaml.safe_dump_all(manifests.fill(objects, values)))
        return copy

    def create(self, **fields: Any) -> Guest:
        (order,) = Models().prepare([TenantSpec.model_validate(fields)])
        guest = Models().create(self.cluster, order)
        assert isinstance(guest, Guest)
        return guest

    def judge(self, check: str, guests: Sequence[Guest] = ()) -> Judge:
        judge, function = Judge(), inline_checks.find(check).function
        arguments = {"judge": judge, "cluster": self.cluster, "guests": guests, "tenants": guests}
        self.cluster.snapshot.forget()
        function(**{name: arguments[name] for name in inspect.signature(function).parameters})
        return judge

    def run(self, tenants: Sequence[Object], *arguments: str, **options: Any) -> dict[str, Result]:
        """Returns the results of `k8sha run` with the host as a context. The run must leave nothing behind."""
        home, state = Home(self.folder / nonce("user")), self.cluster.state
        host = {
            "provider": "context",
            "kubeconfig": state.kubeconfig,
            "metadata_service": "none",
            "tenants": tenants,
        }
        host |= {"ceiling": "disrupt", "uid": self.cluster.capabilities.uid, **options}
        (home.work / "fleet.yaml").write_text(yaml.safe_dump({"clusters": {"host": host}}))
        done = home.run("run", "--fleet=fleet.yaml", "--out=out", *arguments, timeout=1200)
        record, output = home.work / "out" / "record.jsonl", done.stdout + done.stderr
        (home.work / "output").write_text(output)
        assert record.exists(), output
        assert "left behind" not in output, output
        assert "PRIVATE KEY" not in record.read_text() + output
        results = {result.name: result for result in load([record]).results}
        for name, result in sorted(results.items()):
            print(f"{name} {result.verdict} in {result.duration:.0f} s: {result.reason}")  # noqa: T201
        return results


def problems(judge: Judge) -> set[tuple[str, str]]:
    """Returns the object of each finding that did not pass, with its cause code or else its verdict."""
    assert judge.findings
    return {
        (f.name or f.subject, f.code or f.verdict.value)
        for f in judge.findings
        if f.verdict != "passed"
    }


def linted(objects: Iterable[Object]) -> set[str]:
    """Returns the cause codes of the lint rules for guests."""
    result = lint(
        files.Texts([files.Text("objects.yaml", yaml.safe_dump_all(objects), explicit=True)])
    )
    return {finding.code for finding in result.findings if finding.rule.id.startswith("LNT-09")}
