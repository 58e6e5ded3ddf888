"""What trials do, and in which order: on a small service of this process, with traffic as it is in earnest."""

from __future__ import annotations

import json
import threading
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from math import inf
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.failover import service_failover, switchover
from pytest_k8sha.clusters.cleanup.undo_names import BOOK, HOME
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    EnvironmentFailure,
    ImpactRefused,
    Inconclusive,
    NotEvaluated,
    WaitTimeout,
)
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.safety.journal import Journal, read
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.backups.reliability import PARTS
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.experiments.failover.mechanisms.base import (
    MechanismFailed,
    Pointed,
    Status,
    SwitchRefused,
)
from pytest_k8sha.experiments.failover.plan import Plan
from pytest_k8sha.experiments.failover.scenarios import cluster_faults, scenarios
from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment
from pytest_k8sha.experiments.failover.scenarios.recovery_phases import parts
from pytest_k8sha.experiments.undo_handlers import WAYS
from tests.beside import served

# A trial starts a process that sends requests, and waits in real time.
pytestmark = pytest.mark.slow


@dataclass
class Town(Pointed):
    """The service, and the mechanism that moves it. No user is served from ``sick`` on until a member is ordered to
    serve."""

    serving: str = "east"
    sick: float = inf
    cut: bool = False
    """Whether east hears nobody."""
    lists_books: bool = True
    left: int = 0
    """Of ten users so many are still served by east when west serves."""
    books: dict[str, dict[str, str]] = field(default_factory=lambda: defaultdict(dict))

    def __post_init__(self) -> None:
        super().__init__(["east", "west"])
        self.users = count()

    def status(self) -> Status:
        return Status(self.serving)

    def switch(self, to: str) -> None:
        self.serving, self.sick = to, inf

    def answer(self, asked: Request) -> Response:
        place, book, *number = asked.path.strip("/").split("/")
        if place != "books":  # past the mechanism
            if place == "east" and self.cut:
                clock.pause(1.5)
            return Response(503, headers={"X-Member": place})
        if clock.now() >= self.sick:
            return Response(503)
        if asked.method == "DELETE":
            self.books.pop(book, None)
        elif asked.method == "PUT":
            self.books[book][number[0]] = asked.body.decode()
        elif not number and not self.lists_books:
            return Response(503)
        elif not number:
            clock.pause(0.03)  # users go on writing meanwhile
        found = self.books.get(book, {})
        member = "east" if next(self.users) % 10 < self.left else self.serving
        body: Any = found.get(number[0], "") if number else dict(found)
        return Response(body=body, headers={"X-Member": member})


@dataclass
class Losing:
    """A loss of which this test says what it does."""

    lose: Callable[[], object]
    restore: Callable[[], object]
    report: Any = field(
        default_factory=lambda: SimpleNamespace(title="a loss", effect="it is lost")
    )

    @contextmanager
    def running(self) -> Iterator[Any]:
        began = clock.now()
        self.lose()
        self.report.injected = (began, clock.now())
        try:
            yield SimpleNamespace(hold=clock.pause)
        finally:
            self.restore()


@dataclass
class Square(DrillEnvironment):
    """Where the clusters lose what a test says."""

    losses: dict[str, Losing] = field(default_factory=dict)
    server: Any = None

    def experiment(self, name: str, part: cluster_faults.ClusterPart) -> Any:  # noqa: ARG002 - as the stage has it
        return self.losses[name]

    def alert_watcher(self, part: cluster_faults.ClusterPart) -> Any:  # noqa: ARG002
        return nullcontext()


@pytest.fixture(autouse=True)
def _quick(monkeypatch: pytest.MonkeyPatch) -> None:
    """Users come eight times as often as in earnest, and who waits for them is done in a fraction of the time."""
    monkeypatch.setattr("pytest_k8sha.experiments.failover.scenarios.traffic.RATE", 80.0)
    monkeypatch.setattr(
        "pytest_k8sha.experiments.failover.scenarios.service_writes.DIRECT_RATE", 40.0
    )
    monkeypatch.setattr("pytest_k8sha.experiments.probes.recovery.STEADY_SECONDS", 0.125)


def hasty(square: Square) -> None:
    """Has the plan promise more than a service keeps, so that no test waits for it for long."""
    goals = square.plan.objectives.model_copy(update={"rto": 0.25, "pause": 0.25})
    square.plan = square.plan.model_copy(update={"objectives": goals})


