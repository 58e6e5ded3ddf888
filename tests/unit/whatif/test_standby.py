"""Which workloads are on standby, and what keeps them from taking over.

The copy is a fake that admits every pod. tests/integration/whatif/test_standby.py has the real one.
"""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from pytest_k8sha.checks.failover import standbys
from pytest_k8sha.clusters.dependencies.declared import map_of
from pytest_k8sha.clusters.providers.twin.snapshot import ClusterSnapshot
from pytest_k8sha.clusters.spec import FleetSpec
from pytest_k8sha.clusters.usage.model import Amount, Usage
from pytest_k8sha.core.errors import Inconclusive, UsageError
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.kubernetes.well_known_labels import REGION, ZONE
from pytest_k8sha.core.text import plural_of
from pytest_k8sha.experiments.failover import declared_standbys
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.whatif.admission import Admission
from pytest_k8sha.whatif.replicas import Source
from pytest_k8sha.whatif.standby.model import ClusterView
from pytest_k8sha.whatif.standby.rehearsal import rehearse
from tests.integration.whatif.helpers.source_objects import (
    affinity,
    claim_template,
    manifest,
    service,
    spread,
    volume,
    workload,
)
from tests.integration.whatif.helpers.standby_pairs import ingress
from tests.unit.whatif.test_every_pod import READY, obj, owned, web

GIB = 2**30
STORAGE = "storage.k8s.io/v1"
DISK = manifest(STORAGE, "StorageClass", "disk", provisioner="ebs.csi.aws.com")
DRIVER = manifest(STORAGE, "CSIDriver", "ebs.csi.aws.com")
SERVICE = service("shop/web") | {"spec": {"selector": {"app": "web"}, "ports": [{"port": 8080}]}}
ROUTE = ingress("shop/web", "shop.example.com")
RUNNING = owned(web(2), "a", "b")
REGISTRY = [service("harbor/core"), ingress("harbor/core", "harbor.example.com")]


def cluster(name, objects):
    """Has one node, whose zone and region are named after the cluster."""
    status = READY | {"allocatable": {"cpu": "4", "memory": "8Gi"}}
    node = obj("Node", "a", {}, status, namespace="", labels={ZONE: f"{name}-a", REGION: name})
    snapshot = ClusterSnapshot(name, "v1.34.0", "")
    for item in (node, *objects):
        resource = f"{plural_of(item['kind']).lower()}.{group_of(item)}".rstrip(".")
        snapshot.objects.setdefault(resource, []).append(item)

    source = Source(snapshot)
    inventory = replace(
        source.inventory,
        ingresses=snapshot["ingresses.networking.k8s.io"],
        autoscalers=snapshot["horizontalpodautoscalers.autoscaling"],
    )
    lookup = Lookup(snapshot.of_kind)
    view = ClusterView(name, inventory, lookup, map_of(objects), Usage(), [], snapshot.of_kind)
    return source, view


def fake_sweep(source, pending):
    client = SimpleNamespace(request=lambda *_, body, **__: body, impersonate=lambda _: client)
    placement = SimpleNamespace(
        source=source,
        schedule=lambda pods: dict.fromkeys(pods if pending else (), pending),
        preempted=list,
        discard=list,
    )
    return SimpleNamespace(
        source=source, trial=lambda: nullcontext((placement, Admission(source, client)))
    )


def outcome(
    primary, standby, *, name="west", declared=True, used=None, pending="", unread=(), references=()
):
    """Returns the code of each failure, with ``?`` for a suggestion, and the other verdicts of Deployments."""
    _, east = cluster("east", primary)
    source, west = cluster(name, standby)
    source.snapshot.unread.update(dict.fromkeys(unread, "403 Forbidden"))
    if used:
        east.usage.containers["shop", "web-a"] = {"app": used}

    pairing = standbys.pair("east", east.inventory, name, west.inventory, is_declared=declared)
    results = set()
    for finding in rehearse(
        pairing, east, west, fake_sweep(source, pending), references
    ).findings():
        if finding.is_failed:
            results.add(finding.code + ("?" if finding.suggestion else ""))
        elif finding.object.kind == "Deployment":
            results.add(str(finding.verdict))
    return results


def without_secret(replicas=0, image="app:1", **metadata):
    deployment = web(replicas, {"image": image, "envFrom": [{"secretRef": {"name": "login"}}]})
    deployment["metadata"] |= metadata
    return deployment


def autoscaler(maximum, name="web", **metadata):
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "maxReplicas": maximum}
    return obj("HorizontalPodAutoscaler", name, spec, **metadata) | {"apiVersion": "autoscaling/v2"}


