"""Failover between two real clusters: every check passes on the example service, and fails on its mutants."""

import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.cleanup.recover import recover
from pytest_k8sha.clusters.identity import DuplicateCluster
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.spec import from_options
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.errors import ImpactRefused, ProgramUnavailable
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups import reliability
from pytest_k8sha.experiments.failover.mechanisms.base import MechanismFailed, SwitchRefused
from pytest_k8sha.experiments.failover.mechanisms.factory import ObjectPatch
from pytest_k8sha.experiments.failover.plan import Patched
from pytest_k8sha.experiments.failover.scenarios.environment import DrillEnvironment
from pytest_k8sha.experiments.undo_handlers import WAYS
from pytest_k8sha.systems.haproxy import proxy as haproxy
from pytest_k8sha.systems.haproxy.example.environment import ExampleEnvironment
from pytest_k8sha.systems.haproxy.example.service import BOOK
from tests import detection
from tests.integration.helpers import alerting
from tests.mutants.proofs import marked
from tests.plain_shop import plain_shop

ROOT = Path(__file__).parents[3]
CATALOGUE = Catalogue.of([ROOT / "suites" / "failover" / "test_failover.py"])
MUTANT_FOLDER = ROOT / "fixtures" / "mutants" / "failover-drills"
MUTANTS = {mutant.name: mutant for mutant in mutants.load([MUTANT_FOLDER]).values()}
FAULTY_SERVICE = "tests.integration.helpers.failover_services"

MEMBERS = ["east", "west"]
CLUSTER_OPTIONS = [f"{name}=local,nodes=0,leader-elect=false" for name in MEMBERS]
LOW_REQUEST_RATE = {"service": {"rate": 5}}
"""Half of the usual rate, because each write of the example creates a ConfigMap in both clusters."""
RUN_TIMEOUT = 900.0

ALERT_CHECKS = {"FLT-ALR-001", "FLT-ALR-002"}
RECOVERY_TIME_CHECKS = {"FLT-LOS-001", "FLT-LOS-002", "FLT-LOS-003", "FLT-PTH-001", "FLT-PTH-002"}
READ_ONLY_SERVICE_VERDICTS = {
    "FLT-LOS-003": "passed",
    "FLT-SWI-002": "passed",
    "FLT-DAT-001": "not evaluated",
    "FLT-DAT-002": "not evaluated",
    "FLT-FNC-001": "not evaluated",
}

try:
    haproxy.program()
except ProgramUnavailable as error:
    pytestmark = pytest.mark.skip(reason=str(error))


@dataclass
class ClusterPair:
    """Two kept clusters. Checks run on them in a separate pytest process, as a user starts it."""

    settings: Settings
    clusters: dict[str, Cluster]
    folder: Path
    prometheus_folder: Path
    no_prometheus_reason: str
    results_by_group: dict[str, dict[str, Any]] = field(default_factory=dict)

    @property
    def env(self):
        return {**os.environ, "K8SHA_STATE": str(self.settings.state), "PYTHONPATH": str(ROOT)}

    def record_path(self, run_name):
        return self.folder / f"{run_name}.jsonl"

    def pytest_command(self, plan, run_name, checks):
        command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "-q", "--tb=short"]
        command += [f"--k8sha-cluster={option}" for option in CLUSTER_OPTIONS]
        command += [f"--k8sha-failover={plan}", f"--k8sha-record={self.record_path(run_name)}"]
        command += [CATALOGUE.nodes[check] for check in checks]
        return command

    def run_checks(self, plan, run_name, checks):
        """Returns the recorded result of each check."""
        command = self.pytest_command(plan, run_name, checks)
        process = processes.run(command, env=self.env, cwd=ROOT, timeout=RUN_TIMEOUT, check=False)
        output = process.stdout + process.stderr
        record = self.record_path(run_name)
        assert record.exists(), output

        results = {}
        for line in hash_chain.read(record).lines:
            if line["kind"] == "result":
                results[line["data"]["check"]] = line["data"]

        assert set(checks) <= set(results), output
        return results

    def skip_if_prometheus_is_needed(self, checks):
        if self.no_prometheus_reason and set(checks) <= ALERT_CHECKS:
            pytest.skip(f"not run, since {self.no_prometheus_reason}")

    @contextmanager
    def monitoring(self, run_name, *, pager_is_reachable=True):
        """Runs Prometheus and Alertmanager if they are installed, and yields the plan patches that name them.

        Each run has its own, so that an alert that keeps firing does not affect the next run.
        """
        if self.no_prometheus_reason:
            yield []
            return

        folder = self.folder / f"{run_name}-alerts"
        with alerting.watching(
            self.prometheus_folder,
            self.clusters["east"],
            folder,
            self.settings.state,
            heard=pager_is_reachable,
        ) as alerts:
            yield [{"alerts": alerts}]

    def results_of(self, mutant):
        """Returns the results of the run that a mutant shares with the others of its group."""
        group = mutant.together
        if group not in self.results_by_group:
            self.results_by_group[group] = self._run_mutant_group(group)
        return self.results_by_group[group]

    def _run_mutant_group(self, group):
        checks = set()
        gate_patches = []
        plan_patches = []
        service_faults = []
        for mutant in MUTANTS.values():
            if mutant.together == group:
                checks.update(mutant.checks)
                gate_patches.append(mutant.plan.get("gate", {}))
                plan_patches.append(mutant.plan.get("told", {}))
                if mutant.base != "good":
                    service_faults.append(mutant.base)

        if self.no_prometheus_reason:
            plan_patches = [patch for patch in plan_patches if "alerts" not in patch]

        with ExitStack() as stack:
            if any("alerts" in patch for patch in plan_patches):
                monitoring = self.monitoring(group, pager_is_reachable=group != "unheard")
                plan_patches = stack.enter_context(monitoring) + plan_patches

            with ExampleEnvironment(
                self.clusters,
                self.folder / group,
                gate=gate_patches,
                plan_patches=[LOW_REQUEST_RATE, *plan_patches],
                service=FAULTY_SERVICE,
                service_args=tuple(service_faults),
            ) as example:
                return self.run_checks(example.plan, group, sorted(checks))


