"""Installs a file of ``distributions/`` in a local cluster, and removes it again.

Each of its ``pools`` has one node in each zone, named POOL-ZONE, with the listed ``pods`` on each. One of its
``workloads`` is a Deployment if it has ``replicas``, and else a DaemonSet. ``pod`` is a pod spec without containers.
"""

from __future__ import annotations

import itertools
from pathlib import Path

import yaml

from pytest_k8sha.core.kubernetes.conditions import is_ready
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.wait import eventually
from tests.integration.whatif.helpers import source_objects as build
from tests.integration.whatif.helpers.source_objects import ZONE, create, manifest

FOLDER = Path(__file__).parents[1] / "distributions"
TIMEOUT = 60
ADMISSION = "admissionregistration.k8s.io/v1"
_INSTALLED = (
    *(("apps/v1", kind) for kind in ("Deployment", "DaemonSet", "ReplicaSet")),
    *((ADMISSION, f"{kind}WebhookConfiguration") for kind in ("Mutating", "Validating")),
    ("policy/v1", "PodDisruptionBudget"),
    *(("v1", kind) for kind in ("Service", "Pod", "Node")),
)


def install(client, name):
    """Returns once all pods are ready, and the budgets count them."""
    setup, version = (
        yaml.safe_load((FOLDER / f"{name}.yaml").read_text()),
        client.get("/version")["gitVersion"],
    )
    places = [(pool, zone) for pool in setup["pools"] for zone in "abc"]
    build.create_nodes(
        client, [_node(index, *place, version) for index, place in enumerate(places)]
    )
    nodes = {name_of(node): node for node in client.resource("v1", "Node").list()}
    per_node = [pod for pool in setup["pools"] for pod in pool.get("pods", ())]
    objects = [
        *(
            _pod(pod, nodes[f"{pool['name']}-{zone}"])
            for pool, zone in places
            for pod in pool.get("pods", ())
        ),
        *map(_workload, setup["workloads"]),
        *itertools.chain.from_iterable(map(_companions, [*per_node, *setup["workloads"]])),
        *map(_webhook, setup.get("webhooks", ())),
        *yaml.safe_load_all((FOLDER / "application.yaml").read_text()),
    ]
    existing = set(map(name_of, client.resource("v1", "Namespace").list()))
    missing = {obj["metadata"].get("namespace", "default") for obj in objects} - existing
    create(
        client,
        [*(manifest("v1", "Namespace", namespace) for namespace in sorted(missing)), *objects],
    )
    eventually(
        lambda: _unready(client),
        accept=lambda names: not names,
        what="all pods are ready",
        timeout=TIMEOUT,
    )


def remove(client):
    """Leaves the namespaces, which take long to delete."""

    def delete_all():
        found = [(kind, obj) for kind in _INSTALLED for obj in client.resource(*kind).list()]
        found = [(kind, obj) for kind, obj in found if name_of(obj) != "kubernetes"]
        for kind, obj in found:
            namespace = obj["metadata"].get("namespace", "")
            client.resource(*kind).delete(name_of(obj), namespace, grace=0, missing_ok=True)
        return not found

    eventually(delete_all, what="the cluster is empty", timeout=TIMEOUT)


def _node(index, pool, zone, version):
    node = build.node(
        index, f"{pool['name']}-{zone}", pool["labels"] | {ZONE: zone}, 8, version=version
    )
    node["spec"]["taints"] = pool.get("taints", [])
    del node["status"]["addresses"]  # so that no check has a kubelet to connect to
    return node


def _labels(entry):
    return entry.get("labels") or build.app(entry["path"])


def _spec(entry):
    container = build.container(entry["path"].partition("/")[2], entry.get("cpu", "50m"))
    return {"containers": [container], **entry.get("pod", {})}


def _pod(entry, node):
    spec = _spec(entry) | {"nodeName": name_of(node)}
    pod = manifest("v1", "Pod", f"{entry['path']}-{name_of(node)}", _labels(entry), spec=spec)
    if not entry.get("static"):
        return pod | {"metadata": pod["metadata"] | {"annotations": entry.get("annotations", {})}}
    pod["metadata"]["annotations"] = {"kubernetes.io/config.mirror": "1"}
    pod["spec"] |= {
        "priorityClassName": "system-node-critical",
        "tolerations": [{"operator": "Exists"}],
    }
    return build.owned_by(node | {"apiVersion": "v1", "kind": "Node"}, pod)


def _workload(entry):
    template = {"metadata": {"labels": _labels(entry)}, "spec": _spec(entry)}
    spec = {"selector": {"matchLabels": _labels(entry)}, "template": template}
    if "replicas" in entry:
        return manifest(
            "apps/v1", "Deployment", entry["path"], spec=spec | {"replicas": entry["replicas"]}
        )
    return manifest("apps/v1", "DaemonSet", entry["path"], spec=spec)


def _companions(entry):
    if entry.get("budget"):
        yield build.budget(entry["path"], _labels(entry), **entry["budget"])
    if entry.get("service"):
        path = f"{entry['path'].partition('/')[0]}/{entry['service']}"
        yield manifest(
            "v1",
            "Service",
            path,
            _labels(entry),
            spec={"selector": _labels(entry), "ports": [{"port": 443}]},
        )


def _webhook(entry):
    rule = {
        "apiGroups": [entry.get("group", "")],
        "apiVersions": ["*"],
        "operations": ["CREATE", "UPDATE"],
    }
    webhook = {
        "name": entry["name"],
        "clientConfig": {"service": entry["service"]}
        if "service" in entry
        else {"url": "https://webhook.invalid/"},
        "rules": [rule | {"resources": entry["resources"]}],
        "failurePolicy": entry["failurePolicy"],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    return manifest(
        ADMISSION, f"{entry['kind']}WebhookConfiguration", entry["name"], webhooks=[webhook]
    )


def _unready(client):
    counts = (
        ("apps/v1", "Deployment", "readyReplicas", "replicas"),
        ("apps/v1", "DaemonSet", "numberReady", "desiredNumberScheduled"),
        ("policy/v1", "PodDisruptionBudget", "currentHealthy", "expectedPods"),
    )
    names = [name_of(pod) for pod in client.resource("v1", "Pod").list() if not is_ready(pod)]
    for api_version, kind, ready, desired in counts:
        for obj in client.resource(api_version, kind).list():
            fields = obj["status"] | obj["spec"]
            if not fields.get(ready) or fields[ready] != fields[desired]:
                names.append(name_of(obj))
    return names
