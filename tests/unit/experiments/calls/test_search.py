"""The search and its findings, on simulated applications with a simulated clock."""

import itertools
import math
import random

import pytest

from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.experiments.calls import search as search_module
from pytest_k8sha.experiments.calls import summary
from pytest_k8sha.experiments.calls.fault import Call, CallFault, Dependency
from pytest_k8sha.experiments.calls.findings import Findings
from pytest_k8sha.experiments.calls.runs import Run, describe
from pytest_k8sha.experiments.calls.search import Search

LIMIT = 30.0


class Application:
    """A service is a function of ``call``, which returns whether a call succeeded. The test calls ``front``."""

    def __init__(self, replicas=1, **services):
        self.replicas, self._random = replicas, random.Random(1)  # noqa: S311
        self.services, self.runs, self.restarted, self.state = services, 0, [], {}

    def run(self, faults):
        self.runs, self._pod = self.runs + 1, str(self._random.randrange(self.replicas))
        self._faults, self._calls, self._now = (
            {fault.dependency: fault for fault in faults},
            [],
            0.0,
        )
        error = None if self._serve("front") else AssertionError("no page")
        blocked = any(call.outcome == "limit" for call in self._calls)
        return Run(faults, sorted(self._calls, key=lambda call: call.start), error, blocked)

    def restart(self, callers):
        self.restarted += callers
        self.state.clear()

    def pods(self, _):
        return range(self.replicas)

    def _serve(self, name):
        def call(target, timeout=1.0, attempts=1):
            return any(self._call(Dependency(name, target), timeout) for _ in range(attempts))

        return (
            self.services[name](call, self.state.setdefault(self._pod, {}))
            if name in self.services
            else True
        )

    def _call(self, dependency, timeout):
        start, fault = self._now, self._faults.get(dependency)
        action = fault.action if fault else ""
        self._now += 0.001 + (
            min(timeout + 1, LIMIT) if action == "hang" else fault.seconds if fault else 0
        )
        in_time = self._now - start < timeout
        succeeded = (
            in_time and action not in {"refuse", "status"} and self._serve(dependency.target)
        )
        outcome = "limit" if action == "hang" and in_time else "answered" if succeeded else "error"
        if self._now - start >= timeout:
            self._now, outcome, succeeded = start + timeout, "cancelled", False
        self._calls.append(
            Call(dependency, "http", start, self._now, outcome, str(fault or ""), pod=self._pod)
        )
        return succeeded


@pytest.fixture(autouse=True)
def _quick_recovery(monkeypatch):
    monkeypatch.setattr(search_module, "RECOVERY_POLL", 0.001)


def searched(application, budget=100, required=None, replay=(), recover_within=0.05, background=()):
    search = Search(
        application, budget, recover_within, tuple(map(CallFault.parse, replay)), background
    )
    search.run(application.run(()))
    findings = Findings(search, lambda target: {target}, LIMIT, required)
    findings.confirm()
    return findings


def needs(findings):
    return {dependency.target: findings.need(dependency) for dependency in findings.dependencies}


def problems(findings):
    return {
        (problem.kind, problem.run.faults[-1].dependency.target) for problem in findings.problems()
    }


def shop(call, _):
    call("stats")
    return call("db") and (call("personal") or call("regional") or call("global"))


def test_each_dependency_is_classified_and_only_fallbacks_are_combined():
    findings = searched(Application(front=shop))
    fallbacks = dict.fromkeys(["personal", "regional", "global"], "fallback")
    assert needs(findings) == {"stats": "optional", "db": "required", **fallbacks}
    assert [describe(run.faults) for run in findings.smallest_sets()] == [
        "front -> db refuse",
        "front -> personal refuse and front -> regional refuse and front -> global refuse",
    ]
    assert {
        faults[0].dependency.target for faults in findings.search.results if len(faults) > 1
    } == {"personal"}
    assert not problems(findings)


def test_a_healthy_application_needs_few_runs_without_faults():
    application = Application(front=lambda call, _: all(call(name) for name in "abcdefgh"))
    searched(application)
    assert application.runs <= 8 * 3 + 5


