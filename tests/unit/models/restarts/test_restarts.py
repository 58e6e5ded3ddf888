"""The rules that predict whether a workload would start again."""

from __future__ import annotations

import json
from collections.abc import Iterable
from fractions import Fraction
from pathlib import Path
from typing import Any

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.checks.availability.restarts import registries, required_objects
from pytest_k8sha.checks.availability.restarts.cold_start import ColdStart
from pytest_k8sha.checks.availability.restarts.placement import Placement
from pytest_k8sha.cli.app import app
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes import pod_quotas, pod_resources
from pytest_k8sha.core.kubernetes.patches import merge
from pytest_k8sha.core.kubernetes.well_known_labels import HOSTNAME, ZONE
from pytest_k8sha.models.admission.webhooks import Hook
from pytest_k8sha.models.restarts import next_pods
from pytest_k8sha.models.restarts.admission import ENFORCE, Admission
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.models.workloads import owners
from pytest_k8sha.models.workloads.model import Inventory, Workload
from pytest_k8sha.models.workloads.pod_references import references
from tests import image_registry

Json = dict[str, Any]
POD_RULES = [{"apiGroups": [""], "operations": ["CREATE"], "resources": ["pods"]}]


def obj(kind: str, name: str, namespace: str = "shop", **fields: Any) -> Json:
    metadata = {
        "name": name,
        "namespace": namespace,
        "uid": name,
        "creationTimestamp": "2020-01-02T00:00:00Z",
    }
    return merge({"apiVersion": "v1", "kind": kind, "metadata": metadata}, fields)


def container(cpu: str = "1", **fields: Any) -> Json:
    return {"name": "main", "image": "app", "resources": {"requests": {"cpu": cpu}}, **fields}


def node(name: str, cpu: str = "2", **spec: Any) -> Json:
    return obj(
        "Node",
        name,
        "",
        metadata={"labels": {"zone": name, ZONE: name}},
        spec=spec,
        status={"allocatable": {"cpu": cpu, "pods": "9"}},
    )


def running(mutation: Json | None = None, **fields: Any) -> list[Json]:
    """A StatefulSet, and its pod on node ``a`` with a change by admission."""
    spec = {"containers": [container()], **fields}
    owner = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "name": "db",
        "uid": "db",
        "controller": True,
    }
    pod = obj("Pod", "db-0", metadata={"ownerReferences": [owner]}, spec={**spec, "nodeName": "a"})
    return [
        obj("StatefulSet", "db", apiVersion="apps/v1", spec={"template": {"spec": spec}}),
        merge(pod, mutation or {}),
    ]


def owned_by(kind: str, name: str) -> Json:
    return {
        "ownerReferences": [
            {"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": name, "controller": True}
        ]
    }


def codes(results: Iterable[Finding]) -> list[str]:
    return [result.code or str(result.verdict) for result in results]


class Setup:
    def __init__(self, *objects: Json) -> None:
        def listed(_group: str, kind: str) -> list[Json]:
            return [o for o in (obj("Namespace", "shop", ""), *objects) if o["kind"] == kind]

        lists = {
            "pods": listed("", "Pod"),
            "nodes": listed("", "Node"),
            "limits": listed("", "LimitRange"),
        }
        workloads = [
            Workload(o) for kind in ("StatefulSet", "Deployment") for o in listed("", kind)
        ]
        inventory = Inventory(
            workloads=workloads, replica_sets=listed("", "ReplicaSet"), objects=listed, **lists
        )
        inventory = owners.complete(inventory, lambda _: None)
        self.lookup, self.pod = Lookup(listed), next(next_pods.predict(inventory, bool))
        self.placement = Placement(inventory, self.lookup)

    def admission(self) -> list[str]:
        return codes(Admission(self.lookup, 34).built_in(self.pod))

    def secrets(self) -> list[str]:
        return codes(required_objects.secrets(self.lookup, self.pod))


def test_requests_count_sidecars_init_containers_and_overhead() -> None:
    sidecar, limited = (
        container("1", restartPolicy="Always"),
        container(resources={"limits": {"cpu": "2"}}),
    )
    spec = {"containers": [limited], "overhead": {"cpu": "500m"}}
    assert pod_resources.requests(spec | {"initContainers": [sidecar]}) == {"cpu": Fraction(7, 2)}
    assert pod_resources.requests(spec | {"initContainers": [sidecar, container("4")]}) == {
        "cpu": Fraction(11, 2)
    }
    assert pod_resources.requests(spec | {"initContainers": [container("4"), sidecar]}) == {
        "cpu": Fraction(9, 2)
    }


