"""Records of nights and trials, with the subjects and cause codes that the real checks write."""

from __future__ import annotations

import json
import random
from collections import Counter
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence
    from pathlib import Path

START = datetime(2026, 3, 1, 2, tzinfo=UTC)
WEB, CART, DB = "Deployment shop/web", "Deployment shop/cart", "StatefulSet payments/db"
REPLICAS, BUDGET, IMAGE = "AVL-WRK-001", "AVL-PDB-001", "AVL-WRK-005"
CODES = {REPLICAS: "single-replica", BUDGET: "missing-budget", IMAGE: "unpinned-image"}
CAPABILITIES = {"nodes:real": "", "faults:heartbeat": "", "nodes": "6", "zones": "3"}
Data = dict[str, Any]


def finding(subject: str, verdict: str = "passed", code: str = "", **fields: str) -> Data:
    return {"subject": subject, "verdict": verdict, "seen": code or verdict, "code": code, **fields}


def result(check: str, *findings: Data, **fields: Any) -> Data:
    """A result whose verdict follows from its findings. As in a record, only 50 passed findings are kept."""
    count = Counter(item["verdict"] for item in findings)
    verdict = next(
        (name for name in ("failed", "inconclusive", "passed") if count[name]), "not evaluated"
    )
    passed = [item for item in findings if item["verdict"] == "passed"]
    return {
        "check": check, "title": check, "suite": "availability", "severity": "high", "impact": "observe",
        "nodeid": f"t.py::{check}", "verdict": verdict, "reason": "a reason", "subjects": dict(count), "unfinished": "",
        "findings": [item for item in findings if item["verdict"] != "passed"] + passed[:50], **fields,
    }  # fmt: skip


def checks(
    failing: dict[str, Iterable[str]] | None = None, workloads: Sequence[str] = (WEB, CART, DB)
) -> list[Data]:
    """The results of three read-only checks. ``failing`` has the failed workloads of each."""
    failed = {check: set((failing or {}).get(check, ())) for check in CODES}
    return [
        result(
            check,
            *(finding(w, "failed", code) if w in failed[check] else finding(w) for w in workloads),
        )
        for check, code in CODES.items()
    ]


def write(
    path: Path,
    day: float,
    results: Iterable[Data],
    *,
    run: Data | None = None,
    end: bool = True,
    **facts: Any,
) -> Path:
    """Writes a record that starts ``day`` days after `START`. ``facts`` are those of its cluster."""
    time = (START + timedelta(days=day)).isoformat(timespec="milliseconds")
    facts = {"name": "prod", "uid": "uid-1", "made": False, "capabilities": CAPABILITIES, **facts}
    name = facts["name"]
    start = {
        "run": f"run-{day:g}",
        "clusters": [name],
        "argv": [f"--k8sha-cluster={name}=context:eu"],
        **(run or {}),
    }
    lines = [("run.start", start), ("cluster", facts)]
    lines += [("result", {"cluster": name, "started": time, **item}) for item in results]
    lines += [("run.end", {"other_failures": 0})] if end else []
    previous, texts = "0" * 64, []
    for number, (kind, data) in enumerate(lines):
        tail = f'"kind":"{kind}","prev":"{previous}","seq":{number},"time":"{time}"}}'
        head = '{"data":' + json.dumps(data, sort_keys=True, separators=(",", ":")) + ","
        previous = sha256((head + tail).encode()).hexdigest()
        texts.append(f'{head}"hash":"{previous}",{tail}\n')
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(texts))
    return path


def night(store: Path, day: float, results: Iterable[Data], **options: Any) -> Path:
    """Writes the record of a cluster into a store."""
    return write(
        store / "nights" / f"n{day:g}" / f"record-{options.get('name', 'prod')}.jsonl",
        day,
        results,
        **options,
    )


def quarter(store: Path, nights: int, findings: int) -> None:
    """Writes nights of four teams that begin with ``findings`` findings, of which a few change each night. Two nights
    are missing, and on one a check is inconclusive."""
    rng, teams = random.Random(1), ("shop", "payments", "search", "analytics")  # noqa: S311
    workloads = [f"Deployment {teams[n % 4]}/app-{n}" for n in range(findings)]
    severities = {IMAGE: "medium", BUDGET: "high", "AVL-RUN-001": "critical", "AVL-WRK-003": "low"}
    codes = {**CODES, "AVL-RUN-001": "pods-not-ready", "AVL-WRK-003": "missing-prestop"}
    pairs = [(check, workload) for check in severities for workload in workloads]
    failing = set(rng.sample(pairs, findings))
    for day in range(nights):
        failing -= set(rng.sample(sorted(failing), 1 + findings // 100))
        failing |= set(rng.sample(pairs, 2 + findings // 100 - day % 2))
        results = [result(REPLICAS, *map(finding, workloads))]
        for check, severity in severities.items():
            items = [
                finding(w, "failed", codes[check], team=w[11:].partition("/")[0])
                if (check, w) in failing
                else finding(w)
                for w in workloads
            ]
            blind = (day, check) == (nights - 4, BUDGET)
            results.append(
                result(check, finding("positive control", "inconclusive"))
                if blind
                else result(check, *items)
            )
            results[-1]["severity"] = severity
        if day not in {nights // 2, nights // 2 + 1}:
            night(store, day, results)