def unhurried(square: Square, monkeypatch: pytest.MonkeyPatch) -> None:
    """Gives the plan an RTO that a slow answer of a busy machine does not miss, without a longer wait for it."""
    goals = square.plan.objectives.model_copy(update={"rto": 60.0})
    square.plan = square.plan.model_copy(update={"objectives": goals})
    monkeypatch.setattr(scenarios, "_MARGIN", -60.0)


@pytest.fixture
def square(tmp_path: Path) -> Iterator[Square]:
    """Every trial leaves no record behind, however it ends."""
    town, journal = Town(), Journal(tmp_path / "journal.jsonl", run="r1", label="me")
    with served(Server("127.0.0.1:0", town.answer, threads=40)) as server:
        url = f"http://127.0.0.1:{server.server_port}"
        members = {
            name: {"priority": n, "url": f"{url}/{name}"}
            for n, name in enumerate(("east", "west"), 1)
        }
        plan = Plan.model_validate(
            {
                "service": {"url": f"{url}/books"},
                "members": members,
                "objectives": {"rto": "3s", "pause": "3s", "calm": "1m"},
                "mechanism": {
                    "orders": dict.fromkeys(("status", "switch", "drain", "failback"), "true")
                },
            }
        )
        guard = SimpleNamespace(journal=journal, uid="u")
        cluster: Any = SimpleNamespace(name="east", guard=guard, journal=journal)
        yield Square(
            {"east": cluster, "west": cluster},
            plan,
            town,
            tmp_path / "failover.yaml",
            tmp_path,
            server=server,
        )
        assert town.books == {}
    journal.close(clean=True)


def left(square: Square) -> list[str]:
    """What `k8sha recover` would have to take back now."""
    return [
        entry.data["way"]["of"]
        for entry in read(square.folder / "journal.jsonl").open
        if entry.what == "fault"
    ]


