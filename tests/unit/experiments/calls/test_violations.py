"""The search for half-finished and duplicate work, on simulated applications."""

import itertools
from collections import Counter
from contextlib import suppress
from fnmatch import fnmatchcase

import pytest

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.experiments.calls import summary
from pytest_k8sha.experiments.calls.fault import Call, CallFault, Dependency
from pytest_k8sha.experiments.calls.findings import Findings
from pytest_k8sha.experiments.calls.invariants import InvariantResults
from pytest_k8sha.experiments.calls.runs import Run, describe
from pytest_k8sha.experiments.calls.search import Search

QUOTE = ("shipping", "shop.Shipping/GetQuote")
CHARGE = ("payments", "POST /charges")
REFUND = ("payments", "POST /refunds")
SHIP = ("shipping", "shop.Shipping/Ship")
CANCEL = ("shipping", "shop.Shipping/Cancel")


def is_balanced(work):
    charges = 0 if work[REFUND] else work[CHARGE]
    shipments = 0 if work[CANCEL] else work[SHIP]
    return charges == shipments


class Shop:
    """One caller, whose ``checkout`` gets the shop. ``work`` counts what the servers have done."""

    def __init__(self, checkout, invariant=is_balanced, *, keeps_work=False):
        self.checkout = checkout
        self.invariant = invariant
        self.keeps_work = keeps_work
        self.work = Counter()

    def run(self, faults):
        self.faults = faults
        self.calls = []
        self.matched = Counter()
        if not self.keeps_work:
            self.work.clear()

        run = Run(faults, self.calls)
        try:
            self.checkout(self)
        except (OSError, AssertionError) as error:
            run.error = error

        if self.invariant:
            run.invariants = InvariantResults(["balanced"])
            if not self.invariant(self.work):
                run.invariants.violations["balanced"] = AssertionError(dict(self.work))
        return run

    def pods(self, _):
        return [1]

    def call(self, request, *, retry_on=(), is_idempotent=False, has_timeout=True):
        before = self.work[request]
        try:
            self._attempt(request, has_timeout)
        except retry_on:
            self._attempt(request, has_timeout)
        finally:
            if is_idempotent:
                self.work[request] = min(self.work[request], before + 1)

    def _attempt(self, request, has_timeout):
        target, operation = request[:2]
        fault = self._fault_on(target, operation)
        action = fault.action if fault else ""
        if action in {"", "delay", "drop-response"}:
            self.work[request] += 1

        outcome = "answered" if action in {"", "delay"} else "error"
        if fault and fault.hangs:
            outcome = "cancelled" if has_timeout else "limit"

        start = len(self.calls)
        call = Call(
            Dependency("orders", target),
            "http" if operation else "tcp",
            start,
            start + 1,
            outcome,
            str(fault or ""),
            connection=start,
            operation="" if action == "refuse" else operation,
        )
        self.calls.append(call)
        if outcome != "answered":
            raise TimeoutError if fault.hangs else ConnectionError

    def _fault_on(self, target, operation):
        for fault in self.faults:
            if fault.dependency.target != target or not fnmatchcase(
                operation, f"*{fault.operation}"
            ):
                continue

            self.matched[fault] += 1
            number = self.matched[fault]
            if fault.nth in {0, number} or (fault.onwards and number > fault.nth):
                return fault
        return None


def searched(shop, budget=100, replay=()):
    search = Search(shop, budget, 1, replay)
    search.run(shop.run(()))

    findings = Findings(search, lambda target: {target}, 30)
    findings.confirm()
    return findings


def found(findings):
    return {(problem.kind, describe(problem.run.faults)) for problem in findings.problems()}


def untried(findings):
    return " ".join(itertools.chain(*summary.untried(findings).values()))


SAFE = {"retry_on": OSError, "is_idempotent": True}
HALF_FINISHED = ("partial-work", "orders -> shipping Ship status 503")
LOST_CHARGE = "orders -> payments POST /charges call 1 drop-response"


