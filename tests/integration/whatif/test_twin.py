"""A twin equals its source, holds none of its secrets, and works as an ordinary cluster."""

from __future__ import annotations

import json
import os
import signal
import sys
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
import yaml

from pytest_k8sha.clusters.kube.listing.list_cache import Snapshot
from pytest_k8sha.clusters.providers.local.commands import (
    APISERVER,
    CONTROLLER_MANAGER,
    KWOK,
    SCHEDULER,
)
from pytest_k8sha.clusters.providers.local.options import LocalOptions
from pytest_k8sha.clusters.providers.local.provider import LocalProvider
from pytest_k8sha.clusters.providers.twin import (
    comparison,
    control_plane,
    provider,
    reader,
    snapshot_file,
)
from pytest_k8sha.core.errors import ApiError, EnvironmentFailure, StartFailed
from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.model import Impact
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.safety.journal import Journal
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.whatif import scenarios, sweep
from pytest_k8sha.whatif.bare_copy import UsedCopy
from pytest_k8sha.whatif.rehearsals import Rehearsals
from tests.integration.helpers.commands import COMMAND_TIMEOUT, Home
from tests.integration.helpers.copies import SPEC, leaks, opened, wait

USER_TEST = """
import pytest

from pytest_k8sha.experiments.faults.engines.registry import engine_for
from pytest_k8sha.experiments.faults.experiment import Experiment
from pytest_k8sha.experiments.faults.spec import experiment_spec


def test_during_a_fault(cluster):
    risks = ["outage", "budget", "foreign"]
    spec = experiment_spec(
        "zone", "stop", nodes={"zone": "local-a"}, blastRadius="100%", accept=risks, proveWithin="120s"
    )
    with Experiment(cluster, spec, engine_for(cluster, spec)).running() as live:
        live.hold(1)
        assert cluster.get("deployment/web", "shop")["status"].get("readyReplicas")

def test_twin(cluster):
    assert cluster.state.provider == "twin" and not cluster.capabilities.missing(["nodes:copied"])
    cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "new"}})
    assert cluster.lose_zone("deployment/web", "shop", seconds=0).startswith("local-")
    assert cluster.drain("deployment/web", "shop").startswith("node-")

def test_an_empty_block_needs_a_pod_that_stays_ready(cluster):
    with cluster.pod_lost("deployment/web", "shop"):
        pass

    cluster.scale("deployment/web", 1, "shop")
    with pytest.raises(AssertionError), cluster.pod_lost("deployment/web", "shop"):
        pass
    # The pods that were scaled down keep their operator's finalizer, which must not hold up the drain.
    with pytest.raises(AssertionError), cluster.node_drained("deployment/web", "shop"):
        pass
    with pytest.raises(AssertionError), cluster.node_lost("deployment/web", "shop"):
        pass
"""
WAITING_TEST = """
import pathlib, time

def test_waits(cluster):
    cluster.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "new"}})
    pathlib.Path("started").touch()
    time.sleep(600)
"""


def placement(cluster):
    pods = cluster.resource("v1", "Pod").list("shop")
    return {
        name_of(p): (p["metadata"]["uid"], p["spec"].get("nodeName"), is_ready(p)) for p in pods
    }


def read_as(cluster, user):
    return reader.read(Snapshot(cluster.client.impersonate(user)), "prod")


@pytest.fixture(scope="module")
def journal(tmp_path_factory):
    journal = Journal(tmp_path_factory.mktemp("run") / "journal.jsonl", run="twin", label="twin")
    yield journal
    journal.close(clean=True)


@pytest.fixture(scope="module")
def source(journal):
    """A dual-stack cluster with its own service range."""
    options = LocalOptions(
        node_grace=600, apiserver_args=("service-cluster-ip-range=172.20.0.0/16,fd12::/112",)
    )
    with control_plane.temporary(
        journal, lambda r: LocalProvider().create(replace(r, options=options))
    ) as state:
        cluster = opened(state)
        for obj in yaml.safe_load_all(
            Path(__file__).with_name("twin_source.yaml").read_text(encoding="utf-8")
        ):
            if obj["kind"] == "Release":
                wait(
                    partial(
                        cluster.client.request,
                        "POST",
                        "/apis/example.com/v1/namespaces/shop/releases",
                        body=obj,
                    )
                )
            else:
                cluster.resource(obj["apiVersion"], obj["kind"]).apply(obj)
        wait(
            lambda: (
                cluster.client.discovery.forget()
                or "example.com" in cluster.client.discovery.groups
            )
        )
        wait(lambda: sum(ready for *_, ready in placement(cluster).values()) == 8)
        add_unusual_objects(cluster)
        yield cluster


