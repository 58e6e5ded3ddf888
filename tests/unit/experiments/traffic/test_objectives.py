"""Real requests to a local server, under faults that the test announces as the cluster's methods do."""

from __future__ import annotations

import math
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace
from typing import Any

import pytest

import pytest_k8sha
from pytest_k8sha import Inconclusive, Judge
from pytest_k8sha.core import clock
from pytest_k8sha.core.assertions import blocks
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.probes.fault_events import announced
from pytest_k8sha.experiments.traffic import block, traffic
from pytest_k8sha.experiments.traffic.destination import Destination, TrafficSpec
from pytest_k8sha.plugin.output.objective_lines import objective_lines

pytestmark = pytest.mark.slow


class Page(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        shop = self.server
        if shop.errors_left > 0:
            shop.errors_left -= 1
            self.send_response_only(503)
        else:
            self.send_response_only(200)
        self.end_headers()


class Shop(ThreadingHTTPServer):
    """A server whose next ``errors_left`` responses are errors."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Page)
        self.url = f"http://127.0.0.1:{self.server_port}/"
        self.errors_left = 0.0
        self.judge = Judge()

    def traffic(self, objective: str | None = None, rate: float = 5) -> Any:
        spec = TrafficSpec(self.url, rate, 2.0, objective)
        destination = Destination(SimpleNamespace(), spec, ExitStack())
        return traffic.Traffic(destination, self.judge).running()

    def fail(self, requests: int) -> None:
        self.errors_left = requests
        eventually(lambda: not self.errors_left)

    @contextmanager
    def fault(self, errors: float, name: str = "the shop is closed") -> Iterator[None]:
        with announced("east", name) as event:
            event.is_block = True
            self.errors_left = errors
            event.injected()
            try:
                yield
                event.before_undo()
            finally:
                self.errors_left = 0

    def verdicts(self) -> list[str]:
        (timeline,) = self.judge.timelines
        return [clause["verdict"] for clause in timeline["objective"]]


@pytest.fixture
def shop(monkeypatch: pytest.MonkeyPatch) -> Iterator[Shop]:
    monkeypatch.setattr(block, "PROPAGATION", 0.0)
    with Shop() as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield server
        server.shutdown()


def end_test() -> None:
    try:
        blocks.run_checks()
    finally:
        blocks.forget()


def test_an_empty_block_lasts_until_the_service_has_recovered(shop: Shop) -> None:
    with shop.traffic("recovery <= 20s") as users, shop.fault(errors=4):
        pass

    assert users.failed == 4
    assert shop.verdicts() == ["passed"]


@pytest.mark.parametrize("objective", ["recovery <= 1s", "downtime <= 1s"])
def test_a_service_that_never_recovers_fails_without_the_full_wait(
    shop: Shop, objective: str
) -> None:
    with pytest.raises(AssertionError), shop.traffic(objective, rate=20), shop.fault(math.inf):
        pass

    assert shop.verdicts() == ["failed"]
    assert shop.judge.timelines[0]["seconds"] < 20


def test_errors_of_the_failback_are_a_second_outage(shop: Shop) -> None:
    with shop.traffic() as users:
        with shop.fault(errors=2):
            clock.pause(2)
        shop.fail(2)

    takeover, failback = shop.judge.timelines[0]["faults"]
    assert users.recovery < failback["start"] - takeover["start"]
    assert math.isfinite(users.downtime)


def test_an_inner_fault_has_its_own_recovery_and_its_own_failback(shop):
    with shop.traffic("recovery <= 20s", rate=10), shop.fault(errors=0, name="outer"):
        clock.pause(1.5)
        with shop.fault(errors=3, name="inner"):
            pass
        shop.fail(2)

    faults = shop.judge.timelines[0]["faults"]
    outer, inner, _ = faults
    assert [fault["name"] for fault in faults] == ["outer", "inner", "the fault is undone (inner)"]
    assert outer["start"] < inner["start"] < inner["undone"] < outer["undone"]
    assert shop.verdicts() == ["passed"]


def test_errors_after_the_outer_undo_are_not_those_of_the_inner(shop):
    with shop.traffic(rate=10) as users:
        with shop.fault(errors=0, name="outer"), shop.fault(errors=0, name="inner"):
            pass
        shop.fail(2)

    names = [fault["name"] for fault in shop.judge.timelines[0]["faults"]]
    assert names == ["outer", "inner", "the fault is undone (outer)"]
    assert math.isfinite(users.recovery)


def test_an_outage_that_only_the_inner_undo_ends_fails(shop):
    with (
        pytest.raises(AssertionError, match=r"had not recovered .*\(inner\)"),
        shop.traffic("recovery <= 1s", rate=20),
        shop.fault(errors=0, name="outer"),
        shop.fault(math.inf, name="inner"),
    ):
        pass


def test_errors_before_the_first_fault_count(shop: Shop) -> None:
    def fail_and_then_inject() -> None:
        shop.fail(2)
        clock.pause(0.5)
        with shop.fault(errors=0):
            pass

    with pytest.raises(AssertionError), shop.traffic("error_rate <= 0%"):
        fail_and_then_inject()


def test_recovery_without_a_fault_is_inconclusive(shop: Shop) -> None:
    with pytest.raises(Inconclusive), shop.traffic("recovery <= 20s"):
        pass

    assert shop.verdicts() == ["inconclusive"]


def test_a_fault_that_a_caught_error_has_ended_proves_nothing(shop: Shop) -> None:
    with (
        pytest.raises(Inconclusive),
        shop.traffic("downtime <= 20s"),
        pytest.raises(KeyError),
        shop.fault(math.inf),
    ):
        raise KeyError


def test_an_interrupted_block_is_reported_without_a_pass(shop: Shop) -> None:
    with pytest.raises(KeyError), shop.traffic("downtime <= 20s"):
        raise KeyError

    assert shop.verdicts() == ["inconclusive"]


def test_failed_requests_that_nobody_reads_fail_the_test(shop: Shop) -> None:
    with shop.traffic() as users:
        shop.fail(1)
    assert users.sent

    with pytest.raises(AssertionError):
        end_test()


def test_a_probe_that_nobody_judges_is_reported_and_fails_the_test(shop: Shop) -> None:
    with pytest_k8sha.availability(shop.url, objective="downtime <= 1s"), shop.fault(math.inf):
        pass

    shop.judge.timelines += blocks.unreported_timelines()
    with pytest.raises(AssertionError):
        end_test()
    assert shop.verdicts() == ["failed"]


def test_a_judged_probe_is_reported_once(shop: Shop) -> None:
    with pytest_k8sha.availability(shop.url, objective="error_rate <= 0%") as probe:
        shop.fail(1)
    probe.judge(shop.judge)

    shop.judge.timelines += blocks.unreported_timelines()
    end_test()
    assert shop.verdicts() == ["failed"]


def test_a_probe_of_a_service_names_traffic() -> None:
    with pytest.raises(UsageError) as raised:
        pytest_k8sha.availability("service/shop")

    assert "cluster.traffic" in raised.value.remedy


@pytest.mark.parametrize(
    ("objective", "verdict"), [("downtime <= 20s", "passed"), ("error_rate <= 1%", "failed")]
)
def test_lost_writes_fail_the_test_and_the_traffic_is_still_evaluated(shop, objective, verdict):
    lost_writes = blocks.ObjectiveMissed("3 writes are lost")

    def lose_writes():
        with shop.traffic(objective):
            shop.fail(2)
            raise lost_writes

    with pytest.raises(AssertionError) as failure:
        lose_writes()

    assert failure.value is lost_writes
    assert shop.verdicts() == [verdict]


def test_traffic_that_starts_after_the_fault_is_inconclusive(shop):
    with pytest.raises(Inconclusive), shop.fault(errors=0), shop.traffic("downtime <= 20s"):
        pass

    assert shop.verdicts() == ["inconclusive"]


def test_the_summary_shows_failed_requests_that_the_test_has_only_read(shop):
    with shop.traffic() as users:
        shop.fail(3)
    result = {"nodeid": "test_shop.py::test_it", "check": "", "timelines": shop.judge.timelines}

    [(_, line)] = objective_lines(result)

    assert f"{users.failed} of {users.sent} " in line


def test_printing_the_results_does_not_accept_failed_requests(shop):
    with shop.traffic() as users:
        shop.fail(1)
    print(f"{users.failed} requests failed")  # noqa: T201

    with pytest.raises(AssertionError):
        end_test()


def test_printing_the_results_of_a_probe_does_not_accept_them_either(shop):
    with pytest_k8sha.availability(shop.url, rate=5) as probe:
        shop.fail(1)
    print(probe.outage().failed)  # noqa: T201

    with pytest.raises(AssertionError):
        end_test()


def test_a_test_may_assert_that_its_probe_misses_the_objective(shop):
    with pytest_k8sha.availability(shop.url, rate=5, objective="error_rate <= 1%") as probe:
        shop.fail(2)

    assert probe.outage().verdict() == "failed"
    end_test()


def test_reading_the_verdict_does_not_accept_a_missed_objective(shop):
    with pytest_k8sha.availability(shop.url, rate=5, objective="error_rate <= 1%") as probe:
        shop.fail(2)
    assert probe.outage().verdict() != "passed"

    with pytest.raises(AssertionError):
        end_test()


def test_an_injection_whose_error_the_test_catches_is_no_fault(shop):
    probe = pytest_k8sha.availability(shop.url, objective="downtime <= 20s")
    with probe, suppress(OSError), probe.fault("kill"):
        raise OSError

    assert probe.outage().verdict() != "passed"
    with pytest.raises(Inconclusive, match="an error ended the injection"):
        end_test()