def quota(hard):
    return obj("ResourceQuota", "team", {"hard": hard}, {"hard": hard})


def test_the_same_workload_at_zero_replicas_is_on_standby():
    assert outcome(RUNNING, [without_secret()], declared=False) == {"missing-object:Secret/login"}


SCALED_OBJECT = {
    "apiVersion": "keda.sh/v1alpha1",
    "kind": "ScaledObject",
    "name": "web",
    "controller": True,
}
SCALE_DOWN = web(container={"args": ["scale", "deploy", "--all", "--replicas=0"]})
NO_STANDBYS = {
    "empty": [],
    "smaller": [without_secret(1)],
    "label": [without_secret(labels={"environment": "staging"})],
    "host": [without_secret(), ingress("shop/web", "shop.staging.example.com")],
    "downscaler": [without_secret(annotations={"downscaler/original-replicas": "1"})],
    "knative": [without_secret(labels={"serving.knative.dev/revision": "web"})],
    "keda": [without_secret(), autoscaler(1, "keda-hpa-web", ownerReferences=[SCALED_OBJECT])],
    "kube-green": [without_secret(managedFields=[{"manager": "kube-green"}])],
    "cron": [
        without_secret(),
        manifest("batch/v1", "CronJob", "shop/night", spec={"jobTemplate": SCALE_DOWN}),
    ],
}


@pytest.mark.parametrize("case", NO_STANDBYS)
def test_another_environment_is_left_out(case):
    assert outcome(RUNNING, NO_STANDBYS[case], declared=False) == {"not evaluated"}


@pytest.mark.parametrize("name", ["staging", "eu-dev2", "preprod"])
def test_the_name_of_a_test_cluster_counts_unless_it_is_declared(name):
    assert outcome(RUNNING, [web(0)], name=name, declared=False) == {"not evaluated"}
    assert outcome(RUNNING, [web(0)], name=name) == {"passed"}


def running(path, image="tool:1"):
    return workload("Deployment", path, {"containers": [{"name": "a", "image": image}]}, replicas=1)


IN_USE = [running("team/api"), running("team/cart")]
SIGNS_OF_STAGING = {
    "controller": [running("tools/night", "ghcr.io/kube-green/kube-green:0.7.0")],
    "namespace": [
        obj("Namespace", "shop", {}, namespace="", annotations={"downscaler/uptime": "never"})
    ],
    "central schedule": [
        manifest("v1", "Namespace", "tools"),
        manifest("batch/v1", "CronJob", "tools/night", spec={"jobTemplate": SCALE_DOWN}),
    ],
    "its own workloads run": IN_USE,
}


@pytest.mark.parametrize("case", SIGNS_OF_STAGING)
def test_a_cluster_that_sleeps_or_is_in_use_has_no_problem_unless_it_is_declared(case):
    standby = [without_secret(), *SIGNS_OF_STAGING[case]]

    assert outcome(RUNNING, standby, declared=False) == {"missing-object:Secret/login?"}
    assert outcome(RUNNING, standby) == {"missing-object:Secret/login"}


@pytest.mark.parametrize(
    ("host", "has_doubt"),
    [("shop.example.com", False), ("*.example.com", True), ("web.local", True)],
)
def test_only_a_host_of_the_primary_outweighs_the_api_of_a_downscaler(host, has_doubt):
    route = ingress("shop/web", host)
    _, east = cluster("east", [*RUNNING, route])
    _, west = cluster("west", [web(0), route])

    pairing = standbys.pair(
        "east",
        east.inventory,
        "west",
        west.inventory,
        is_declared=False,
        standby_api_groups=["kube-green.com"],
    )

    assert [bool(pair.doubt) for pair in pairing.pairs] == [has_doubt]


def test_a_failure_of_another_version_is_a_suggestion():
    standby = [without_secret(image="app:2")]

    assert outcome(RUNNING, standby, declared=False) == {"missing-object:Secret/login?"}


@pytest.mark.parametrize(
    ("name", "expected"), [("web-west", "passed"), ("web-admin", "workload-missing")]
)
def test_a_workload_may_be_named_after_its_cluster(name, expected):
    renamed = web(0)
    renamed["metadata"]["name"] = name

    assert outcome(RUNNING, [renamed]) == {expected}


@pytest.mark.parametrize(("maximum", "expected"), [(1, "autoscaler-maximum"), (2, "passed")])
def test_an_autoscaler_must_allow_the_size_of_the_primary(maximum, expected):
    assert outcome(RUNNING, [web(0), autoscaler(maximum)]) == {expected}


