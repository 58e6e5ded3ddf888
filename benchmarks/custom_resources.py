"""Measures a command on a simulated API server with many large custom resources.

usage: python -m benchmarks.custom_resources Application|Workflow COUNT ARGUMENT…

The arguments are those of `k8sha`, such as `check` or `snapshot hub.jsonl`. It runs in a temporary folder.
"""

from __future__ import annotations

import sys
import tempfile
from collections import Counter
from pathlib import Path

from benchmarks.meter import ROOT, environment, measure
from tests.beside import served
from tests.hub_server import HubServer


def main() -> None:
    kind, count, *arguments = sys.argv[1:]
    with served(HubServer({kind: int(count)})) as server, tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        command = ["k8sha", *arguments, server.cluster_option(folder)]
        cost = measure(command, folder, env=environment(PYTHONPATH=ROOT))

    lists = Counter(request.kind for request in server.lists)
    print(
        f"{cost.megabytes:.0f} MB, {cost.cpu:.0f} CPU s, {lists.total()} lists of {len(lists)} kinds"
    )


if __name__ == "__main__":
    main()
