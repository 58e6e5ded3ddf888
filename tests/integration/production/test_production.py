"""Whole read-only runs on a cluster that they did not make: with several roles, in bad weather, and night by night."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha import results as reports
from pytest_k8sha.api.cluster import Cluster
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.spec import TenantSpec
from pytest_k8sha.core.model import LABEL_OWNER, LABEL_RUN, Run
from pytest_k8sha.core.runtime.processes import ProcessId
from pytest_k8sha.core.settings import bundled
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.models.tenants.tenancy_models.registry import Models
from pytest_k8sha.results.findings import offenders
from pytest_k8sha.results.not_checked import missing_rights
from pytest_k8sha.results.threshold import is_open
from tests.integration.helpers import s3
from tests.integration.helpers.audit_log import is_dry
from tests.integration.helpers.local_clusters import make, provider_in
from tests.integration.helpers.production import (
    LEAK,
    RBAC,
    SKIP,
    Production,
)
from tests.mutants.fleets import await_leaders
from tests.mutants.sick_server import SickServer
from tests.webhook import webhook


@pytest.fixture(scope="module")
def prod(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Production]:
    home = Production(tmp_path_factory.mktemp("production"))
    made = make(
        provider_in(home.base), home.base, "prod", ProcessId.own(), node_grace=600, audit="request"
    )
    try:
        cluster = Cluster(
            made.state,
            made.provider,
            run=Run(id="owner", owner="test", expires=0),
            private=home.base,
        )
        home.cluster, models, template = cluster, Models(), bundled("fixtures", "tenants", "good")
        for order in models.prepare(
            TenantSpec(name=name, template=template) for name in ("acme", "globex")
        ):
            models.create(cluster, order)
        shop = bundled("fixtures", "workloads", "good.yaml").read_text()
        cluster.apply(
            [
                obj
                for obj in yaml.safe_load_all(f"{shop}\n---{LEAK}")
                if "Autoscaler" not in obj["kind"]
            ]
        )
        for name in ("acme", "globex", "shop"):  # namespaces of runs are no tenants
            cluster.resource("v1", "Namespace").patch(
                name, {"metadata": {"labels": {LABEL_RUN: None, LABEL_OWNER: None}}}
            )
        await_leaders(cluster)
        budgets = cluster.resource("policy/v1", "PodDisruptionBudget")
        eventually(
            lambda: all(b["status"]["currentHealthy"] == 3 for b in budgets.list()), timeout=300
        )
        yield home
    finally:
        made.provider.delete(made.state)


def test_tenants_are_judged_without_a_mapping(prod: Production) -> None:
    """The leak is found and the report says by which tenants. The server saw no write but dry runs. Nothing is
    inconclusive, though the cluster has no autoscaler."""
    model = prod.reference
    assert any("secrets 'database'" in offender.seen for offender in offenders(model))
    assert any("were inferred" in note and "acme, globex, shop" in note for note in model.notes)
    assert not [(r.name, r.reason) for r in model.results if r.impact == "observe" and is_open(r)]
    assert {is_dry(event) for event in prod.writes(model)} == {True}


def test_the_addresses_that_a_local_cluster_advertises_are_not_dialled(prod: Production) -> None:
    """Also where it is named as a context; the boundary of the tests would notice. The checks say why they skip it."""
    cluster = f"--cluster=prod=context,kubeconfig={prod.kubeconfig()}"
    done = prod.run("run", cluster, "--out=advertised", SKIP.replace("skip", "check"))
    results = reports.load([prod.work / "advertised" / "record.jsonl"]).results
    assert [(result.verdict, "placeholder 192.0.2.10:" in result.reason) for result in results] == [
        ("not evaluated", True)
    ] * 2
    assert (done.code, "--cluster NAME=local" in done.stdout) == (5, True), done.stdout


def test_the_printed_role_is_enough_and_only_reads(prod: Production) -> None:
    """`tenants find`, `rbac --tenants` and a run with that role: the verdicts of cluster-admin."""
    mapping = prod.work / "tenants.yaml"
    mapping.write_text(
        prod.run("tenants", "find", f"--cluster=prod=context,kubeconfig={prod.kubeconfig()}").stdout
    )
    model = prod.observe(prod.login("rbac", f"--tenants={mapping}"), f",tenants=existing:{mapping}")
    assert (prod.losses(model), missing_rights.lines(model), prod.writes(model)) == ([], [], [])


def test_a_leak_is_found_without_impersonation(prod: Production) -> None:
    """With the role of `k8sha install`, only the checks that send requests as a tenant are open."""
    model = prod.observe(prod.login("install"))
    assert any("secrets 'database'" in offender.seen for offender in offenders(model))
    assert prod.losses(model) == [
        "TEN-ACC-005",
        "TEN-FLW-002",
        "TEN-VIS-001",
        "TEN-VIS-002",
        "TEN-VIS-003",
    ]


def test_the_login_for_a_first_look_finds_the_leak_and_is_no_finding(
    prod: Production, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its missing permissions take one line, a second call renews it, and its namespace takes the role with it."""
    name, roles = "k8sha-first-look", prod.cluster.resource(RBAC, "ClusterRole")
    monkeypatch.setenv("KUBECONFIG", prod.cluster.state.kubeconfig)
    try:
        for file in ("first", "second"):
            done = CliRunner().invoke(app, ["rbac", f"--write-kubeconfig={prod.work / file}"])
            assert done.exit_code == 0, done.output
        model = prod.observe(prod.work / "second")
    finally:
        prod.cluster.resource("v1", "Namespace").delete(name, missing_ok=True)
        eventually(lambda: roles.find(name) is None, what="the role is deleted", timeout=120)
    assert any("secrets 'database'" in offender.seen for offender in offenders(model))
    assert not [
        o for o in offenders(model) if name in o.subject + o.seen or o.check == "FLT-CRD-001"
    ]
    assert len(missing_rights.lines(model)[1:]) == 1
    assert not [
        (r.name, r.reason)
        for r in model.results
        if is_open(r) and not missing_rights.missing_right(r)
    ]