def test_a_node_autoscaler_makes_a_lack_of_room_unknown():
    pool = obj("NodePool", "pool", {"template": {"spec": {}}}, namespace="")
    message = "0/1 nodes are available: 1 Insufficient cpu."

    assert outcome(RUNNING, [web(0)], pending=message) == {"no-room"}
    assert outcome(RUNNING, [web(0), pool], pending=message) == {"inconclusive"}


def test_pods_that_must_spread_next_to_other_new_pods_may_not_fit():
    def objects(replicas, **spec):
        neighbour = workload(
            "StatefulSet", "shop/db", {"containers": [{"name": "db"}]}, replicas=replicas
        )
        return [neighbour, web(replicas, affinity=affinity("podAffinity", "shop/db", ZONE), **spec)]

    spreading = objects(0, topologySpreadConstraints=[spread("shop/web", ZONE)])

    assert outcome(objects(3), objects(0)) == {"passed"}
    assert outcome(objects(3), spreading) == {"inconclusive"}


def test_unread_quotas_give_no_pass():
    with pytest.raises(Inconclusive):
        outcome(RUNNING, [web(0)], unread=["resourcequotas"])


@pytest.mark.parametrize(
    ("used", "limits", "expected"),
    [
        (Amount(0.4, GIB), {"cpu": "500m", "memory": "2Gi"}, "passed"),
        (Amount(0.8, GIB), {"cpu": "500m"}, "overloaded:cpu:app"),
        (Amount(0.4, GIB), {"memory": "512Mi"}, "overloaded:memory:app"),
        (Amount(1.9, GIB), {}, "no-room:cpu"),
        (Amount(0.4, 5 * GIB), {}, "no-room:memory"),
    ],
)
def test_limits_and_nodes_must_take_the_load_of_the_primary(used, limits, expected):
    standby = [web(0, {"resources": {"limits": limits}})]

    assert outcome(RUNNING, standby, used=used) == {expected}


def injector(policy):
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    webhook = {
        "name": "inject",
        "rules": [rule],
        "failurePolicy": policy,
        "reinvocationPolicy": "Never",
        "clientConfig": {"service": {"namespace": "mesh", "name": "inject"}},
    }
    return manifest(
        "admissionregistration.k8s.io/v1",
        "MutatingWebhookConfiguration",
        "mesh",
        webhooks=[webhook],
    )


@pytest.mark.parametrize(
    ("policy", "expected"), [("Fail", "webhook-down:inject"), ("Ignore", "inconclusive")]
)
def test_a_webhook_that_only_the_standby_has_prevents_a_pass(policy, expected):
    assert outcome(RUNNING, [web(0), injector(policy), service("mesh/inject")]) == {expected}


def test_the_sidecars_of_the_primary_count_against_a_quota():
    resources = {"resources": {"requests": {"cpu": "1"}}}
    deployment, pod = owned(web(1, resources), "a")
    pod["spec"]["containers"] = [*pod["spec"]["containers"], {"name": "proxy", **resources}]
    primary = [deployment, pod, injector("Ignore")]
    standby = [web(0, resources), quota({"requests.cpu": "1"})]

    assert outcome(primary, standby) == {"passed"}
    assert outcome(primary, [*standby, injector("Ignore")]) == {"quota:pods"}


def database(replicas):
    stateful_set = web(replicas) | {"kind": "StatefulSet"}
    stateful_set["spec"]["volumeClaimTemplates"] = [claim_template()]
    return stateful_set


EAST_ONLY = {
    "allowedTopologies": [{"matchLabelExpressions": [{"key": ZONE, "values": ["east-a"]}]}]
}


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([DISK, DRIVER], set()),
        ([DRIVER], {"no-volume:disk"}),
        ([DISK], {"no-volume:ebs.csi.aws.com"}),
        ([DISK | EAST_ONLY, DRIVER], {"no-volume:disk"}),
        ([DISK, DRIVER, quota({"requests.storage": "1Gi"})], {"quota:claims"}),
    ],
)
def test_new_claims_need_their_class_driver_and_quota(objects, expected):
    assert outcome([database(2), DISK, DRIVER], [database(0), *objects]) == expected


def with_disk(key, value, **claim_labels):
    disk, claim = volume("shop/data", key, value)
    claim["metadata"]["labels"] = claim_labels
    if not key:
        del disk["spec"]["nodeAffinity"]

    mount = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}
    return [*owned(web(volumes=[mount]), "a"), disk, claim, DISK, DRIVER]