@pytest.fixture(scope="module")
def pair(tmp_path_factory):
    folder = tmp_path_factory.mktemp("pair")
    settings = replace(Settings.from_environment(), state=folder / "state")
    registry = Registry()
    provisioner = ClusterProvisioner(settings, registry, lambda _: None)

    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("K8SHA_STATE", str(settings.state))
        run = RunFolder.create(settings)
        specs = from_options(CLUSTER_OPTIONS, registry).clusters

        def create_cluster(name):
            """Like `k8sha up`, but the cluster ends with this process, even after SIGKILL."""
            cluster_folder = settings.fleets / name
            cluster_folder.mkdir(mode=0o700, parents=True)
            journal = Journal(cluster_folder / "journal.jsonl", run=f"up-{name}", label="k8sha-up")
            spec = specs[name]
            options = spec.provider_options(registry)

            state = provisioner._make(name, spec, options, cluster_folder, journal, run.owner)
            return Cluster(
                state, registry.get("local"), run=run.run, private=run.private, journal=run.journal
            )

        with ThreadPoolExecutor(2) as pool:
            east, west = pool.map(create_cluster, MEMBERS)

        yield ClusterPair(settings, {"east": east, "west": west}, folder, *alerting.programs())

        run.close(clean=True)
        for name in MEMBERS:
            provisioner.drop(name)


@pytest.fixture(scope="module")
def example_results(pair):
    """The results of one run of all checks on the example service."""
    with pair.monitoring("good") as alert_patches:
        patches = [LOW_REQUEST_RATE, *alert_patches]
        with ExampleEnvironment(
            pair.clusters, pair.folder / "good", plan_patches=patches
        ) as example:
            return pair.run_checks(example.plan, "good", list(CATALOGUE.checks))


@pytest.fixture(scope="module")
def recoveries(pair, example_results):
    recorded = reliability.recoveries([pair.record_path("good")])
    return {recovery.check: recovery for recovery in recorded}


@pytest.mark.proof
class TestExampleService:
    @pytest.mark.parametrize("check", sorted(CATALOGUE.checks))
    def test_the_check_passes(self, pair, example_results, check):
        pair.skip_if_prometheus_is_needed([check])

        result = example_results[check]

        assert result["verdict"] == "passed", result["reason"]

    def test_each_loss_records_a_recovery(self, recoveries):
        assert set(recoveries) == RECOVERY_TIME_CHECKS

    @pytest.mark.parametrize("check", sorted(RECOVERY_TIME_CHECKS))
    def test_the_phases_of_a_recovery_add_up_to_the_downtime(
        self, example_results, recoveries, check
    ):
        phases = recoveries[check].rta
        downtime = recoveries[check].took
        assert phases, example_results[check]["findings"]

        total = phases.detect + phases.decide + phases.recover

        # Both are measured as intervals, which must overlap.
        assert max(total.lo, downtime.lo) <= min(total.hi, downtime.hi), recoveries[check]


