"""The network checks on real pods: isolated tenants pass, and each mutant fails the checks that it names."""

from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.checks import mutants
from pytest_k8sha.checks.mutants import Mutant
from pytest_k8sha.checks.tenancy.network_isolation import network, pod_startup_window, timing
from pytest_k8sha.checks.tenancy.network_isolation.survey import METADATA, clear, survey
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core import clock
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.model import Verdict, nonce
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.connections.probing.probe_pods import usable_nodes
from pytest_k8sha.models.network.connectivity_matrix import EVERY_ROUTE, Route
from pytest_k8sha.models.tenants.template import establish
from pytest_k8sha.models.tenants.tenant import Tenant
from tests import detection
from tests.kind import kind_clusters
from tests.matrix import Matrix

MUTANTS = mutants.load([bundled("fixtures", "mutants", "network")])
GOOD_TEMPLATE = bundled("fixtures", "tenants", "good")
SUITE = Catalogue.of([bundled("suites", "tenancy") / "network_isolation/test_network.py"]).checks

PAIRWISE_CHECKS = {
    "TEN-NET-009": pod_startup_window.check_window,
    "TEN-NET-013": timing.check_times,
    "TEN-NET-014": pod_startup_window.check_alone,
}
"""These checks create pods or change policies, so they get only one tenant and its neighbour."""

ALL_CHECKS = {
    "TEN-NET-001": network.same_tenant,
    "TEN-NET-002": network.cross_tenant,
    "TEN-NET-003": network.into_tenants,
    "TEN-NET-004": network.every_node,
    "TEN-NET-005": network.name_service,
    "TEN-NET-006": network.out_of_tenants,
    "TEN-NET-007": network.infrastructure,
    "TEN-NET-008": network.api_server,
    "TEN-NET-010": network.whole_table,
    "TEN-NET-011": network.visitors,
    "TEN-NET-012": network.destinations,
    **PAIRWISE_CHECKS,
}

GOOD_SETUP = Mutant(title="good", checks=list(ALL_CHECKS), base="database")
"""An isolated tenant that declares every kind of allowed connection."""

BATCH_SIZE = 8
"""The number of mutants in one survey. Their probe pods must fit on two small nodes."""

PARALLEL_TENANTS = 3
"""The number of tenants that are created at a time."""


@dataclass
class TenantPair:
    """A tenant that was created from a mutant, and its neighbour."""

    name: str
    mutant: Mutant
    tenant: Tenant
    neighbour: Tenant

    def run_check(self, check, connectivity):
        """Returns the judge of a check, without the findings that concern only other tenants."""
        if check in PAIRWISE_CHECKS:
            tenants = [self.tenant, self.neighbour]
            owners = {tenant.namespace: tenant.name for tenant in tenants}
            connectivity = replace(connectivity, owner=owners, tenants=tenants)

        judge = Judge(rule=check)
        ALL_CHECKS[check](judge, connectivity)

        findings = []
        for finding in judge.findings:
            names_a_tenant = any(name in finding.subject for name in connectivity.owner.values())
            if self.tenant.name in finding.subject or not names_a_tenant:
                findings.append(finding)
        return replace(judge, findings=findings)


@dataclass
class Setups:
    """Creates set-ups on one cluster, runs their checks once, and records the verdicts in the detection matrix.

    The mutants in ``batchable`` share surveys. A name that is not in ``variants`` stands for the good set-up.
    """

    cluster: Cluster
    folder: Path
    matrix: Matrix
    batchable: list[str]
    variants: Mapping[str, Mutant] = field(default_factory=lambda: MUTANTS)
    results: dict[str, dict[str, Judge]] = field(default_factory=dict)

    def judges(self, name):
        """Returns the judge of each check of a set-up."""
        if name in self.results:
            return self.results[name]

        if name in self.batchable:
            self._run_setups(self._batch_of(name), (Route.POD_IP,))
        elif name in MUTANTS:
            with policies_enforced(self.cluster, MUTANTS[name].cluster["enforce"]):
                self._run_setups([name], EVERY_ROUTE)
        else:
            self._run_setups([name], EVERY_ROUTE)
        return self.results[name]

    def _batch_of(self, name):
        position = self.batchable.index(name)
        start = position - position % BATCH_SIZE
        return self.batchable[start : start + BATCH_SIZE]

    def _run_setups(self, names, routes):
        timer = clock.Deadline(0)
        shared_neighbour = self._create_neighbour() if len(names) > 1 else None
        with ThreadPoolExecutor(PARALLEL_TENANTS) as pool:
            pairs = list(pool.map(lambda name: self._create_pair(name, shared_neighbour), names))

        try:
            with surveyed(self.cluster, pairs, routes) as connectivity:
                for pair in pairs:
                    self._run_checks(pair, connectivity)
        finally:
            for name in names:
                self.matrix.seconds[name] = round(timer.spent / len(names), 1)
            for tenant in distinct_tenants(pairs):
                self.cluster.delete_namespace(tenant.namespace, wait=False)

    def _run_checks(self, pair, connectivity):
        judges = {check: pair.run_check(check, connectivity) for check in pair.mutant.checks}
        self.results[pair.name] = judges

        for check, judge in judges.items():
            self.matrix.put(check, pair.name, str(judge.conclude()[0]))

    def _create_neighbour(self):
        return establish(self.cluster, TenantSpec(name=nonce("n"), template=GOOD_TEMPLATE))

    def _create_pair(self, name, shared_neighbour):
        mutant = self.variants.get(name, GOOD_SETUP)

        # A mutant that changes its neighbour cannot share it.
        neighbour = shared_neighbour
        if neighbour is None or "${neighbour}" in str(mutant.overlay):
            neighbour = self._create_neighbour()

        variables = {
            "neighbour": neighbour.name,
            "tenant": "${tenant}",  # filled in when the tenant is created
            "database": usable_nodes(self.cluster)[-1].ip,
            "metadata": self.cluster.metadata_service,
        }
        template = self.folder / name.replace("/", "-") / "template"
        write_template(template, mutant, variables)

        tenant = establish(self.cluster, TenantSpec(name=nonce("t"), template=template))
        return TenantPair(name, mutant, tenant, neighbour)


