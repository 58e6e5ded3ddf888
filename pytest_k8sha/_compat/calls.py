"""The adapters that `members.MEMBERS` refers to as ``:NAME``.

An adapter for a member that was removed is added to the class as it is. An adapter for a method whose signature has
changed gets the current method first, and then the arguments of the call.
"""

from __future__ import annotations

from dataclasses import replace
from functools import cached_property
from importlib import import_module
from operator import attrgetter
from types import SimpleNamespace
from typing import Any

from pytest_k8sha._compat.deprecation import warn

REPLACEMENTS = {
    "field_path_source": "the FieldPath itself",
    "finding_effective_severity": "Finding.severity or Finding.rule.severity",
    "finding_field": "Finding.location.field",
    "finding_file": "Finding.location.source.file",
    "finding_line": "Finding.location.source.line",
    "finding_message": "Finding.seen",
    "finding_node": "Finding.location.source.node",
    "finding_observation": "Finding.seen",
    "finding_ok": "Finding.is_passed or Finding.is_failed",
    "finding_open": "Finding.is_inconclusive",
    "finding_text": "Finding.seen",
    "gateway_on": "Gateway.all_of",
    "location_at_line": "Location.source.at_line",
    "location_container": "Location.source.container",
    "location_node": "Location.source.node",
    "location_obj": "Location.source.obj",
    "location_path": "Location.source.path",
    "keyboard_answer": "Keyboard.form.answer",
    "keyboard_error": "Keyboard.form.error",
    "keyboard_line": "Keyboard.form.line",
    "notified": "its attribute notified",
    "objective_text": "its attribute objective_text",
    "recorder": "its attribute recorder",
    "row_clusters": "Row.cells",
    "row_verdicts": "Row.group.results",
    "runs_in": "pytest_k8sha.rules.workloads.scaling.singletons.runs_in",
    "session_told": "Session.reported_clusters",
    "threshold": "its attribute threshold",
    "timeline_demands": "Timeline.objective",
    "timeout": "its attribute timeout",
}
"""What the warning recommends, by the adapter of a removed member."""

notified = property(attrgetter("notified"))
timeout = property(attrgetter("timeout"))


def _current(module: str) -> Any:
    return import_module(f"pytest_k8sha.{module}")


def session(init: Any, self: Any, config: Any) -> None:
    init(self, config, _current("plugin.provision"))


def build(method: Any, self: Any, name: str, version: str, target: Any) -> None:
    components = _current("clusters.providers.local.components")
    families = (components.KUBERNETES, components.CLIENT, components.STORE_TOOLS, components.NODES)
    family = next((family.name for family in families if name in family.programs), None)
    if family is None:
        raise _current("core.errors").ProgramUnavailable(
            "this program cannot be built from source", value=name
        )

    target.parent.mkdir(parents=True, exist_ok=True)
    with _current("core.temporary").folder(target.parent) as folder:
        method(self, components.Family(family, (name,), version, version), target.parent / folder)
        (target.parent / folder / name).replace(target)


def gateway(init: Any, self: Any, name: Any, connect: Any) -> None:
    if not isinstance(name, str):  # the current signature has as many parameters
        init(self, name, connect)
        return

    warn("Gateway(name, connect)", "Gateway.all_of")
    module = _current("clusters.kube.etcd")
    etcd = module.Etcd(module.EtcdAccess((name,)), module.Impact.OBSERVE)
    vars(etcd)["_connection"] = lambda _url, timeout: connect(timeout)
    init(self, etcd)


def _gateway_on(cls: Any, path: Any) -> Any:
    return cls.all_of(_current("clusters.kube.etcd").EtcdAccess((f"unix://{path}",)))[0]


gateway_on: Any = classmethod(_gateway_on)


def admin_port_holds(self: Any, dst: Any, protocol: str, port: int) -> Any:
    return _current("_compat.network_policies").port_holds(self, dst, protocol, port)


def pods_in_holds(self: Any, pod: Any) -> bool:
    in_namespace = self.namespace_selector.matches(pod.namespace.labels)
    return bool(in_namespace and self.pod_selector.matches(pod.labels))


def subject_holds(self: Any, endpoint: Any) -> Any:
    return _current("_compat.network_policies").subject_holds(self, endpoint)


def tenant_connections(
    init: Any,
    self: Any,
    tenants: Any,
    rules: Any,
    reachability: Any,
    on_host_network: Any = (),
    *,
    not_understood: Any,
) -> None:
    """``not_understood`` has become a part of the rules."""
    policy = _current("rules.tenancy.network.unevaluated").Unevaluated
    known = {(each.name, each.namespace) for each in rules.unevaluated}

    unevaluated = list(rules.unevaluated)
    for namespace, names in not_understood.items():
        for name in names:
            if (name, namespace) not in known:
                unevaluated.append(policy(name, namespace))

    init(self, tenants, replace(rules, unevaluated=unevaluated), reachability, on_host_network)


def row(
    init: Any, self: Any, group: Any, anchor: str, cells: Any, verdicts: str, clusters: str
) -> None:
    init(self, group, anchor, cells)
    self.verdicts = verdicts
    self.clusters = clusters


row_verdicts = cached_property(
    lambda row: " ".join(sorted({str(r.verdict).replace(" ", "-") for r in row.group.results}))
)
row_clusters = cached_property(
    lambda row: " ".join(str(n) for n, cell in enumerate(row.cells) if cell.count)
)
row_verdicts.attrname = "verdicts"
row_clusters.attrname = "clusters"