def test_a_full_quota_admits_only_a_replacement() -> None:
    quota, pod = (
        obj("ResourceQuota", "q", status={"hard": {"cpu": "1"}, "used": {"cpu": "1"}}),
        running()[1],
    )
    assert Setup(quota, *running()).admission() == ["passed"]
    assert pod_quotas.rejection([quota], pod, removed=[pod], added=[pod])
    assert pod_quotas.rejection(
        [quota], {"spec": {"containers": [{"name": "unlimited"}]}}, removed=[pod]
    )
    for scope, applies in {
        "BestEffort": False,
        "NotBestEffort": True,
        "Terminating": False,
    }.items():
        assert bool(pod_quotas.rejection([quota | {"spec": {"scopes": [scope]}}], pod)) is applies


def test_optional_references_and_unused_volumes_are_not_required() -> None:
    sources = [{"secretRef": {"name": "a", "optional": True}}, {"configMapRef": {"name": "b"}}]
    volumes = [
        {"name": name, "secret": {"secretName": name, "items": [{"key": "k"}]}}
        for name in ("used", "unused")
    ]
    spec = {
        "containers": [container(envFrom=sources, volumeMounts=[{"name": "used"}])],
        "volumes": volumes,
    }
    assert references(spec) == [("ConfigMap", "b", ""), ("Secret", "used", "k")]


def test_the_pod_of_an_operator_needs_its_secret_unless_a_driver_creates_it() -> None:
    volume = {"name": "vault", "csi": {"volumeAttributes": {"secretProviderClass": "vault"}}}
    main = container(envFrom=[{"secretRef": {"name": "login"}}], volumeMounts=[{"name": "vault"}])
    pod = running(containers=[main], volumes=[volume])[1]
    pod["metadata"]["ownerReferences"][0] |= {"apiVersion": "example.com/v1", "kind": "Database"}
    assert Setup(pod).secrets() == ["missing-object:Secret/login"]
    provider = obj(
        "SecretProviderClass", "vault", spec={"secretObjects": [{"secretName": "login"}]}
    )
    assert Setup(pod, provider).secrets() == ["passed"]


def test_the_volume_of_a_replica_needs_its_secret_and_its_zone() -> None:
    workload, pod = running()
    workload["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "data"}}]
    terms = [{"matchExpressions": [{"key": "zone", "operator": "In", "values": ["b"]}]}]
    csi = {"nodeStageSecretRef": {"namespace": "storage", "name": "key"}}
    volume = obj(
        "PersistentVolume",
        "v",
        "",
        spec={"csi": csi, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}},
    )
    claim = obj(
        "PersistentVolumeClaim", "data-db-0", spec={"volumeName": "v"}, status={"phase": "Lost"}
    )
    setup = Setup(workload, pod, volume, claim, node("a"), obj("Secret", "key"))
    assert setup.secrets() == ["missing-object:Secret/key"]
    assert codes(setup.placement.matching(setup.pod)) == ["volume-affinity"]
    assert codes(required_objects.objects(setup.lookup, setup.pod)) == ["claim-lost:data-db-0"]


@pytest.mark.parametrize(("zone", "code"), [("a", "passed"), ("b", "volume-affinity")])
def test_the_zone_label_of_a_volume_counts_like_its_node_affinity(zone: str, code: str) -> None:
    workload, pod = running()
    workload["spec"]["volumeClaimTemplates"] = [{"metadata": {"name": "data"}}]
    volume = obj("PersistentVolume", "v", "", metadata={"labels": {ZONE: zone}}, spec={})
    claim = obj("PersistentVolumeClaim", "data-db-0", spec={"volumeName": "v"})

    setup = Setup(workload, pod, volume, claim, node("a"))

    assert codes(setup.placement.matching(setup.pod)) == [code]


