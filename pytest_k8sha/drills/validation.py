"""Resolves what a drill refers to, and checks the rules that span several fields."""

from __future__ import annotations

from pytest_k8sha.clusters.kube import kubeconfig, manifests
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.notifications.receivers import resolve
from pytest_k8sha.drills import tabletop_validation
from pytest_k8sha.drills.continuity.drill_record import same_person
from pytest_k8sha.drills.spec import KINDS, Condition, DrillStep, Standby, walk
from pytest_k8sha.drills.step_validation import StepValidation, exactly_one, is_measured
from pytest_k8sha.experiments.backups import plan as restore_plan
from pytest_k8sha.experiments.failover import plan as failover_plan
from pytest_k8sha.experiments.faults.abort import Abort
from pytest_k8sha.experiments.probes.objective import Clause, Objective
from pytest_k8sha.experiments.probes.pod_target import check_askable
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.experiments.writes.data_loss import ledger_stores
from pytest_k8sha.models.impact_analysis import bia


class Validation(StepValidation):
    """Validates and completes a whole drill."""

    def run(self) -> None:
        """Reports the errors of every section, and stores in the drill what the sections refer to."""
        self._people()
        self._clusters()
        rules = {
            "failover": self._failover,
            "probe": self._probe,
            "ledger": self._ledger,
            "abort": self._abort,
            "standby": self._standby,
            "notify": self._receivers,
            "improvements": self._improvements,
        }
        for key, rule in rules.items():
            with self._at(key):
                rule()

        for location, step in walk(self.drill.spec):
            if len(step.kinds) == 1:
                self._step(location, step)
            else:
                actual = " and ".join(step.kinds) or "none"
                self.report(
                    location,
                    f"a step has exactly one of {', '.join(KINDS)}, parallel; this one has {actual}",
                )
                self.invalid.add(location[0])

        self._objectives()
        self._tabletop()

    def _tabletop(self) -> None:
        if self.invalid & {"held", "people", "type"}:
            return

        errors = tabletop_validation.errors(
            self.drill.spec, steps_are_valid="steps" not in self.invalid
        )
        for location, message in errors:
            self.report(location, message)

    def _people(self) -> None:
        """The operator, the witness and the approver must be different people."""
        people = self.drill.spec.people
        for role, other in (
            ("approver", "operator"),
            ("approver", "witness"),
            ("witness", "operator"),
        ):
            name = getattr(people, role)
            if same_person(name, getattr(people, other)):
                self.report(
                    ("people", role),
                    f"{name!r} is also the {other}; the {role} must be another person",
                )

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

    def _failover(self) -> None:
        drill = self.drill
        if drill.spec.failover == "example":
            if len(drill.clusters) != 2 and "clusters" not in self.invalid:
                raise UsageError(
                    "the example service needs two clusters", value=len(drill.clusters)
                )
            return

        drill.failover = self._file(drill.spec.failover) if drill.spec.failover else drill.failover
        if drill.failover:
            self._plan = failover_plan.load(
                drill.failover, None if "clusters" in self.invalid else drill.clusters
            )

    def _standby(self) -> None:
        standby = self.drill.spec.standby
        if isinstance(standby, Standby):
            # The defaults are the first two members of the failover plan.
            members = [] if standby.primary and standby.cluster else self._members()
            first, second, *_ = [*members, "", ""]
            primary = standby.primary or first
            secondary = standby.cluster or second

            self._allow(primary, Impact.OBSERVE)
            self._allow(secondary, Impact.OBSERVE)
            if primary == secondary:
                raise UsageError(
                    "the primary and the standby must be different clusters", value=primary
                )

    def _probe(self) -> None:
        probe = self.drill.spec.probe
        if probe:
            exactly_one(probe, "url", "api", "ready")
            if probe.url:
                target = Target(probe.url, expect=probe.expect)
                if probe.inside:
                    check_askable(target)

            lacks_clusters = probe.ready and not self.drill.clusters
            if probe.api or probe.inside or probe.cluster or lacks_clusters:
                self._allow(probe.cluster, Impact.EXERCISE if probe.inside else Impact.OBSERVE)

    def _ledger(self) -> None:
        ledger = self.drill.spec.ledger
        if ledger:
            exactly_one(ledger, "url", "api", "database", "failover", "store", "storage_class")
            if bool(ledger.storage_class) != bool(ledger.node):
                problem = "`storage_class` and `node` need each other"
                raise UsageError(problem, remedy="name the node that the drill stops")
            if ledger.store:
                ledger_stores.store_by_name(ledger.store)
            if ledger.name and not ledger.database:
                raise UsageError(
                    "`name` selects a database", value=ledger.name, remedy="add `database: true`"
                )

            if ledger.failover:
                self._members()
            elif ledger.url:
                http_request.checked(ledger.url)
            else:
                self._allow(
                    ledger.cluster,
                    Impact.DISRUPT if ledger.database or ledger.store else Impact.EXERCISE,
                )

    def _abort(self) -> None:
        spec = self.drill.spec
        if spec.abort:
            self.drill.abort = Abort.parse(",".join(spec.abort))
            self._need_requests()
            for client in filter(None, (spec.probe, spec.ledger)):
                self.drill.abort.fit(client.rate)

    def _receivers(self) -> None:
        references = []
        for receiver in self.drill.spec.notify:
            if receiver.startswith("env:"):
                references.append(receiver)
            elif receiver.startswith("file:"):
                path = self.drill.path.parent / receiver.removeprefix("file:")
                references.append(f"file:{path}")
            else:
                raise UsageError(
                    "the URL of a receiver is a secret, and the drill file is part of the evidence",
                    remedy="write env:VARIABLE or file:PATH",
                )

        self.drill.receivers = list(resolve(references))

    def _improvements(self) -> None:
        if self.drill.spec.improvements:
            from pytest_k8sha.drills.continuity import follow_up

            follow_up.check(
                self.drill.path.parent / self.drill.spec.improvements, self.drill.spec.verifies
            )

    def _objectives(self) -> None:
        """Stores the RTO, the RPO and the SLO in the drill, and reports a drill that nothing can
        fail.
        """
        spec = self.drill.spec
        service = self._load_bia_service()
        # With invalid objectives or steps, the objectives of the BIA would only cause further errors.
        if self.invalid & {"objectives", "steps"} or spec.type == "tabletop":
            service = None

        steps = [step for location, step in walk(spec) if is_measured(location)]
        for name in ("rto", "rpo"):
            with self._at("objectives", name):
                self._recovery_objective(name, getattr(service, name, None), steps)

        if spec.objectives.slo:
            with self._at("objectives", "slo"):
                self._add_slo(spec.objectives.slo)

        has_assertion = any(_is_assertion(step) for step in (*steps, *spec.steady_state))
        if not (self.problems or self.drill.objectives or has_assertion):
            self.report(
                ("steps",),
                "nothing can fail this drill; add an objective, or a verify or manual step",
            )

    def _load_bia_service(self) -> bia.Service | None:
        """Returns the drill's service in the BIA, and notes the standby class that the BIA declares for it."""
        spec = self.drill.spec
        if not spec.bia:
            return None

        service = None
        with self._at("bia"):
            analysis = bia.load(self._file(spec.bia))
            services = {service.name: service for service in analysis.services}
            service = services.get(spec.service)
            if service is None:
                error = UsageError(
                    "the BIA has no such service", value=spec.service, allowed=services
                )
                self.report(("service",), str(error))
                return None

            strategy = analysis.strategy(service) or ""
            if "standby" in strategy:
                self.drill.standby_class = strategy.removesuffix("-standby")
        return service

    def _add_slo(self, slo: str) -> None:
        for clause in Objective.parse(slo).clauses:
            self.drill.objectives[clause.figure] = clause

        self._need_requests()
        if "recovery" in self.drill.objectives:
            raise UsageError("the recovery time of a drill is its RTO", remedy="use objectives.rto")

    def _recovery_objective(
        self, name: str, promised: float | None, steps: list[DrillStep]
    ) -> None:
        """Stores the ``rto`` or the ``rpo``, and raises `UsageError` if the steps cannot measure
        it.

        ``promised`` is the limit in the BIA. It is the default, and the drill may only be stricter.
        """
        spec = self.drill.spec
        stated = getattr(spec.objectives, name)
        limit = promised if stated is None else stated
        if limit is None and name == "rpo" and spec.ledger and not self.problems:
            problem = "the ledger measures data loss, but the drill has no RPO"
            raise UsageError(problem, remedy="give an RPO, such as 0s")
        if limit is None or limit == "excluded":
            return
        if promised is not None and limit > promised:
            raise UsageError(
                f"{text_of(limit)} is more than the {text_of(promised)} of the BIA",
                remedy="remove it",
            )

        self.drill.objectives[name] = Clause(name, "<=", limit, f"{name} <= {text_of(limit)}")
        if promised is not None:
            self.drill.bia_limits[name] = promised
        if self.invalid & {"steps", "probe", "ledger"}:
            return

        exclude = f"or write `objectives: {{{name}: excluded}}`"
        if not any(step.disrupts for step in steps):
            raise UsageError(
                "no step is a fault to recover from", remedy=f"add an experiment, {exclude}"
            )

        if name == "rto":
            self._need_requests()
            if limit == 0:
                raise UsageError(
                    "an RTO of 0 cannot be measured",
                    remedy=f"use `slo: error_rate <= 0%`, {exclude}",
                )
        elif not spec.ledger and not any(step.restore for step in steps):
            raise UsageError(
                "nothing measures the data loss",
                remedy=f"add `ledger` or a restore step, {exclude}",
            )


def _is_assertion(step: DrillStep) -> bool:
    """Whether a step tests something, so that it can fail the drill."""
    asserting_kinds = {"query", "verify", "manual", "command", "restore", "recover", "workflow"}
    return not asserting_kinds.isdisjoint(step.kinds) or isinstance(step.wait, (Condition, str))
