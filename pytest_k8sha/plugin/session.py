"""The state of one pytest process that uses clusters. It is created on first use and kept in the config's stash."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

import pytest

from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.spec import FleetSpec, from_file, from_options
from pytest_k8sha.core import files
from pytest_k8sha.core.errors import FileProblem, FileProblems, Inconclusive, K8shaError, UsageError
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.plugin.collection.bundled_suites import example_fleet_file, runs_only_suites
from pytest_k8sha.plugin.options import Options, names_clusters

if TYPE_CHECKING:
    from pytest_k8sha.api.cluster import Cluster
    from pytest_k8sha.api.fleet import Fleet
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.providers.registry import Registry
    from pytest_k8sha.core.safety.redact import Redactor
    from pytest_k8sha.core.safety.secret_values import OutputMask
    from pytest_k8sha.experiments.backups.plan import Plan
    from pytest_k8sha.experiments.faults.engines.registry import Engines
    from pytest_k8sha.experiments.federation.engines import Make
    from pytest_k8sha.experiments.federation.plan import Plan as FederationPlan
    from pytest_k8sha.models.tenants.guests.model import Guest
    from pytest_k8sha.models.tenants.tenancy_models.registry import Models
    from pytest_k8sha.models.tenants.tenant import Tenant
    from pytest_k8sha.plugin.output.progress import Progress
    from pytest_k8sha.plugin.readiness import Readiness

KEY = pytest.StashKey["Session"]()

PROBE_IMAGE = "image"
"""The placeholder for the cluster's probe image in the manifests of ``apply``: ``${image}``."""


def of(config: pytest.Config) -> Session | None:
    """Returns the session of this process, or None if the plugin is not in use."""
    return config.stash.get(KEY, None)


class Provisioner(Protocol):
    """Creates clusters and tenants on first use. Implemented by `pytest_k8sha.plugin.provision`."""

    def fleet(self, session: Session, /) -> Fleet: ...

    def tenants(self, session: Session, cluster: Cluster, /) -> list[Tenant]: ...


