"""The monitoring checks and steady states against real Prometheus and Thanos, beside two real control planes."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest
import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.providers.registry import Registry
from pytest_k8sha.clusters.provisioner import ClusterProvisioner
from pytest_k8sha.clusters.run import RunFolder
from pytest_k8sha.clusters.spec import from_options
from pytest_k8sha.core.catalogue.declaration import Catalogue
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety import hash_chain
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.settings import Settings
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.failover.http_server import Server
from pytest_k8sha.experiments.probes.steady_query import SteadyQuery
from pytest_k8sha.systems.prometheus.client import Client
from tests import detection
from tests.beside import served
from tests.drill_files import drill_file
from tests.integration.helpers import monitoring_rig as rig
from tests.integration.helpers.alerting import ROOT

CHECKS = Catalogue.of([ROOT / "suites" / "failover" / "test_monitoring.py"])
MUTANTS = {m.name: m for m in mutants.load([ROOT / "fixtures" / "mutants" / "monitoring"]).values()}
ORDERS = {name: f"{name}=local,nodes=0,leader-elect=false" for name in ("east", "west")}
SYSTEMS = {"federation": "prometheus", "thanos": "thanos"}
"""The plan's ``system`` for each kind of global view."""


def params(names: Any) -> list[Any]:
    """CI always proves the checks with federation, which needs no build."""
    return [
        pytest.param(name, marks=[pytest.mark.proof] * name.startswith("federation"))
        for name in names
    ]


@dataclass
class Sites:
    """Two clusters with their monitoring. ``switch`` is the URL that takes the monitoring of one away."""

    state: Path
    programs: dict[str, rig.Programs]
    switch: str

    def run(self, module: str, *arguments: Any, cwd: Path = ROOT) -> tuple[int, str]:
        env = {**os.environ, "K8SHA_STATE": str(self.state), "PYTHONPATH": str(ROOT)}
        done = processes.run(
            [sys.executable, "-m", module, *arguments], env=env, cwd=cwd, timeout=500, check=False
        )
        return done.code, done.stdout + done.stderr

    def loss(self, name: str) -> dict[str, Any]:
        actions = {action: f"{self.switch}/{name}/{action}" for action in ("lose", "restore")}
        return {"loss": {**actions, "shows": f"{self.programs[name].url}/-/ready"}}

    def judge(
        self, view: rig.Programs, system: str, checks: list[str], fires: str, **clusters: Any
    ) -> dict[str, Any]:
        """Runs checks as a user does, prints their figures, and returns their results by id."""
        plan = {
            "server": {"url": view.url, "system": SYSTEMS[system]},
            "clusters": {"east": None, "west": self.loss("west")} | clusters,
            "objectives": {"maxAge": "30s", "fires": fires, "lasts": "3s", "ends": "5m"},
            "rules": {
                "files": [
                    name
                    for name in ("rules.yaml", "unloaded.yaml")
                    if (view.folder / name).exists()
                ]
            },
        }
        record, options = (
            view.folder / "record.jsonl",
            [f"--k8sha-cluster={order}" for order in ORDERS.values()],
        )
        options += [
            f"--k8sha-monitoring={view.write('plan.yaml', plan)}",
            f"--k8sha-record={record}",
        ]
        _, output = self.run(
            "pytest", "-p", "no:cacheprovider", "-q", *options, *(CHECKS.nodes[c] for c in checks)
        )
        lines = hash_chain.read(record).lines if record.exists() else []
        results = {
            line["data"]["check"]: line["data"] for line in lines if line["kind"] == "result"
        }
        assert results.keys() == set(checks), output
        for check, result in results.items():
            figures = [
                f"{name} {m.get('lo', m['value']):.1f} to {m['value']:.1f} s"
                for name, m in result.get("measures", {}).items()
            ]
            print(  # noqa: T201
                f"{system} {check} {result['verdict']}: {'; '.join([result['reason'], *figures])}"
            )
        return results


def start_clusters(state: Path, stack: ExitStack) -> dict[str, Path]:
    """As `k8sha up`, but the clusters end with this process, however that ends. Returns their kubeconfig files."""
    settings, registry = replace(Settings.from_environment(), state=state), Registry()
    stack.enter_context(pytest.MonkeyPatch.context()).setenv("K8SHA_STATE", str(state))
    keeper, run = ClusterProvisioner(settings, registry, lambda _: None), RunFolder.create(settings)
    stack.callback(run.close, clean=True)
    kubeconfigs = {}
    for name, order in from_options(list(ORDERS.values()), registry).clusters.items():
        folder = settings.fleets / name
        folder.mkdir(mode=0o700, parents=True)
        journal = Journal(folder / "journal.jsonl", run=f"up-{name}", label="k8sha-up")
        cluster = keeper._make(
            name, order, order.provider_options(registry), folder, journal, run.owner
        )
        stack.callback(keeper.drop, name)
        kubeconfigs[name] = Path(cluster.kubeconfig)
    return kubeconfigs


@pytest.fixture(scope="module")
def sites(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sites]:
    rig.program("monitoring", "prometheus")
    folder, programs = tmp_path_factory.mktemp("monitoring"), {}
    with ExitStack() as stack:
        for name, kubeconfig in start_clusters(folder / "state", stack).items():
            programs[name] = rig.Programs(folder / name, folder / "state", stack)
            rig.cluster_monitoring(programs[name], name, kubeconfig)
        switch = stack.enter_context(
            served(Server("127.0.0.1:0", partial(rig.power_switch, programs)))
        )
        yield Sites(folder / "state", programs, f"http://127.0.0.1:{switch.server_port}")