def write_template(folder, mutant, variables):
    """Writes the good template, with the additions of the mutant's base and the mutant's own changes."""
    description = yaml.safe_load((GOOD_TEMPLATE / "tenant.yaml").read_text())
    files = manifest_files(GOOD_TEMPLATE)

    if mutant.base != "good":
        base = bundled("fixtures", "network", mutant.base)
        additions = yaml.safe_load((base / "tenant.yaml").read_text())
        description = merge(description, manifests.fill(additions, variables))
        files += manifest_files(base)

    mutated = mutant.changed(manifests.load(files, variables))
    objects = [manifests.fill(obj, variables) for obj in mutated]

    folder.mkdir(parents=True)
    (folder / "tenant.yaml").write_text(yaml.safe_dump(description))
    (folder / "objects.yaml").write_text(yaml.safe_dump_all(objects))


def manifest_files(template):
    return [path for path in sorted(template.glob("*.yaml")) if path.name != "tenant.yaml"]


def distinct_tenants(pairs):
    tenants = {}
    for pair in pairs:
        tenants[pair.tenant.name] = pair.tenant
        tenants[pair.neighbour.name] = pair.neighbour
    return list(tenants.values())


@contextmanager
def surveyed(cluster, pairs, routes):
    """Probes the connections within each pair, and deletes the probe pods after the block."""
    paired_names = [{pair.tenant.name, pair.neighbour.name} for pair in pairs]

    def are_paired(source, target):
        return {source, target} in paired_names

    connectivity = survey(cluster, distinct_tenants(pairs), routes=routes, between=are_paired)
    try:
        yield connectivity
    finally:
        clear(cluster, connectivity)


@contextmanager
def policies_enforced(cluster, where):
    """Turns off the enforcement of NetworkPolicies on all nodes, or on the last one."""
    nodes = node_names(cluster)
    unprotected_nodes = {"nowhere": nodes, "all but one node": nodes[-1:]}[where]
    try:
        for node in unprotected_nodes:
            set_enforcement_label(cluster, node, "false")
        yield
    finally:
        for node in unprotected_nodes:
            set_enforcement_label(cluster, node, None)


def node_names(cluster):
    return sorted(node["metadata"]["name"] for node in cluster.resource("v1", "Node").list())


def set_enforcement_label(cluster, node, value):
    cluster.resource("v1", "Node").patch(node, {"metadata": {"labels": {"rig/enforce": value}}})


def selected_mutants(session):
    """Returns the names of the mutants whose tests this session runs, in their order."""
    names = []
    for item in session.items:
        if hasattr(item, "callspec"):
            name = item.callspec.params.get("name")
            if name in MUTANTS and name not in names:
                names.append(name)
    return names


@pytest.fixture(scope="module")
def cloud_cluster(engine, images, kind_cluster):
    """The shared cluster, with a local server in place of a cloud's metadata service."""
    with (
        kind_clusters.metadata_service(engine, images) as address,
        pytest.MonkeyPatch.context() as patch,
    ):
        patch.setattr(kind_cluster, "metadata_service", address)
        yield kind_cluster


@pytest.fixture(scope="module")
def setups(cloud_cluster, tmp_path_factory, matrix, request):
    # A mutant that changes the cluster would affect the others in its survey.
    batchable = [name for name in selected_mutants(request.session) if not MUTANTS[name].cluster]
    return Setups(cloud_cluster, tmp_path_factory.mktemp("setups"), matrix, batchable)


@pytest.fixture(scope="module")
def good_results(setups):
    """The judge of each check, for two isolated tenants with pods on both nodes."""
    return setups.judges("network/good")


