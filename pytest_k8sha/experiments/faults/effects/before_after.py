"""Meters that compare requests before and during a fault: they now fail, are slower, or get a different response."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Literal

from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import (
    ApiError,
    Inconclusive,
    RequestError,
    TransportError,
    WaitTimeout,
)
from pytest_k8sha.core.kubernetes.ports import tcp_ports
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.faults.effects.meters import (
    TargetsMeter,
    effect_absent,
    effect_present,
    effect_unknown,
    name_of,
)

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.faults.engine import Observation
    from pytest_k8sha.experiments.faults.spec import Measure


BASELINE_ATTEMPTS = 3
"""The number of baseline attempts. The one with the median duration is used."""

BASELINE_TIMEOUT = 20.0
"""Seconds allowed for getting enough consecutive successful baseline attempts. One attempt may take half of this."""

MAX_PARALLEL = 32
"""The number of targets that are probed concurrently."""

CONFIRMATIONS = 2
"""How many consecutive attempts must show the effect. A single request can be lost or slow without a fault."""

RESPONSE_TIMEOUT = 2.0
"""Seconds after which a pod counts as unresponsive, or ten times its baseline if that is longer."""

COMMAND_TIMEOUT = 10.0

UNREACHED = "trying to reach service"
"""The API server's message for an unreachable pod (``k8s.io/apimachinery/pkg/util/proxy/transport.go``)."""

Effect = Literal["fails", "falls silent", "slower", "answers otherwise"]
"""A target that refuses a connection is reachable: it *fails*, but does not *fall silent*."""

REACHED = ("refused", "reset", "EOF")
"""Words in the API server's message which show that the pod's network responded."""


@dataclass
class AttemptResult:
    """The result of one attempt.

    ``said`` is a description for messages. ``text`` is the response, to compare with the baseline. ``silent`` means
    that the target did not even refuse the connection.
    """

    worked: bool
    seconds: float
    said: str
    text: str = ""
    silent: bool = False


