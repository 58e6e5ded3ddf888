"""Sends requests to each Service of a release during one step."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.charts.real_pods import request_failures, service_requests
from pytest_k8sha.charts.real_pods.observations import Requests
from pytest_k8sha.charts.real_pods.timeline import Timeline
from pytest_k8sha.clusters.verbs.port_forward import HOST
from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError, NotEvaluated
from pytest_k8sha.experiments.probes.availability import Probe, availability
from pytest_k8sha.experiments.probes.windows import blind
from pytest_k8sha.experiments.traffic.driver import PROPAGATION, RECOVERY, TrafficDriver
from pytest_k8sha.experiments.traffic.service_route import ServiceRoute

if TYPE_CHECKING:
    from contextlib import ExitStack

    from pytest_k8sha.charts.steps import ReleaseStep
    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.probes.outage import Outage
    from pytest_k8sha.systems.helm.releases.runner import ReleaseRunner

RATE = 20
TIMEOUT = 5.0
"""Seconds for one request. A rollout can slow down the machine, and a slow answer is not a failure."""
_LONGEST_PAUSE = 3.0
"""Seconds without a request, beyond which an outage could have gone unnoticed."""


@dataclass
class _Sender:
    service: Key
    request: service_requests.Request
    route: ServiceRoute
    probe: Probe


class ReleaseTraffic:
    """The traffic of one step. ``stack`` ends it, and removes what it has created.

    ``answered`` has the request that each Service answered after the previous step, and is updated.
    """

    def __init__(
        self, runner: ReleaseRunner, stack: ExitStack, answered: dict[Key, service_requests.Request]
    ) -> None:
        self._answered = answered
        self._runner = runner
        self._cluster = runner.cluster
        self._traffic = stack.enter_context(TrafficDriver())
        self._timeline = Timeline(self._cluster.resource("v1", "Pod"), runner.namespace)
        self._senders: list[_Sender] = []
        self._unmeasured: list[Requests] = []

    def start(self) -> None:
        """Returns when each Service answers steadily, or is skipped."""
        state = self._runner.objects.read("Service", "Pod")
        pods = list(state.all("Pod").values())
        for key, service in state.of_release("Service").items():
            if key.group:  # a custom resource of the same name
                continue

            try:
                self._senders.append(self._open(key, service, pods))
            except K8shaError as error:
                self._unmeasured.append(Requests(key, why_skipped=error.problem))

        silent = self._traffic.await_start()
        for sender in list(self._senders):
            if sender.probe in silent:
                port = sender.request.port
                self._skip(
                    sender, f"port {port} does not answer beforehand, from outside the cluster"
                )

        if self._senders:
            self._traffic.enter_context(self._timeline)
        for sender in self._senders:
            sender.probe.count_from(clock.now())

    def finish(self, step: ReleaseStep) -> list[Requests]:
        """Waits until each Service answers again, and returns the counts."""
        for sender in list(self._senders):
            change = _incompatible_change(sender, step)
            if change:
                self._skip(sender, change)

        # The nodes learn late that the last pod has gone.
        deletions = [times.deleted for times in self._timeline.pods if times.deleted < clock.now()]
        settled = max(deletions, default=clock.now()) + PROPAGATION
        silent = self._traffic.await_steady(RECOVERY, since=max(settled, clock.now()))
        self._traffic.halt()
        self._traffic.close()

        counts = []
        for sender in self._senders:
            if sender.probe not in silent:
                self._answered[sender.service] = sender.request
            counts.append(self._count(sender, step, is_silent=sender.probe in silent))
        return [*counts, *self._unmeasured]

    def _open(self, key: Key, service: Object, pods: list[Object]) -> _Sender:
        if key.namespace != self._runner.namespace:
            raise NotEvaluated("it is outside the release's namespace")

        request = service_requests.choose(service, pods)
        if request.scheme == "tcp":  # the other version may have had a probe with a path
            request = self._answered.get(key, request)

        # The step may change the Service's own node port or load balancer. Without them, the route uses a copy.
        ports = [{**entry, "nodePort": None} for entry in service["spec"]["ports"]]
        internal = {**service, "spec": {**service["spec"], "ports": ports}, "status": {}}
        route = ServiceRoute(self._cluster, internal, request.port)
        host, port = self._traffic.enter_context(route.opened(tunnel=False))
        if host == HOST and request.scheme == "tcp":
            raise NotEvaluated(
                "it has no HTTP probe, and the tunnel to the nodes accepts every connection"
            )

        target = request.target(host, port)
        journal = self._cluster.guard.journal
        probe = availability(target, rate=RATE, timeout=TIMEOUT, settle=0, journal=journal)
        return _Sender(key, request, route, self._traffic.add_probe(probe))

    def _skip(self, sender: _Sender, reason: str) -> None:
        sender.probe.halt()
        self._senders.remove(sender)
        self._unmeasured.append(Requests(sender.service, why_skipped=reason))

    def _count(self, sender: _Sender, step: ReleaseStep, *, is_silent: bool) -> Requests:
        outage = sender.probe.outage()
        unit = "connections" if sender.request.scheme == "tcp" else "requests"
        result = Requests(sender.service, outage.sent, outage.failed, unit)
        result.why_incomplete = outage.broken or sender.route.problem or self._timeline.problem
        if result.why_incomplete:
            return result

        if is_silent and _changes_policies(step):
            reason = "a changed NetworkPolicy may refuse requests from outside the cluster"
            return Requests(sender.service, why_skipped=reason)

        failed = outage.without_overload.failures
        if is_silent and failed:
            result.reasons = {request_failures.NO_RECOVERY: len(failed)}
        else:
            rollout = request_failures.Rollout(
                step, sender.service, sender.request.port, self._timeline.pods
            )
            result.reasons = Counter(map(rollout.explain, failed))

        result.why_incomplete = outage.overload or _long_pause(outage)
        return result


def _incompatible_change(sender: _Sender, step: ReleaseStep) -> str:
    """Returns why the request does not fit the Service after the step; empty if it does."""
    port = sender.request.port
    service = step.after.objects.get(sender.service)
    if not service or port not in service_requests.target_ports(service):
        return f"the {step.name} removes its port {port}"
    if not service["spec"].get("selector"):
        return f"the {step.name} removes its selector"

    for request in service_requests.for_each_port(service, step.after.all("Pod").values()):
        if request.port == port and {request.scheme, sender.request.scheme} == {"http", "https"}:
            return f"the {step.name} changes the protocol of its port {port}"
    return ""


def _changes_policies(step: ReleaseStep) -> bool:
    before = [policy["spec"] for policy in step.before.all("NetworkPolicy").values()]
    after = [policy["spec"] for policy in step.after.all("NetworkPolicy").values()]
    return before != after


def _long_pause(outage: Outage) -> str:
    if outage.sent and blind(outage.samples, _LONGEST_PAUSE, outage.began) < outage.began:
        return ""
    return f"this machine sent no request for {_LONGEST_PAUSE:g} s or more; remedy: run fewer other programs"