def stored_record_sets(pair):
    """Returns the names of the sets of records that the example service has stored in each cluster."""
    names = {}
    for member, cluster in pair.clusters.items():
        config_maps = cluster.resource("v1", "ConfigMap").list(labels=BOOK)
        names[member] = {config_map["metadata"]["labels"][BOOK] for config_map in config_maps}
    return names


def kill_run_during_cluster_loss(pair, plan, mechanism):
    """Starts a run that stops east, and sends it SIGKILL once west has taken over."""
    log = pair.folder / "killed.log"
    command = pair.pytest_command(plan, "killed", ["FLT-LOS-001"])
    run = processes.start(command, log=log, env=pair.env, cwd=ROOT, detached=True)
    try:
        eventually(
            lambda: run.code is not None or mechanism.status().active == "west",
            what="west has taken over",
            timeout=120,
            interval=0.05,
        )
        assert run.code is None, log.read_text()
        assert pair.clusters["east"].faults.running("kube-apiserver") == ()
    finally:
        os.killpg(run.pid, signal.SIGKILL)
        run.wait(10)


@pytest.fixture(scope="class")
def recovered(pair, tmp_path_factory):
    """The example service after a killed run and `k8sha recover`. It stops with the class, to free the CPU."""
    folder = tmp_path_factory.mktemp("killed")
    with ExampleEnvironment(pair.clusters, folder, plan_patches=[LOW_REQUEST_RATE]) as example:
        drill = DrillEnvironment.open(pair.clusters, example.plan, pair.folder)
        records_before = stored_record_sets(pair)
        kill_run_during_cluster_loss(pair, example.plan, drill.mechanism)

        runs = recover(pair.settings, Registry(), lambda _: None, ways=WAYS)
        yield SimpleNamespace(drill=drill, records_before=records_before, runs=runs)


@pytest.mark.usefixtures("recovered")
class TestRecoveryAfterKilledRun:
    def test_no_leftovers_are_reported(self, recovered):
        assert [run.remains for run in recovered.runs if run.remains] == []

    def test_the_control_plane_runs_again(self, pair):
        assert pair.clusters["east"].faults.running("kube-apiserver") == (0,)

    def test_the_workload_responds_again(self, recovered):
        workload = recovered.drill.plan.members["east"].workload

        response = http_request.ask("GET", workload.shows, timeout=10)

        assert response.status == 200

    def test_traffic_returns_to_the_primary(self, recovered):
        assert recovered.drill.mechanism.status().active == "east"

    def test_the_records_of_the_run_are_deleted(self, pair, recovered):
        eventually(
            lambda: stored_record_sets(pair),
            accept=lambda records: records == recovered.records_before,
            what="no record of the run remains",
            timeout=30,
        )


def test_one_cluster_under_two_names_is_refused(pair, tmp_path):
    east = pair.clusters["east"]

    with (
        plain_shop(tmp_path) as shop,
        pytest.raises(DuplicateCluster, match="west is the same cluster as east"),
    ):
        DrillEnvironment.open({"east": east, "west": east}, shop.plan(), pair.folder)


@pytest.fixture(scope="module")
def read_only_run(pair, tmp_path_factory):
    """A run on a plain web service that rejects writes."""
    with plain_shop(tmp_path_factory.mktemp("plain")) as shop:
        plan = shop.plan({"rto": "1m", "pause": "5s"}, rate=20)
        results = pair.run_checks(plan, "plain", list(READ_ONLY_SERVICE_VERDICTS))
    return SimpleNamespace(shop=shop, results=results)


class TestReadOnlyService:
    def test_only_the_checks_that_need_writes_are_not_evaluated(self, read_only_run):
        verdicts = {check: result["verdict"] for check, result in read_only_run.results.items()}

        assert verdicts == READ_ONLY_SERVICE_VERDICTS, read_only_run.results

    @pytest.mark.parametrize("check", list(READ_ONLY_SERVICE_VERDICTS))
    def test_the_result_names_the_rejected_write(self, read_only_run, check):
        assert "a PUT returned 501" in read_only_run.results[check]["reason"]

    def test_the_recovery_time_is_measured_with_reads(self, read_only_run):
        measures = read_only_run.results["FLT-LOS-003"]["measures"]

        assert {"RTO", "RTA detect"} <= measures.keys()

    def test_only_one_write_is_attempted(self, read_only_run):
        assert read_only_run.shop.methods["PUT"] == 1
        assert read_only_run.shop.methods["DELETE"] == 0

    def test_traffic_returns_to_the_primary(self, read_only_run):
        assert read_only_run.shop.active == "east"