def test_a_loss_with_a_late_effect_is_measured(
    square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The service goes on for a while without its API servers, until its lease runs out: they stay lost, and no member
    takes over."""
    hasty(square)
    monkeypatch.setattr(scenarios, "_MARGIN", -0.25)
    town: Any = square.mechanism

    def lose() -> None:
        town.sick = clock.now() + 0.4

    def restore() -> None:
        town.sick = inf

    square.losses["east"] = Losing(lose, restore)
    seen = scenarios.lose(square, cluster_faults.SERVERS)
    judge = Judge()
    service_failover.served_again(judge, seen, square.plan.objectives)
    verdict, reason = judge.conclude()
    assert verdict is Verdict.FAILED, reason
    assert reason.startswith("RTO")
    assert left(square) == []


def test_a_failover_is_recorded_by_its_parts(
    square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No user is served from the loss on, the mechanism moves the users 0.4 s later, and they are served again 0.3 s
    after that: each part tells its own share, also where the mechanism once gives no answer."""
    town: Any = square.mechanism
    status, moments = town.status, []

    def lose() -> None:
        town.sick = clock.now()
        threading.Timer(0.4, move).start()

    def move() -> None:
        town.serving = "west"
        moments.append(clock.now())
        threading.Timer(0.3, town.switch, ["west"]).start()

    def said() -> Status:
        if town.sick < clock.now() < town.sick + 0.1:
            raise MechanismFailed("no answer")
        return status()

    monkeypatch.setattr(town, "status", said)
    square.losses["east"] = Losing(lose, lambda: None)
    seen, judge = scenarios.lose(square, cluster_faults.PATH), Judge()
    service_failover.served_again(judge, seen, square.plan.objectives)
    found = {
        one.name.removeprefix("RTA "): one for one in judge.measures if one.name.startswith("RTA ")
    }
    assert list(found) == list(PARTS)
    whole = parts(seen)
    assert (
        (whole.detect + whole.decide).lo
        <= moments[0] - seen.fault.start
        <= (whole.detect + whole.decide).hi
    )
    assert whole.detect.hi < 0.3
    assert whole.recover.hi >= 0.3
    rto = seen.recovery()
    rest = whole.detect + whole.decide + whole.recover
    assert max(rest.lo, rto.lo) <= min(rest.hi, rto.hi), "the parts are those of the RTO"
    assert whole.verify.hi > 0


def test_the_mechanism_is_not_polled_during_a_failback(
    square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its programs may take a lock, and an order would fail by a poll whose answer is not needed."""
    town: Any = square.mechanism
    failback, asking = town.failback, []

    def home() -> None:
        asking.append("k8sha-mechanism" in {thread.name for thread in threading.enumerate()})
        failback()

    monkeypatch.setattr(town, "failback", home)
    square.losses["east"] = Losing(lambda: town.switch("west"), lambda: None)
    scenarios.lose(square, cluster_faults.PATH)
    assert asking == [False]


def test_a_standby_whose_records_cannot_be_read_does_not_end_the_trial(
    square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The trial still has a recovery time, and users are moved back."""
    module = "pytest_k8sha.experiments.failover.scenarios.service_writes"
    monkeypatch.setattr(f"{module}._ANSWER_TIMEOUT", 1.0)
    monkeypatch.setattr(f"{module}._RETRY_TIMEOUT", 0.0)
    town: Any = square.mechanism

    def lose() -> None:
        town.lists_books = False
        town.switch("west")

    square.losses["east"] = Losing(lose, partial(setattr, town, "lists_books", True))

    trial = scenarios.lose(square, cluster_faults.PATH)

    assert trial.away is None
    assert town.serving == "east"


def test_what_a_trial_moved_and_wrote_is_in_the_journal(square: Square) -> None:
    """A run may be killed at any moment. One that breaks off removes its records, and leaves its users to the end of
    the run."""
    town: Any = square.mechanism
    seen = []

    def lose() -> None:
        town.switch("west")
        seen.extend(left(square))
        raise EnvironmentFailure("the cluster does not do so")

    square.losses["east"] = Losing(lose, lambda: None)
    with pytest.raises(EnvironmentFailure):
        scenarios.lose(square, cluster_faults.PATH)
    assert seen == [HOME, BOOK, BOOK, BOOK]
    assert left(square) == [HOME]


def test_what_cannot_be_tried_moves_and_writes_nothing(
    square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The plan does not say how the network is lost: that is told before the first write."""
    monkeypatch.setattr(
        square, "experiment", lambda name, part: DrillEnvironment.experiment(square, name, part)
    )
    monkeypatch.setattr(square, "traffic", lambda: pytest.fail("users are at work"))
    for trial in (
        lambda: scenarios.lose(square, cluster_faults.PATH),
        lambda: scenarios.flap(square),
    ):
        with pytest.raises(NotEvaluated, match="does not define the path fault for east"):
            trial()


def test_users_come_home_by_the_plan(tmp_path: Path) -> None:
    """As `k8sha recover` does it, twice: the failback is ordered when another member serves, and else nothing is."""
    url, path, active = "http://127.0.0.1:9", tmp_path / "failover.yaml", tmp_path / "active"
    orders = {
        "status": ["cat", "active"],
        "failback": ["cp", "first", "active"],
        "switch": "false",
        "drain": "false",
    }
    members = {"east": {"priority": 1}, "west": {"priority": 2}}
    path.write_text(
        json.dumps({"service": {"url": url}, "members": members, "mechanism": {"orders": orders}})
    )
    (tmp_path / "first").write_text("east")
    active.write_text("west")
    way: Any = WAYS[HOME]
    way.take({"plan": str(path)})
    assert active.read_text() == "east"
    (tmp_path / "first").unlink()
    way.take({"plan": str(path)})


def test_a_run_orders_nothing_above_a_ceiling(tmp_path: Path) -> None:
    """One cluster may only be looked at: its users are not moved, whatever the mechanism would do."""
    url, path, moved = "http://127.0.0.1:9", tmp_path / "failover.yaml", tmp_path / "moved"
    orders = {word: ["touch", "moved"] for word in ("switch", "drain", "failback")} | {
        "status": ["echo", "east"]
    }
    members = {"east": {"priority": 1}, "west": {"priority": 2}}
    path.write_text(
        json.dumps({"service": {"url": url}, "members": members, "mechanism": {"orders": orders}})
    )

    def fleet(west: Impact) -> Any:
        ceilings = {"east": Impact.DISRUPT, "west": west}
        return {
            n: SimpleNamespace(ceiling=c, capabilities=SimpleNamespace(uid=n))
            for n, c in ceilings.items()
        }

    how = DrillEnvironment.open(fleet(Impact.EXERCISE), path, tmp_path).mechanism
    assert how.status().active == "east"
    for order in (partial(how.switch, "west"), partial(how.drain, "east"), how.failback):
        with pytest.raises(
            ImpactRefused, match="above the ceiling of west; the command was not sent"
        ):
            order()
    assert not moved.exists()
    DrillEnvironment.open(fleet(Impact.DISRUPT), path, tmp_path).mechanism.switch("west")
    assert moved.exists()


def test_a_partitioned_member_must_answer_during_the_partition(
    square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """East is asked past the mechanism by way of the network that is lost. What it says when that is back, until the
    failback is taken, is no proof that it wrote nothing."""
    town: Any = square.mechanism
    back = clock.Deadline(inf)

    def lose() -> None:
        town.cut = True
        town.switch("west")

    def restore() -> None:
        nonlocal back
        town.cut, back = False, clock.Deadline(0.3)

    def failback() -> None:
        if not back.passed:
            raise SwitchRefused("east has not been well for long")
        town.switch("east")

    monkeypatch.setattr(town, "failback", failback)
    square.losses["east"] = Losing(lose, restore)
    seen = scenarios.lose(square, cluster_faults.PATH)
    assert seen.away is not None
    assert not seen.away.altered, seen.away
    assert seen.late["east"] == 0
    assert seen.late["west"] > 0
    judge = Judge()
    service_failover.one_writer(judge, seen)
    verdict, reason = judge.conclude()
    assert verdict is Verdict.INCONCLUSIVE, reason
    assert "members.east.url" in reason


@pytest.mark.parametrize(("share", "wanted"), [(1, Verdict.FAILED), (1000, Verdict.PASSED)])
def test_what_is_kept_is_read_where_it_is_written(
    square: Square, monkeypatch: pytest.MonkeyPatch, share: int, wanted: Verdict
) -> None:
    """Reads are shared, and the first one after the failback is answered by west, which has everything. East has thrown
    away what was written meanwhile; which users miss, unless none of their reads ever goes there."""
    monkeypatch.setattr(
        "pytest_k8sha.experiments.failover.scenarios.service_writes._RETRY_TIMEOUT", 1.0
    )
    town: Any = square.mechanism
    answer, own, shared = town.answer, defaultdict[str, dict[str, str]](dict), [True] * share

    def answers(asked: Request) -> Response:
        place, book, *number = asked.path.strip("/").split("/")
        response = answer(asked)
        if place != "books" or response.status != 200:
            return response
        if asked.method == "PUT" and town.serving == "east":
            own[book][number[0]] = asked.body.decode()
        if asked.method == "GET" and not number and town.serving == "east":
            if shared:
                shared.pop()
                return Response(body=response.body, headers={"X-Member": "west"})
            return Response(body=dict(own[book]), headers={"X-Member": "east"})
        return response

    monkeypatch.setattr(square.server, "answer", answers)
    square.losses["east"] = Losing(lambda: town.switch("west"), lambda: None)
    judge = Judge()
    service_failover.check_failback(scenarios.lose(square, cluster_faults.PATH), judge)
    verdict, reason = judge.conclude()
    assert verdict is wanted, reason
    assert "what was written meanwhile" in {
        f.subject for f in judge.findings if f.verdict is wanted
    }


def test_a_member_without_a_successor_proves_no_calm(
    square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Where east is not fit again after the first failover no user could go back there, and the second fault is left
    out."""
    town: Any = square.mechanism

    def fit(*, calm: bool) -> None:
        if not calm:
            raise WaitTimeout("east is fit", waited=60, attempts=9, last="")

    def never() -> None:
        raise AssertionError("west was cut off as well")

    monkeypatch.setattr(square, "await_standby", fit)
    square.losses = {
        "east": Losing(lambda: town.switch("west"), lambda: None),
        "west": Losing(never, never),
    }
    judge = Judge()
    switchover.calm(judge, scenarios.flap(square), square.plan.objectives)
    verdict, reason = judge.conclude()
    assert verdict is Verdict.INCONCLUSIVE, reason
    assert reason.startswith("a second failover")


def test_a_loss_that_no_user_feels_proves_no_failover(
    square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What the plan breaks is not what serves: the first cluster goes on, and it is unknown what a failover would take.
    Without its API servers that may be as it should."""
    unhurried(square, monkeypatch)
    square.losses["east"] = Losing(lambda: None, lambda: None)
    with pytest.raises(Inconclusive, match="east kept serving users"):
        scenarios.lose(square, cluster_faults.PATH)
    assert not scenarios.lose(square, cluster_faults.SERVERS).moved


def test_a_request_that_fails_by_chance_is_no_failover(
    square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Users are refused for a moment, and then go on with the cluster that is said to be lost: they were not served
    again by another cluster."""
    unhurried(square, monkeypatch)
    town: Any = square.mechanism

    def lose() -> None:
        town.sick = clock.now()
        threading.Timer(0.05, town.switch, ["east"]).start()

    square.losses["east"] = Losing(lose, lambda: None)
    with pytest.raises(Inconclusive, match="east kept serving users"):
        scenarios.lose(square, cluster_faults.PATH)


def test_an_error_refuses_nothing(square: Square, monkeypatch: pytest.MonkeyPatch) -> None:
    """The program that switches does not end: no user is sent to the sick cluster, and nothing is proved by that."""

    def switch(to: str) -> None:
        raise MechanismFailed(f"the switch to {to} did not end")

    hasty(square)
    monkeypatch.setattr(square.mechanism, "switch", switch)
    square.losses["west"] = Losing(lambda: None, lambda: None)
    seen = scenarios.refuse(square)
    assert (seen.refused, seen.failed) == ("", "the switch to west did not end")


@pytest.mark.parametrize(
    ("word", "left", "wanted"), [("switch", 0, Verdict.PASSED), ("drain", 7, Verdict.FAILED)]
)
def test_users_that_did_not_move_are_found(
    square: Square, word: str, left: int, wanted: Verdict
) -> None:
    """Three of ten users have moved, and the others go on at east: neither the first of them nor a failback that comes
    before the pause is over may hide that."""
    town: Any = square.mechanism
    town.left = left
    if left:
        hasty(square)
    judge = Judge()
    switchover.moved(judge, scenarios.planned_switch(square, word), square.plan.objectives)
    verdict, reason = judge.conclude()
    assert verdict is wanted, reason
    assert {f.subject for f in judge.findings if f.verdict is verdict} >= {
        "who writes",
        "who reads",
    }


def test_the_errors_of_the_failback_do_not_count_toward_a_switch(
    square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The switch causes two short outages within its pause, after which a recovery takes long to be steady."""
    monkeypatch.setattr("pytest_k8sha.experiments.failover.scenarios.traffic.RATE", 10.0)
    town: Any = square.mechanism
    goals = square.plan.objectives.model_copy(update={"pause": 3.0})
    square.plan = square.plan.model_copy(update={"objectives": goals})

    def interrupt(seconds: float) -> None:
        town.sick = 0.0
        threading.Timer(seconds, setattr, [town, "sick", inf]).start()

    def switch(to: str) -> None:
        town.serving = to
        interrupt(0.3)
        if to == "west":
            threading.Timer(2.0, interrupt, [0.3]).start()

    monkeypatch.setattr(town, "switch", switch)
    trial = scenarios.planned_switch(square, "switch")

    order, failback = trial.faults
    assert trial.recovery().hi < failback.start - order.start


@pytest.mark.parametrize("refuses", [True, False])
def test_the_return_of_a_standby_is_not_the_order(
    square: Square, monkeypatch: pytest.MonkeyPatch, refuses: bool
) -> None:
    """Requests that fail while the standby starts do not count for the order; an outage that it caused does."""
    town: Any = square.mechanism

    def switch(to: str) -> None:
        if refuses:
            raise SwitchRefused(f"{to} is not well")
        town.sick = 0.0

    def restore() -> None:
        town.sick = 0.0
        clock.pause(0.2)
        town.sick = inf

    hasty(square)
    monkeypatch.setattr(scenarios, "_MARGIN", 0.0)
    monkeypatch.setattr(town, "switch", switch)
    square.losses["west"] = Losing(lambda: None, restore)
    trial = scenarios.refuse(square)
    order, restored = trial.faults
    if refuses:
        assert trial.recovery().hi <= restored.start - order.start
    else:
        assert trial.recovery().lo > square.plan.objectives.pause


@pytest.mark.parametrize("failovers", [1, 2])
def test_a_failover_during_the_warm_up_is_no_part_of_the_trial(
    failovers: int, square: Square, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The traffic starts anew, so that no write of the standby looks like a second writer; twice is inconclusive."""
    town: Any = square.mechanism
    start, attempts = square.traffic, count(1)

    def traffic() -> Any:
        town.serving = "west" if next(attempts) <= failovers else "east"
        return start()

    monkeypatch.setattr(square, "traffic", traffic)
    with pytest.raises(Inconclusive, match="left east twice") if failovers == 2 else nullcontext():
        with square.under_traffic() as users:
            assert {ack.member for ack in users.answers()} == {"east"}
    assert town.serving == "east"
