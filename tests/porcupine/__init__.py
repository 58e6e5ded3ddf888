"""Porcupine, a linearizability checker, as an independent judge of the histories of database trials."""

from __future__ import annotations

import json
import os
import shutil
import sys
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from unittest import mock

from pytest_k8sha.core.runtime import processes
from pytest_k8sha.experiments.databases import client_verdict
from pytest_k8sha.experiments.writes.data_loss.read_anomalies import History, find_anomalies
from pytest_k8sha.experiments.writes.data_loss.writes import WriteOutcome

MISSING = "" if shutil.which("go") else "there is no Go to run Porcupine with"
NEVER = 1 << 62


def operations(history: History) -> list[dict[str, int]]:
    """A write with an unknown result never returns. If nobody read it, it can come last, and is left out.

    Such writes are one operation if the same reads return them, since each can be delayed until the last. Otherwise
    Porcupine would try every subset of the writes that hang during a partition."""
    events = [
        (w.invoked, w.settled, {"Add": 1 << w.seq})
        for w in history.writes
        if w.outcome is WriteOutcome.OK
    ]
    groups = defaultdict(list)
    for write in (w for w in history.writes if w.outcome is WriteOutcome.INFO):
        groups[tuple(one.values >> write.seq & 1 for one in history.reads)].append(write)
    events += [
        (max(w.invoked for w in writes), None, {"Add": sum(1 << w.seq for w in writes)})
        for returned, writes in groups.items()
        if any(returned)
    ]
    events += [(one.invoked, one.settled, {"Read": one.values}) for one in history.reads]
    return [
        {"Call": round(start * 1e9), "Return": NEVER if end is None else round(end * 1e9), **fields}
        for start, end, fields in events
    ]


def linearizable(histories: Sequence[History]) -> list[bool]:
    text = "".join(json.dumps(operations(history)) + "\n" for history in histories)
    folder, env = (
        Path(__file__).parent,
        os.environ | {"GOFLAGS": "-buildvcs=false", "CGO_ENABLED": "0"},
    )
    done = processes.run(
        ["go", "run", "."], cwd=folder, env=env, stdin=text.encode(), timeout=600, check=False
    )
    verdicts = done.stdout.split()
    assert (len(verdicts), set(verdicts) - {"Ok", "Illegal"}) == (len(histories), set()), (
        verdicts,
        done.stderr,
    )
    return [verdict == "Ok" for verdict in verdicts]


@contextmanager
def judging_recorded_histories() -> Iterator[None]:
    """Asserts that Porcupine agrees on each history that a trial evaluates during the block."""
    with mock.patch.object(client_verdict, "find_anomalies", wraps=find_anomalies) as spy:
        yield
    if histories := [call.args[0] for call in spy.call_args_list]:
        ours = [not find_anomalies(history) for history in histories]
        assert MISSING or linearizable(histories) == ours
        result = (
            f"not judged, since {MISSING}"
            if MISSING
            else f"{sum(ours)} linearizable, and Porcupine agrees"
        )
        sys.stdout.write(f"\nFIGURE {len(histories)} recorded histories: {result}\n")
