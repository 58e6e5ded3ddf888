"""The rule for graceful shutdown: preStop hooks, shutdown delays and the termination grace period."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.availability.networking.service_endpoints import serves_only_others
from pytest_k8sha.checks.availability.workloads.fixes import rollouts
from pytest_k8sha.checks.availability.workloads.fixes.planner import Planner, with_fixes
from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.add_ons import GracefulShutdown
from pytest_k8sha.core.catalogue.declaration import Cause, check
from pytest_k8sha.core.finding import Finding, Subject
from pytest_k8sha.core.kubernetes.endpoints import is_headless
from pytest_k8sha.core.kubernetes.flags import command_line
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.rollouts import uses_recreate
from pytest_k8sha.core.kubernetes.versions import oldest_kubelet_minor
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.safety.free_text import PLACEHOLDER
from pytest_k8sha.models.admission import injectors
from pytest_k8sha.models.workloads import custom_kinds, remedies, state, unmanaged_pods
from pytest_k8sha.models.workloads.container_fields import (
    describe_handler,
    field_path,
    is_placeholder,
)
from pytest_k8sha.models.workloads.controls import REDUNDANCY

if TYPE_CHECKING:
    from pytest_k8sha.core.fix import Fix
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.core.verdicts.judge import Judge
    from pytest_k8sha.models.workloads.model import Inventory, Workload

DEFAULT_GRACE = 30
"""The default of ``terminationGracePeriodSeconds``."""
SLEEP = 10
"""Seconds of the preStop hook that a fix adds."""
SLEEP_SINCE = 30
"""The minor version of Kubernetes in which the sleep action is enabled by default. An exec hook needs a binary that
the image may not have."""
_SHELL = re.compile(r"(\S*/)?(ba|da|a)?sh |-c ")
"""Matches the start of a command line that runs a script, also if the entrypoint of the image is the shell."""
_GRACE = "spec.template.spec.terminationGracePeriodSeconds"

GRACEFUL_SHUTDOWNS: ExtensionPoint[GracefulShutdown] = ExtensionPoint(
    "AddOn.graceful_shutdowns", GracefulShutdown
)


@cache
def drain_commands() -> Mapping[str, str]:
    """Returns the program of each known drain command, by the prefix of the command."""
    commands = {
        rule.drain_command: rule.program for rule in GRACEFUL_SHUTDOWNS if rule.drain_command
    }
    return commands | {"nats-server -sl=ldm=": "NATS"}  # nats-server, server/signal.go


@cache
def _sleep_pattern() -> re.Pattern[str]:
    """Matches ``sleep 10``, ``sleep 1.5m`` and the known commands that wait like them."""
    commands = "|".join(
        [r"\bsleep\s+", *filter(None, (rule.sleep_command for rule in GRACEFUL_SHUTDOWNS))]
    )
    return re.compile(rf"(?:{commands})(\d+(?:\.\d+)?)(s|m)?\b")


@cache
def _delay_pattern() -> re.Pattern[str]:
    """Matches the known delay flags, and ``--shutdown-delay-duration`` of Kubernetes API servers."""
    flags = "|".join(
        ["shutdown-delay-duration", *filter(None, (rule.delay_flag for rule in GRACEFUL_SHUTDOWNS))]
    )
    return re.compile(rf"--(?:{flags})[= ](\d+)(s|m)?(?!\S)", re.IGNORECASE)


@remedies.for_any_kind
def shutdown(inventory: Inventory) -> Iterator[Finding]:
    """A container that serves requests waits in preStop until load balancers have removed it, and then has time to
    finish. Only a workload that a Service selects receives requests."""
    minor = oldest_kubelet_minor(inventory.nodes)
    for workload in inventory.workloads:
        if not inventory.fronts_of(workload):
            yield Finding.not_applicable(
                workload, "no Service selects it, or only one for its metrics"
            )
            continue

        grace = workload.pod.get("terminationGracePeriodSeconds")
        grace = DEFAULT_GRACE if grace is None else int(grace)
        no_delay = _needs_no_delay(inventory, workload)
        # A native sidecar stops after the main containers, so the main containers must wait.
        serving = [c for c in inventory.serving(workload) if c in workload.containers]
        for container in serving or workload.default_containers:
            result = _check_container(workload, container, grace, minor)
            hook = (container.get("lifecycle") or {}).get("preStop")
            lacks_hook = not result.is_passed and not hook
            if lacks_hook and is_placeholder(container):
                reason = injectors.by_placeholder_image()[container["image"]].shutdown
                result = Finding.skipped(result.subject, reason, about=workload)
            elif lacks_hook and workload.derived and not custom_kinds.of(workload):
                reason = "its operator decides how the pods shut down"
                result = Finding.skipped(result.subject, reason, about=workload)
            elif not result.is_passed and result.code != "grace-period-too-short" and no_delay:
                result = Finding.not_applicable(result.subject, no_delay, about=workload)
            elif lacks_hook and result.code == "missing-prestop" and _may_hide_delay(container):
                reason = "it has no preStop hook, and a delay may be in a script or argument that was not copied"
                result = Finding.skipped(result.subject, reason, about=workload)
            elif result.is_failed and workload.scalable and not inventory.wanted(workload):
                seen = f"{result.seen}; but it is scaled to zero"
                result = replace(result, seen=seen, suggestion=True)
            elif result.is_failed and _stops_before_replacement(inventory, workload):
                seen = (
                    f"{result.seen}; but with one replica, no other pod could take those requests"
                )
                result = replace(result, seen=seen, suggestion=True)
            yield result

    yield from unmanaged_pods.unjudged(inventory)


def _may_hide_delay(container: Object) -> bool:
    """Whether a copy has redacted a shell script, or the value of a flag that delays the shutdown."""
    words = " ".join(map(str, command_line(container)))
    if not PLACEHOLDER.search(words):
        return False

    with_numbers = PLACEHOLDER.sub("1", words)
    return bool(_SHELL.match(words) or _delay_pattern().search(with_numbers))


def _stops_before_replacement(inventory: Inventory, workload: Workload) -> bool:
    """Whether the workload has one pod, which stops before its replacement starts."""
    is_recreated = uses_recreate(workload.spec)
    is_single = workload.scalable and workload.replicas == inventory.wanted(workload) == 1
    return is_single and (is_recreated or workload.kind == "StatefulSet")


def _needs_no_delay(inventory: Inventory, workload: Workload) -> str:
    """Why a preStop sleep would save no request; empty if it would."""
    if state.is_database(workload):
        return "the clients of a database keep their connections open, so a preStop sleep only delays their reconnect"

    services = inventory.fronts_of(workload)
    if all(serves_only_others(inventory, service, workload) for service in services):
        return "its pods have none of the named ports that its Services target, so they get no requests"
    if all(map(is_headless, services)):
        return "its Services are headless, so clients choose a pod without a load balancer"
    return ""


@check(
    "AVL-WRK-003",
    "A pod that serves requests waits before it stops, and then has time to finish them",
    severity="medium",
    impact="observe",
    why="Load balancers remove a terminating pod with a delay, so requests fail during every update and drain.",
    remedy="Add a preStop sleep of 5 to 15 seconds, and a terminationGracePeriodSeconds well above it.",
    controls=REDUNDANCY,
    on_manifests=lambda manifests: shutdown(manifests.inventory),
    causes=[
        Cause(
            "no-graceful-shutdown",
            "maintenance",
            "{object} can drop requests whenever a pod stops",
        )
    ],
    on_copy="configuration",
)
def check_shutdown(inventory: Inventory, judge: Judge) -> None:
    """On a copy, a container is not evaluated if its delay may be in a redacted script or argument.

    The check asks for no preStop sleep from a database, or from a workload whose Services are all
    headless or for metrics. A Service is for metrics if the names of its ports say so, if its name
    ends in `-metrics` or `-metrics-service`, or if it leads to kube-rbac-proxy. The finding for a
    workload that is scaled to zero is a suggestion.
    """
    judge.add(with_fixes(inventory, shutdown(inventory), _fix))


def _check_container(workload: Workload, container: Object, grace: int, minor: int) -> Finding:
    """Judges whether a container delays its shutdown, and for less than the ``grace`` period."""
    name = Subject(f"{workload} container {container.get('name')}", workload)
    rule = "a container that serves waits in preStop until requests stop arriving, and then has time to finish"
    hook = (container.get("lifecycle") or {}).get("preStop") or {}
    command = " ".join((hook.get("exec") or {}).get("command") or [])
    for prefix, program in drain_commands().items():
        if command.startswith(prefix):
            return Finding.passed(
                name, f"preStop is {describe_handler(hook)}, which stops {program} gracefully"
            )

    if not hook and program_of(container) == "coredns":
        return Finding.skipped(
            name, "CoreDNS delays shutdown with `lameduck` in its Corefile, which is not checked"
        )

    seconds = pre_stop_seconds(hook) if hook else _shutdown_delay(container)
    if seconds is None:
        reason = (
            f"preStop is {describe_handler(hook)}, whose duration is unknown: add a sleep to it"
        )
        return Finding.inconclusive(name, reason)

    if not seconds:
        field = field_path(workload, container, "lifecycle.preStop")
        cause = "preStop lasts 0 s" if hook else "no preStop"
        observation = f"{cause}: it stops while load balancers still send requests to it"
        remedy = _pre_stop_remedy(field, grace, minor)
        if hook:  # the API server rejects a hook with two handlers
            remedy = f"remove the present preStop hook, and {remedy}"
        return Finding.failed(
            name, observation, rule=rule, remedy=remedy, field=field, code="missing-prestop"
        )

    delay = "preStop" if hook else "its shutdown delay"
    effect = "" if grace > seconds else ": it is killed before it can finish"
    text = f"{delay} lasts {seconds:g} s, terminationGracePeriodSeconds is {grace}{effect}"
    code = "grace-period-too-short"
    remedy = f"set {_GRACE} to {seconds:g} plus the time that the longest request takes"
    return Finding.that(
        grace > seconds, name, text, rule=rule, remedy=remedy, field=_GRACE, code=code
    )


def _pre_stop_remedy(field: str, grace: int, minor: int) -> str:
    """Returns the hook that the minor version of Kubernetes supports. ``minor`` is 0 if that is unknown."""
    longer_grace = f"{_GRACE}: {SLEEP + (grace or DEFAULT_GRACE)}"
    if 0 < minor < SLEEP_SINCE:
        return f'set {field}.exec.command: [sleep, "{SLEEP}"] and {longer_grace}; the image must contain sleep'

    remedy = f"set {field}.sleep.seconds: {SLEEP} and {longer_grace}"
    if not minor:
        remedy += f" (before Kubernetes 1.{SLEEP_SINCE}, an exec hook with sleep)"
    return remedy


def _shutdown_delay(container: Object) -> float:
    """Returns the seconds for which the program keeps serving after SIGTERM, according to its manifest."""
    words = command_line(container)
    delays = _durations(_delay_pattern(), words)
    if delays:
        return min(delays)

    image = str(container.get("image"))
    defaults = [rule.default_delay(image) for rule in GRACEFUL_SHUTDOWNS if rule.default_delay]
    return max(defaults, default=0)


def _durations(pattern: re.Pattern[str], command: list[str]) -> list[float]:
    """Returns the seconds of each match in a command. The pattern's groups are a number and its unit."""
    seconds = []
    for number, unit in pattern.findall(" ".join(map(str, command))):
        factor = 60 if unit == "m" else 1
        seconds.append(float(number) * factor)
    return seconds