@pytest.mark.parametrize(
    ("primary", "standby", "cause"),
    [
        pytest.param(
            with_disk("", "", region="east"), [DISK, DRIVER], "claim-label", id="velero-2334"
        ),
        pytest.param(
            with_disk("topology.disk.csi.azure.com/zone", ""),
            [DISK, DRIVER],
            "topology",
            id="velero-5246",
        ),
        pytest.param(with_disk(ZONE, "east-a"), [DISK, DRIVER], "topology", id="velero-2107"),
        (with_disk(ZONE, "west-a"), [DRIVER], "class"),
        (with_disk(ZONE, "west-a"), [DISK], "driver"),
    ],
)
def test_a_disk_that_the_standby_could_not_use_is_named(primary, standby, cause):
    assert outcome(primary, standby) == {"workload-missing", f"data-out-of-reach:{cause}?"}


def test_a_disk_in_a_zone_of_the_standby_is_not_named():
    assert outcome(with_disk(ZONE, "west-a"), [DISK, DRIVER]) == {"workload-missing"}


def test_a_workload_that_would_start_without_its_data_is_named():
    """Its pods are scheduled. A runbook may restore the data first, so this is a suggestion."""
    standby = [web(0), DISK, DRIVER]

    assert outcome(with_disk(ZONE, "west-a"), standby) == {"passed", "data-missing?"}


def test_a_registry_in_the_primary_is_lost_with_it():
    """As in elastisys/welkin#1040, Harbor runs in the other cluster."""
    standby = [web(0, {"image": "harbor.example.com/shop/app:1"})]

    assert outcome(RUNNING, standby) == {"passed"}
    assert outcome([*RUNNING, *REGISTRY], standby) == {"registry-in-primary:harbor.example.com"}


def calling(replicas, url):
    return web(replicas, {"env": [{"name": "API_URL", "value": url}]})


def test_a_call_to_the_primary_is_a_suggestion():
    standby = [calling(0, "https://harbor.example.com")]

    assert "calls-primary?" in outcome([*RUNNING, *REGISTRY], standby)


def test_a_called_service_must_exist_in_the_standby():
    url = "http://api.shop.svc:8080"
    primary = [calling(2, url), service("shop/api")]

    assert outcome(primary, [calling(0, url), service("shop/api")]) == {"passed"}
    assert outcome(primary, [calling(0, url)]) == {"route-missing:api.shop.svc"}


@pytest.mark.parametrize(
    ("objects", "expected"),
    [
        ([SERVICE, ROUTE], set()),
        ([ROUTE], {"route-missing"}),
        ([SERVICE], {"route-missing"}),
        ([SERVICE, ingress("shop/web", "west.example.com")], {"route-missing?"}),
    ],
)
def test_the_standby_needs_the_services_and_routes_of_the_primary(objects, expected):
    assert outcome([*RUNNING, SERVICE, ROUTE], [web(0), *objects]) == {"passed", *expected}


def test_another_target_port_that_no_pod_declares_is_a_suggestion():
    changed = SERVICE | {"spec": SERVICE["spec"] | {"ports": [{"port": 8080, "targetPort": 9999}]}}
    declaring = web(0, {"ports": [{"containerPort": 9999}]})

    assert outcome([*RUNNING, SERVICE], [web(0), changed]) == {"passed", "no-backend?"}
    assert outcome([*RUNNING, SERVICE], [declaring, changed]) == {"passed"}


def test_a_route_fails_with_its_gateway():
    version = "gateway.networking.k8s.io/v1"
    rules = [{"backendRefs": [{"name": "web", "port": 8080}]}]
    route = manifest(
        version, "HTTPRoute", "shop/web", spec={"parentRefs": [{"name": "edge"}], "rules": rules}
    )
    failure = Finding.failed(manifest(version, "Gateway", "shop/edge"), "its class is missing")
    primary = [*RUNNING, SERVICE, route]
    standby = [web(0), SERVICE, route]

    assert outcome(primary, standby) == {"passed"}
    assert outcome(primary, standby, references=[failure]) == {"passed", "no-backend"}


FLEET = FleetSpec.model_validate({"clusters": {"a": {}, "b": {"standby_for": "a"}, "c": {}}})


def test_the_fleet_and_the_options_declare_standbys():
    assert declared_standbys.read(FLEET, ["c=b"], None) == {"b": "a", "c": "b"}


@pytest.mark.parametrize("option", ["", "c", "d=a", "c=", "c=c", "c=d"])
def test_an_unclear_standby_is_refused(option):
    with pytest.raises(UsageError):
        declared_standbys.read(FLEET, [option], None)
