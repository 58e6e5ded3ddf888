"""Resolves what a drill refers to, and checks the rules that span several fields."""

from __future__ import annotations

import shutil
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha import _http
from pytest_k8sha.backup import plan as restore_plan
from pytest_k8sha.chaos.abort import Abort
from pytest_k8sha.chaos.spec import ExperimentSpec, Metadata, Spec, text_of
from pytest_k8sha.checks.catalogue import ID_PATTERN, SUITES, Catalogue
from pytest_k8sha.cluster_verbs import conditions, sources
from pytest_k8sha.continuity import bia
from pytest_k8sha.drills.spec import KINDS, Condition, SiteLoss, step_id, walk
from pytest_k8sha.errors import FileProblems, K8shaError, UsageError
from pytest_k8sha.failover import plan as failover_plan
from pytest_k8sha.kube import kubeconfig, manifests
from pytest_k8sha.model import Impact
from pytest_k8sha.notifications.receivers import resolve
from pytest_k8sha.probes import ledger_stores
from pytest_k8sha.probes.objective import Clause, Objective
from pytest_k8sha.probes.pod_target import check_askable
from pytest_k8sha.probes.target import Target
from pytest_k8sha.settings import bundled

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from pytest_k8sha.drills.drill import Drill
    from pytest_k8sha.drills.spec import Location, Restore, Step
    from pytest_k8sha.errors import FileProblem


