"""Checks each step of a drill against its kind, its place in the file, and the impact that its cluster allows."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.verbs import conditions, sources
from pytest_k8sha.core.catalogue.check_index import installed_checks
from pytest_k8sha.core.catalogue.declaration import ID_PATTERN, SUITES
from pytest_k8sha.core.catalogue.system_checks import bundled_nodes
from pytest_k8sha.core.errors import FileProblem, FileProblems, K8shaError, UsageError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.drills.spec import (
    Condition,
    DrillStep,
    Location,
    Recover,
    Restore,
    SiteLoss,
    Snapshot,
    Workflow,
    step_id,
)
from pytest_k8sha.experiments.backups import plan as restore_plan
from pytest_k8sha.experiments.failover import workflow_engines
from pytest_k8sha.experiments.faults.spec import ExperimentSpec, Metadata, Spec
from pytest_k8sha.systems.postgres.recovery.verdicts import find_backup

if TYPE_CHECKING:
    from pytest_k8sha.drills.drill import Drill
    from pytest_k8sha.experiments.failover import plan as failover_plan

STEADY_STATE_KINDS = ("wait", "query", "verify", "command", "manual")
_SHELL_OPERATORS = frozenset({"|", "&&", "||", ">", ">>"})


@dataclass
class StepValidation:
    """Validates the steps of ``drill``, and loads their files.

    A rule raises `UsageError`, which `_at` reports at a location in the file, so that one run finds
    all errors. A location is a path such as ``("steps", 0, "rollback", 1)``. ``invalid`` holds the
    top-level keys with errors. Rules that depend on them are skipped.
    """

    drill: Drill
    report: Callable[[Location, str], None]
    problems: list[FileProblem]
    invalid: set[object]
    _plan: failover_plan.Plan | None = None
    _snapshots: dict[str, DrillStep] = field(default_factory=dict)
    _namespaces: set[tuple[str, str]] = field(default_factory=set)

    @contextmanager
    def _at(self, *location: str | int) -> Iterator[None]:
        """Reports an error of the block at this location in the file, and continues after the block."""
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
        """Resolves a path from the drill file. Raises `UsageError` if it does not exist."""
        resolved = self.drill.path.parent / path
        if not resolved.exists():
            remedy = "paths are relative to the folder of the drill file"
            raise UsageError("no such file", value=str(path), remedy=remedy)
        return resolved

    def _allow(self, cluster: str, impact: Impact) -> None:
        """Raises `UsageError` unless the cluster exists and its impact ceiling allows ``impact``."""
        drill = self.drill
        name = self.drill.cluster_name(cluster)
        if self.invalid & {"clusters", "fleet", "impact"}:
            return
        if not drill.clusters:
            raise UsageError(
                "this needs a cluster, and the drill has none", remedy="add `clusters` or `fleet`"
            )

        if name not in drill.clusters:
            if not name:
                problem = "`cluster` must name one of the drill's clusters"
                raise UsageError(problem, allowed=drill.clusters)
            raise UsageError("the drill has no such cluster", value=name, allowed=drill.clusters)

        if impact > drill.impact:
            problem = f"this needs {impact}, above the drill's impact {drill.impact}"
            raise UsageError(problem, remedy=f"impact: {impact}")

        ceiling = drill.ceiling(name)
        if impact > ceiling:
            problem = f"this needs {impact}, above the ceiling {ceiling} of cluster {name}"
            remedy = f"if that is intended, give the cluster `ceiling: {impact}`"
            raise UsageError(problem, remedy=remedy)

    def _need_provider(self, cluster: str, action: str) -> None:
        """Raises `UsageError` if k8sha reaches the cluster only through a kubeconfig context."""
        order = self.drill.clusters.get(self.drill.cluster_name(cluster))
        if order and order.provider == "context":
            problem = f"{action} needs a cluster that k8sha created"
            raise UsageError(problem, remedy="run your own tool in a command step")

    def _members(self) -> list[str]:
        """Returns the members of the failover plan. Raises `UsageError` unless each may be disrupted."""
        if not self.drill.has_failover_plan:
            raise UsageError("this needs a failover plan", remedy="add `failover: FILE`")

        members = self._plan.names if self._plan else list(self.drill.clusters)
        for name in members:
            self._allow(name, Impact.DISRUPT)
        return members

    def _need_requests(self) -> None:
        """Raises `UsageError` unless a probe or a ledger measures the service."""
        spec = self.drill.spec
        if not (spec.probe or spec.ledger or self.invalid & {"probe", "ledger"}):
            raise UsageError("nothing measures the service", remedy="add `probe` or `ledger`")

    def _step(self, location: Location, step: DrillStep) -> None:
        """Validates one step: its place in the file, its cluster, its own fields and its impact."""
        for at, problem in _misplacements(location, step):
            self.report(at, problem)

        if step.event == "fault" and not step.experiment:
            with self._at(*location, "event"):
                self._need_requests()
                if self.drill.clusters:
                    self._allow(step.cluster, Impact.DISRUPT)
                elif self.drill.impact < Impact.DISRUPT:
                    problem = "a fault is above the drill's impact"
                    raise UsageError(problem, remedy="impact: disrupt")

        earlier_problems = len(self.problems)
        if step.cluster or step.needs_cluster:
            with self._at(*location, "cluster"):
                self._allow(step.cluster, Impact.OBSERVE)

        has_cluster = len(self.problems) == earlier_problems
        with self._at(*location, step.kind):
            impact = self._action(location, step)
            if has_cluster and step.needs_cluster:
                self._allow(step.cluster, impact)

    def _action(self, location: Location, step: DrillStep) -> Impact:
        """Validates the fields specific to the step's kind. Returns the step's impact on its cluster."""
        if step.apply:
            return self._apply(location, step, step.apply)
        if step.snapshot:
            return self._snapshot(step, step.snapshot)

        if step.experiment:
            self._experiment(location, step)
        elif step.restore:
            self._restore(step, step.restore)
        elif step.workflow:
            self._workflow(location, step, step.workflow)
        else:
            self._other_action(location, step)
            return Impact.OBSERVE
        return Impact.DISRUPT

    def _other_action(self, location: Location, step: DrillStep) -> None:
        """Validates a step that does not itself change its cluster."""
        if isinstance(step.wait, Condition):
            conditions.parse(step.wait.condition)
        elif step.query:
            step.query.connect()
        elif step.wait == "recovery":
            self._need_requests()
            if not is_measured(location):
                problem = "the service is measured during `steps` only"
                raise UsageError(problem, remedy="wait for an object")
        elif step.recover:
            self._recover(step, step.recover)
        elif step.switch:
            self._switch(step.switch)
        elif step.verify:
            for index, reference in enumerate(step.verify):
                with self._at(*location, "verify", index):
                    self._verify(location, step, reference)
        elif step.command:
            self._command(step.command)
        elif step.manual and step.manual.by == "witness" and not self.drill.spec.people.witness:
            raise UsageError("the drill has no witness", remedy="add people.witness")
        elif step.notify and not self.drill.receivers and "notify" not in self.invalid:
            remedy = "add `notify: env:VARIABLE`, or set K8SHA_NOTIFY"
            raise UsageError("the drill has no receiver", remedy=remedy)

    def _snapshot(self, step: DrillStep, snapshot: Snapshot) -> Impact:
        if self._snapshots.setdefault(snapshot.name, step) is not step:
            raise UsageError("two snapshots have this name", value=snapshot.name)
        if snapshot.of != "etcd":
            return Impact.OBSERVE

        self._need_provider(step.cluster, "a snapshot of etcd")
        return Impact.DISRUPT

    def _switch(self, member: str) -> None:
        allowed = [*self._members(), "failback"]
        if member not in allowed:
            raise UsageError("the failover plan has no such member", value=member, allowed=allowed)

    def _command(self, argv: Sequence[str]) -> None:
        program = argv[0]
        if not shutil.which(str(self.drill.path.parent / program) if "/" in program else program):
            raise UsageError("no such executable program", value=program)

        operators = _SHELL_OPERATORS.intersection(argv)
        if operators:
            problem = "the command is not run in a shell"
            raise UsageError(problem, value=min(operators), remedy="write [sh, -c, '…']")

    def _experiment(self, location: Location, step: DrillStep) -> None:
        """Validates an experiment step, and stores its experiment in the drill. A site loss has none."""
        from pytest_k8sha.experiments.faults import files
        from pytest_k8sha.experiments.faults.manifests import checked

        match step.experiment:
            case SiteLoss(lose=part):
                self._site_loss(step.cluster, part)
                return
            case Spec() as spec:
                metadata = Metadata(name=f"step-{step_id(location).replace('.', '-')}")
                inline = ExperimentSpec.model_validate({"metadata": metadata, "spec": spec})
                experiments = [checked(inline)]
            case path:
                experiments = files.load([self._file(str(path))])

        if len(experiments) != 1:
            remedy = "use one file and one step for each experiment"
            raise UsageError(f"the file has {len(experiments)} experiments", remedy=remedy)

        experiment = self.drill.experiments[location] = experiments[0]
        if experiment.spec.needs_provider:
            self._need_provider(step.cluster, f"the fault '{experiment.title}'")
        other_side = experiment.spec.other_side
        if other_side and other_side.cluster:
            self._allow(other_side.cluster, Impact.DISRUPT)
        if experiment.spec.cluster and self.drill.has_failover_plan:
            self._members()  # the mechanism may move the service, and the drill moves it back

    def _site_loss(self, cluster: str, part: str) -> None:
        members = self._members()
        if cluster not in members:
            raise UsageError("`cluster` must name a member of the failover plan", allowed=members)
        if part in {"cluster", "servers"}:
            self._need_provider(cluster, "the loss of a control plane")

        action = "workload" if part == "cluster" else part
        if self._plan and part != "servers" and not getattr(self._plan.members[cluster], action):
            raise UsageError(f"the failover plan has no members.{cluster}.{action}")

    def _apply(self, location: Location, step: DrillStep, path: Path) -> Impact:
        """Loads the manifests, and returns their impact: *exercise* only if all are in namespaces that the drill
        creates."""
        default = step.namespace or "default"
        cluster = self.drill.cluster_name(step.cluster)
        objects = sources.read(
            self._file(path),
            folders=[Path()],
            namespace=lambda: default,
            values=self.drill.spec.values,
        )
        self.drill.manifests[location] = objects
        used = set()
        for obj in objects:
            if obj["kind"] == "Namespace":
                self._namespaces.add((cluster, obj["metadata"]["name"]))
            else:
                used.add((cluster, obj["metadata"].get("namespace") or default))
        return Impact.EXERCISE if used <= self._namespaces else Impact.DISRUPT

    def _workflow(self, location: Location, step: DrillStep, workflow: Workflow) -> None:
        """Validates a workflow step. Stores the definition in the drill if it comes from a file."""
        exactly_one(workflow, "file", "template")
        self._need_requests()
        if not is_measured(location):
            raise UsageError("a workflow belongs in `steps`, where the service is measured")
        if workflow.file:
            objects = manifests.load([self._file(workflow.file)], {})
            definition, _ = workflow_engines.select(objects, workflow.parameter_names, None)
            metadata = definition["metadata"]
            metadata["namespace"] = step.namespace or metadata.get("namespace") or "default"
            self.drill.manifests[location] = [definition]

    def _restore(self, step: DrillStep, restore: Restore) -> None:
        """Validates that the backup exists, and that it fits the step's cluster and namespace."""
        exactly_one(restore, "snapshot", "etcd", "manifests")
        self._need_provider(step.cluster, "a restore")
        source = self._snapshots.get(restore.snapshot)
        is_etcd = restore.etcd or (source and source.snapshot and source.snapshot.of == "etcd")
        path = restore.etcd or restore.manifests
        name_of = self.drill.cluster_name
        if path:
            self._file(path)
        elif source is None:
            problem = "no earlier step takes this snapshot"
            raise UsageError(problem, value=restore.snapshot, allowed=self._snapshots)
        elif is_etcd and name_of(source.cluster) != name_of(step.cluster):
            problem = "an etcd snapshot can be restored only to its own cluster"
            raise UsageError(problem, remedy="take a snapshot of manifests")

        if is_etcd and step.namespace:
            raise UsageError(
                "a snapshot of etcd restores every namespace", remedy="take a snapshot of manifests"
            )

    def _recover(self, step: DrillStep, recover: Recover) -> None:
        """Validates that the restore plan has the backup, and that the cluster of its database is known."""
        plan = restore_plan.load(self._file(recover.plan))
        backup = find_backup(plan, recover.backup)
        if backup.needs_cluster or self.drill.clusters:
            self._allow(step.cluster, Impact.OBSERVE)

    def _verify(self, location: Location, step: DrillStep, reference: str) -> None:
        """Validates one reference of a verify step: the id of a check, or a pytest node id."""
        if not ID_PATTERN.fullmatch(reference):
            # A node id, such as tests/test_shop.py::test_order[eu].
            file, *names = self.drill.node_id(reference).partition("[")[0].split("::")
            path = self._file(file)
            if names and not (path.is_file() and names[-1] in path.read_text(errors="replace")):
                raise UsageError(f"{file} has no such test", value=names[-1])
            return

        # The prefix of a check's id names its suite.
        suite = SUITES.get(reference[:3], "")
        nodes = bundled_nodes([bundled("suites", suite)] if suite else [])
        if reference not in nodes:
            remedy = "`k8sha catalog` lists them; name a check of your own as FILE::TEST"
            raise UsageError("unknown check", value=reference, remedy=remedy)

        self.drill.check_nodes[reference] = nodes[reference]
        impact = installed_checks()[reference].impact
        if impact is Impact.DISRUPT and "during" in location:
            raise UsageError(
                f"{reference} injects faults of its own", remedy="run it after the experiment"
            )

        runs_on_all = self.drill.clusters and not step.cluster
        for name in self.drill.clusters if runs_on_all else [step.cluster]:
            self._allow(name, impact)