def test_pod_security_applies_to_the_pod_after_mutation() -> None:
    namespace = obj("Namespace", "shop", "", metadata={"labels": {ENFORCE: "baseline"}})
    injected = {
        "spec": {
            "initContainers": [
                container(name="mesh", securityContext={"capabilities": {"add": ["NET_ADMIN"]}})
            ]
        }
    }
    assert Setup(namespace, *running(injected)).admission() == ["pod-security:baseline"]
    outdated = injected | {"metadata": {"labels": {"controller-revision-hash": "old"}}}
    assert Setup(namespace, *running(outdated)).admission() == ["passed"]
    workload, corrected = running({"spec": {"hostPID": False}}, hostPID=True)
    mutator = obj(
        "MutatingWebhookConfiguration", "m", "", webhooks=[{"name": "m", "rules": POD_RULES}]
    )
    assert Setup(namespace, mutator, workload, corrected).admission() == ["passed"]
    assert Setup(namespace, mutator, workload).admission() == ["inconclusive"]


@pytest.mark.parametrize(("day", "expected"), [(1, "not evaluated"), (3, "pod-security:baseline")])
def test_a_pod_that_was_admitted_under_the_label_is_exempt(day: int, expected: str) -> None:
    entry = {
        "time": f"2020-01-0{day}T00:00:00Z",
        "fieldsV1": {"f:metadata": {"f:labels": {f"f:{ENFORCE}": {}}}},
    }
    namespace = obj(
        "Namespace",
        "shop",
        "",
        metadata={"labels": {ENFORCE: "baseline"}, "managedFields": [entry]},
    )
    assert Setup(namespace, *running(hostPID=True)).admission() == [expected]


def test_a_new_pod_gets_the_current_defaults_of_limit_ranges() -> None:
    annotations = {
        "kubernetes.io/limit-ranger": "LimitRanger plugin set: cpu, memory request for container main"
    }
    mutation = {"metadata": {"annotations": annotations}, "spec": {"containers": [container()]}}
    defaulted = running(mutation, containers=[{"name": "main"}])
    minimum = obj("LimitRange", "l", spec={"limits": [{"type": "Container", "min": {"cpu": "2"}}]})
    assert Setup(minimum, *defaulted).admission() == ["passed"]
    assert Setup(minimum, *running()).admission() == ["limit-range:l"]
    assert Setup(
        obj("ResourceQuota", "q", status={"hard": {"cpu": "9"}}), *defaulted
    ).admission() == ["quota"]


@pytest.mark.parametrize(("priority", "expected"), [(0, "no-room"), (-1, "passed")])
def test_room_counts_other_namespaces_and_preemption(priority: int, expected: str) -> None:
    filler = obj(
        "Pod",
        "filler",
        "other",
        spec={"nodeName": "b", "priority": priority, "containers": [container("2")]},
    )
    setup = Setup(
        *running(),
        filler,
        node("a"),
        node("b"),
        node("c", taints=[{"key": "gpu", "effect": "NoSchedule"}]),
    )
    assert codes(setup.placement.room(setup.pod)) == [expected]


def room(*objects: Json) -> list[str]:
    setup = Setup(*objects)
    return codes(setup.placement.room(setup.pod))


def neighbour(on: str, cpu: str, kind: str = "ReplicaSet", **spec: Any) -> Json:
    spec |= {"nodeName": on, "containers": [container(cpu)]}
    return obj("Pod", f"neighbour-{on}", metadata=owned_by(kind, "other"), spec=spec)


@pytest.mark.parametrize(
    ("other", "spare", "expected"),
    [
        (neighbour("a", "1"), "1500m", "inconclusive"),
        (neighbour("a", "1"), "2", "passed"),
        (neighbour("a", "1600m"), "1500m", "passed"),
        (neighbour("a", "1", "DaemonSet"), "1500m", "passed"),
        (neighbour("a", "1", priority=-1), "1500m", "passed"),
    ],
)
def test_the_pods_of_a_node_compete_for_the_room_of_the_others(
    other: Json, spare: str, expected: str
) -> None:
    assert room(*running(), other, node("a"), node("b", spare)) == [expected]