@pytest.fixture
def truth_table(good_results):
    return good_results["TEN-NET-010"].tables["truth table"]


def column(rows, name):
    return {row[name] for row in rows}


def describe_problems(judge):
    return "\n".join(
        f"{finding.verdict} {finding.subject}: {finding.seen}"
        for finding in judge.findings
        if finding.verdict is not Verdict.PASSED
    )


@pytest.mark.parametrize("check", sorted(ALL_CHECKS))
def test_isolated_tenants_pass(good_results, check):
    judge = good_results[check]

    assert judge.conclude()[0] is Verdict.PASSED, describe_problems(judge)


class TestTruthTable:
    def test_it_covers_traffic_within_and_between_nodes(self, truth_table):
        assert column(truth_table, "placement") >= {"same node", "other node"}

    def test_it_covers_every_route(self, truth_table):
        routes = column(truth_table, "route")

        assert routes == {"pod IP", "service IP", "service name", "node port", "address"}

    def test_it_covers_allowed_and_denied_traffic(self, truth_table):
        assert column(truth_table, "expected") >= {"open", "blocked"}

    def test_it_covers_sctp_or_reports_that_the_kernel_lacks_it(self, good_results, truth_table):
        findings = good_results["TEN-NET-010"].findings
        sctp_findings = [finding for finding in findings if finding.subject == "SCTP"]
        is_probed = "SCTP" in column(truth_table, "protocol")

        assert is_probed != bool(sctp_findings)
        for finding in sctp_findings:
            assert finding.verdict is Verdict.NOT_EVALUATED
            assert "kernel" in finding.seen


def policy_name(subject):
    return subject.rpartition("/")[2]


class TestTimeToEnforce:
    @pytest.fixture
    def timing(self, good_results):
        return good_results["TEN-NET-013"]

    def test_each_policy_that_allows_traffic_is_measured(self, timing):
        policies = {policy_name(measure.name) for measure in timing.measures}

        assert policies >= {"dns", "ingress-controller", "same-namespace", "database"}

    def test_each_measurement_is_bounded(self, timing):
        assert timing.measures
        for measure in timing.measures:
            assert measure.lo is not None
            assert 0 <= measure.lo <= measure.value < 20

    def test_both_creation_and_deletion_are_measured(self, timing):
        assert column(timing.tables["time to enforce"], "change") == {"written", "removed"}

    def test_a_policy_without_an_effect_of_its_own_is_not_evaluated(self, timing):
        reasons = {
            policy_name(finding.subject): finding.seen
            for finding in timing.findings
            if finding.verdict is Verdict.NOT_EVALUATED
        }

        assert "depends on this policy alone" in reasons["default-deny"]


class TestMetadataService:
    @pytest.fixture
    def rows(self, truth_table):
        return [row for row in truth_table if row["target"] == METADATA]

    @pytest.fixture
    def sources(self, rows):
        return {f"{row['source']} on {row['source_node']}" for row in rows}

    def test_both_tenants_probe_it_from_both_nodes(self, sources):
        assert len(sources) >= 4

    def test_it_is_reachable_without_the_policies(self, rows):
        assert column(rows, "lifted") == {"open"}

    def test_the_policies_block_it(self, rows):
        assert column(rows, "expected") == {"blocked"}
        assert column(rows, "observed") == {"blocked"}

    def test_the_check_passes_for_the_pods_that_probed_it(self, good_results, sources):
        suffix = f" → {METADATA}"
        verdicts = {
            finding.subject.removesuffix(suffix): finding.verdict
            for finding in good_results["TEN-NET-007"].findings
            if finding.subject.endswith(suffix)
        }

        assert set(verdicts.values()) == {Verdict.PASSED}
        assert set(verdicts) <= sources


def test_the_record_shows_that_dns_resolves_the_services_of_other_tenants(good_results):
    rows = good_results["TEN-NET-005"].tables["names of other tenants' services"]

    assert len(column(rows, "pod")) >= 4
    assert column(rows, "resolves") == {"yes"}


@pytest.mark.parametrize("name", sorted(MUTANTS))
def test_the_mutant_fails_its_checks(name, setups, images):
    mutant = MUTANTS[name]
    if mutant.cluster and not images.rigged:
        pytest.skip("needs the rig's network agent, whose policy enforcement can be turned off")

    judges = setups.judges(name)

    for check, judge in judges.items():
        assert judge.conclude()[0] is Verdict.FAILED, f"{check}:\n{describe_problems(judge)}"
    last_node = node_names(setups.cluster)[-1]
    detection.assert_detected(mutant, judges, {last_node: "${node}"})


def test_every_network_check_that_needs_pods_is_run_here():
    assert {check for check in SUITE if SUITE[check].requires} == set(ALL_CHECKS)


def test_every_network_check_has_a_mutant():
    covered = set()
    for mutant in MUTANTS.values():
        covered.update(mutant.checks)

    assert covered == set(ALL_CHECKS)
