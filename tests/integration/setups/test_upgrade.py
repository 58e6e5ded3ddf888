"""The checks report the codes and names that stored findings and exceptions are mapped onto."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.upgrade.finding_texts import without_count
from pytest_k8sha.results import load
from pytest_k8sha.results.findings import match, of_result
from pytest_k8sha.results.model import Result
from tests.integration.setups.helpers.lab import Lab
from tests.unit.compat.upgrade import UPGRADE, unpack

WITHDRAWN = {("AVL-WRK-003", "StatefulSet shop/db container db", "missing-prestop")}
"""A wrong finding of the stored record: a database needs no preStop sleep."""


def identities(results: list[Result]) -> set[tuple[str, str, str]]:
    return {
        (o.check, o.name, o.code) for result in results for o in of_result(result, foreign=True)
    }


def is_shortened(code: str) -> bool:
    return code.startswith("access-allowed:") and bool(without_count(code)[1])


def test_codes_and_names_do_not_change(lab: Lab, tmp_path: Path) -> None:
    """Each finding of the stored record has the same identity on a cluster with the same objects."""
    lab.apply(bundled("fixtures").joinpath("workloads/handbook.yaml").read_text())
    for tenant in ("acme", "globex"):
        for name in ("namespace", "network", "quota", "roles"):
            lab.apply(
                bundled("fixtures")
                .joinpath(f"tenants/handbook/{name}.yaml")
                .read_text()
                .replace("${tenant}", tenant)
            )
    lab.apply((UPGRADE / "objects.yaml").read_text())
    for name in ("web", "orders", "gate"):
        lab.cluster.wait(f"deployment/{name}", namespace="shop")
    stored = load([unpack("record-with-codes.jsonl", tmp_path)]).results
    # It does not fail for new pods.
    stored = [result for result in stored if result.name != "AVL-RUN-001"]
    options = f",ceiling=rehearse,uid={lab.cluster.capabilities.uid},tenants=existing:{UPGRADE / 'tenants.yaml'}"
    results = lab.run(*(result.name for result in stored), options=options)
    shortened = {identity for identity in identities(stored) if is_shortened(identity[2])}
    # Codes now list every resource.
    assert identities(stored) - identities(list(results.values())) == shortened | WITHDRAWN
    before, now = (
        [o for r in run for o in of_result(r, foreign=True)] for run in (stored, results.values())
    )
    matches = match(
        [replace(o, cluster=before[0].cluster) for o in now],
        [o for o in before if is_shortened(o.code)],
    )
    assert {(o.check, o.name, o.code) for matched in matches.values() for o in matched} == shortened
    assert [identity for identity in identities(list(results.values())) if not identity[2]] == []