def checkout_with(charge=SAFE, *, refunds=True, undoes_charge_on=OSError):
    def checkout(shop):
        shop.call(QUOTE)
        try:
            shop.call(CHARGE, **charge)
        except undoes_charge_on:
            shop.call(REFUND)
            raise

        try:
            shop.call(SHIP, **SAFE)
        except OSError:
            if refunds:
                shop.call(CANCEL)
                shop.call(REFUND)
            raise

    return checkout


def test_a_correct_checkout_has_no_problem_and_only_its_undoing_is_left_out():
    findings = searched(Shop(checkout_with()))

    findings.violations.require_conclusive()
    assert not found(findings)
    (left_out,) = summary.untried(findings).values()
    assert left_out == ["orders -> payments POST /refunds", "orders -> shipping Cancel"]


@pytest.mark.parametrize(
    ("checkout", "problem"),
    [
        (checkout_with(refunds=False), HALF_FINISHED),
        (checkout_with({"retry_on": OSError}), ("duplicate-work", LOST_CHARGE)),
        (checkout_with({}, undoes_charge_on=()), ("lost-response", LOST_CHARGE)),
        (
            checkout_with({}, undoes_charge_on=ConnectionError),
            ("lost-response", f"{LOST_CHARGE} hang"),
        ),
        (
            checkout_with(undoes_charge_on=()),
            ("lost-response", LOST_CHARGE.replace("call", "from call")),
        ),
    ],
)
def test_each_flaw_is_one_problem_that_its_fault_replays(checkout, problem):
    assert found(searched(Shop(checkout))) == {problem}

    replay = (CallFault.parse(problem[1]),)
    assert found(searched(Shop(checkout), replay=replay)) == {problem}


def test_neither_other_operations_nor_refunds_count_as_attempts():
    rows = summary.rows(searched(Shop(checkout_with())))

    attempts = {row["call"]: row["attempts"] for row in rows}
    assert attempts == {"orders -> shipping": "2", "orders -> payments": "2"}


def test_a_retry_that_follows_only_a_timeout_is_found():
    findings = searched(Shop(checkout_with({"retry_on": TimeoutError})))

    assert ("duplicate-work", f"{LOST_CHARGE} hang") in found(findings)


def test_a_problem_names_only_the_calls_that_succeeded_before_its_fault():
    def checkout(shop):
        try:
            checkout_with(refunds=False)(shop)
        finally:
            shop.call(("mail", "POST /mails"))

    (problem,) = searched(Shop(checkout)).problems()

    assert problem.details[-1].endswith("orders -> shipping GetQuote, payments POST /charges")


def test_an_ordinary_assertion_finds_a_double_charge():
    def checkout(shop):
        shop.call(CHARGE, retry_on=OSError)
        assert shop.work[CHARGE] == 1

    assert found(searched(Shop(checkout, invariant=None))) == {("duplicate-work", LOST_CHARGE)}


def test_without_an_invariant_a_request_may_fail_when_a_response_is_lost():
    assert not found(searched(Shop(checkout_with({}), invariant=None)))


@pytest.mark.parametrize(
    ("operation", "retry_on", "fault"),
    [
        ("PUT /accounts/*", (), "PUT /accounts/* call 2 status 503"),
        ("PUT /accounts/*", OSError, "PUT /accounts/* from call 2 status 503"),
        ("", (), "call 2 refuse"),
    ],
)
def test_the_second_of_two_equal_calls_is_broken(operation, retry_on, fault):
    debit = ("bank", operation, "debit")
    credit = ("bank", operation, "credit")

    def transfer(shop):
        shop.call(debit, retry_on=retry_on, is_idempotent=True)
        shop.call(credit, retry_on=retry_on, is_idempotent=True)

    findings = searched(Shop(transfer, lambda work: work[debit] == work[credit]))

    assert ("partial-work", f"orders -> bank {fault}") in found(findings)
    assert ("orders -> bank" in untried(findings)) == (not operation)


def test_the_timeout_of_the_second_of_two_equal_calls_is_tried():
    def checkout(shop):
        shop.call(CHARGE)
        try:
            shop.call(CHARGE)
        except TimeoutError:
            shop.work["unhandled"] += 1

    findings = searched(Shop(checkout, lambda work: not work["unhandled"]))

    assert ("partial-work", "orders -> payments POST /charges call 2 hang") in found(findings)