@pytest.fixture
def east(pair):
    return pair.clusters["east"]


@pytest.fixture
def active_field(east):
    """The field of a ConfigMap that names the active member. Its value ``eu`` stands for east."""
    namespace = east.create_namespace("k8sha-controller")
    config_map = {"metadata": {"name": "site"}, "data": {"active": "eu"}}
    east.resource("v1", "ConfigMap").create(config_map, namespace)

    yield Patched(
        cluster="east",
        api_version="v1",
        kind="ConfigMap",
        name="site",
        namespace=namespace,
        field="data.active",
        values={"east": "eu"},
    )

    east.delete_namespace(namespace, wait=False)


@pytest.fixture
def mechanism(east, active_field):
    return ObjectPatch(active_field, MEMBERS, east)


class TestObjectMechanism:
    @pytest.fixture
    def mechanism_without_object(self, east, active_field):
        absent_field = active_field.model_copy(update={"name": "absent"})
        return ObjectPatch(absent_field, MEMBERS, east)

    def test_the_field_names_the_active_member(self, mechanism):
        assert mechanism.status().active == "east"

    def test_a_drain_activates_the_other_member(self, mechanism):
        mechanism.drain("east")

        assert mechanism.status().active == "west"

    def test_a_failback_activates_the_primary(self, mechanism):
        mechanism.drain("east")

        mechanism.failback()

        assert mechanism.status().active == "east"

    def test_a_switch_is_refused_if_the_object_is_missing(self, mechanism_without_object):
        with pytest.raises(SwitchRefused, match="404"):
            mechanism_without_object.switch("west")

    def test_the_status_fails_if_the_object_is_missing(self, mechanism_without_object):
        with pytest.raises(MechanismFailed, match="404"):
            mechanism_without_object.status()

    def test_a_switch_above_the_impact_ceiling_is_not_sent(
        self, east, active_field, mechanism, tmp_path
    ):
        read_only = Cluster(
            east.state, east.provider, run=east.run, private=tmp_path, ceiling=Impact.OBSERVE
        )

        with pytest.raises(ImpactRefused, match="it was not sent"):
            ObjectPatch(active_field, MEMBERS, read_only).switch("west")

        assert mechanism.status().active == "east"


def run_failover_command(pair, *arguments):
    """Runs `k8sha failover`, and returns its exit code and output."""
    command = [sys.executable, "-m", "pytest_k8sha.cli", "failover", *arguments]
    process = processes.run(command, env=pair.env, timeout=60, cwd=ROOT, check=False)
    return process.code, process.stdout + process.stderr


class TestFailoverCommand:
    @pytest.fixture
    def plan_file(self, active_field, tmp_path):
        plan = {
            "service": {"url": "http://127.0.0.1:9"},
            "members": {"east": {"priority": 1}, "west": {"priority": 2}},
            "mechanism": {"object": active_field.model_dump(by_alias=True)},
        }
        path = tmp_path / "plan.yaml"
        path.write_text(yaml.safe_dump(plan))
        return str(path)

    @pytest.fixture
    def context_option(self, east):
        return f"--cluster=east=context:{east.state.context},kubeconfig={east.state.kubeconfig}"

    def test_it_finds_the_object_in_a_kept_cluster(self, pair, plan_file):
        code, output = run_failover_command(pair, "drain", plan_file, "east")

        assert output == "west is active\n"
        assert code == 0

    def test_it_refuses_a_context_without_a_uid(self, pair, plan_file, mechanism, context_option):
        mechanism.drain("east")

        code, output = run_failover_command(pair, "failback", plan_file, context_option)

        assert "add uid=" in output
        assert code == 2

    def test_it_accepts_a_context_with_its_uid(
        self, pair, east, plan_file, mechanism, context_option
    ):
        mechanism.drain("east")
        option = f"{context_option},uid={east.capabilities.uid}"

        code, output = run_failover_command(pair, "failback", plan_file, option)

        assert output == "east is active\n"
        assert code == 0
        assert mechanism.status().active == "east"


@pytest.mark.parametrize("name", marked(MUTANTS))
def test_the_mutant_fails_its_checks(name, pair):
    mutant = MUTANTS[name]
    pair.skip_if_prometheus_is_needed(mutant.checks)

    results = pair.results_of(mutant)

    for check in mutant.checks:
        assert results[check]["verdict"] == "failed", f"{check}: {results[check]['reason']}"
    detection.assert_detected(mutant, results)