class Session:
    """The options, the run's folder and the fleet, each created on first use.

    ``role`` is ``worker`` or ``controller`` under xdist, else ``main``. A worker creates no cluster and writes no
    record.
    """

    def __init__(self, config: pytest.Config, provisioner: Provisioner) -> None:
        self.config = config
        self._provisioner = provisioner
        self.options = Options.of(config)
        self.dry = bool(config.option.collectonly or getattr(config.option, "setupplan", False))
        """Whether pytest only collects or plans the tests, and runs none."""
        self.joined: Path | None = config.getoption("k8sha_join", None)
        """The folder of the drill whose verify step this process is. The drill owns the clusters and the teardown."""
        self.leftovers: list[dict[str, str]] = []
        """What could not be removed; see `leave`."""
        self.notes: list[str] = []
        """Notes that are appended to the record at the end."""
        self.reported_clusters: set[str] = set()
        """Unusable clusters that a test of this process has reported."""
        self.tenant_namespaces: set[tuple[str, str]] = set()
        """The cluster and the name of each namespace of the tenants that tests have requested."""
        self.attach: Callable[[Cluster], None] | None = None
        """Connects a cluster's methods to the running test."""
        self.begun = False
        """Whether this process created or joined the run's folder."""
        self._ready: dict[str, Readiness] = {}
        self._secrets: set[str] = set()
        self._mask: OutputMask | None = None
        self.provided = False
        self.checks = self.role == "controller"
        """Whether the tests may include checks, and not only ordinary tests."""
        self.staying = False
        """Whether the clusters that were created for --k8sha-keep are kept."""
        self.kept: list[str] = []
        """Clusters that were created for --k8sha-keep, and may have to be deleted at the end."""

    @property
    def role(self) -> str:
        """The part of this process in the run: ``main``, or under xdist ``controller`` or ``worker``."""
        if hasattr(self.config, "workerinput"):
            return "worker"
        if not self.config.pluginmanager.hasplugin("dsession"):  # xdist's controller plugin
            return "main"
        return "controller"

    @cached_property
    def settings(self) -> Settings:
        return Settings.from_environment()

    @cached_property
    def registry(self) -> Registry:
        """The cluster providers, with those that plugins add."""
        from pytest_k8sha.clusters.providers.registry import Registry

        hook_results = self.config.hook.pytest_k8sha_providers(config=self.config)
        extra = [provider for hook_result in hook_results for provider in hook_result]
        return Registry(extra, lambda text: self.progress.say(text))

    @cached_property
    def models(self) -> Models:
        """The tenancy models, with those that plugins add."""
        from pytest_k8sha.models.tenants.tenancy_models.registry import Models

        hook_results = self.config.hook.pytest_k8sha_tenancy_models(config=self.config)
        return Models([model for hook_result in hook_results for model in hook_result])

    @cached_property
    def engines(self) -> dict[str, Make]:
        """The federation engines by name."""
        from pytest_k8sha.experiments.federation.engines import known

        hook_results = self.config.hook.pytest_k8sha_federation_engines(config=self.config)
        return known(make for hook_result in hook_results for make in hook_result)

    @cached_property
    def federation(self) -> FederationPlan:
        """The federation plan, or an empty plan if no file is given. Raises `FileProblems`."""
        from pytest_k8sha.experiments.federation import plan as federation

        path = self.options.federation
        if path:
            return federation.load(path, self.names, self.engines)
        return federation.Plan()

    @cached_property
    def faults(self) -> Engines:
        """The chaos engines that plugins add, by API group."""
        hook_results = self.config.hook.pytest_k8sha_chaos_engines(config=self.config)
        return {group: make for hook_result in hook_results for group, make in hook_result.items()}

    @cached_property
    def spec(self) -> FleetSpec:
        """The clusters that the fleet file or the options describe."""
        fleet_file = self.options.fleet or self.example_fleet
        if fleet_file:
            return from_file(fleet_file, self.registry, self.models)
        return from_options(self.options.clusters, self.registry, self.models)

    @cached_property
    def example_fleet(self) -> Path | None:
        """The fleet file of the example cluster, if the run has only bundled suites and names no cluster.

        A user's own tests get an empty cluster instead, because the example's policies would reject their pods.
        """
        if names_clusters(self.config) or not runs_only_suites(self.config):
            return None
        # The user may have installed something there to have it checked.
        if self.options.reuse and self._is_default_cluster_kept():
            return None
        return example_fleet_file(self.config)

    def _is_default_cluster_kept(self) -> bool:
        from pytest_k8sha.clusters.provisioner import ClusterProvisioner

        default = from_options(self.options.clusters, self.registry, self.models)
        provisioner = ClusterProvisioner(self.settings, self.registry, lambda _: None)
        return bool(provisioner.reusable(default))

    @property
    def names(self) -> list[str]:
        """The names of the clusters, in the order in which they were given."""
        return list(self.spec.clusters)

    def validate(self) -> None:
        """Validates all user input. Raises `UsageError` with the errors of all files at once."""
        problems: list[FileProblem] = []
        self._validate_clusters(problems)
        self._validate_plans(problems)
        if problems:
            raise FileProblems(dict.fromkeys(problems))

        self._validate_records()

    def _validate_clusters(self, problems: list[FileProblem]) -> None:
        """Reads the files that each cluster names, and adds their errors to ``problems``."""
        from pytest_k8sha.clusters.kube import kubeconfig, manifests

        unknown_contexts: list[UsageError] = []
        for name, order in self.spec.clusters.items():
            with _collected(problems):
                manifests.load(order.apply, {PROBE_IMAGE: ""})

            try:
                with _collected(problems):
                    self.models.prepare(order.tenants)
            except UsageError as error:
                raise UsageError(f"cluster {name}: {error}") from error

            restore_plan = order.restore or self.options.restore
            if restore_plan:
                with _collected(problems):
                    _validate_restore_plan(restore_plan)

            if order.provider == "context":
                # The provider detects this too, but by then other clusters would be starting.
                options: Any = order.provider_options(self.registry)
                try:
                    with _collected(problems):
                        kubeconfig.load(options.kubeconfig, order.argument)
                except UsageError as error:
                    unknown_contexts.append(error)

        # If any cluster is left, it is checked, and the tests of the others report their error.
        if unknown_contexts and len(unknown_contexts) == len(self.spec.clusters):
            raise unknown_contexts[0]

    def _validate_plans(self, problems: list[FileProblem]) -> None:
        """Reads the files that concern the whole fleet, and adds their errors to ``problems``."""
        with _collected(problems):
            self.options.prices  # noqa: B018 - reads the file

        if self.options.federation:
            with _collected(problems):
                self.federation  # noqa: B018 - reads the file

        if self.options.monitoring:
            from pytest_k8sha.experiments.monitoring import plan as monitoring_plan

            with _collected(problems):
                monitoring_plan.load(self.options.monitoring, self.spec.clusters)

        if self.failover_plan:
            from pytest_k8sha.experiments.failover.plan import load

            # A single cluster cannot fail over; the plan may be meant for other runs.
            clusters = self.spec.clusters if len(self.spec.clusters) > 1 else None
            with _collected(problems):
                load(self.failover_plan, clusters)

        if not problems:
            self.primaries  # noqa: B018 - validates the names

    def _validate_records(self) -> None:
        """Raises `UsageError` if a record to compare with is missing, or this run's record cannot be written."""
        from pytest_k8sha.core.safety import hash_chain

        for path in self.options.compare:
            hash_chain.files(path)

        out = self.options.out
        if out and out.exists() and not out.is_dir():
            raise UsageError("--k8sha-out is not a folder", value=str(out))

        record = self.options.record
        if record and record.exists() and self.role != "worker":
            hash_chain.refuse_busy(record)
            existing = hash_chain.read(record)
            if existing.problems:
                problem = f"the record cannot be continued: {existing.problems[0]}"
                remedy = "write to a new file; `k8sha report` can merge both records"
                raise UsageError(problem, value=str(record), remedy=remedy)

    @cached_property
    def progress(self) -> Progress:
        from pytest_k8sha.plugin.output.progress import Progress

        return Progress(self.config)

    @cached_property
    def folder(self) -> RunFolder:
        """The run's folder. A worker joins its controller's folder, in which the fleet already exists."""
        if self.role == "worker":
            from pytest_k8sha.plugin.parallel.xdist_files import run_folder

            folder = RunFolder.join(run_folder(self.config), self.config.workerinput["workerid"])  # type: ignore[attr-defined]
        elif self.joined:
            folder = RunFolder.join(self.joined, nonce("verify"))
        else:
            folder = RunFolder.create(self.settings)

        self.begun = True
        return folder

    @cached_property
    def fleet(self) -> Fleet:
        """The fleet of the run, created on first use. Clusters that could not be created are in ``broken``."""
        fleet = self._provisioner.fleet(self)
        if self.attach:
            for cluster in fleet.values():
                self.attach(cluster)
        return fleet

    @cached_property
    def _redactor(self) -> Redactor:
        from pytest_k8sha.core.safety.redact import Redactor

        return Redactor()

    def redact(self, value: Any) -> Any:
        """Redacts the secrets that this process issued, and anything that looks like a credential, in JSON data or
        text.

        This happens in the process that produces a result, because only a worker knows its own secrets.
        """
        if self.begun:
            for secret in self.folder.run.secrets - self._secrets:
                self._secrets.add(secret)
                self._redactor.add(secret)
        return self._redactor.redact(value)

    def output_mask(self) -> Callable[[str], str]:
        """Returns a function like `redact` for the output of tests and programs. It also masks every Secret value seen
        so far."""
        from pytest_k8sha.core.safety.secret_values import OutputMask

        if not self.begun:
            return self.redact
        if self._mask is None or not self._mask.is_current(self.folder.run):
            self._mask = OutputMask(self.folder.run)

        mask = self._mask
        return lambda text: mask(self.redact(text))

    def readiness(self, name: str) -> Readiness:
        """Returns the result of a cluster's set-up. Raises `Inconclusive` if the cluster no longer exists."""
        from pytest_k8sha.plugin.readiness import Readiness

        cluster = self.fleet[name]
        if name not in self._ready:
            self._ready[name] = Readiness.load(self.folder, name)
            self._ready[name].share(cluster)
        return self._ready[name]

    def cluster(self, name: str) -> Cluster:
        """Returns a cluster that exists and is set up. Otherwise raises `Inconclusive` with the reason."""
        problem = self.unusable(name)
        if problem:
            raise Inconclusive(problem)
        return self.fleet[name]

    def unusable(self, name: str) -> str:
        """Returns the reason why a cluster cannot be checked; empty if it can."""
        try:
            return self.dead(name) or self.readiness(name).problem
        except Inconclusive as error:  # it failed to start
            return str(error)

    def restore_plan(self, cluster: ConnectedCluster) -> Plan:
        """Returns a cluster's restore plan: from the fleet file, else from the option, else an empty plan."""
        from pytest_k8sha.experiments.backups.plan import Plan, load

        path = self.fleet.entries[cluster.name].restore or self.options.restore
        return load(Path(path)) if path else Plan()

    @property
    def failover_plan(self) -> Path | None:
        """The failover plan of the fleet: the fleet file's, else that of the option."""
        return self.spec.failover or self.options.failover

    @cached_property
    def primaries(self) -> dict[str, str]:
        """The primary of each cluster that is declared as a standby."""
        from pytest_k8sha.experiments.failover import declared_standbys

        options = self.config.option.k8sha_standby
        plan = self.whole_fleet.failover or self.failover_plan
        return declared_standbys.read(self.whole_fleet, options, plan)

    @cached_property
    def whole_fleet(self) -> FleetSpec:
        """Like `spec`, but in a nightly run it also has the clusters that other processes check."""
        path = self.config.getoption("k8sha_nightly_fleet", None)
        return self.spec.model_validate_json(Path(path).read_text()) if path else self.spec

    def tenants(self, cluster: Cluster) -> list[Tenant]:
        """Returns the tenants of a cluster. They are created on first use."""
        tenants = self._provisioner.tenants(self, cluster)
        for tenant in tenants:
            self.tenant_namespaces.update((cluster.name, name) for name in tenant.namespaces)
        return tenants

    def guests(self, cluster: Cluster) -> list[Guest]:
        """Returns the declared tenants that have their own API server. Sends no request."""
        from pytest_k8sha.models.tenants.guests.model import Guest

        declared = self.tenants(cluster) if self.readiness(cluster.name).tenants else []
        return [tenant for tenant in declared if isinstance(tenant, Guest)]

    def finds_tenants(self, cluster: Cluster) -> bool:
        """Returns whether undeclared tenants are discovered on the cluster instead of created."""
        return self.checks and (cluster.is_read_only or cluster.state.provider == "twin")

    def unpromised(self, name: str, requirements: Iterable[str]) -> list[str]:
        """Describes each requirement that the model of one of the cluster's tenants does not promise."""
        from pytest_k8sha.models.tenants.promises import PROMISES

        orders = self._tenant_orders(name)
        lines = []
        for requirement in requirements:
            for order in orders:
                if requirement not in order["promises"]:
                    tenant = f"tenant {order['name']} (model {order['model']})"
                    promise = PROMISES.get(requirement, requirement)
                    lines.append(f"{tenant} does not have the promise {requirement!r}: {promise}")
        return lines

    def _tenant_orders(self, name: str) -> list[dict[str, Any]]:
        """Returns the declared tenants, else the discovered ones, else one like those that would be created."""
        declared = self.readiness(name).tenants
        if declared:
            return declared

        cluster = self.cluster(name)
        if self.finds_tenants(cluster):
            found = [tenant.spec.model_dump() for tenant in self.tenants(cluster) if tenant.spec]
            if found:
                return found
        return [self._default_tenant]

    @cached_property
    def _default_tenant(self) -> dict[str, Any]:
        """The default tenant, as created when none is declared."""
        return self.models.ordinary("test").model_dump(mode="json")

    def dead(self, name: str) -> str:
        """Returns the reason why a cluster is known to be gone; empty otherwise. Shared by all workers."""
        path = self._death_marker(name)
        return path.read_text() if path.exists() else ""

    def suspect(self, name: str) -> None:
        """Checks after a failure whether the cluster is still running, so that no later test waits for its timeouts."""
        try:
            cluster = self.fleet[name]
        except K8shaError:
            return

        path = self._death_marker(name)
        try:
            ended = not path.exists() and not cluster.provider.alive(cluster.state)
        except K8shaError:
            return  # its state is unknown

        if ended:
            files.write(
                path, f"cluster {name} stopped while the tests ran; its provider reports it as gone"
            )

    def _death_marker(self, name: str) -> Path:
        """Returns the file that tells all processes of the run that a cluster is gone, and why."""
        return self.folder.path / f"dead-{name}"

    def leave(
        self, what: str, cluster: str, problem: object, remedy: str = "k8sha recover"
    ) -> None:
        """Notes something that could not be removed, for the record and the summary. It never changes a verdict."""
        self.leftovers.append(
            {"what": what, "cluster": cluster, "problem": str(problem), "remedy": remedy}
        )

    def remove_earlier(self, output: Path) -> None:
        """Deletes a file that pytest overwrites at its end. If this run is killed, it would show an earlier one."""
        if not self.dry and output.is_file():
            with suppress(OSError):  # pytest reports a file that it cannot replace
                output.resolve().unlink()

    def save(self, name: str, data: Mapping[str, Any]) -> None:
        """Atomically stores data for the other processes of the run."""
        files.write(self.folder.path / name, json.dumps(data))


@contextmanager
def _collected(problems: list[FileProblem]) -> Iterator[None]:
    """Adds the errors in a file to ``problems`` instead of raising them."""
    try:
        yield
    except FileProblems as error:
        problems += error.problems


def _validate_restore_plan(path: Path) -> None:
    from pytest_k8sha.experiments.backups import plan
    from pytest_k8sha.models.impact_analysis import bia

    impact_analysis = plan.load(path).bia
    if impact_analysis:
        bia.load(impact_analysis)
