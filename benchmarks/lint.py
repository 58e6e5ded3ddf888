"""``k8sha lint`` beside kube-score on a folder of manifests. Run: ``python benchmarks/lint.py FOLDER [RUNS]``.

kube-score has to be on PATH. Each file is taken for a deployment of its own, so findings are counted file by file. Time
and memory are those of one process for all files that kube-score can read.
"""

from __future__ import annotations

import json
import shutil
import sys
from collections import Counter
from pathlib import Path
from statistics import median

from pytest_k8sha.core import processes
from pytest_k8sha.rules.lint import files, linter

METER = """
import os, sys, time
start = time.monotonic()
quiet = [(os.POSIX_SPAWN_OPEN, 1, os.devnull, os.O_WRONLY, 0)]
usage = os.wait4(os.posix_spawnp(sys.argv[1], sys.argv[1:], os.environ, file_actions=quiet), 0)[2]
unit = 1 if sys.platform == "darwin" else 1024
print(time.monotonic() - start, usage.ru_utime + usage.ru_stime, usage.ru_maxrss * unit / 1e6)
"""
"""Runs in a small process of its own: the peak memory of a child starts at the size of its parent."""

KUBE_SCORE = ["kube-score", "score", "--output-format", "json"]
K8SHA = [sys.executable, "-m", "pytest_k8sha.cli", "lint", "--format", "json"]


def kube_score_findings(path: Path) -> list[str] | None:
    """The check of each warning and critical finding; None when kube-score cannot read the file."""
    output = processes.run([*KUBE_SCORE, path], timeout=600, check=False).stdout
    if not output.strip():
        return None
    checks = [check for scored in json.loads(output) or [] for check in scored["checks"]]
    failed = [check for check in checks if not check["skipped"] and check["grade"] <= 5]
    return [check["check"]["id"] for check in failed for _ in check["comments"] or []]


def cost(command: list[str], runs: int) -> list[float]:
    """The medians of wall seconds, CPU seconds and peak megabytes."""
    samples = []
    for _ in range(runs):
        completed = processes.run([sys.executable, "-S", "-c", METER, *command], timeout=600)
        if completed.stderr:
            sys.exit(completed.stderr)
        samples.append([float(figure) for figure in completed.stdout.split()])
    return [median(column) for column in zip(*samples, strict=True)]


def main() -> None:
    """Prints the findings of each linter by rule, and the ratios of their costs."""
    paths = sorted(Path(sys.argv[1]).rglob("*.y*ml")) if len(sys.argv) > 1 else []
    if not paths or not shutil.which("kube-score"):
        sys.exit(__doc__)
    scores = {path: checks for path in paths if (checks := kube_score_findings(path)) is not None}
    print(f"{len(paths)} files, of which kube-score reads {len(scores)}")
    findings = {
        "k8sha lint": Counter(f.rule.id for path in scores for f in linter.lint(files.read([path])).findings),
        "kube-score": Counter(check for checks in scores.values() for check in checks),
    }
    for name, counts in findings.items():
        print(f"{name}: {counts.total()} findings", *(f"{n:6} {rule}" for rule, n in counts.most_common()), sep="\n")
    runs = int(sys.argv[2]) if len(sys.argv) > 2 else 5
    costs = [cost([*command, *map(str, scores)], runs) for command in (K8SHA, KUBE_SCORE)]
    for label, ours, theirs in zip(("wall seconds", "CPU seconds", "peak MB"), *costs, strict=True):
        print(f"{label}: k8sha lint {ours:.2f}, kube-score {theirs:.2f}, ratio {ours / theirs:.2f}")


if __name__ == "__main__":
    main()
