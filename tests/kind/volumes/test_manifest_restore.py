"""A restore of manifests with real pods, a static volume and a dynamically provisioned one."""

from __future__ import annotations

import json
from dataclasses import replace

import pytest

from pytest_k8sha.clusters.kube.streaming.execute import execute
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.backups.manifests import backup, selection
from tests import restore_objects as objects
from tests.integration.helpers.commands import Home
from tests.integration.helpers.user_lab import make
from tests.restore_objects import NAMESPACE


def shell(cluster, script):
    done = execute(cluster.client, "db-0", NAMESPACE, ["sh", "-ec", script], timeout=60)
    assert done.code == 0, done.stderr
    return done.stdout.split()


def delete_application(cluster):
    volumes = cluster.resource("v1", "PersistentVolume")
    namespaces = cluster.resource("v1", "Namespace")
    namespaces.delete(NAMESPACE, missing_ok=True)
    volumes.delete("static", missing_ok=True)

    def is_gone():
        in_use = {value_at(volume, "spec.claimRef.namespace") for volume in volumes.list()}
        return NAMESPACE not in in_use and namespaces.find(NAMESPACE) is None

    eventually(is_gone, what="the application and its volumes are deleted", timeout=300)


@pytest.fixture
def saved(kind_cluster, images, tmp_path):
    """The backup of an application that wrote to both volumes, and was then deleted."""
    nodes = kind_cluster.resource("v1", "Node").list()
    node = next(name_of(node) for node in nodes if not node["spec"].get("taints"))
    container = {
        "image": images.shell,
        "imagePullPolicy": "IfNotPresent",
        "command": ["sleep", "3600"],
    }
    kind_cluster.apply(
        [
            objects.namespace(),
            objects.volume("static", {"kubernetes.io/hostname": node}),
            objects.claim("static", storageClassName=""),
            objects.claim("dynamic"),
            objects.workload(
                "db", kind="StatefulSet", claims=["static", "dynamic"], container=container
            ),
            objects.service("db"),
        ]
    )
    sets = kind_cluster.resource("apps/v1", "StatefulSet")
    eventually(lambda: value_at(sets.get("db", NAMESPACE), "status.readyReplicas"), timeout=300)
    shell(kind_cluster, "echo kept > /static/row; echo lost > /dynamic/row")

    whole = backup.make(kind_cluster, tmp_path / "backup")
    delete_application(kind_cluster)
    existing, _ = backup.inventory(kind_cluster)
    yield replace(whole, objects=selection.of_namespace(whole.objects, NAMESPACE, existing))
    delete_application(kind_cluster)


def test_the_application_runs_again_with_both_volumes(kind_cluster, saved):
    """The static volume has its data. The dynamic one is new and empty, which the restore says."""
    method, restore = objects.restore_manifests(saved, kind_cluster)

    assert restore.comparison.complete, restore.comparison.classes
    assert objects.results(restore.outcome) == {
        "PersistentVolumeClaim static": "passed",
        "PersistentVolumeClaim dynamic": "passed",
        "StatefulSet db": "passed",
        "Service db": "passed",
        " isolation of the restored pods": "passed",
    }
    assert shell(kind_cluster, "cat /static/row; ls /dynamic") == ["kept"]
    assert [key.name for key in method.adapted.notes] == ["dynamic"]


@pytest.fixture
def user(kind_cluster, tmp_path):
    """A user with ``backup.json``, which has a Job, a CronJob and a Deployment. None of them starts a pod."""
    home = Home(tmp_path)
    home.reuse(kind_cluster)
    labels = {"app": "mail"}
    pod = {
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": "a", "image": "mail:1"}]},
    }
    job = {"suspend": True, "template": {"spec": pod["spec"] | {"restartPolicy": "Never"}}}
    cronjob = {"suspend": True, "schedule": "0 1 * * *", "jobTemplate": {"spec": job}}
    deployment = {"replicas": 0, "selector": {"matchLabels": labels}, "template": pod}
    items = [
        make("batch/v1/Job", "mail", spec=job),
        make("batch/v1/CronJob", "mail", spec=cronjob),
        make("apps/v1/Deployment", "mail", spec=deployment),
    ]
    for item in items:
        # Like a real backup, it has the defaults of the API server.
        resource = kind_cluster.resource(item["apiVersion"], item["kind"])
        item["spec"] = resource.create(item, "default", dry_run=True)["spec"]
        item["metadata"]["namespace"] = NAMESPACE
    content = {
        "apiVersion": "v1",
        "kind": "List",
        "items": [make("v1/Namespace", NAMESPACE), *items],
    }
    (home.work / "backup.json").write_text(json.dumps(content))

    yield home
    delete_application(kind_cluster)


def test_the_command_restores_an_allowed_kind(kind_cluster, user):
    options = ["--into", kind_cluster.name, "--allow-kind", "Job", "--no-isolation"]

    done = user.run("restore", "manifests", "backup.json", *options)

    def count(api_version, kind):
        return len(kind_cluster.resource(api_version, kind).list(NAMESPACE))

    assert count("batch/v1", "Job") == 1, done.stdout + done.stderr
    assert count("batch/v1", "CronJob") == 0
    assert count("networking.k8s.io/v1", "NetworkPolicy") == 0


def test_a_drill_restores_an_allowed_kind(kind_cluster, images, user):
    """The drill deletes what it has restored, so one of its steps lists the objects."""
    list_objects = f"kubectl -n {NAMESPACE} get jobs,cronjobs,deployments,networkpolicies -o name"
    restore_step = {"manifests": "backup.json", "allowKinds": ["Job"], "isolated": False}
    drill = {
        "scenario": "The namespace is lost.",
        "people": {"operator": "Ann", "approver": "Cem"},
        "clusters": {"east": {"provider": "kind"}},
        "impact": "disrupt",
        "steps": [
            {"name": "Restore", "restore": restore_step},
            {"name": "List", "command": f"sh -c '{list_objects} > restored'"},
        ],
    }
    (user.work / "a.drill.yaml").write_text(json.dumps(drill))
    nodes = len(kind_cluster.resource("v1", "Node").list())

    done = user.run("drill", "run", "a.drill.yaml", "--cluster", images.order("east", nodes=nodes))

    listing = user.work / "restored"
    assert listing.exists(), done.stdout + done.stderr
    assert set(listing.read_text().split()) == {"job.batch/mail", "deployment.apps/mail"}