@pytest.mark.parametrize("system", params(SYSTEMS))
def test_every_check_passes_on_the_good_set_up(sites: Sites, system: str, tmp_path: Path) -> None:
    """Each cluster is lost in turn, east with its control plane. Rules that wait for a failure raise no false alarm."""
    with rig.global_view(system, sites.programs, tmp_path / "view", {}) as view:
        results = sites.judge(
            view,
            system,
            list(CHECKS.checks),
            "1m",
            east=sites.loss("east") | {"controlPlane": True},
        )
    assert {check: r["reason"] for check, r in results.items() if r["verdict"] != "passed"} == {}
    assert len(results["FLT-MON-002"]["measures"]) == 6
    skipped = [
        f["subject"] for f in results["FLT-MON-003"]["findings"] if f["verdict"] == "not evaluated"
    ]
    assert {subject.split()[1] for subject in skipped} == {
        f"clusters/{name}" for name in ("ErrorsOnly", "OtherValue", "Recorded")
    }


@pytest.mark.parametrize("name", params(MUTANTS))
def test_the_mutant_fails(sites: Sites, name: str, tmp_path: Path) -> None:
    mutant = MUTANTS[name]
    with rig.global_view(
        mutant.base, sites.programs, tmp_path / "view", mutant.plan["server"]
    ) as view:
        results = sites.judge(view, mutant.base, mutant.checks, "15s")
    detection.assert_detected(mutant, results)


@pytest.mark.parametrize("system", SYSTEMS)
def test_a_steady_state_never_holds_without_a_cluster(
    sites: Sites, system: str, tmp_path: Path
) -> None:
    """After the loss the server still answers 1: federation from old samples, Thanos from the other cluster."""
    with rig.global_view(system, sites.programs, tmp_path / "view", {}) as view:
        query = partial(SteadyQuery, url=view.url, system=SYSTEMS[system], expect="== 1")
        steady = query(query='min(up{job="api"})', maxAge="10s")
        eventually(steady.observe, accept=lambda state: state[0] is True, timeout=60)
        assert query(query='sum(up{job="api"})').observe() == (
            False,
            'sum(up{job="api"}) is 2, not == 1',
        )
        unusable = {
            'up{job="none"}': "returns 0 series",
            "sum(up - up) / 0": "is nan",
            "up * on () up": "duplicate",
        }
        for text, reason in unusable.items():
            holds, state = query(query=text).observe()
            assert (holds, reason in state) == (None, True), state
        sites.programs["west"].stop()
        try:
            holds, state = eventually(
                steady.observe, accept=lambda state: state[0] is not True, timeout=60
            )
            partial_response = Client(view.url)._request(
                "query", lambda data: data["result"], query=steady.query
            )[0]
        finally:
            sites.programs["west"].start()
        print(f"{system} steady state after the loss: {state}")  # noqa: T201
        assert (holds, partial_response[0]["value"][1]) == (None, "1"), state
        assert ("stale data" if system == "federation" else "may be incomplete") in state


def test_a_query_is_the_steady_state_of_an_experiment_and_a_drill(
    sites: Sites, tmp_path: Path
) -> None:
    """A query that does not hold keeps the fault from being injected, and the drill from passing."""
    east = sites.programs["east"]
    east.await_series("up == 1")
    query = {"url": east.url, "query": 'min(up{job="api"})', "expect": "== 1"}
    fault = {
        "action": "kill",
        "members": {"component": "kube-apiserver"},
        "blastRadius": "100%",
        "hold": "3s",
    }
    spec = fault | {"accept": ["outage"], "steadyState": [query]}
    experiment = {
        "apiVersion": "k8sha.dev/v1",
        "kind": "K8shaExperiment",
        "metadata": {"name": "api"},
        "spec": spec,
    }
    (tmp_path / "experiment.yaml").write_text(yaml.safe_dump(experiment))
    command = "chaos", "run", "experiment.yaml", f"--cluster={ORDERS['east']}"
    code, output = sites.run("pytest_k8sha.cli", *command, cwd=tmp_path)
    assert (code, " ".join(output.split()).count('min(up{job="api"}) is 1') >= 2) == (0, True), (
        output
    )
    for expect, verdict in (("== 1", 0), ("== 0", 1)):
        steady = {"name": "The API server is up", "query": query, "timeout": "1m"}
        step = {
            "name": "Look again",
            "query": query | {"expect": expect},
            "timeout": "1m" if verdict == 0 else "10s",
        }
        path = drill_file(
            tmp_path,
            yaml.safe_dump({"steady_state": [steady], "steps": [step]}),
            f"drill-{verdict}",
        )
        code, output = sites.run("pytest_k8sha.cli", "drill", "run", path, cwd=tmp_path)
        assert (code, "is 1, not == 0" in " ".join(output.split())) == (verdict, bool(verdict)), (
            output
        )


def test_remote_read_finds_nothing_until_the_remedy_is_applied(
    sites: Sites, tmp_path: Path
) -> None:
    """Confirms the linter's finding remote-read-filter."""
    counts = []
    sites.programs["east"].await_series("up")
    for remedy in ({}, {"filter_external_labels": False}):
        with ExitStack() as stack:
            hub = rig.Programs(tmp_path / f"hub-{len(remedy)}", sites.state, stack)
            source = {
                "url": f"{sites.programs['east'].url}/api/v1/read",
                "read_recent": True,
                **remedy,
            }
            hub.add_prometheus(
                {"global": {"external_labels": {"cluster": "hub"}}, "remote_read": [source]}
            )
            hub.start()
            hub.await_series("vector(1)")
            counts.append(len(Client(hub.url).evaluate("up")))
    assert counts == [0, 1]