class BeforeAfterMeter(TargetsMeter):
    """Observes an effect from outside the target: a request now fails, takes longer, or gets a different response.

    Subclasses define the attempt. An attempt that could not be made does not count as an effect. Targets are probed
    concurrently, because the abort condition is not evaluated while waiting for a response.

    ``by`` is the minimum extra time, in seconds, for the effect *slower*.
    """

    def __init__(self, effect: Effect, *, by: float = 0.0) -> None:
        self._effect = effect
        self._by = by
        self._baseline: dict[str, AttemptResult] = {}
        # Reuse the threads: a new thread must open a connection, which would slow its first response.
        self._threads = ThreadPoolExecutor(MAX_PARALLEL, thread_name_prefix="k8sha-try")

    def names(self) -> list[str]:
        """Returns one name for each target."""
        raise NotImplementedError

    def attempt(self, name: str) -> AttemptResult:
        """Makes one attempt. Raises `Inconclusive` if it could not be made."""
        raise NotImplementedError

    def before(self) -> None:
        names = self.names()
        self._baseline = dict(
            zip(names, self._threads.map(self._measure_baseline, names), strict=True)
        )

    def _measure_baseline(self, name: str) -> AttemptResult:
        try:
            return eventually(
                partial(self._median_attempt, name),
                what=f"{name} works without a fault",
                timeout=BASELINE_TIMEOUT,
                accept=lambda answer: answer.worked,
                describe=lambda answer: answer.said,
            )
        except WaitTimeout as error:
            raise Inconclusive(
                f"{name} did not work before the fault either: {error.last}"
            ) from error

    def _median_attempt(self, name: str) -> AttemptResult:
        """Returns the median of several attempts, or the first failed one. Raises `Inconclusive` if responses vary even
        without a fault, so that a change could not be detected."""
        attempts = []
        for _ in range(BASELINE_ATTEMPTS):
            try:
                attempts.append(self.attempt(name))
            except Inconclusive as error:
                return AttemptResult(worked=False, seconds=0.0, said=str(error))
            if not attempts[-1].worked:
                return attempts[-1]

        texts = sorted({answer.text for answer in attempts})
        if self._effect == "answers otherwise" and len(texts) > 1:
            raise Inconclusive(
                f"{name} returns varying responses even without a fault: {texts[0]!r}, {texts[1]!r}"
            )

        return sorted(attempts, key=lambda answer: answer.seconds)[BASELINE_ATTEMPTS // 2]

    def looks(self) -> list[tuple[str, Observation]]:
        if not self._baseline:
            return [("", effect_unknown("no baseline was measured"))]
        return list(
            zip(self._baseline, self._threads.map(self._observe, self._baseline), strict=True)
        )

    def _observe(self, name: str) -> Observation:
        """Returns whether `CONFIRMATIONS` attempts in a row show the effect at one target."""
        description = ""
        for _ in range(CONFIRMATIONS):
            try:
                now = self.attempt(name)
            except Inconclusive as error:
                return effect_unknown(f"{name}: {error}")

            if self._effect not in {"fails", "falls silent"} and not now.worked:
                # A failed request shows neither a slow response nor a different one.
                return effect_unknown(f"{name}: the request failed: {now.said}")

            affected, description = self._compare(self._baseline[name], now)
            if not affected:
                return effect_absent(f"{name}: {description}")

        return effect_present(f"{name}: {description}")

    def _timeout(self, name: str) -> float:
        """Returns the timeout of an attempt, in seconds."""
        baseline = self._baseline.get(name)
        if baseline is None:
            timeout = BASELINE_TIMEOUT / 2
        else:
            timeout = max(RESPONSE_TIMEOUT, 10 * baseline.seconds)
        return timeout + 2 * self._by

    def _compare(self, baseline: AttemptResult, now: AttemptResult) -> tuple[bool, str]:
        """Returns whether an attempt shows the effect, and a description of it."""
        if self._effect == "fails":
            return not now.worked, now.said
        if self._effect == "falls silent":
            return now.silent, now.said
        if self._effect == "slower":
            longer = now.seconds - baseline.seconds
            description = (
                f"{1000 * now.seconds:.0f} ms, {1000 * baseline.seconds:.0f} ms before the fault"
            )
            return longer >= self._by, f"{description} ({now.said})"

        return now.text != baseline.text, f"{now.text!r}, was {baseline.text!r} before the fault"


class Proxied(BeforeAfterMeter):
    """Sends HTTP requests through the API server's proxy, which connects to each pod's IP address."""

    def __init__(
        self,
        cluster: ConnectedCluster,
        pods: Sequence[Object],
        effect: Effect,
        *,
        by: float = 0.0,
        port: int = 0,
        path: str = "/",
    ) -> None:
        super().__init__(effect, by=by)
        self._cluster = cluster
        self._path = path
        self._pods = {name_of(p): port or port_of(p) for p in pods}

    def names(self) -> list[str]:
        return list(self._pods)

    def before(self) -> None:
        without_port = [name for name, port in self._pods.items() if not port]
        if without_port:
            raise Inconclusive(f"{', '.join(without_port)} declares no TCP port to probe")
        super().before()

    def attempt(self, name: str) -> AttemptResult:
        path = proxied(name, self._pods[name], self._path)
        deadline = clock.Deadline(self._timeout(name))
        try:
            # Uses the thread's own client, with a timeout that is shorter than the server's.
            text = self._cluster.client.request("GET", path, timeout=deadline.seconds)
        except TransportError as error:
            spent = deadline.spent
            self._require_api_server(error)
            return AttemptResult(
                worked=False,
                seconds=spent,
                said=f"no answer ({error.kind})",
                silent=error.kind == "timeout",
            )
        except ApiError as error:
            # Only the API server's proxy error is a failure. Any status from the pod itself is a response.
            unreached = UNREACHED in error.message
            silent = unreached and not any(phrase in error.message for phrase in REACHED)
            description = f"status {error.status}: {error.message[:120]}"
            if not unreached and is_servers_own(error.reason, error.message):
                raise Inconclusive(
                    f"the API server did not contact the pod: {description}"
                ) from error
            return AttemptResult(
                not unreached, deadline.spent, description, str(error.status), silent
            )

        return AttemptResult(
            worked=True, seconds=deadline.spent, said="answered", text=str(text)[:200]
        )

    def _require_api_server(self, error: TransportError) -> None:
        """Raises `Inconclusive` if the API server does not respond either, because a missing response then proves
        nothing about the pod."""
        try:
            self._cluster.client.request("GET", "/version", timeout=3 * RESPONSE_TIMEOUT)
        except RequestError as silent:
            problem = (
                f"no answer ({error.kind}), and the API server itself does not answer: {silent}"
            )
            raise Inconclusive(problem) from silent


def proxied(pod: str, port: int, path: str = "/") -> str:
    """Returns the API server's proxy path for a pod, given as ``NAMESPACE/NAME``."""
    namespace, name = pod.split("/")
    return f"/api/v1/namespaces/{namespace}/pods/{name}:{port}/proxy{path}"


def is_servers_own(reason: str, message: str) -> bool:
    """Whether an error came from the API server itself, which then never contacted the pod.

    Kubernetes reasons are single words, such as ``NotFound``, while most HTTP reasons are not (``Not Found``). If both
    are spelled the same, the message decides.
    """
    if reason == "Forbidden":
        return " is forbidden: " in message
    if reason == "Unauthorized":
        return message == reason
    return bool(reason) and " " not in reason


def port_of(pod: Object, container: str = "") -> int:
    """Returns the first TCP port that a pod or one of its containers declares, or 0."""
    containers = [spec for spec in pod["spec"]["containers"] if container in {"", spec["name"]}]
    return next(iter(tcp_ports(containers)), 0)


class Command(BeforeAfterMeter):
    """Runs the command of ``measure`` in a ``pod`` that the fault affects. Exit code 0 means success.

    A command that cannot be run or does not finish proves nothing about the network, and does not count as an effect.
    """

    def __init__(self, cluster: ConnectedCluster, measure: Measure, pod: str) -> None:
        super().__init__(measure.effect, by=measure.by)
        self._cluster = cluster
        self._measure = measure
        self._pod = pod

    def names(self) -> list[str]:
        return [f"{' '.join(self._measure.command)} in {self._measure.namespace}/{self._pod}"]

    def attempt(self, name: str) -> AttemptResult:  # noqa: ARG002 - there is only one
        measure = self._measure
        deadline = clock.Deadline(COMMAND_TIMEOUT)
        try:
            result = execute(
                self._cluster.client,
                self._pod,
                measure.namespace,
                measure.command,
                container=measure.container,
                timeout=COMMAND_TIMEOUT,
            )
        except RequestError as error:
            raise Inconclusive(f"the command could not be run: {error}") from error

        description = f"exit code {result.code}: {(result.stderr or result.stdout).strip()[:200]}"
        return AttemptResult(
            result.code == 0, deadline.spent, description, result.stdout.strip()[:200]
        )
