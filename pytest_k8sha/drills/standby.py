"""Observes whether the standby of a failover drill is cold, warm or hot, and compares that with the BIA."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.endpoints import endpoints_in, is_serving_endpoint
from pytest_k8sha.core.kubernetes.well_known_labels import SERVICE_NAME
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.network import http_request
from pytest_k8sha.drills.context import Context, StepOutcome
from pytest_k8sha.drills.spec import Standby

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.failover.plan import FailoverMember

CLASSES = ("cold", "warm", "hot")
_REQUEST_TIMEOUT = 5.0


@dataclass(frozen=True)
class Observation:
    """What is known about a standby. ``classes`` are those that agree with the ``evidence``, the
    lowest first.
    """

    classes: tuple[str, ...]
    evidence: str


def observe(context: Context) -> StepOutcome:
    """Finds the standby's class before any fault, and compares it with the BIA."""
    drill = context.drill
    environment = context.environment
    standby = drill.spec.standby
    if isinstance(standby, Standby):
        name = standby.cluster or environment.failover.standby
        primary = standby.primary or environment.failover.primary
        counts = {
            service: (
                _count(environment.cluster(name), service),
                _count(environment.cluster(primary), service),
            )
            for service in standby.services
        }
        observation = by_endpoints(counts, primary)
    else:
        name = environment.failover.standby
        observation = _by_request(environment.failover.plan.members[name])

    return judge(name, observation, drill.standby_class)


def _count(cluster: Cluster, service: str) -> int:
    namespace, _, name = service.partition("/")
    slices = cluster.resource("discovery.k8s.io/v1", "EndpointSlice")
    return serving_endpoints(slices.list(namespace, labels=f"{SERVICE_NAME}={name}"))


def serving_endpoints(slices: Iterable[Object]) -> int:
    """Returns the number of endpoints that serve. A pod with two address families counts once."""
    names = set()
    for endpoint in filter(is_serving_endpoint, endpoints_in(slices)):
        target = endpoint.get("targetRef") or {}
        names.add(target.get("name") or endpoint["addresses"][0])
    return len(names)


def by_endpoints(counts: Mapping[str, tuple[int, int]], primary: str) -> Observation:
    """Derives the class of a standby from its weakest Service. ``counts`` has the ready endpoints of each Service on
    the standby and on the primary."""
    classes = []
    evidence = []
    for service, (on_standby, on_primary) in counts.items():
        if not on_primary:  # there is nothing to compare with
            unknown = f"Service {service} does not exist or has no ready endpoint on {primary}"
            return Observation(CLASSES, unknown)

        if not on_standby:
            classes.append("cold")
        elif on_standby < on_primary:
            classes.append("warm")
        evidence.append(f"Service {service}: {on_standby} ready, {on_primary} on {primary}")

    weakest = min(classes, key=CLASSES.index, default="hot")
    return Observation((weakest,), "; ".join(evidence))


def _by_request(member: FailoverMember) -> Observation:
    """Derives the possible classes of a standby from one request to its URL.

    A response shows that the service runs, but not its capacity. A running standby may refuse
    requests until it is promoted, so a failure shows nothing.
    """
    url = member.health or member.url
    if not url:
        return Observation(CLASSES, "the failover plan has no URL for it")

    try:
        status = http_request.ask(
            "GET", url.replace("{nonce}", "standby"), timeout=_REQUEST_TIMEOUT
        ).status
    except OSError:
        return Observation(CLASSES, "its URL in the failover plan does not respond")

    if status != 200:
        return Observation(CLASSES, f"its URL in the failover plan returns status {status}")

    return Observation(
        CLASSES[1:], "it serves requests before the failover; its capacity was not read"
    )


def judge(name: str, observation: Observation, declared: str) -> StepOutcome:
    """Compares the observed class with ``declared``, which is the class in the BIA, or empty.

    The step passes if every possible class is at least the declared one, and fails if none is.
    """
    observed = "unknown" if observation.classes == CLASSES else " or ".join(observation.classes)
    summary = f"the standby class of {name} is {observed} ({observation.evidence})"
    details = {"standby": name, "observed": observed, "declared": declared}
    if not declared:
        return StepOutcome(
            summary, Verdict.NOT_EVALUATED if observed == "unknown" else Verdict.PASSED, details
        )

    summary += f"; the BIA declares {declared}"
    meets = [
        CLASSES.index(candidate) >= CLASSES.index(declared) for candidate in observation.classes
    ]
    if all(meets):
        return StepOutcome(summary, details=details)
    if any(meets):
        remedy = "list the Services that users depend on in `standby.services`, or set `standby: excluded`"
        return StepOutcome(f"{summary}; {remedy}", Verdict.INCONCLUSIVE, details)

    remedy = f"scale up the service on {name}, or declare {observed}-standby in the BIA"
    return StepOutcome(f"{summary}; {remedy}", Verdict.FAILED, details)