def add_unusual_objects(cluster):
    """Adds what KWOK or a controller would change, and stops them."""
    faults, pods = cluster.provider.faults(cluster.state), cluster.resource("v1", "Pod")
    faults.kill(KWOK)
    template = {"spec": {**SPEC, "nodeName": "node-2", "restartPolicy": "Never"}}
    cluster.resource("batch/v1", "Job").create(
        {"metadata": {"name": "job"}, "spec": {"template": template}}, "shop"
    )
    (job,) = wait(lambda: pods.list("shop", labels="job-name"))
    running = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    pods.patch(name_of(job), {"status": running}, "shop", subresource="status")
    faults.kill(CONTROLLER_MANAGER)
    release = cluster.resource("example.com/v1", "Release").get("web", "shop")
    owner = {
        "apiVersion": "example.com/v1",
        "kind": "Release",
        "name": "web",
        "uid": release["metadata"]["uid"],
    }
    pods.create({"metadata": {"name": "unready", "ownerReferences": [owner]}, **template}, "shop")
    mirror = {"name": "static", "annotations": {"kubernetes.io/config.mirror": "0123abcd"}}
    pods.create({"metadata": mirror, **template}, "shop")
    down = {"conditions": [{"type": "Ready", "status": "False"}]}
    cluster.resource("v1", "Node").create({"metadata": {"name": "down"}, "status": down})
    frozen = {
        "metadata": {"annotations": {"rbac.authorization.kubernetes.io/autoupdate": "false"}},
        "rules": [],
    }
    cluster.resource("rbac.authorization.k8s.io/v1", "ClusterRole").patch(
        "system:controller:replicaset-controller", frozen
    )


@pytest.fixture(scope="module")
def home(source, tmp_path_factory):
    """A user whose file `config` has the contexts `prod` and `other` of the user `reader`."""
    home = Home(tmp_path_factory.mktemp("home"))
    config = json.loads(Path(source.state.kubeconfig).read_text())
    config["users"][0]["user"]["as"] = "reader"
    config["contexts"] = [{**config["contexts"][0], "name": name} for name in ("prod", "other")]
    (home.work / "config").write_text(json.dumps({**config, "current-context": "prod"}))
    return home


@pytest.fixture(scope="module")
def twin(home):
    try:
        done = home.run("up", "--cluster", "copy=twin:prod,kubeconfig=config")
        assert done.code == 0, done.stderr
        yield opened(home.kept("copy", Impact.DISRUPT).state)
    finally:
        home.run("down", "copy")


@pytest.fixture(scope="module")
def file(home):
    done = home.run("snapshot", "--cluster", "prod=context:prod,kubeconfig=config", "prod.jsonl")
    assert done.code == 0, done.stderr
    return home.work / "prod.jsonl"


def test_the_twin_equals_its_source(source, twin):
    assert provider.about(twin.state).differences == []
    assert placement(twin) == placement(source)
    assert not is_ready(twin.resource("v1", "Node").get("down"))
    assert twin.resource("example.com/v1", "Release").get("web", "shop")["spec"]["replicas"] == 2
    assert twin.resource("v1", "Secret").get("database", "shop")["data"] == {"password": ""}
    assert len(twin.resource("apps/v1", "ControllerRevision").list()) == 2
    assert (
        twin.capabilities.uid
        != source.capabilities.uid
        == twin.state.details["source_facts"]["source_uid"]
    )


def test_a_service_from_another_range_can_be_updated(source, twin):
    updated = twin.resource("v1", "Service").patch(
        "web", {"metadata": {"labels": {"a": "b"}}}, "shop"
    )
    assert updated["spec"] == source.resource("v1", "Service").get("web", "shop")["spec"]


def test_the_comparison_reports_each_difference(twin, file):
    snapshot = snapshot_file.load(file)
    pods = {name_of(pod): pod for pod in snapshot["pods"]}
    pods["db-0"]["spec"]["nodeName"] = "elsewhere"
    pods["db-1"]["status"] = {}
    pods["static"]["metadata"]["name"] = "renamed"
    reported = comparison.differences(snapshot, twin.client, 60)
    assert sorted(text.rpartition("/")[2] for text in reported) == [
        "db-0",
        "db-1",
        "renamed",
        "static",
    ]


@pytest.mark.usefixtures("twin", "file")
def test_the_source_gets_only_reads(source):
    lines = source.provider.logs(source.state)["audit-0"].read_text().split("\n")[:-1]
    events = [
        e
        for e in map(json.loads, lines)
        if e.get("impersonatedUser", {}).get("username") == "reader"
    ]
    assert {event["verb"] for event in events} == {"get", "list"}