@pytest.mark.parametrize(("spare", "expected"), [("1", "not evaluated"), ("2", "passed")])
def test_room_for_the_pods_of_a_node_is_no_pass_for_those_of_its_zone(
    spare: str, expected: str
) -> None:
    same_zone = merge(node("b"), {"metadata": {"labels": {ZONE: "a"}}})
    assert room(*running(), neighbour("b", "1"), node("a"), same_zone, node("c", spare)) == [
        expected
    ]


@pytest.mark.parametrize(("cpu", "expected"), [("500m", "not evaluated"), ("2", "passed")])
def test_constraints_may_leave_only_the_nodes_without_room(cpu: str, expected: str) -> None:
    spread = [{"topologyKey": ZONE, "labelSelector": {"matchLabels": {"app": "db"}}}]
    nodes = node("a"), node("b"), node("c", cpu)
    assert room(*running(topologySpreadConstraints=spread), *nodes) == [expected]
    assert room(*running(), *nodes) == ["passed"]


@pytest.mark.parametrize(
    ("limit", "expected"), [({"count": 1}, "no-room"), ({"count": 2}, "passed"), ({}, "passed")]
)
def test_a_node_at_the_volume_limit_of_a_driver_has_no_room(limit: Json, expected: str) -> None:
    objects = [node("a", "9"), node("b", "9")]
    for name, allocatable in (("a", {"count": 8}), ("b", limit)):
        objects += [
            obj(
                "CSINode",
                name,
                "",
                spec={"drivers": [{"name": "disk", "allocatable": allocatable}]},
            ),
            obj("PersistentVolumeClaim", name, spec={"volumeName": name}),
            obj("PersistentVolume", name, "", spec={"csi": {"driver": "disk"}}),
        ]
    own, other = ([{"name": "data", "persistentVolumeClaim": {"claimName": name}}] for name in "ab")
    assert room(*running(volumes=own), neighbour("b", "1", volumes=other), *objects) == [expected]


def test_a_new_taint_blocks_a_pod_unless_an_autoscaler_can_add_a_node() -> None:
    objects = [*running(), node("a", taints=[{"key": "gpu", "effect": "NoSchedule"}])]
    pool = obj("NodePool", "default", "", spec={"template": {"spec": {"requirements": []}}})
    for setup, expected in (
        (Setup(*objects), "node-taints"),
        (Setup(*objects, pool), "not evaluated"),
    ):
        assert codes(setup.placement.matching(setup.pod)) == [expected]


@pytest.mark.parametrize(
    ("policy", "expected"), [("ClusterFirst", "cold-start-cycle"), ("Default", "passed")]
)
def test_a_webhook_that_admits_dns_must_not_need_it(policy: str, expected: str) -> None:
    labels = {"k8s-app": "kube-dns"}
    dns = obj("Pod", "dns", "kube-system", metadata={"labels": labels}, spec={})
    workload, server = running(
        dnsPolicy=policy, containers=[container(args=["--rules=https://rules.shop.svc"])]
    )
    webhook = {"name": "w", "rules": POD_RULES, "objectSelector": {"matchLabels": labels}}
    hook = Hook("w", webhook, (server,), obj("Namespace", "shop", ""), obj("Service", "w"))
    assert (
        codes(ColdStart(Setup(workload).lookup, [hook], [dns, server], []).results(()))
        == [expected] * 2
    )


@pytest.mark.parametrize(
    ("folder", "arguments", "expected"),
    [
        ("nfs.csi.k8s.io", [], "cold-start-cycle"),
        ("csi-nfsplugin", ["--drivername=nfs.csi.k8s.io"], "cold-start-cycle"),
        ("csi-nfsplugin", [], "inconclusive"),
        ("example.com", [], "inconclusive"),
        ("csi-disk", ["--drivername=disk.example.com"], "passed"),
    ],
)
def test_a_csi_driver_is_known_by_its_folder_or_its_arguments(
    folder: str, arguments: list[str], expected: str
) -> None:
    volumes = [
        {"hostPath": {"path": f"/var/lib/kubelet/{path}"}}
        for path in (f"plugins/{folder}", "plugins_registry")
    ]
    labels, spec = {"app": "csi"}, {"volumes": volumes, "containers": [container(args=arguments)]}
    plugin = obj(
        "Pod", "csi-a", metadata={"labels": labels, **owned_by("DaemonSet", "csi")}, spec=spec
    )
    workload, server = running(volumes=[{"name": "data", "csi": {"driver": "nfs.csi.k8s.io"}}])
    webhook = {"name": "w", "rules": POD_RULES, "objectSelector": {"matchLabels": labels}}
    hook = Hook("w", webhook, (server,), obj("Namespace", "shop", ""), obj("Service", "w"))
    lookup = Setup(
        workload, obj("CSIDriver", "nfs.csi.k8s.io", ""), obj("CSIDriver", "disk.example.com", "")
    ).lookup
    assert codes(ColdStart(lookup, [hook], [plugin, server], []).results(())) == [expected] * 2


