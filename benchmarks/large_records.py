"""CPU time and peak memory of the commands on large records, as ratios to their targets.

python benchmarks/large_records.py
"""

from __future__ import annotations

import json
import resource
import sys
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from report import result

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.hash_chain import GENESIS

if TYPE_CHECKING:
    from collections.abc import Iterable


def write(path: Path, results: Iterable[dict[str, Any]]) -> None:
    """Faster than `Record`, which searches each text for secrets."""
    encode, head, seq = json.JSONEncoder(sort_keys=True, separators=(",", ":")).encode, GENESIS, 0
    with path.open("w") as file:
        for kind, items in (
            ("run.start", [{"run": "benchmark"}]),
            ("result", results),
            ("run.end", [{}]),
        ):
            for data in items:
                text = encode(
                    {
                        "data": data,
                        "kind": kind,
                        "prev": head,
                        "seq": seq,
                        "time": "2026-03-02T08:00:00Z",
                    }
                )
                head, seq = sha256(text.encode()).hexdigest(), seq + 1
                file.write(text.replace('"kind":', f'"hash":"{head}","kind":') + "\n")


def failure(number: int) -> dict[str, Any]:
    """With 50 subjects that no other result has."""
    data = result(number % 500, number // 500, failed=True, findings=50)
    data["findings"] = [
        item | {"subject": f"Secret shop-{number}/db-{n}"}
        for n, item in enumerate(data["findings"])
    ]
    return data


def measure(command: str, path: Path) -> tuple[float, float]:
    """CPU seconds of the command, and the peak megabytes of the commands so far."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    processes.run([sys.executable, "-m", "pytest_k8sha.cli", command, path], timeout=600)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    seconds = after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
    return seconds, after.ru_maxrss / (2**20 if sys.platform == "darwin" else 2**10)


def main() -> None:
    with TemporaryDirectory() as folder:
        path = Path(folder, "record.jsonl")
        write(
            path, (result(n % 500, n // 500, failed=n % 10 == 0, findings=3) for n in range(99_998))
        )
        seconds, memory = measure("verify", path)
        size = path.stat().st_size / 2**20
        print(
            f"verify, 100,000 lines, {size:.0f} MB: {seconds:.1f} CPU s ({seconds / 5:.2f} of 5 s), {memory:.0f} MB"
        )
        write(path, map(failure, range(10_000)))
        seconds, memory = measure("report", path)
        print(
            f"report, 10,000 failures of 50: {seconds:.1f} CPU s, {memory:.0f} MB ({memory / 260:.2f} of 260 MB)"
        )


if __name__ == "__main__":
    main()
