"""Adds renamed members to classes, and lets functions accept their earlier parameters."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from importlib import import_module
from typing import TYPE_CHECKING, Any

from pytest_k8sha._compat.parameters import PARAMETERS

if TYPE_CHECKING:
    from types import ModuleType

MEMBERS = {
    "core.add_ons": {"SingletonProgram.runs_in": ":runs_in"},
    "disaster_recovery.failover.scenarios.trial": {"Trial.felt": "affected_users"},
    "core.finding": {
        **{f"Finding.{name}": f":finding_{name}" for name in ("field", "ok", "open")},
        **{
            f"Finding.{name}": f":finding_{name}"
            for name in ("message", "effective_severity", "file", "line", "node")
        },
        **{
            f"Location.{name}": f":location_{name}"
            for name in ("obj", "path", "container", "node", "at_line")
        },
    },
    "rules.lint.engine.finding": {"FieldPath.source": ":field_path_source"},
    "disaster_recovery.databases.concurrent_writes": {
        "ConcurrentWrites.await_heard": "await_answers"
    },
    "clusters.verbs.failures": {"Failure.patience": ":timeout"},
    "plugin.session": {"Session.__init__": ":session", "Session.told": ":session_told"},
    "clusters.providers.local.build": {"Builder.build": ":build"},
    "reports.html": {
        "Row.__init__": ":row",
        "Row.clusters": ":row_clusters",
        "Row.verdicts": ":row_verdicts",
    },
    "reports.timeline": {
        **{f"{name}.__init__": f":{name.lower()}" for name in ("Clause", "Window")},
        "Timeline.demands": ":timeline_demands",
    },
    "faults.probes.traffic_thresholds": {
        "TrialThreshold.__init__": ":trial_fields",
        "TrialThreshold.felt": ":objective_text",
    },
    "suites.availability.draining": {
        "DrainResult.__init__": ":trial_fields",
        "DrainResult.demand": ":threshold",
    },
    "suites.availability.node_loss": {
        "NodeLossResult.__init__": ":trial_fields",
        "NodeLossResult.demand": ":threshold",
        "NodeLossResult.film": ":recorder",
    },
    "suites.availability.loss_measurement": {"LossMeasurement.unsteady": "judge_unsteady"},
    "suites.availability.pod_loss": {"PodTarget.see": "record_pod"},
    "suites.availability.pod_rescheduling": {"AffectedWorkload.stays": "tolerates_loss"},
    "suites.availability.rollouts": {
        "Rollout.hanging": "pods_without_image",
        "RolloutManager.strand": "roll_out_unpullable_image",
        "RolloutManager.take_back": "roll_back",
    },
    "systems.alertmanager.alert_watch": {
        "AlertWatch.told": "time_to_notify",
        "Look.told": ":notified",
    },
    "systems.chaos_mesh.status": {"Status.told": "describe"},
    "systems.chaos_mesh.forced_recovery": {"ForcedRecovery.climb": "force_recovery"},
    "systems.etcd.gateway": {"Gateway.__init__": ":gateway", "Gateway.on": ":gateway_on"},
    "systems.haproxy.example.settings": {"Settings.patience": ":timeout"},
    "systems.haproxy.arbiter": {"Arbiter.hear": "record_health", "Arbiter.heir": "next_leader"},
    "systems.postgres.database": {
        "Postgres.led": "await_leader",
        "Postgres.way_back": "drop_tables_undo",
    },
    "suites.tenancy.fairness": {"Sample.told": "is_conclusive"},
    "rules.judge": {
        "Judge.ok": "passed",
        "Judge.bad": "failed",
        "Judge.unsure": "inconclusive",
        "Judge.skip": "skipped",
    },
    "rules.tenancy.access": {"Pair.everybodys": "granted_to_everybody"},
    "rules.tenancy.network.connectivity_matrix": {"Table.saw": "result_of"},
    "rules.tenancy.network.tenant_connections": {
        "TenantConnections.__init__": ":tenant_connections"
    },
    "rules.workloads.model": {"Inventory.whereabouts": "domains_by_node"},
    "rules.workloads.webhooks": {"Hook.shuts_itself_out": "blocks_own_pods"},
}
"""By current module: each earlier member, and its current name or ``:NAME`` in `pytest_k8sha._compat.calls`. If the
class still has the member, that function handles the calls that fit its earlier signature."""


def restore(module: ModuleType, name: str) -> None:
    """Applies both tables to a module. ``name`` omits the package prefix."""
    for path, current in MEMBERS.get(name, {}).items():
        owner, member = _owner(module, path)
        if not current.startswith(":"):
            setattr(owner, member, vars(owner)[current])
            continue

        earlier = getattr(import_module("pytest_k8sha._compat.calls"), current[1:])
        setattr(
            owner,
            member,
            _overloaded(getattr(owner, member), earlier) if hasattr(owner, member) else earlier,
        )

    for entry in PARAMETERS.get(name, "").split():
        paths, _, renames = entry.removesuffix(")").partition("(")
        for path in paths.split(","):
            _rename(*_owner(module, path), dict(pair.split("=") for pair in renames.split(",")))


def _owner(module: ModuleType, path: str) -> tuple[Any, str]:
    cls, _, member = path.rpartition(".")
    return getattr(module, cls) if cls else module, member


def _rename(owner: Any, member: str, names: dict[str, str]) -> None:
    current = getattr(owner, member)
    if isinstance(current, type):
        _rename(current, "__init__", names)
        return

    function = getattr(current, "__func__", current)

    @wraps(function)
    def call(*args: Any, **kwargs: Any) -> Any:
        if not kwargs:
            return function(*args)
        earlier = {new: kwargs.pop(old) for old, new in names.items() if old in kwargs}
        return function(*args, **kwargs, **earlier)

    vars(call)["earlier_parameters"] = names
    kind = type(vars(owner).get(member))
    setattr(owner, member, kind(call) if kind in {classmethod, staticmethod} else call)


def _overloaded(current: Callable[..., Any], earlier: Callable[..., Any]) -> Callable[..., Any]:
    from inspect import signature

    earlier_signature = signature(earlier)

    @wraps(current)
    def call(*args: Any, **kwargs: Any) -> Any:
        try:
            earlier_signature.bind(current, *args, **kwargs)
        except TypeError:
            return current(*args, **kwargs)
        return earlier(current, *args, **kwargs)

    vars(call)["earlier_call"] = earlier
    return call