def node_groups(*sizes: int) -> Json:
    status = "".join(f"cloudProviderTarget={size} (minSize=0, maxSize=9)" for size in sizes)
    return obj("ConfigMap", "cluster-autoscaler-status", data={"status": status})


TWO_ZONES = [{"key": ZONE, "operator": "In", "values": ["a", "b"]}]
POOL = obj("NodePool", "default", "", spec={"template": {"spec": {"requirements": TWO_ZONES}}})


@pytest.mark.parametrize(
    ("autoscaler", "key", "values", "expected"),
    [
        (POOL, ZONE, "b", "inconclusive"),
        (POOL, ZONE, "c", "volume-affinity"),
        (POOL, "topology.ebs.csi.aws.com/zone", "b", "inconclusive"),
        (POOL, "topology.ebs.csi.aws.com/zone", "c", "volume-affinity"),
        (POOL, "topology.topolvm.io/node", "x", "volume-affinity"),
        (POOL, HOSTNAME, "x y", "volume-affinity"),
        (node_groups(1), ZONE, "b", "volume-affinity"),
        (node_groups(1, 0), ZONE, "b", "inconclusive"),
        (node_groups(), ZONE, "b", "inconclusive"),
        (node_groups(), "openebs.io/nodename", "x", "volume-affinity"),
    ],
)
def test_a_new_node_must_reach_the_volume(
    autoscaler: Json, key: str, values: str, expected: str
) -> None:
    terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": values.split()}]}]
    setup = Setup(
        *running(volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]),
        obj("PersistentVolumeClaim", "data", spec={"volumeName": "v"}),
        obj(
            "PersistentVolume",
            "v",
            "",
            spec={"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}},
        ),
        node("a"),
        autoscaler,
    )
    assert codes(setup.placement.matching(setup.pod)) == [expected]


@pytest.mark.parametrize(
    ("scheduler", "expected"),
    [("gke.io/optimize-utilization-scheduler", "node-labels"), ("other", "not evaluated")],
)
def test_a_profile_of_the_default_scheduler_is_judged(scheduler: str, expected: str) -> None:
    setup = Setup(*running(schedulerName=scheduler, nodeSelector={"zone": "b"}), node("a"))
    assert codes(setup.placement.matching(setup.pod)) == [expected]


def test_an_older_replica_set_needs_its_secret_while_it_has_pods() -> None:
    old, new = (
        {"containers": [container(envFrom=sources)]}
        for sources in ([{"secretRef": {"name": "old"}}], [])
    )
    deployment = obj("Deployment", "web", apiVersion="apps/v1", spec={"template": {"spec": new}})
    revision = obj(
        "ReplicaSet",
        "web-1",
        metadata=owned_by("Deployment", "web"),
        spec={"template": {"spec": old}},
    )
    pod = obj("Pod", "web-1-a", metadata=owned_by("ReplicaSet", "web-1"), spec=old)
    assert Setup(deployment, revision, pod).secrets() == ["missing-object:Secret/old"]
    assert Setup(deployment, revision).secrets() == ["passed"]


INJECTOR = obj(
    "MutatingWebhookConfiguration", "m", "", webhooks=[{"name": "m", "rules": POD_RULES}]
)