@pytest.mark.usefixtures("twin")
def test_no_secret_reaches_the_file_etcd_or_logs(source, home, file):
    assert leaks(source.state.place)
    assert not leaks(home.base)
    assert file.stat().st_mode & 0o777 == 0o600


def test_the_run_keeps_no_secret_values(source):
    cluster = opened(source.state)
    assert reader.read(cluster.snapshot, "prod")["secrets"]
    assert not cluster.run.secret_values
    assert (
        cluster.snapshot.cached("v1", "Secret")
        is cluster.snapshot.cached("v1", "ConfigMap")
        is None
    )


def test_policies_deny_unless_their_parameters_were_redacted(twin):
    pods = twin.resource("v1", "Pod")
    with pytest.raises(ApiError, match="'names'"):
        pods.create({"metadata": {"name": "denied"}, "spec": SPEC}, "shop", dry_run=True)
    pods.create({"metadata": {"name": "allowed"}, "spec": SPEC}, "shop", dry_run=True)
    assert "with-parameters" in twin.capabilities.known["nodes:copied"]


@pytest.mark.usefixtures("twin")
def test_a_kept_twin_is_reused_only_for_its_source(home):
    assert home.run("up", "--cluster", "copy=twin:prod,kubeconfig=config").code == 0
    assert home.run("up", "--cluster", "copy=twin:other,kubeconfig=config").code == 2


def test_a_login_that_cannot_list_nodes_gets_an_error(source):
    with pytest.raises(EnvironmentFailure, match=r"nodes.*403"):
        read_as(source, "nobody")


def test_unread_owners_and_revisions_change_no_pod_and_stay_unread(source, journal):
    snapshot = replace(read_as(source, "limited"), version="v1.31.4-eks-1")
    assert {
        "secrets",
        "releases.example.com",
        "jobs.batch",
        "controllerrevisions.apps",
    } <= snapshot.unread.keys()
    with provider.temporary_twin(snapshot, journal) as state:
        assert provider.about(state).differences == []
        assert placement(opened(state)) == placement(source)
        again = reader.read(opened(state).snapshot, "copy")
    assert (again.source, again.version, again.unread) == (
        "prod",
        snapshot.version,
        snapshot.unread,
    )
    before, after = (
        [pod["metadata"].get("ownerReferences") for pod in s["pods"]] for s in (snapshot, again)
    )
    assert before == after


def test_an_old_revision_format_starts_no_rollout_and_a_rollout_in_progress_is_reported(
    file, journal
):
    snapshot = snapshot_file.load(file)
    for revision in snapshot["controllerrevisions.apps"]:
        revision["data"]["spec"]["template"]["metadata"]["creationTimestamp"] = None
    snapshot["deployments.apps"][0]["spec"]["template"]["spec"]["containers"][0]["image"] = "web:2"
    with provider.temporary_twin(snapshot, journal) as state:
        assert len(opened(state).resource("apps/v1", "ControllerRevision").list()) == 2
    differences = " ".join(provider.about(state).differences)
    assert "shop/web" in differences
    assert "shop/db" not in differences


def test_an_object_that_the_server_cannot_decode_is_an_error(file, journal):
    snapshot = snapshot_file.load(file)
    snapshot["pods"][0]["spec"]["priority"] = "high"
    with pytest.raises(StartFailed, match="priority"), provider.temporary_twin(snapshot, journal):
        pass


def starts(state):
    return LocalProvider().logs(state)[f"{APISERVER}-0"].read_text().count("Serving securely")


def test_scenarios_take_over_a_twin_whose_api_server_starts_again_only_if_admission_differs(
    file, journal
):
    with provider.temporary_twin(snapshot_file.load(file), journal) as state:
        snapshot = reader.read(opened(state).snapshot, "prod")
        used, selected = (
            UsedCopy(state, snapshot),
            [*scenarios.nodes(snapshot), scenarios.upgrade(snapshot)],
        )
        reused = [sweep.rehearse(snapshot, selected, journal, used) for _ in range(2)]
        assert starts(state) == 1
        limits = {"limits": [{"type": "Container", "defaultRequest": {"cpu": "100"}}]}
        metadata = {"name": "large", "namespace": "shop", "uid": "large"}
        limit_range = {
            "apiVersion": "v1",
            "kind": "LimitRange",
            "metadata": metadata,
            "spec": limits,
        }
        limited = replace(snapshot, objects={**snapshot.objects, "limitranges": [limit_range]})
        (upgrade,) = sweep.rehearse(limited, selected[-1:], journal, used)
        assert starts(state) == 2
    assert upgrade.effects["Deployment shop/web"].cause.code == "insufficient-capacity"
    assert reused == [sweep.rehearse(snapshot, selected, journal)] * 2