def test_a_dependency_that_the_test_does_not_list_is_a_problem():
    assert problems(searched(Application(front=shop), required=[])) == {("required", "db")}
    assert not problems(searched(Application(front=shop), required=["db"]))
    assert not problems(searched(Application(front=shop), required=["front -> db"]))
    assert problems(searched(Application(front=shop), required=["other -> db"]))


def test_an_optional_call_without_a_timeout_is_blocking():
    findings = searched(Application(front=lambda call, _: call("stats", timeout=math.inf) or True))
    assert (needs(findings), problems(findings)) == (
        {"stats": "blocking"},
        {("no-timeout", "stats")},
    )


@pytest.mark.parametrize(
    ("inner", "attempts", "found"), [(5, 1, True), (0.9, 3, True), (0.5, 3, False), (2, 1, False)]
)
def test_an_outer_timeout_must_cover_all_inner_attempts(inner, attempts, found):
    application = Application(
        front=lambda call, _: call("api", 2), api=lambda call, _: call("db", inner, attempts)
    )
    assert problems(searched(application)) == ({("timeout-order", "db")} if found else set())


@pytest.mark.parametrize(("outer", "inner"), list(itertools.product([1, 2], [1, 3])))
def test_retries_are_a_problem_only_if_two_services_multiply_them(outer, inner):
    application = Application(
        front=lambda call, _: call("api", 9, outer), api=lambda call, _: call("db", 1, inner)
    )
    findings = searched(application)
    assert problems(findings) == ({("retries", "db")} if outer > 1 and inner > 1 else set())
    assert [row["attempts"] for row in summary.rows(findings)] == [str(outer), str(inner)]


def test_slow_calls_that_add_up_fail_a_test_that_survives_a_hang():
    application = Application(
        front=lambda call, _: call("api", 2),
        api=lambda call, _: all(call("cache") for _ in range(5)) or True,
    )
    failing = [
        run.faults[0].action
        for run in searched(application).runs_of(Dependency("api", "cache"))
        if run.failed
    ]
    assert failing == ["delay"]


def stays_broken(call, state):
    state["broken"] = state.get("broken") or not call("db")
    return not state["broken"] and (call("stats") or True)


def never_calls_again(call, state):
    state["open"] = state.get("open") or not call("db")
    return call("stats") or True


def fails_although_it_calls(call, state):
    state["broken"] = not call("db") or state.get("broken")
    return (call("stats") or True) and not state["broken"]


@pytest.mark.parametrize("front", [stays_broken, never_calls_again, fails_although_it_calls])
def test_a_service_that_does_not_recover_is_named_and_spoils_no_other_result(front):
    application = Application(front=front)
    findings = searched(application)
    assert problems(findings) == {("no-recovery", "db")}
    assert needs(findings)["stats"] == "optional"
    assert set(application.restarted) == {"front"}


def test_a_circuit_breaker_that_closes_again_is_no_problem():
    def front(call, state):
        if state.get("open"):
            state["open"] -= 1
            return False
        state["open"] = 0 if call("db") else 3
        return not state["open"] and (call("stats") or True)

    findings = searched(Application(front=front), recover_within=30)
    assert (needs(findings), problems(findings)) == ({"db": "required", "stats": "optional"}, set())


@pytest.mark.parametrize("period", range(1, 8))
def test_a_test_that_fails_now_and_then_is_inconclusive(period):
    """Whichever run it strikes, it never makes the optional dependency required."""
    pattern = itertools.cycle([*[True] * (period - 1), False])
    with pytest.raises(Inconclusive):
        searched(Application(front=lambda call, _: (call("db") or True) and next(pattern)))


def test_what_the_budget_leaves_out_is_named_and_not_called_optional():
    findings = searched(Application(front=shop), budget=2)
    assert findings.search.incomplete
    assert set(needs(findings).values()) == {""}
    assert "  front -> db hang" in summary.overview(findings, describe)


def test_a_call_that_is_cached_is_not_judged():
    def front(call, state):
        state["config"] = state.get("config") or call("config")
        return call("db")

    findings = searched(Application(front=front))
    assert (needs(findings), problems(findings)) == ({"db": "required", "config": ""}, set())


def test_a_replay_runs_only_its_faults_and_finds_the_same_problem():
    findings = searched(Application(front=stays_broken), replay=["front -> db hang"])
    assert (len(findings.runs), problems(findings)) == (1, {("no-recovery", "db")})


