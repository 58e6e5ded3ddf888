"""The verdict over what a recovery lost: for generated histories with known losses it is never a wrong one."""

from __future__ import annotations

from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.probes import thresholds
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.experiments.writes.data_loss import loss
from pytest_k8sha.experiments.writes.data_loss.ledger import Ledger
from pytest_k8sha.experiments.writes.data_loss.writes import Attempt, Record, WriteOutcome
from tests.thorough import examples

FAULT = 60.0
"""When the fault begins; every write of a history is settled by then."""

DAMAGE = ("none", "twice", "changed", "stranger", "hole", "never written", "refused and there")


@dataclass(frozen=True)
class Write:
    """Sent after ``pause`` seconds, answered ``took`` later; the store had it at the share ``done`` of that time."""

    pause: float
    took: float
    done: float
    outcome: WriteOutcome


writes = st.builds(
    Write,
    st.floats(0.01, 1.5),
    st.floats(0.001, 4.0),
    st.floats(0, 1),
    st.sampled_from([WriteOutcome.OK] * 8 + [WriteOutcome.INFO, WriteOutcome.FAIL]),
)


def ledger_of(history: list[Write]) -> tuple[Ledger, dict[int, float]]:
    """The ledger, and when the store took each write that it took."""
    attempts, taken, now = [], {}, 0.0
    for number, write in enumerate(history, 1):
        now += write.pause
        digest = sha256(str(number).encode()).hexdigest()
        attempts.append(Attempt(number, digest, "", now, write.outcome, now + write.took))
        if write.outcome is not WriteOutcome.FAIL:
            taken[number] = now + write.took * write.done
    return Ledger(Path("generated"), "w", attempts, boot=""), taken


@examples(120, 20_000)
@given(
    st.lists(writes, min_size=1, max_size=25),
    st.floats(-1, 70),
    st.floats(0, 2),
    st.floats(0, 70),
    st.sampled_from(DAMAGE),
)
def test_the_verdict_is_right_whatever_was_lost(
    history: list[Write], point: float, width: float, most: float, damage: str
) -> None:
    """A store goes back to a moment, and perhaps is damaged as well. Passed only when the data really end within the
    objective and nothing is altered, failed only when they do not or something is; open only when the interval of the
    RPO holds the objective, or without an acknowledged write."""
    ledger, taken = ledger_of(history)
    acknowledged = {n for n, write in enumerate(history, 1) if write.outcome is WriteOutcome.OK}
    there = [Record(n, str(n).encode()) for n, moment in taken.items() if moment <= point]
    altered = damage != "none"
    match damage:
        case "twice" if there:
            there.append(there[0])
        case "changed" if there:
            there[-1] = Record(there[-1].seq, b"something else")
        case "stranger":
            there.append(Record(None, b""))
        case "never written":
            there.append(Record(1000, b""))
        case "hole":
            # One that was acknowledged goes although one that was begun afterwards stays.
            kept = {record.seq for record in there} & acknowledged
            pairs = [
                a
                for a in kept
                if any(
                    (ledger.attempts[a].settled or 0) <= ledger.attempts[b].invoked
                    for b in kept
                    if b != a
                )
            ]
            there = [record for record in there if not pairs or record.seq != pairs[0]]
            altered = bool(pairs)
        case "refused and there":
            refused = [
                n for n, write in enumerate(history, 1) if write.outcome is WriteOutcome.FAIL
            ]
            there += [Record(n, str(n).encode()) for n in refused[:1]]
            altered = bool(refused)
        case _:
            altered = False
    if not acknowledged:
        return
    inject = Interval(FAULT + 70, FAULT + 70 + width)
    found, judge = ledger.compare(there, inject=inject), Judge()
    loss.unaltered(judge, found)
    thresholds.within(judge, "RPO", found.rpo(inject), most)
    verdict = judge.conclude()[0]
    gone = acknowledged - {record.seq for record in there}
    # The store's own point is where the data end; without a loss they end nowhere before the fault.
    least, longest = (inject.lo - point, inject.hi - point) if gone else (0.0, 0.0)
    if verdict is Verdict.PASSED:
        assert not altered
        assert longest <= most + 1e-6
    elif verdict is Verdict.FAILED:
        assert altered or least > most - 1e-6
    else:
        assert not altered
        assert most in found.rpo(inject)


@given(st.integers(1, 100_000))
def test_the_bound_of_nothing_lost_is_one(count: int) -> None:
    """With 0 lost of n writes the exact bound at 95 % is 1 - 0.05^(1/n): 3/n is never below it, and from 30 writes on
    within a twentieth and a bit of it. The report has it."""
    attempts = [
        Attempt(n, sha256(b"").hexdigest(), "", n, WriteOutcome.OK, n + 0.5)
        for n in range(1, min(count, 200) + 1)
    ]
    ledger = Ledger(Path("generated"), "w", attempts, boot="")
    found = ledger.compare([Record(a.seq, b"") for a in attempts])
    found.acknowledged = count
    exact = 1 - 0.05 ** (1 / count)
    assert found.bound is not None
    assert exact <= found.bound
    assert count < 30 or found.bound <= exact * 1.06
    judge = Judge()
    loss.unaltered(judge, found)
    assert [m.value for m in judge.measures if "may be lost" in m.name] == [found.bound]


def test_an_open_loss_is_not_bounded() -> None:
    """When nothing came back the RPO has no upper end, and no objective is met, however generous."""
    attempts = [Attempt(1, sha256(b"").hexdigest(), "", 1.0, WriteOutcome.OK, 1.5)]
    found = Ledger(Path("generated"), "w", attempts, boot="").compare([])
    assert thresholds.verdict(found.rpo(Interval(2.0, 2.1)), 1e9) is Verdict.INCONCLUSIVE
    assert found.rpo(Interval(2.0, 2.25)) == Interval(0.5, float("inf"))


def test_a_failed_assertion_shows_the_loss_and_not_the_survivors() -> None:
    one_lost = loss.Loss(acknowledged=200, ok=list(range(1, 200)), lost=[200])

    with pytest.raises(AssertionError) as failure:
        assert one_lost.clean, one_lost

    first_line = str(failure.value).splitlines()[0]
    assert str(one_lost) in first_line


def test_a_loss_cannot_be_asserted_by_itself() -> None:
    with pytest.raises(UsageError):
        bool(loss.Loss(acknowledged=1, lost=[1]))


def test_a_clean_result_is_true() -> None:
    assert loss.Loss(acknowledged=1, ok=[1])