def test_a_transient_error_that_repeats_the_whole_request_is_tried():
    def checkout(shop):
        for _ in range(2):
            with suppress(OSError):
                shop.call(CHARGE)
                shop.call(QUOTE)
                shop.call(SHIP)
                return
        shop.call(REFUND)

    faults = {fault for _, fault in found(searched(Shop(checkout)))}

    assert "orders -> shipping GetQuote call 1 status 503" in faults


def test_a_write_that_no_fault_has_affected_is_no_pass():
    names = itertools.chain(["ann", "ann"], itertools.repeat("bob"))
    findings = searched(Shop(lambda shop: shop.call(("couriers", f"POST /{next(names)}"))))

    with pytest.raises(Inconclusive):
        findings.violations.require_conclusive()


def test_another_problem_does_not_hide_an_invariant_that_was_not_evaluated():
    findings = searched(Shop(lambda shop: shop.call(QUOTE, has_timeout=False)))
    findings.runs[0].invariants.errors["balanced"] = KeyError("total")

    assert found(findings)
    assert "KeyError" in "".join(summary.overview(findings, describe))


def test_path_segments_that_change_between_runs_are_one_id():
    names = map("".join, itertools.permutations("abcdef"))

    def checkout(shop):
        name = next(names)
        shop.call(("users", f"POST /users/{name}/cart"))
        shop.call(("users", f"POST /users/{name}/order"))

    findings = searched(Shop(checkout))

    operations = [operation.name for operation in findings.search.operations]
    assert operations == ["POST /users/*/cart", "POST /users/*/order"]
    assert not untried(findings)


def test_a_loop_takes_few_runs_and_the_calls_left_out_are_named():
    findings = searched(Shop(lambda shop: [shop.call(("stock", "PUT /*")) for _ in range(50)]))

    assert {faults[0].nth for faults in findings.search.results} == {0, 1, 2, 50}
    assert "3 to 49" in untried(findings)


def test_a_missing_timeout_of_a_later_operation_is_found():
    def checkout(shop):
        shop.call(QUOTE)
        shop.call(SHIP, has_timeout=False)

    findings = searched(Shop(checkout, invariant=None))

    assert found(findings) == {("no-timeout", "orders -> shipping Ship hang")}


def test_an_invariant_that_stays_violated_is_blamed_on_no_later_fault():
    findings = searched(
        Shop(checkout_with({}, refunds=False, undoes_charge_on=()), keeps_work=True)
    )

    assert found(findings) == {HALF_FINISHED}
    assert LOST_CHARGE in untried(findings)


@pytest.mark.parametrize("unlucky_run", range(14))
def test_a_violation_by_chance_is_neither_a_problem_nor_a_pass(unlucky_run):
    runs = itertools.count()

    def conclude():
        findings = searched(Shop(checkout_with(), lambda _: next(runs) != unlucky_run))
        assert not found(findings)
        findings.violations.require_conclusive()

    with pytest.raises(Inconclusive):
        conclude()


@pytest.mark.parametrize(
    "results", [InvariantResults(), InvariantResults(["balanced"], errors={"balanced": OSError()})]
)
def test_an_invariant_that_is_not_evaluated_after_a_failed_request_is_no_pass(results):
    findings = searched(Shop(checkout_with()))
    for run in findings.search.results.values():
        if run.failed:
            run.invariants = results

    with pytest.raises(Inconclusive):
        findings.violations.require_conclusive()


@pytest.mark.parametrize("invariant", [is_balanced, None])
def test_only_an_invariant_needs_a_budget_for_all_operations(invariant):
    findings = searched(Shop(checkout_with(), invariant), budget=6)

    assert bool(findings.search.incomplete) == bool(invariant)
    assert HALF_FINISHED[1] in untried(findings)


def test_a_remedy_is_printed_once_for_all_problems_of_its_kind():
    def checkout(shop):
        for target in "abc":
            shop.call((target, "GET /"), has_timeout=False)

    problems = searched(Shop(checkout)).problems()
    text = "\n".join(summary.problem_lines(problems, describe))

    assert [problem.text in text for problem in problems] == [True] * 3
    assert text.count("remedy:") == text.count("replay:") == 1