@pytest.mark.parametrize(
    "line",
    [
        "a -> b hang",
        "deployment/a.shop -> service/b:80 delay 1.5s",
        "a -> [fd00::1]:443 refuse",
        "a -> b status NOT_FOUND",
    ],
)
def test_a_fault_is_printed_as_it_is_written(line):
    assert str(CallFault.parse(line)) == line


@pytest.mark.parametrize(
    "line",
    [
        "a b hang",
        "a -> b",
        "a -> b delay",
        "a -> b delay 2",
        "a -> b status 200",
        "a -> b hang 2s",
        "a -> -j hang",
        7,
    ],
)
def test_a_wrong_fault_is_rejected(line):
    with pytest.raises(UsageError):
        CallFault.parse(line)


def test_a_cache_and_its_database_are_combined():
    def front(call, state):
        is_cached = call("cache") and state.get("filled")
        state["filled"] = True
        return is_cached or call("db")

    assert needs(searched(Application(front=front))) == {"cache": "fallback", "db": "fallback"}


def test_a_failure_that_outlasts_its_fault_is_not_blamed_on_the_next_one():
    def front(call, state):
        failed_before, state["failed"] = state.get("failed"), not call("db")
        return (call("stats") or True) and not (failed_before or state["failed"])

    findings = searched(Application(front=front), recover_within=30)
    assert (needs(findings), problems(findings)) == ({"db": "required", "stats": "optional"}, set())


def test_a_replay_of_several_faults_finds_the_retries_of_the_fallback():
    application = Application(
        front=lambda call, _: call("a") or call("b", 9, 2), b=lambda call, _: call("c", attempts=2)
    )
    assert problems(searched(application)) == {("retries", "c")}
    assert problems(searched(application, replay=["front -> a refuse", "b -> c refuse"])) == {
        ("retries", "c")
    }


OUTER, INNER = Dependency("front", "api"), Dependency("api", "db")
HANG = CallFault(INNER, "hang")


def judged(outer, *held, protocol="http", **details):
    """Returns the findings of one hang. A call is its start, its end and its outcome."""
    calls = [
        Call(OUTER, "http", *outer),
        *(Call(INNER, protocol, *call, str(HANG)) for call in held),
    ]
    search = Search(
        None,
        1,
        1,
        baseline=Run((), [Call(d, protocol, 0, 0.1, "answered") for d in (OUTER, INNER)]),
    )
    search.results[HANG,] = Run((HANG,), calls, **details)
    return Findings(search, lambda target: {target}, LIMIT)


def test_a_tcp_client_that_gives_up_but_keeps_its_connection_has_a_timeout():
    assert not problems(judged((0, 1, "answered"), (0.1, 30, "limit"), protocol="tcp"))
    assert problems(judged((0, 2, "cancelled"), (0.1, 30, "limit"), protocol="tcp")) == {
        ("no-timeout", "db")
    }


def test_a_propagated_deadline_beside_a_probe_is_in_order():
    assert not problems(
        judged((0, 2, "cancelled"), (0.01, 2.01, "cancelled"), (1.5, 2.9, "cancelled"))
    )


def test_a_service_that_gives_up_with_the_test_has_no_known_timeout():
    findings = judged(
        (0, 5, "cancelled"), (0.01, 5, "cancelled"), error=TimeoutError(), seconds=5.0
    )
    assert summary.rows(findings)[1]["timeout"].startswith("unknown")


def test_one_replica_of_many_that_does_not_recover_is_found_and_replayed():
    findings = searched(Application(replicas=6, front=never_calls_again))
    assert problems(findings) == {("no-recovery", "db")}
    replay = [str(fault) for fault in findings.problems()[0].run.faults]
    assert problems(searched(Application(replicas=6, front=never_calls_again), replay=replay)) == {
        ("no-recovery", "db")
    }
    assert not problems(searched(Application(replicas=6, front=shop)))


def test_a_call_that_a_probe_also_makes_is_still_combined_as_a_fallback():
    def front(call, _):
        call("db")
        return call("cache") or call("db")

    findings = searched(Application(front=front), background={Dependency("front", "db")})
    assert needs(findings) == {"cache": "fallback", "db": "fallback"}