def test_a_reset_undoes_scenarios_and_changes_without_a_restart(file, journal):
    snapshot = snapshot_file.load(file)
    selected = [*scenarios.nodes(snapshot), scenarios.upgrade(snapshot)]
    rehearsals = Rehearsals(snapshot, journal, with_patches=True)
    try:
        rehearsals.start()
        rehearsals.await_start()
        outcomes = [rehearsals.sweep.run(scenario) for scenario in selected]

        state = rehearsals.reset(())
        copy = opened(state)
        original = placement(copy)
        copy.resource("v1", "ConfigMap").create({"metadata": {"name": "new"}}, "shop")
        copy.resource("v1", "Namespace").patch("shop", {"metadata": {"labels": {"new": "yes"}}})
        copy.client.request("DELETE", "/apis/example.com/v1/namespaces/shop/releases")
        copy.resource("apps/v1", "Deployment").patch("web", {"spec": {"replicas": 9}}, "shop")
        wait(lambda: placement(copy) != original)

        rehearsals.reset(())

        assert starts(state) == 1
        assert placement(copy) == original
        assert comparison.differences(snapshot, copy.client, 60) == []
        assert "new" not in map(name_of, copy.resource("v1", "ConfigMap").list("shop"))
        assert "new" not in copy.resource("v1", "Namespace").get("shop")["metadata"]["labels"]
        assert copy.resource("example.com/v1", "Release").list("shop")
    finally:
        rehearsals.stop()

    assert outcomes == sweep.rehearse(snapshot, selected, journal)


def test_a_resource_that_the_copy_does_not_serve_is_unread(file, journal):
    snapshot = snapshot_file.load(file)
    unserved = {
        "gadgets.apps": ("apps/v1", "Gadget"),
        "cronjobs.batch": ("batch/v1beta1", "CronJob"),
    }
    for resource, (version, kind) in unserved.items():
        metadata = {"name": "old", "namespace": "shop"}
        snapshot.objects[resource] = [{"apiVersion": version, "kind": kind, "metadata": metadata}]
    with provider.temporary_twin(snapshot, journal) as state:
        assert provider.about(state).unread.keys() - snapshot.unread.keys() == unserved.keys()
        assert provider.about(state).differences == []


def test_a_pytest_test_gets_the_twin_of_a_file_as_its_cluster(file, tmp_path):
    home = Home(tmp_path)
    (home.work / "test_user.py").write_text(USER_TEST)
    command = [
        sys.executable,
        "-m",
        "pytest",
        f"--k8sha-cluster=copy=twin,snapshot={file},node-grace=10",
    ]
    done = processes.run(
        [*command, "--k8sha-record=out"],
        timeout=COMMAND_TIMEOUT,
        env=home.env,
        cwd=home.work,
        check=False,
    )
    assert done.code == 0, done.stdout + done.stderr
    assert not leaks(home.base)
    assert not home.processes()


def test_a_killed_pytest_leaves_no_process_and_recover_removes_its_twin(home, tmp_path):
    """Only pytest gets the signal, not its process group."""
    user = Home(tmp_path)
    (user.work / "test_user.py").write_text(WAITING_TEST)
    command = [
        sys.executable,
        "-m",
        "pytest",
        f"--k8sha-cluster=copy=twin:prod,kubeconfig={home.work / 'config'}",
    ]
    program = processes.start(command, log=user.log, env=user.env, cwd=user.work, detached=True)
    try:
        eventually(
            lambda: (user.work / "started").exists() or program.code is not None,
            timeout=COMMAND_TIMEOUT,
        )
        running = " ".join(user.processes())
        assert all(
            name in running for name in ("etcd", APISERVER, CONTROLLER_MANAGER, SCHEDULER, KWOK)
        ), user.log.read_text()
    finally:
        if program.code is None:
            os.kill(program.pid, signal.SIGKILL)
    wait(lambda: program.code is not None)
    wait(user.processes, accept=lambda started: not started)
    assert list(user.state.glob("runs/*/clusters/copy"))
    recovered = user.run("recover")
    assert recovered.code == 0, recovered.stdout + recovered.stderr
    assert not [*user.state.glob("runs/*"), *user.temporary.iterdir(), *user.processes()]