def test_the_role_view_judges_what_it_can_see(prod: Production) -> None:
    """Workloads are judged without nodes, and the right is named once."""
    model = prod.observe(prod.kubeconfig(role="view"))
    assert "AVL-PDB-001" not in prod.losses(model)
    assert model.totals.judged >= 15
    assert sum("may not list nodes" in line for line in missing_rights.lines(model)) == 1


@pytest.fixture
def sick(prod: Production, tmp_path: Path) -> Iterator[SickServer]:
    pki = Path(prod.cluster.state.place) / "pki"
    with closing(
        SickServer(prod.cluster.client.server, pki, tmp_path, seed=22, hang_seconds=60)
    ) as server:
        yield server


def test_bad_weather_turns_no_verdict(prod: Production, sick: SickServer) -> None:
    """An aggregated API is broken and one request in twelve fails. Few checks lose their verdict."""
    api = {
        "group": "metrics.k8s.io",
        "version": "v1beta1",
        "groupPriorityMinimum": 100,
        "versionPriority": 100,
    }
    api["service"] = {"namespace": "kube-system", "name": "absent"}
    services = prod.cluster.resource("apiregistration.k8s.io/v1", "APIService")
    services.create({"metadata": {"name": "v1beta1.metrics.k8s.io"}, "spec": api})
    sick.share, sick.kinds = 0.08, {"500": 8, "reset": 8, "truncated": 8, "429": 3, "slow": 3}
    try:
        model = prod.observe(prod.kubeconfig(server=sick.url))
    finally:
        services.delete("v1beta1.metrics.k8s.io")
    losses = prod.losses(model, "AVL-RUN-002")  # it reports the broken API
    assert len(losses) <= 10  # probes are not repeated, and several checks share one
    assert sick.faults.keys() == sick.kinds.keys()
    assert (
        sum(m.value for r in model.results for m in r.measures if m.name == "requests repeated")
        > 20
    )


@pytest.mark.parametrize("fault", ["hang", "401"])
def test_a_server_that_stops_answering_ends_the_run_soon(
    prod: Production, sick: SickServer, fault: str
) -> None:
    """Amid thousands of reviews the server hangs for good, or refuses the login as it does an expired certificate."""
    sick.share, sick.kinds, sick.after = 1.0, {fault: 1}, 200
    options = ["--", "-p", "tests.integration.helpers.short_timeouts"] if fault == "hang" else []
    assert prod.losses(prod.observe(prod.kubeconfig(server=sick.url), "", *options))
    assert sick.faults["hang"] < 40


def test_a_server_that_restarts_turns_no_verdict(prod: Production) -> None:
    """The only API server is killed amid the reviews, and started again at once."""
    log, faults = prod.cluster.provider.logs(prod.cluster.state)["audit-0"], prod.cluster.faults
    assert prod.reference.results  # taken before the restart
    before, instance = log.read_text().count("(run r"), faults.instance("kube-apiserver")
    with ThreadPoolExecutor(1) as pool:
        run = pool.submit(prod.observe, prod.kubeconfig())
        eventually(
            lambda: log.read_text().count("(run r") > before + 200,
            timeout=120,
            interval=0.2,
            growth=1.0,
        )
        faults.kill("kube-apiserver")
        assert not run.done()
        faults.heal()
        prod.losses(run.result())
    assert faults.instance("kube-apiserver") != instance
    await_leaders(prod.cluster)


def test_a_second_night_reports_only_what_is_new(prod: Production) -> None:
    """A fleet file, records in a bucket. Overnight a budget is deleted, so this test is the last one."""
    (prod.work / "fleet.yaml").write_text(
        f"clusters: {{prod: {{provider: context, kubeconfig: {prod.kubeconfig()}}}}}"
    )
    with s3.service() as endpoint, webhook() as hook:
        env = {name.upper(): value for name, value in s3.KEYS.items()}
        env |= {
            "AWS_ENDPOINT_URL": endpoint,
            "AWS_DEFAULT_REGION": s3.REGION,
            "K8SHA_NOTIFY": hook.url,
        }
        command = [
            "nightly",
            "availability",
            "--fleet=fleet.yaml",
            "--records=s3://bare/k8sha",
            "--keep=1",
            SKIP,
        ]
        first = prod.run(*command, **env)
        prod.cluster.resource("policy/v1", "PodDisruptionBudget").delete("mailer", "shop")
        second = prod.run(*command, **env)
    assert (first.code, second.code, len(hook.bodies)) == (1, 1, 2), first.stderr + second.stderr
    new = [(finding["check"], finding["subject"]) for finding in hook.bodies[1]["data"]["findings"]]
    assert new == [("AVL-PDB-001", "Deployment shop/mailer")]
    assert "Earlier problems: 0 resolved" in hook.bodies[1]["text"]