@dataclass
class Validation:
    """Validates and completes ``drill``. ``invalid`` holds the top-level keys with errors. Rules that depend on them
    are skipped."""

    drill: Drill
    report: Callable[[Location, str], None]
    problems: list[FileProblem]
    invalid: set[object]
    _plan: failover_plan.Plan | None = None
    _snapshots: dict[str, Step] = field(default_factory=dict)
    _namespaces: set[tuple[str, str]] = field(default_factory=set)
    _catalogues: dict[str, Catalogue] = field(default_factory=dict)

    def run(self) -> None:
        self._people()
        self._clusters()
        rules = {"failover": self._failover, "probe": self._probe, "ledger": self._ledger, "abort": self._abort}
        for key, rule in {**rules, "notify": self._receivers, "improvements": self._improvements}.items():
            with self._at(key):
                rule()
        for location, step in walk(self.drill.spec):
            if len(step.kinds) == 1:
                self._step(location, step)
            else:
                actual = " and ".join(step.kinds) or "none"
                self.report(location, f"a step has exactly one of {', '.join(KINDS)}, parallel; this one has {actual}")
                self.invalid.add(location[0])
        self._objectives()

    @contextmanager
    def _at(self, *location: str | int) -> Iterator[None]:
        try:
            yield
        except K8shaError as error:
            if isinstance(error, FileProblems):
                self.problems += error.problems
            else:
                self.report(location, str(error))
            if len(location) == 1:
                self.invalid.add(location[0])

    def _file(self, path: Path | str) -> Path:
        resolved = self.drill.path.parent / path
        if not resolved.exists():
            raise UsageError(
                "no such file", value=str(path), remedy="paths are relative to the folder of the drill file"
            )
        return resolved

    def _people(self) -> None:
        people = self.drill.spec.people
        for role, other in (("approver", "operator"), ("approver", "witness"), ("witness", "operator")):
            name = getattr(people, role)
            if name.casefold().split() == getattr(people, other).casefold().split():
                self.report(("people", role), f"{name!r} is also the {other}; the {role} must be another person")

    def _clusters(self) -> None:
        if self.drill.spec.fleet and self.drill.spec.clusters:
            self.report(("fleet",), "give `clusters` or `fleet`, not both")
        for name, order in self.drill.clusters.items():
            with self._at("clusters", name):
                manifests.load(order.apply, {"image": ""})
                if order.apply:
                    self._allow(name, Impact.EXERCISE)
                if order.provider == "context":
                    kubeconfig.load(order.keys.get("kubeconfig"), order.argument)
                if order.restore:
                    restore_plan.load(order.restore)

    def _allow(self, cluster: str, impact: Impact) -> None:
        """Raises `UsageError` unless the cluster exists and its impact ceiling allows ``impact``."""
        drill, name = self.drill, self.drill.cluster_name(cluster)
        if self.invalid & {"clusters", "fleet", "impact"}:
            return
        if not drill.clusters:
            raise UsageError("this needs a cluster, and the drill has none", remedy="add `clusters` or `fleet`")
        if name not in drill.clusters:
            problem = "the drill has no such cluster" if name else "`cluster` must name one of the drill's clusters"
            raise UsageError(problem, value=name or None, allowed=drill.clusters)
        if impact > drill.impact:
            raise UsageError(
                f"this needs {impact}, above the drill's impact {drill.impact}", remedy=f"impact: {impact}"
            )
        if impact > drill.ceiling(name):
            problem = f"this needs {impact}, above the ceiling {drill.ceiling(name)} of cluster {name}"
            raise UsageError(problem, remedy=f"if that is intended, give the cluster `ceiling: {impact}`")

    def _need_provider(self, cluster: str, action: str) -> None:
        order = self.drill.clusters.get(self.drill.cluster_name(cluster))
        if order and order.provider == "context":
            raise UsageError(
                f"{action} needs a cluster that k8sha created", remedy="run your own tool in a command step"
            )

    def _failover(self) -> None:
        drill = self.drill
        if drill.spec.failover == "example":
            if len(drill.clusters) != 2 and "clusters" not in self.invalid:
                raise UsageError("the example service needs two clusters", value=len(drill.clusters))
            return
        drill.failover = self._file(drill.spec.failover) if drill.spec.failover else drill.failover
        if drill.failover:
            self._plan = failover_plan.load(drill.failover, None if "clusters" in self.invalid else drill.clusters)

    def _members(self) -> list[str]:
        if not (self.drill.failover or self.drill.spec.failover):
            raise UsageError("this needs a failover plan", remedy="add `failover: FILE`")
        members = self._plan.names if self._plan else list(self.drill.clusters)
        for name in members:
            self._allow(name, Impact.DISRUPT)
        return members

    def _probe(self) -> None:
        if probe := self.drill.spec.probe:
            _exactly_one(probe, "url", "api", "ready")
            if probe.url:
                target = Target(probe.url, expect=probe.expect)
                if probe.inside:
                    check_askable(target)
            if probe.api or probe.inside or probe.cluster or (probe.ready and not self.drill.clusters):
                self._allow(probe.cluster, Impact.EXERCISE if probe.inside else Impact.OBSERVE)

    def _ledger(self) -> None:
        if ledger := self.drill.spec.ledger:
            _exactly_one(ledger, "url", "api", "database", "failover", "store", "storage_class")
            if bool(ledger.storage_class) != bool(ledger.node):
                raise UsageError(
                    "`storage_class` and `node` need each other", remedy="name the node that the drill stops"
                )
            if ledger.store:
                ledger_stores.store_by_name(ledger.store)
            if ledger.name and not ledger.database:
                raise UsageError("`name` selects a database", value=ledger.name, remedy="add `database: true`")
            if ledger.failover:
                self._members()
            elif ledger.url:
                _http.checked(ledger.url)
            else:
                self._allow(ledger.cluster, Impact.DISRUPT if ledger.database or ledger.store else Impact.EXERCISE)

    def _need_requests(self) -> None:
        if not (self.drill.spec.probe or self.drill.spec.ledger or self.invalid & {"probe", "ledger"}):
            raise UsageError("nothing measures the service", remedy="add `probe` or `ledger`")

    def _abort(self) -> None:
        spec = self.drill.spec
        if spec.abort:
            self.drill.abort = Abort.parse(",".join(spec.abort))
            self._need_requests()
            for client in filter(None, (spec.probe, spec.ledger)):
                self.drill.abort.fit(client.rate)

    def _receivers(self) -> None:
        receivers, folder = self.drill.spec.notify, self.drill.path.parent
        if not all(receiver.startswith(("env:", "file:")) for receiver in receivers):
            problem = "the URL of a receiver is a secret, and the drill file is part of the evidence"
            raise UsageError(problem, remedy="write env:VARIABLE or file:PATH")
        references = [f"file:{folder / text[5:]}" if text.startswith("file:") else text for text in receivers]
        self.drill.receivers = list(resolve(references))

    def _improvements(self) -> None:
        if self.drill.spec.improvements:
            from pytest_k8sha.continuity import follow_up

            follow_up.check(self.drill.path.parent / self.drill.spec.improvements, self.drill.spec.verifies)

    def _objectives(self) -> None:
        spec, service = self.drill.spec, None
        if spec.bia:
            with self._at("bia"):
                services = {service.name: service for service in bia.load(self._file(spec.bia)).services}
                if (service := services.get(spec.service)) is None:
                    error = UsageError("the BIA has no such service", value=spec.service, allowed=services)
                    self.report(("service",), str(error))
        if self.invalid & {"objectives", "steps"}:
            service = None
        steps = [step for location, step in walk(spec) if location[0] == "steps" and "rollback" not in location]
        for name in ("rto", "rpo"):
            with self._at("objectives", name):
                self._recovery_objective(name, None if spec.type == "tabletop" else getattr(service, name, None), steps)
        if spec.objectives.slo:
            with self._at("objectives", "slo"):
                self.drill.objectives |= {c.figure: c for c in Objective.parse(spec.objectives.slo).clauses}
                self._need_requests()
                if "recovery" in self.drill.objectives:
                    raise UsageError("the recovery time of a drill is its RTO", remedy="use objectives.rto")
        assertions = (
            step.verify or step.manual or step.command or step.restore or isinstance(step.wait, (Condition, str))
            for step in (*steps, *spec.steady_state)
        )
        if not (self.problems or self.drill.objectives or any(assertions)):
            self.report(("steps",), "nothing can fail this drill; add an objective, or a verify or manual step")

    def _recovery_objective(self, name: str, promised: float | None, steps: list[Step]) -> None:
        spec = self.drill.spec
        limit = promised if getattr(spec.objectives, name) is None else getattr(spec.objectives, name)
        if limit is None and name == "rpo" and spec.ledger and not self.problems:
            raise UsageError(
                "the ledger measures data loss, but the drill has no RPO", remedy="give an RPO, such as 0s"
            )
        if limit is None or limit == "excluded":
            return
        if promised is not None and limit > promised:
            raise UsageError(f"{text_of(limit)} is more than the {text_of(promised)} of the BIA", remedy="remove it")
        self.drill.objectives[name] = Clause(name, "<=", limit, f"{name} <= {text_of(limit)}")
        if self.invalid & {"steps", "probe", "ledger"}:
            return
        exclude = f"or write `objectives: {{{name}: excluded}}`"
        if not any(step.disrupts for step in steps):
            raise UsageError("no step is a fault to recover from", remedy=f"add an experiment, {exclude}")
        if name == "rto":
            self._need_requests()
            if limit == 0:
                raise UsageError("an RTO of 0 cannot be measured", remedy=f"use `slo: error_rate <= 0%`, {exclude}")
        elif not spec.ledger and not any(step.restore for step in steps):
            raise UsageError("nothing measures the data loss", remedy=f"add `ledger` or a restore step, {exclude}")

    def _step(self, location: Location, step: Step) -> None:
        if step.during and not step.experiment:
            self.report((*location, "during"), "only an experiment step can have `during`")
        if step.rollback and ("rollback" in location or location[0] == "steady_state"):
            self.report((*location, "rollback"), "steps of a rollback or of the steady state have no rollback")
        if location[0] == "steady_state" and step.kind not in {"wait", "verify", "command", "manual", "parallel"}:
            self.report(location, "steady-state steps must not change anything; allowed: wait, verify, command, manual")
        elif (step.experiment or step.event == "fault") and (location[0] != "steps" or "rollback" in location):
            self.report(location, "a fault belongs in `steps`, where it is measured")
        if step.event == "fault" and not step.experiment:
            with self._at(*location, "event"):
                self._need_requests()
                if self.drill.clusters:
                    self._allow(step.cluster, Impact.DISRUPT)
                elif self.drill.impact < Impact.DISRUPT:
                    raise UsageError("a fault is above the drill's impact", remedy="impact: disrupt")
        before = len(self.problems)
        if step.cluster or step.needs_cluster:
            with self._at(*location, "cluster"):
                self._allow(step.cluster, Impact.OBSERVE)
        has_cluster = len(self.problems) == before
        with self._at(*location, step.kind):
            impact = self._action(location, step)
            if has_cluster and step.needs_cluster:
                self._allow(step.cluster, impact)

    def _action(self, location: Location, step: Step) -> Impact:
        """Validates the fields specific to the step's kind. Returns the step's impact on its cluster."""
        if step.experiment:
            self._experiment(location, step)
        elif step.apply:
            return self._apply(location, step, step.apply)
        elif isinstance(step.wait, Condition):
            conditions.parse(step.wait.condition)
        elif step.wait == "recovery":
            self._need_requests()
            if location[0] != "steps" or "rollback" in location:
                raise UsageError("the service is measured during `steps` only", remedy="wait for an object")
        elif step.snapshot:
            if self._snapshots.setdefault(step.snapshot.name, step) is not step:
                raise UsageError("two snapshots have this name", value=step.snapshot.name)
            if step.snapshot.of == "etcd":
                self._need_provider(step.cluster, "a snapshot of etcd")
                return Impact.DISRUPT
        elif step.restore:
            self._restore(step, step.restore)
        elif step.switch and step.switch not in (members := [*self._members(), "failback"]):
            raise UsageError("the failover plan has no such member", value=step.switch, allowed=members)
        elif step.verify:
            for index, reference in enumerate(step.verify):
                with self._at(*location, "verify", index):
                    self._verify(location, step, reference)
        elif step.command:
            program = step.command[0]
            if not shutil.which(str(self.drill.path.parent / program) if "/" in program else program):
                raise UsageError("no such executable program", value=program)
            if operators := {"|", "&&", "||", ">", ">>"}.intersection(step.command):
                raise UsageError(
                    "the command is not run in a shell", value=min(operators), remedy="write [sh, -c, '…']"
                )
        elif step.manual and step.manual.by == "witness" and not self.drill.spec.people.witness:
            raise UsageError("the drill has no witness", remedy="add people.witness")
        elif step.notify and not self.drill.receivers and "notify" not in self.invalid:
            raise UsageError("the drill has no receiver", remedy="add `notify: env:VARIABLE`, or set K8SHA_NOTIFY")
        return Impact.DISRUPT if step.experiment or step.restore else Impact.OBSERVE

    def _experiment(self, location: Location, step: Step) -> None:
        from pytest_k8sha.chaos import files
        from pytest_k8sha.chaos.manifests import checked

        match step.experiment:
            case SiteLoss(lose=part):
                members, action = self._members(), "workload" if part == "cluster" else part
                if step.cluster not in members:
                    raise UsageError("`cluster` must name a member of the failover plan", allowed=members)
                if part in {"cluster", "servers"}:
                    self._need_provider(step.cluster, "the loss of a control plane")
                if self._plan and part != "servers" and not getattr(self._plan.members[step.cluster], action):
                    raise UsageError(f"the failover plan has no members.{step.cluster}.{action}")
                return
            case Spec() as spec:
                metadata = Metadata(name=f"step-{step_id(location).replace('.', '-')}")
                orders = [checked(ExperimentSpec.model_validate({"metadata": metadata, "spec": spec}))]
            case path:
                orders = files.load([self._file(str(path))])
        if len(orders) != 1:
            raise UsageError(
                f"the file has {len(orders)} experiments", remedy="use one file and one step for each experiment"
            )
        self.drill.experiments[location] = orders[0]
        if orders[0].spec.members or orders[0].spec.action in {"stop", "stop-kubelet", "container-kill", "freeze"}:
            self._need_provider(step.cluster, f"the fault '{orders[0].title}'")

    def _apply(self, location: Location, step: Step, path: Path) -> Impact:
        """Loads the manifests, and returns their impact: *exercise* only if all are in namespaces that the drill
        creates."""
        default, cluster = step.namespace or "default", self.drill.cluster_name(step.cluster)
        objects = sources.read(
            self._file(path), folders=[Path()], namespace=lambda: default, values=self.drill.spec.values
        )
        self.drill.manifests[location] = objects
        self._namespaces |= {(cluster, obj["metadata"]["name"]) for obj in objects if obj["kind"] == "Namespace"}
        used = {(cluster, obj["metadata"].get("namespace") or default) for obj in objects if obj["kind"] != "Namespace"}
        return Impact.EXERCISE if used <= self._namespaces else Impact.DISRUPT

    def _restore(self, step: Step, restore: Restore) -> None:
        _exactly_one(restore, "snapshot", "etcd", "manifests")
        self._need_provider(step.cluster, "a restore")
        source = self._snapshots.get(restore.snapshot)
        is_etcd = restore.etcd or (source and source.snapshot and source.snapshot.of == "etcd")
        if path := restore.etcd or restore.manifests:
            self._file(path)
        elif source is None:
            raise UsageError("no earlier step takes this snapshot", value=restore.snapshot, allowed=self._snapshots)
        elif is_etcd and self.drill.cluster_name(source.cluster) != self.drill.cluster_name(step.cluster):
            raise UsageError(
                "an etcd snapshot can be restored only to its own cluster", remedy="take a snapshot of manifests"
            )
        if is_etcd and step.namespace:
            raise UsageError("a snapshot of etcd restores every namespace", remedy="take a snapshot of manifests")

    def _verify(self, location: Location, step: Step, reference: str) -> None:
        if not ID_PATTERN.fullmatch(reference):
            file, *names = reference.partition("[")[0].split("::")
            path = self._file(file)
            if names and not (path.is_file() and names[-1] in path.read_text(errors="replace")):
                raise UsageError(f"{file} has no such test", value=names[-1])
            return
        suite = SUITES.get(reference[:3], "")
        if suite not in self._catalogues:
            self._catalogues[suite] = Catalogue.of([bundled("suites", suite)] if suite else [])
        catalogue = self._catalogues[suite]
        if reference not in catalogue.checks:
            remedy = "`k8sha catalog` lists them; name a check of your own as FILE::TEST"
            raise UsageError("unknown check", value=reference, remedy=remedy)
        self.drill.check_nodes[reference] = catalogue.nodes[reference]
        impact = catalogue.checks[reference].impact
        if impact is Impact.DISRUPT and "during" in location:
            raise UsageError(f"{reference} injects faults of its own", remedy="run it after the experiment")
        for name in [step.cluster] if step.cluster or not self.drill.clusters else self.drill.clusters:
            self._allow(name, impact)


def _exactly_one(part: object, *keys: str) -> None:
    present = [key for key in keys if getattr(part, key)]
    if len(present) != 1:
        raise UsageError(f"exactly one of {', '.join(keys)} is expected, not {' and '.join(present) or 'none'}")