def is_measured(location: Location) -> bool:
    """Whether the service is measured while the step at a location runs."""
    return location[0] == "steps" and "rollback" not in location


def _misplacements(location: Location, step: DrillStep) -> Iterator[tuple[Location, str]]:
    """Yields where and why a step, or a part of it, does not belong at its location."""
    in_steady_state = location[0] == "steady_state"
    if step.during and not step.experiment:
        yield (*location, "during"), "only an experiment step can have `during`"
    if step.rollback and ("rollback" in location or in_steady_state):
        yield (*location, "rollback"), "steps of a rollback or of the steady state have no rollback"

    if in_steady_state and step.kind not in {*STEADY_STATE_KINDS, "parallel"}:
        allowed = ", ".join(STEADY_STATE_KINDS)
        yield location, f"steady-state steps must not change anything; allowed: {allowed}"
    elif (step.experiment or step.event == "fault") and not is_measured(location):
        yield location, "a fault belongs in `steps`, where it is measured"


def exactly_one(part: object, *keys: str) -> None:
    """Raises `UsageError` unless exactly one of these fields of ``part`` is set."""
    given = [key for key in keys if getattr(part, key)]
    if len(given) != 1:
        raise UsageError(
            f"exactly one of {', '.join(keys)} is expected, not {' and '.join(given) or 'none'}"
        )