def pre_stop_seconds(hook: Mapping[str, Any]) -> float | None:
    """Returns the duration of a preStop hook: ``sleep.seconds``, or the ``sleep N`` in its command. None for an HTTP
    request or any other command, whose duration is unknown."""
    if hook.get("sleep"):
        return float(hook["sleep"].get("seconds") or 0)

    command = (hook.get("exec") or {}).get("command") or []
    sleeps = _durations(_sleep_pattern(), command)
    return sum(sleeps) if sleeps else None


def _fix(planner: Planner, result: Finding) -> Fix | None:
    """Adds a preStop sleep, or lengthens the grace period."""
    target = rollouts.container_to_patch(planner, result)
    if target is None:
        return None

    workload, container = target
    grace = _grace_period_for(workload)
    if result.code == "grace-period-too-short":
        summary = f"Give the pods of {workload} {grace} s to stop"
        body: Object = {"spec": {"template": {"spec": {"terminationGracePeriodSeconds": grace}}}}
    else:
        if planner.topology.minor_version < SLEEP_SINCE:
            return None

        # Only a hook that does nothing may be replaced.
        hook = value_at(container, "lifecycle.preStop") or {}
        command = " ".join(value_at(hook, "exec.command") or [])
        # The pattern matches "sleep 0" and "/bin/sh -c sleep 0s".
        if command and not re.fullmatch(r"(\S*sh -c )?\S*sleep 0s?", command):
            return None

        summary = f"Let container {container['name']} of {workload} serve for {SLEEP} s more before it stops"
        pre_stop = {**dict.fromkeys(hook), "sleep": {"seconds": SLEEP}}  # null removes a handler
        fields = {"lifecycle": {"preStop": pre_stop}}
        body = rollouts.container_patch(
            workload, container, fields, terminationGracePeriodSeconds=grace
        )

    change = changes.patch(workload.obj, body)
    return rollouts.template_fix(workload, summary, change)


def _grace_period_for(workload: Workload) -> int:
    """Returns the terminationGracePeriodSeconds that a fix sets.

    The program keeps the time to finish its requests that it has now, or gets the default if it
    has none.
    """
    # All containers of a pod share the grace period, so each of their fixes sets the same value.
    delays = []
    for container in workload.containers:
        hook = value_at(container, "lifecycle.preStop")
        if hook:
            delays.append(pre_stop_seconds(hook) or 0)
        else:
            delays.append(_shutdown_delay(container))

    current: int = workload.pod.get("terminationGracePeriodSeconds", DEFAULT_GRACE)
    if current > max(delays):
        return SLEEP + current
    return SLEEP + math.ceil(max(delays)) + DEFAULT_GRACE
