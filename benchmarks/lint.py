"""The findings of ``k8sha lint`` and kube-score on a folder of manifests. Run: ``python benchmarks/lint.py FOLDER``.

kube-score has to be on PATH. Each file is taken for a deployment of its own, so findings are counted file by file.
"""

from __future__ import annotations

import json
import shutil
import sys
from collections import Counter
from pathlib import Path

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.lint import linter
from pytest_k8sha.lint.sources import files

KUBE_SCORE = ["kube-score", "score", "--output-format", "json"]


def kube_score_findings(path: Path) -> list[str] | None:
    """The check of each warning and critical finding; None when kube-score cannot read the file."""
    output = processes.run([*KUBE_SCORE, path], timeout=600, check=False).stdout
    if not output.strip():
        return None
    checks = [check for scored in json.loads(output) or [] for check in scored["checks"]]
    failed = [check for check in checks if not check["skipped"] and check["grade"] <= 5]
    return [check["check"]["id"] for check in failed for _ in check["comments"] or []]


def main() -> None:
    """Prints the findings of each linter by rule."""
    paths = sorted(Path(sys.argv[1]).rglob("*.y*ml")) if len(sys.argv) > 1 else []
    if not paths or not shutil.which("kube-score"):
        sys.exit(__doc__)
    scores = {path: checks for path in paths if (checks := kube_score_findings(path)) is not None}
    print(f"{len(paths)} files, of which kube-score reads {len(scores)}")
    findings = {
        "k8sha lint": Counter(
            f.rule.id for path in scores for f in linter.lint(files.read([path])).findings
        ),
        "kube-score": Counter(check for checks in scores.values() for check in checks),
    }
    for name, counts in findings.items():
        print(
            f"{name}: {counts.total()} findings",
            *(f"{n:6} {rule}" for rule, n in counts.most_common()),
            sep="\n",
        )


if __name__ == "__main__":
    main()
