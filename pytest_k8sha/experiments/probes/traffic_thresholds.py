"""The thresholds of each trial: the defaults with their sources, and the user's overrides."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from pytest_k8sha.core import durations
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.experiments.probes.objective import Objective


@dataclass(frozen=True)
class TrialThreshold:
    """The objective for requests during a trial, and its time limit. ``source`` gives the origin of the values."""

    objective_text: str
    """The objective for client requests (`pytest_k8sha.experiments.probes.objective`); empty if the trial has none."""
    within: float
    """The time limit in seconds for the cluster to roll out, drain, replace a pod or remove an endpoint."""
    source: str

    @property
    def objective(self) -> Objective:
        return Objective.parse(self.objective_text)


Thresholds = Mapping[str, TrialThreshold]
"""The threshold of each trial, by its name."""

NO_ERRORS = "error_rate <= 0%"
BRIEF_OUTAGE = "longest <= 5s, recovery <= 10s"

DEFAULTS: Thresholds = {
    "calm": TrialThreshold(
        "availability >= 90%",
        60.0,
        "90 %: a service that answers fewer requests counts as down; 60 s: 100 requests at 2 per second",
    ),
    "update": TrialThreshold(
        NO_ERRORS,
        600.0,
        "no error: preStop hooks and grace periods prevent them; 600 s: spec.progressDeadlineSeconds",
    ),
    "image": TrialThreshold(
        NO_ERRORS,
        120.0,
        "no error, as for an update; 120 s: a failed registry lookup, and a pod start as for delete",
    ),
    "drain": TrialThreshold(
        NO_ERRORS,
        300.0,
        "no error, as for an update; 300 s: half an hour for a cluster of six nodes",
    ),
    "delete": TrialThreshold(
        NO_ERRORS, 60.0, "no error, as for an update; 60 s: a start-up probe of 30 times 2 s"
    ),
    "kill": TrialThreshold(
        BRIEF_OUTAGE,
        60.0,
        "5 s: three readiness probes of one second, plus a margin; 10 s: twice that, until no request fails any more "
        "(if another pod serves every other request, no single outage is long); 60 s as for delete",
    ),
    "unready": TrialThreshold(
        "", 30.0, "30 s: three readiness probes of 10 s, the defaults of the API"
    ),
    "kubelet": TrialThreshold(
        NO_ERRORS,
        75.0,
        "no error: the containers keep running; 75 s: 50 s grace (40 s before 1.32) plus 50 %",
    ),
    "zone": TrialThreshold(
        "longest <= 10s, recovery <= 75s",
        75.0,
        "10 s: the remaining pods get a random share of the requests; 75 s: 50 s grace (40 s before 1.32) plus 50 %",
    ),
    "sessions": TrialThreshold(BRIEF_OUTAGE, 60.0, "as for kill"),
    "storage": TrialThreshold(
        "", 60.0, "60 s: a cloud disk is created and attached in half that time"
    ),
    "volume": TrialThreshold(
        "",
        180.0,
        "180 s: 75 s to notice the lost node, as for zone, and the rest to detach, attach and mount a disk",
    ),
    "objects": TrialThreshold(
        "", 60.0, "60 s: three readiness probes of 10 s, and as long again for the servers"
    ),
    "mesh": TrialThreshold(
        "", 60.0, "60 s: a change reaches the proxies of a large mesh in half that time"
    ),
    "agents": TrialThreshold(
        NO_ERRORS, 60.0, "no error: the rules stay in the kernel; 60 s as for delete"
    ),
    "network": TrialThreshold(
        "", 60.0, "60 s: a leader lease of 15 s or a read timeout of 30 s, and a pod start"
    ),
    "scale": TrialThreshold(
        "",
        120.0,
        "120 s: twice the minute that a metric takes, an autoscaler sync period, and a pod start",
    ),
    "ingress": TrialThreshold(BRIEF_OUTAGE, 60.0, "as for kill"),
    "leader": TrialThreshold(
        "",
        60.0,
        "60 s: a leader lock of 30 s, as in Patroni and others, and 30 s for the promotion",
    ),
    "names": TrialThreshold(
        "error_rate <= 10%",
        60.0,
        "10 %: a resolver tries twice (resolv.conf attempts: 2), so one lookup in a hundred fails",
    ),
    "names-node": TrialThreshold(
        "error_rate <= 60%, longest <= 5s, recovery <= 75s",
        75.0,
        "60 %: of two pods the lost one gets half of the queries until the cluster notices; 5 s: a resolver's "
        "time-out (resolv.conf timeout: 5); 75 s as for zone",
    ),
    "webhook": TrialThreshold(
        "longest <= 5s, error_rate <= 5%",
        60.0,
        "5 s and 60 s as for kill; 5 %: clients that write to an API retry",
    ),
}


def read(overrides: Iterable[str]) -> dict[str, TrialThreshold]:
    """Returns the thresholds, with the overrides ``TRIAL: OBJECTIVE`` or ``TRIAL within 30s`` applied.

    Raises `UsageError` for an unknown trial, or an objective without a unit.
    """
    thresholds = dict(DEFAULTS)
    for text in overrides:
        name, separator, value = text.partition(":" if ":" in text else " within ")
        name = name.strip()
        value = value.strip()
        if name not in DEFAULTS:
            raise UsageError(f"unknown trial in {text!r}", value=name, allowed=DEFAULTS)
        if not separator:
            problem = "a threshold has the form TRIAL: OBJECTIVE, or TRIAL within TIME"
            raise UsageError(
                problem,
                value=text,
                remedy='such as "update: error_rate <= 0.1%" or "drain within 300s"',
            )

        if separator == ":":
            if value:
                Objective.parse(value)
            thresholds[name] = TrialThreshold(value, thresholds[name].within, "given by the user")
        elif seconds := durations.seconds(value):
            thresholds[name] = TrialThreshold(
                thresholds[name].objective_text, seconds, "given by the user"
            )
        else:
            problem = f"expected a positive duration with a unit in {text!r}"
            raise UsageError(problem, value=value, allowed=["90s", "2m"])
    return thresholds