def window(
    init: Any, self: Any, start: Any, end: Any, lasted: Any, failures: int, said: str
) -> None:
    init(self, start=start, end=end, lo=lasted[0], hi=lasted[1], failures=failures, said=said)


def clause(
    init: Any,
    self: Any,
    text: str,
    figure: str,
    limit: Any,
    unit: str,
    value: Any,
    verdict: Any,
    reason: str,
) -> None:
    init(
        self,
        text=text,
        figure=figure,
        limit=limit,
        unit=unit,
        lo=value[0],
        hi=value[1],
        verdict=verdict,
        reason=reason,
    )


def trial_fields(init: Any, self: Any, *args: Any, **fields: Any) -> None:
    """An earlier name overrides the current one, because `dataclasses.replace` passes both."""
    for old, new in (("demand", "threshold"), ("felt", "objective_text"), ("film", "recorder")):
        if old in fields:
            fields[new] = fields.pop(old)
    init(self, *args, **fields)


objective_text = property(lambda self: self.objective_text)
recorder = property(lambda self: self.recorder)
threshold = property(lambda self: self.threshold)
timeline_demands = property(lambda timeline: timeline.objective)
session_told = property(lambda session: session.reported_clusters)
keyboard_answer = property(lambda keyboard: keyboard.form.answer if keyboard.form else "")
keyboard_error = property(lambda keyboard: keyboard.form.error if keyboard.form else "")
keyboard_line = property(lambda keyboard: keyboard.form.line if keyboard.form else "")
finding_ok = property(lambda finding: {"passed": True, "failed": False}.get(finding.verdict))
finding_open = property(lambda finding: finding.verdict == "inconclusive")
finding_text = property(attrgetter("seen"))
finding_observation = property(attrgetter("seen"))
finding_field = property(lambda finding: finding.location.field)


def runs_in(self: Any, container: Any) -> Any:
    return _current("rules.workloads.scaling.singletons").runs_in(self, container)


def declaration(
    init: Any,
    self: Any,
    function: Any,
    rules: Any,
    kinds: Any,
    images: Any,
    files: Any,
    is_for_set: Any = False,  # noqa: FBT002 - the earlier signature
) -> None:
    init(self, function, rules, kinds, images, files)
    vars(self)["_is_for_set"] = is_for_set


def _is_for_set(self: Any) -> bool:
    from inspect import unwrap  # slow to import

    built_in = _current("rules.lint.rule_runner")._SET_RULES  # noqa: SLF001 - it has replaced the field
    return vars(self)["_is_for_set"] or unwrap(self.function) in map(unwrap, built_in)


declaration_is_for_set = property(_is_for_set)


def rule_with_scope(rule: Any, applied: Any, scope: Any) -> Any:
    return rule(_current("rules.lint.whole_set").WholeSet(applied, scope))


def rule_with_substitutions(rule: Any, applied: Any, substituted: Any) -> Any:
    """The rule does not read the scope."""
    return rule(_current("rules.lint.whole_set").WholeSet(applied, None, substituted))


def sender(
    init: Any, self: Any, target: Any, *, period: float, timeout: float, out: Any, keep: bool
) -> None:
    if not hasattr(target, "send"):
        warn("a probe client's ask", "send")
        target = SimpleNamespace(send=target.ask)
    init(self, target, period=period, timeout=timeout, out=out, keep=keep)


def patch_rehearsal(init: Any, self: Any, cluster: Any, journal: Any, earlier: Any = None) -> None:
    # The current signature has two parameters too.
    if not isinstance(journal, _current("core.safety.journal").Journal):
        init(self, cluster, journal)
        return

    warn(
        "this signature of PatchRehearsal.__init__", "PatchRehearsal.__init__(cluster, rehearsals)"
    )
    reader = _current("clusters.providers.twin.reader")
    snapshot = earlier.source.snapshot if earlier else reader.read(cluster.snapshot, cluster.name)
    rehearsals = _current("whatif.rehearsals").Rehearsals(snapshot, journal, with_patches=True)
    init(self, cluster, rehearsals)

    def run(trials: Any, inspect: Any) -> Any:
        """Removes the copy afterwards, because the caller does not know about it."""
        try:
            return type(self).run(self, trials, inspect)
        finally:
            rehearsals.stop()

    self.run = run


# The members of the lint rules' earlier results, and of their locations.
finding_message = property(lambda finding: finding.seen)
finding_effective_severity = property(lambda finding: finding.severity or finding.rule.severity)
finding_file = property(lambda finding: finding.location.source.file)
finding_line = property(lambda finding: finding.location.source.line)
finding_node = property(lambda finding: finding.location.source.node)
location_obj = property(lambda location: location.source.obj)
location_path = property(lambda location: location.source.path)
location_container = property(lambda location: location.source.container)
location_node = property(lambda location: location.source.node)
location_at_line = property(lambda location: location.source.at_line)
field_path_source = property(lambda path: path)


def check_coverage(current: Any, cluster: Any, namespaces: Any, judge: Any) -> None:
    plan = import_module("pytest_k8sha.disaster_recovery.backup.plan").RestorePlan()
    current(cluster, namespaces, judge, plan)
