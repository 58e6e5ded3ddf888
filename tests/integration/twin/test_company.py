"""On the cluster of a company, `k8sha whatif` reports the planted faults and nothing else."""

from __future__ import annotations

from pathlib import Path

from pytest_k8sha import results as reports
from pytest_k8sha.core.runtime.processes import ProcessId
from tests.integration.helpers.commands import Home
from tests.integration.helpers.local_clusters import make, provider_in
from tests.integration.whatif.helpers import company

RECOMMENDATIONS, QUERY = "Deployment shop/recommendations", "Deployment search/query"
IN_EVERY_SWEEP = {(RECOMMENDATIONS, "missing-reference"), ("Pod media/sftp", "no-controller")}
IN_EVERY_LOSS = IN_EVERY_SWEEP | {
    (QUERY, "insufficient-capacity"),
    ("Deployment shop/sessions", "replicas-colocated"),
    ("node capacity", "too-few-nodes"),
}
FAILURES = {
    "AVL-WIF-001": IN_EVERY_LOSS | {("StatefulSet shop/checkout", "volume-topology")},
    "AVL-WIF-002": IN_EVERY_LOSS,
    "AVL-WIF-003": IN_EVERY_SWEEP | {("PodDisruptionBudget payments/api", "eviction-blocked")},
}
# The Service of the database recovers only when its operator, which the copy lacks, promotes a replica.
CONDITIONAL_IN_EVERY_LOSS = {"Deployment media/transcoder", "Service payments/db-rw"}
CONDITIONAL = {
    "AVL-WIF-001": CONDITIONAL_IN_EVERY_LOSS,
    "AVL-WIF-002": CONDITIONAL_IN_EVERY_LOSS | {"node capacity", "StatefulSet shop/checkout"},
    "AVL-WIF-003": set(),
}


def test_exactly_the_planted_faults_are_reported(tmp_path: Path) -> None:
    source = make(provider_in(tmp_path), tmp_path, "company", ProcessId.own(), **company.OPTIONS)
    try:
        company.install(source.state)
        cluster = f"--cluster=prod=context,kubeconfig={source.state.kubeconfig}"
        completed = Home(tmp_path / "home").run("whatif", cluster, "--out", tmp_path / "out")
    finally:
        source.provider.delete(source.state)
    print(completed.stdout, completed.stderr)  # noqa: T201 - what the user sees
    assert completed.code == 1
    findings = {
        result.check: result.findings
        for result in reports.load([tmp_path / "out" / "record.jsonl"]).results
    }
    failed = {
        check: {(f.subject, f.code) for f in findings[check] if f.verdict == "failed"}
        for check in findings
    }
    unsure = {
        check: {f.subject for f in findings[check] if f.verdict == "inconclusive"}
        for check in CONDITIONAL
    }
    assert {check: failed.pop(check) for check in FAILURES} == FAILURES
    assert unsure == CONDITIONAL
    assert {subject for failures in failed.values() for subject, _ in failures} == {
        RECOMMENDATIONS,
        QUERY,
    }
