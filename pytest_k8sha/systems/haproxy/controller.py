"""The controller of the reference mechanism: it runs health checks, routes traffic, and accepts commands.

A handover always follows this order: stop granting the write lease, stop all traffic, wait until the old writer
releases its lease or the lease expires, and only then activate the new member.
"""

from __future__ import annotations

import errno
import hmac
import json
import secrets
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock
from pytest_k8sha.core.network import http_request
from pytest_k8sha.experiments.failover.http_server import Request, Response, Server
from pytest_k8sha.experiments.failover.mechanisms.base import SwitchRefused
from pytest_k8sha.extension import EnvironmentFailure, K8shaError, UsageError
from pytest_k8sha.systems.haproxy import proxy as haproxy
from pytest_k8sha.systems.haproxy.arbiter import Arbiter, Memory
from pytest_k8sha.systems.haproxy.failover_mechanisms import credentials

if TYPE_CHECKING:
    from pytest_k8sha.core.runtime import processes
    from pytest_k8sha.experiments.failover.plan import Plan

_NOTIFY_TIMEOUT = 2.0
"""Timeout in seconds for telling a member to acquire the lease. If that fails, it does so by itself."""


class Gatekeeper:
    """Runs the mechanism of a plan of the kind ``gate``. ``folder`` holds its persistent state; ``tell`` is called with
    each event."""

    def __init__(self, plan: Plan, base: Path, folder: Path, tell: Callable[[str], None]) -> None:
        if plan.mechanism.gate is None:
            raise UsageError(
                "the mechanism of this plan is not the reference mechanism",
                remedy="mechanism: {gate: …}",
            )

        self.plan = plan
        self.rules = plan.mechanism.gate
        self._on_event = tell
        self._folder = folder
        self._file = folder / "gate.json"
        self._auth_headers = credentials(self.rules, base)
        memory = Memory.load(self._file, plan.names)
        self._arbiter = Arbiter(plan.names, self.rules, memory, clock.now(), self._keep)
        self._lock = threading.RLock()
        """Guards the arbiter."""
        self._handover_lock = threading.Lock()
        """Allows one handover at a time."""
        self._socket = base / self.rules.socket if self.rules.socket else None
        self._program: processes.Program | None = None
        self._proxy: haproxy.Runtime | None = None
        self._applied: tuple[str, dict[str, int]] | None = None
        self._last_reason = ""

    def run(self, stopped: threading.Event) -> None:
        """Runs until ``stopped`` is set. Raises `EnvironmentFailure` if another gate is running, and
        `ProgramUnavailable` or `StartFailed` if HAProxy does not start."""
        try:
            server = Server(self.rules.control, self._answer)
        except OSError as error:
            remedy = "mechanism.gate.control: an address of this machine, and a port that this user may bind"
            if error.errno == errno.EADDRINUSE:
                remedy = "stop the gate that is running there"
            problem = (
                f"the gate cannot listen for commands at {self.rules.control} ({error.strerror})"
            )
            raise EnvironmentFailure(problem, remedy=remedy) from error

        threading.Thread(
            target=server.serve_forever, kwargs={"poll_interval": 0.1}, daemon=True
        ).start()
        try:
            self._ensure_proxy()
            with ThreadPoolExecutor(len(self.plan.names)) as pool:
                while not stopped.is_set():
                    round_ = clock.Deadline(self.rules.every)
                    self._run_round(pool)
                    stopped.wait(round_.left)
        finally:
            server.shutdown()
            server.server_close()
            if self._program is not None:
                self._program.end(2.0)

    def _ensure_proxy(self) -> None:
        """Starts HAProxy, or restarts it if it has exited."""
        if self._socket is not None:
            self._proxy = haproxy.Runtime(self._socket)
            self._applied = None  # a reload by its owner silently resets the runtime settings
        elif self._program is None or self._program.code is not None:
            addresses = {name: str(self.plan.members[name].address) for name in self.plan.names}
            self._program, self._proxy = haproxy.start(
                self.rules.listen, self._folder, addresses, self.rules.timeout
            )
            self._applied = None

    def _run_round(self, pool: ThreadPoolExecutor) -> None:
        """Checks the health of every member once, fails over if that is due, and updates the routing."""
        names = self.plan.names
        problems = dict(zip(names, pool.map(self._check_health, names), strict=True))
        with self._lock:
            for name, problem in problems.items():
                self._arbiter.record_health(name, problem, clock.now())

        if not self._handover_lock.acquire(blocking=False):
            return  # an operator's command is in progress

        try:
            self._ensure_proxy()
            with self._lock:
                to, why = self._arbiter.due(clock.now())

            if why != self._last_reason:
                self._last_reason = why
                self._on_event(f"{why}; {to} takes over" if to else why or "no failover is needed")

            if to:
                self._hand_over(to, ordered=False)
            else:
                self._route_to_active()
        except (K8shaError, OSError) as error:  # reported, and retried in the next round
            self._on_event(str(error))
        finally:
            self._handover_lock.release()

    def _check_health(self, name: str) -> str:
        """Runs a member's health check; returns the problem, or an empty string. A nonce in the URL must be echoed,
        which rules out a cached response."""
        nonce = secrets.token_hex(8)
        url = str(self.plan.members[name].health)
        try:
            reply = http_request.ask(
                "GET", url.replace("{nonce}", nonce), timeout=self.rules.timeout
            )
        except OSError as error:
            return f"its health check got no answer ({type(error).__name__} {error})"

        if reply.status != 200:
            return f"its health check returned {reply.status}: {reply.text[:200]}"
        if "{nonce}" in url and nonce not in reply.text:
            return "its health check was answered from a cache"
        return ""

    def _hand_over(self, to: str, *, ordered: bool, force: bool = False) -> None:
        """Makes ``to`` active. The caller holds ``_handover_lock``. On `SwitchRefused` the old member stays active."""
        problem = self._check_health(to)  # a fresh check, not that of the last round
        arbiter = self._arbiter
        with self._lock:
            arbiter.record_health(to, problem, clock.now())
            objection = arbiter.objection(to, force=force)
            if objection:
                raise SwitchRefused(objection)
            old = arbiter.memory.active
            if old != to:
                arbiter.close()

        try:
            if old != to:
                self._route("", dict.fromkeys(self.plan.names, 0))
                self._wait_for_lease_end(old)
            with self._lock:
                arbiter.open(to, clock.now(), ordered=ordered)
        except BaseException:
            arbiter.handing = False
            with suppress(K8shaError):
                self._route_to_active()  # the old member stays active
            raise

        self._notify_member(to, "yes", _NOTIFY_TIMEOUT)
        self._route_to_active()
        self._on_event(f"{to} is active{', as requested' if ordered else ''}")

    def _wait_for_lease_end(self, old: str) -> None:
        """Waits until the old writer can no longer acknowledge writes."""
        while old and (left := self._arbiter.free_at - clock.now()) > 0:
            if self._notify_member(old, "no", left):
                return
            clock.pause(min(0.1, left))

    def _keep(self, memory: Memory) -> None:
        try:
            memory.save(self._file)
        except OSError as error:
            problem = (
                f"{self._file} cannot be written ({error.strerror}), so no state change is allowed"
            )
            remedy = "free up disk space, or choose another folder with --state"
            raise EnvironmentFailure(problem, remedy=remedy) from error

    def _notify_member(self, name: str, held: str, timeout: float) -> bool:
        """Tells a member to release or acquire the write lease. Returns whether it confirmed."""
        url = self.plan.members[name].right
        if url is None:
            return False

        with suppress(OSError):
            reply = http_request.ask(
                "POST", f"{url}?held={held}", timeout=timeout, headers=self._auth_headers
            )
            return reply.status == 200
        return False

    def _route_to_active(self) -> None:
        with self._lock:
            active = self._arbiter.memory.active
            shares = self._arbiter.shares(
                {name: member.weight for name, member in self.plan.members.items()}
            )
        self._route(active, shares)

    def _route(self, writer: str, shares: dict[str, int]) -> None:
        """Tells HAProxy which member gets the writes and how to share the reads, if that has changed."""
        if self._applied != (writer, shares):
            if self._proxy is None:
                raise EnvironmentFailure("HAProxy has not been started yet")
            self._applied = None  # if the command fails, the next round sends it again
            self._proxy.lead(writer, shares)
            self._applied = writer, shares

    def _answer(self, request: Request) -> Response:
        """Handles a request to the control address, from an operator or a member."""
        authorization = self._auth_headers.get("Authorization", "")
        if authorization and not hmac.compare_digest(
            request.headers.get("Authorization") or "", authorization
        ):
            return Response(401, "the token is missing or wrong")

        member = request.query.get("to") or request.query.get("member") or ""
        if member and member not in self.plan.members:
            return Response(404, f"there is no member {member}")

        try:
            match request.method, request.path:
                case "GET", "/status":
                    return Response(body=self._status())
                case "POST", "/lease":
                    return self._answer_lease_request(json.loads(request.body))
                case "POST", "/switch" if member:
                    with self._handover_lock:
                        self._hand_over(
                            member, ordered=True, force=request.query.get("force") == "yes"
                        )
                case "POST", "/drain" if member:
                    self._drain(member)
                case "POST", "/failback":
                    self._failback()
                case _:
                    supported = (
                        "GET /status, POST /switch?to=, /drain?member=, /failback and /lease"
                    )
                    return Response(404, f"{supported} are supported")
        except SwitchRefused as error:
            return Response(409, str(error))
        except (K8shaError, ValueError, KeyError) as error:
            return Response(500, f"{type(error).__name__}: {error}")
        return Response(body=self._status())

    def _answer_lease_request(self, request: dict[str, object]) -> Response:
        member = str(request["member"])
        term = int(str(request["term"]))
        level = request["level"]
        nonce = str(request.get("word"))
        with self._lock:
            arbiter = self._arbiter
            granted = arbiter.grant(
                member, term, level if isinstance(level, list) else [], clock.now(), nonce
            )
            lease = {"seconds": self.rules.lease, "term": arbiter.memory.term, "word": arbiter.word}
            return Response(200 if granted else 409, lease)

    def _drain(self, member: str) -> None:
        """Takes a member out of service. If it is active, another member takes over first."""
        with self._handover_lock:
            with self._lock:
                successor = self._arbiter.next_leader(without=member)
                active = self._arbiter.memory.active

            if member == active:
                if not successor:
                    raise SwitchRefused(f"no member can take over from {member}")
                self._hand_over(successor, ordered=True)

            with self._lock:
                self._arbiter.drain(member)
            self._route_to_active()

    def _failback(self) -> None:
        """Hands over to the preferred member, if it has been healthy for long enough."""
        first = self.plan.names[0]
        with self._lock:
            reason = self._arbiter.too_soon(first, clock.now())
            if reason:
                raise SwitchRefused(reason)

        with self._handover_lock:
            self._hand_over(first, ordered=True)

    def _status(self) -> dict[str, object]:
        with self._lock:
            now = clock.now()
            arbiter = self._arbiter
            memory = arbiter.memory
            return {
                "active": memory.active,
                "ready": not arbiter.handing and not arbiter.unfit(),
                "calm": arbiter.calm(now),
                "said": self._last_reason or arbiter.unfit(),
                "term": memory.term,
                "failovers": memory.failovers,
                "members": {
                    name: health.problem or "well" for name, health in arbiter.health.items()
                },
            }
