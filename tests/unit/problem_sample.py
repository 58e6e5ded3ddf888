"""A record with teams, patches and any number of problems, for the tests and the benchmark of the page."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from pytest_k8sha import results as reports
from pytest_k8sha.core.fix import Change, Fix
from pytest_k8sha.core.safety.hash_chain import Record
from tests.unit.report_sample import cluster

TEAMS = ("payments", "storefront", "data")
CAUSES = (
    ("AVL-WRK-001", "high", "single-replica", "1 replica", {"spec": {"replicas": 2}}),
    ("AVL-PDB-001", "medium", "missing-budget", "no PodDisruptionBudget matches its pods", None),
    ("TEN-APP-001", "critical", "open-port", "other tenants reach port 9090", None),
    ("APP-IMG-001", "low", "old-image", "the image is 400 days old", {"spec": {"paused": False}}),
)


def result(check: str, verdict: str, **fields: Any) -> dict[str, Any]:
    return {
        "check": check, "title": f"The rule of {check}", "suite": "availability", "severity": "high", "cluster": "east",
        "nodeid": f"t.py::{check}", "verdict": verdict, "reason": f"the reason of {check}", "duration": 0.1,
        "started": "2026-03-02T08:00:00+00:00", "why": f"Why {check} matters.", "remedy": f"Repair {check}.",
        "unfinished": "", **fields,
    }  # fmt: skip


def finding(n: int, suffix: str = "") -> dict[str, Any]:
    """Each finding is about another Deployment. The first has a patch that Helm would revert."""
    _, _, code, observation, body = CAUSES[n % 4]
    team, name = TEAMS[n % 3] + suffix, f"app-{n:05d}{suffix}"
    namespace = f"{TEAMS[n % 3]}-{n // 12 % 50}"
    data: dict[str, Any] = {
        "subject": f"Deployment {namespace}/{name}", "verdict": "failed", "seen": observation + suffix, "code": code,
        "namespace": namespace, "team": team, "remedy": f"change spec of {name}",
    }  # fmt: skip
    if body:
        owner = "" if n else f"Helm release shop/app{suffix}"
        change = Change("patch", "apps/v1", "Deployment", name, namespace, body, managed_by=owner)
        data["fix"] = Fix(
            f"Patch the Deployment. This starts a rollout.{suffix}", (change,)
        ).as_dict()
    return data


def write(path: Path, count: int = 24, suffix: str = "", **west: Any) -> Path:
    """Writes ``count`` findings: the first half on cluster east, the rest on west. ``suffix`` is added to texts."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    with Record(path) as record:
        record.append("run.start", {"run": "k8sha-7f3a91c2d0", "clusters": ["east", "west"]})
        record.append("cluster", cluster("east"))
        record.append("cluster", cluster("west", **west))
        for name, numbers in (("east", range(count // 2)), ("west", range(count // 2, count))):
            for position, (check, severity, *_) in enumerate(CAUSES):
                findings = [finding(n, suffix) for n in numbers if n % 4 == position]
                record.append(
                    "result",
                    result(check, "failed", severity=severity, cluster=name, findings=findings),
                )
        for n, duration in enumerate((2.0, 0.3, 11.0)):
            record.append("result", result(f"APP-OKY-00{n}", "passed", duration=duration))
        record.append("result", result("APP-UNK-001", "inconclusive"))
        record.append("result", result("APP-SKP-001", "not evaluated"))
        record.append("run.end", {"exitstatus": 1})
    return path


def page(folder: Path, count: int = 24, suffix: str = "", **west: Any) -> Path:
    """Writes the record and its report, and returns the path of the report."""
    return reports.make([write(folder / "record.jsonl", count, suffix, **west)], folder)
