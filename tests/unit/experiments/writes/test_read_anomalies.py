"""The anomalies in reads have the right names, and there is one exactly if Porcupine finds no linearization."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from pytest_k8sha.experiments.writes.data_loss.read_anomalies import (
    Anomaly,
    History,
    Read,
    as_bits,
    find_anomalies,
)
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, WriteOutcome
from tests import porcupine

OK, FAIL, INFO = WriteOutcome.OK, WriteOutcome.FAIL, WriteOutcome.INFO


def history(outcomes, *reads):
    """The write number n lasts from 10 n to 10 n + 1. A read is its client, its start and its values."""
    writes = [
        Attempt(n, "", "", 10 * n, outcome, 10 * n + 1) for n, outcome in enumerate(outcomes, 1)
    ]
    return History(
        "app", writes, [Read(client, at, at + 1, as_bits(values)) for client, at, values in reads]
    )


@pytest.mark.parametrize(
    ("recorded", "expected"),
    [
        (history([OK, OK], ("old", 15, [1]), ("old", 20, [1]), ("new", 30, [1, 2])), set()),
        (history([OK, INFO], ("old", 30, [1]), ("new", 40, [1, 2])), set()),
        (history([OK, OK], ("old", 25, [1]), ("new", 30, [1, 2])), {Anomaly.STALE_READ}),
        (history([OK, OK], ("app", 25, [1]), ("new", 30, [1, 2])), {Anomaly.OWN_WRITE_MISSING}),
        (history([OK, INFO], ("old", 25, [1, 2]), ("new", 30, [1])), {Anomaly.VALUE_VANISHED}),
        (history([INFO], ("a", 15, [1]), ("b", 20, []), ("b", 30, [1])), {Anomaly.STALE_READ}),
        (history([OK, OK], ("new", 30, [1])), {Anomaly.WRITE_LOST}),
        (history([OK, FAIL], ("new", 30, [1, 2])), {Anomaly.IMPOSSIBLE_READ}),
        (history([OK], ("new", 30, [1, None])), {Anomaly.IMPOSSIBLE_READ}),
    ],
)
def test_each_anomaly_is_told_from_the_others(recorded, expected):
    assert {kind for kind, _ in find_anomalies(recorded)} == expected


def generated(seed):
    """A linearizable history with overlapping operations and equal times. Then up to two reads are altered."""
    random, writes, effects, now = Random(seed), [], {}, 0  # noqa: S311
    for seq in range(1, random.randint(2, 12)):
        start = now + random.randint(0, 3)
        now = start + random.randint(0, 4)
        writes.append(
            Attempt(seq, "", "", start, random.choice([OK, OK, OK, INFO, INFO, FAIL]), now)
        )
        if writes[-1].outcome is OK or (writes[-1].outcome is INFO and random.random() < 0.7):
            effects[seq] = random.uniform(start, now + 15 * (writes[-1].outcome is INFO))
    reads = []
    for _ in range(random.randint(1, 8)):
        start = random.randint(0, now + 5)
        end = start + random.choice([0, 1, 3, 12, 30])
        moment = random.uniform(start, end)
        reads.append(
            Read(
                random.choice(["app", "b"]),
                start,
                end,
                as_bits(n for n in effects if effects[n] <= moment),
            )
        )
    for _ in range(random.randint(0, 2)):
        number = random.randrange(len(reads))
        reads[number] = replace(
            reads[number], values=reads[number].values ^ 1 << random.randint(1, len(writes))
        )
    return History("app", writes, reads)


@pytest.mark.slow
@pytest.mark.skipif(bool(porcupine.MISSING), reason=porcupine.MISSING)
def test_porcupine_gives_the_same_verdict_on_1000_generated_histories():
    histories = [generated(seed) for seed in range(1000)]
    kinds = [{kind for kind, _ in find_anomalies(one)} for one in histories]
    verdicts = porcupine.linearizable(histories)
    assert [seed for seed, verdict in enumerate(verdicts) if verdict == bool(kinds[seed])] == []
    counts = Counter(kind for anomalies in kinds for kind in anomalies or ["linearizable"])
    assert min(counts[kind] for kind in (*Anomaly, "linearizable")) >= 20, counts


@pytest.mark.slow
@pytest.mark.skipif(bool(porcupine.MISSING), reason=porcupine.MISSING)
def test_porcupine_decides_on_writes_that_hang_during_a_partition():
    """With synchronous replication, they time out and become visible when the partition ends."""
    during = [("old", 10 * n + 5, []) for n in range(1, 31)]
    whole, partial = range(1, 31), range(2, 31)
    histories = [
        history([INFO] * 30, *during, ("old", 400, whole), ("old", 410, last))
        for last in (whole, partial)
    ]
    assert (
        porcupine.linearizable(histories)
        == [not find_anomalies(one) for one in histories]
        == [True, False]
    )
