"""CPU time and peak memory of `k8sha report` for a fleet.

    python benchmarks/fleet_report.py RECORD [CLUSTERS]

RECORD is from `k8sha check` on one cluster. Each of the 200 clusters gets a copy of it, under its own name.
"""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from large_records import measure

from pytest_k8sha.core.safety import hash_chain, record_line

TARGET_MEGABYTES = 500


def write_fleet(record: Path, folder: Path, clusters: int) -> None:
    """Writes a record for each cluster, with its own name and run id."""
    lines = hash_chain.read(record).lines
    run = lines[0]["data"]["run"]
    name = next(line["data"]["name"] for line in lines if line["kind"] == "cluster")
    parts = re.split(rf"\b{re.escape(name)}\b", json.dumps(lines))

    for number in range(clusters):
        renamed = f"cluster-{number}".join(parts).replace(run, f"{run}-{number}")
        head = hash_chain.GENESIS

        with (folder / f"record-{number}.jsonl").open("wb") as file:
            for line in json.loads(renamed):
                text, head = record_line.encode(line | {"prev": head, "hash": ""})
                file.write(text)


def main() -> None:
    record = Path(sys.argv[1])
    clusters = int(sys.argv[2]) if len(sys.argv) > 2 else 200

    with TemporaryDirectory() as folder:
        write_fleet(record, Path(folder), 1)
        single_seconds, _ = measure("report", Path(folder))

        write_fleet(record, Path(folder), clusters)
        seconds, memory = measure("report", Path(folder))

    print(f"report of {clusters} clusters: {seconds:.1f} CPU s, {memory:.0f} MB")
    print(f"  {seconds / single_seconds:.1f} times the CPU time of the report of one cluster")
    print(f"  {memory / TARGET_MEGABYTES:.2f} of {TARGET_MEGABYTES} MB")


if __name__ == "__main__":
    main()