def test_a_pull_secret_outside_the_template_counts_if_a_webhook_injects_it() -> None:
    def verdict(*objects: Json, admitted: Json | None = None) -> list[str]:
        setup = Setup(obj("Secret", "app"), *objects)
        admission = Admission(
            setup.lookup, 34, (lambda pod: merge(pod, admitted)) if admitted else None
        )
        return codes(required_objects.pull_secrets(admission, setup.pod))

    injected, failed = (
        {"spec": {"imagePullSecrets": [{"name": "app"}, {"name": "mesh"}]}},
        ["missing-pull-secret:mesh"],
    )
    assert verdict(INJECTOR, *running(injected, imagePullSecrets=[{"name": "app"}])) == failed
    assert verdict(*running(injected)) == ["passed"], "the service account no longer lists it"
    assert verdict(INJECTOR, *running(injected)) == ["inconclusive"]
    assert verdict(INJECTOR, *running(injected), admitted=injected) == failed
    assert verdict(INJECTOR, *running(injected), admitted={"spec": {}}) == ["passed"]
    assert verdict(INJECTOR, *running(injected), obj("Secret", "mesh")) == ["passed"]


def refused(status: int, message: str) -> list[Finding]:
    def dry_run(_pod: Json) -> Json:
        raise ApiError(status, method="POST", path="/pods", message=message)

    setup = Setup(INJECTOR, *running())
    return list(Admission(setup.lookup, 34, dry_run).configured(setup.pod))


def test_a_mutating_webhook_can_deny_a_pod_and_its_text_is_not_recorded() -> None:
    results = refused(400, 'admission webhook "m" denied the request: DSN is canary')
    assert codes(results) == ["denied:webhook/m"]
    with pytest.raises(Inconclusive, match='webhook "m"') as error:
        refused(500, 'Internal error occurred: failed calling webhook "m": cannot parse canary')
    assert "canary" not in f"{results} {error.value}"


def image_verdict(image: str, allowed: list[str], credentials: dict[str, str] | None = None) -> str:
    pod = Setup(*running(containers=[container(image=image)])).pod
    (result,) = registries.Registries(allowed, credentials or {}).results([pod])
    return str(result.verdict)


@pytest.mark.parametrize(
    ("image", "expected"),
    [
        ("team/app:1", "passed"),
        ("app:deleted", "failed"),
        ("app:1@sha256:00", "failed"),
        ("app:hidden", "inconclusive"),
        ("private:deleted", "inconclusive"),
        *(
            (f"app:status-{status}", "inconclusive")
            for status in (200, 307, 401, 403, 404, 429, 500, 503)
        ),
    ],
)
def test_an_image_is_missing_only_if_the_registry_says_so(image: str, expected: str) -> None:
    with image_registry.serving() as registry:
        assert image_verdict(f"{registry.host}/{image}", [registry.host]) == expected


def test_only_allowed_hosts_get_requests() -> None:
    with image_registry.serving() as registry, image_registry.serving() as tokens:
        registry.token_host, image = tokens.host, f"{registry.host}/app:1"
        assert (image_verdict(image, ["all", tokens.host]), registry.requests) == (
            "not evaluated",
            [],
        )
        assert (image_verdict(image, [registry.host]), tokens.requests) == ("inconclusive", [])
        assert image_verdict(image, [registry.host, tokens.host]) == "passed"


def test_a_private_image_needs_the_credentials_file(tmp_path: Path) -> None:
    path = tmp_path / "auth.json"
    with pytest.raises(Inconclusive):
        registries.read_credentials(path)
    with image_registry.serving() as registry:
        path.write_text(json.dumps({"auths": {registry.host: {"auth": image_registry.LOGIN}}}))
        assert (
            image_verdict(
                f"{registry.host}/private:1", [registry.host], registries.read_credentials(path)
            )
            == "passed"
        )


def test_short_image_names_are_completed() -> None:
    assert registries.parse("nginx").path == "library/nginx"
    assert registries.parse("team/app:1.2").reference == "1.2"
    assert registries.parse("example.com/../token") is None


@pytest.mark.parametrize("command", ["rbac", "install"])
@pytest.mark.parametrize(
    ("options", "granted"),
    [
        ("", True),
        ("--no-secrets", False),
        ("--suite=failover", False),
        ("--suite=failover --secrets", True),
    ],
)
def test_the_permission_for_secrets_is_an_option(
    command: str, options: str, *, granted: bool
) -> None:
    objects = yaml.safe_load_all(CliRunner().invoke(app, [command, *options.split()]).stdout)
    role = next(manifest for manifest in objects if manifest["kind"] == "ClusterRole")
    assert any("secrets" in rule.get("resources", ()) for rule in role["rules"]) is granted
