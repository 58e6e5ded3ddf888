"""A warning whose consequence is certain fails `--fail-on broken`. One that the cluster may explain does not."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.third_party import program
from tests.unit.cli.test_lint_gate import BROKEN, folder, k8sha, linted, service, workload, write  # noqa: F401


def manifest(version, kind, name, **fields):
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": name, "namespace": "shop"},
        **fields,
    }


def reads_key(key, name="settings", **reference):
    return workload(
        env=[
            {
                "name": "HOST",
                "valueFrom": {"configMapKeyRef": {"name": name, "key": key, **reference}},
            }
        ]
    )


def with_volume(*, is_mounted):
    objects = workload(
        volumeMounts=[{"name": "config", "mountPath": "/config"}] if is_mounted else []
    )
    source = {"name": "settings", "items": [{"key": "port", "path": "port"}]}
    objects[0]["spec"]["template"]["spec"]["volumes"] = [{"name": "config", "configMap": source}]
    return objects


def node_port(name):
    obj = service(name, "web")
    obj["spec"] |= {"type": "NodePort", "ports": [{"port": 80, "nodePort": 30080}]}
    return obj


def nginx_behind(port):
    objects = workload(image="nginx:1.27", ports=[{"containerPort": port}])
    objects[1]["spec"]["ports"] = [{"port": port}]
    return objects


def webhook(port):
    hook = {"name": "check.example.com", "sideEffects": "None", "admissionReviewVersions": ["v1"]}
    hook["clientConfig"] = {"service": {"name": "web", "namespace": "shop", "port": port}}
    return manifest(
        "admissionregistration.k8s.io/v1",
        "ValidatingWebhookConfiguration",
        "check",
        webhooks=[hook],
    )


def linkerd_route(port):
    spec = {"parentRefs": [{"name": "web", "kind": "Service", "group": "core", "port": 80}]}
    spec["rules"] = [{"backendRefs": [{"name": "web", "port": port}]}]
    return manifest("policy.linkerd.io/v1beta3", "HTTPRoute", "web", spec=spec)


SETTINGS = manifest("v1", "ConfigMap", "settings", data={"host": "db"})
WRITER = {
    "apiGroups": [""],
    "resources": ["configmaps"],
    "resourceNames": ["settings"],
    "verbs": ["patch"],
}
ELECTION = ["--leader-elect-renew-deadline=20s", "--leader-elect-lease-duration=15s"]
COMPACTOR = workload(
    image="quay.io/thanos/thanos:v0.37.2", args=["compact", "--objstore.config-file=/bucket.yaml"]
)

CASES = {
    "missing key": ("LNT-115", True, [*reads_key("port"), SETTINGS]),
    "missing key of a volume": ("LNT-115", True, [*with_volume(is_mounted=True), SETTINGS]),
    "missing port of a webhook": ("LNT-115", True, [*workload(), webhook(8443)]),
    "node port": ("LNT-116", True, [*workload(), node_port("a"), node_port("b")]),
    "leader election": ("LNT-117", True, workload(args=ELECTION)),
    "closed port": ("LNT-037", True, nginx_behind(8080)),
    "Linkerd route": ("LNT-043", True, [*workload(), linkerd_route(8080)]),
    "compactor": ("LNT-075", True, COMPACTOR),
    "similar name": ("LNT-115", False, [*reads_key("host", name="setings"), SETTINGS]),
    "volume that is not mounted": ("LNT-115", False, [*with_volume(is_mounted=False), SETTINGS]),
    "key that a role may add": (
        "LNT-115",
        False,
        [
            *reads_key("port"),
            SETTINGS,
            manifest("rbac.authorization.k8s.io/v1", "Role", "setup", rules=[WRITER]),
        ],
    ),
    "key that an operator may add": (
        "LNT-115",
        False,
        [
            *reads_key("port"),
            SETTINGS,
            manifest("example.com/v1", "Export", "db", spec={"target": "settings"}),
        ],
    ),
}


@pytest.mark.parametrize(("rule", "is_broken", "objects"), CASES.values(), ids=CASES)
def test_a_warning_is_broken_only_if_it_is_certain(rule, is_broken, objects):
    write("app.yaml", *objects)
    findings = linted(".", *BROKEN, code=int(is_broken))["findings"]
    assert any(finding["rule"] == rule for finding in findings)
    assert {finding["rule"] for finding in findings if finding["broken"]} == (
        {rule} if is_broken else set()
    )


def test_two_files_share_a_cluster_only_if_a_kustomization_lists_both():
    write("a.yaml", *workload(), node_port("a"))
    write("b.yaml", node_port("b"))
    k8sha("lint", ".", *BROKEN)

    write("kustomization.yaml", {"resources": ["a.yaml", "b.yaml"]})
    assert "LNT-116" in k8sha("lint", ".", *BROKEN, code=1)


@pytest.mark.parametrize(("key", "code"), [("password", 0), ("pasword", 1)])
def test_a_key_that_other_values_give_is_not_missing(key, code):
    program("helm")
    write("Chart.yaml", {"apiVersion": "v2", "name": "shop", "version": "1.0.0"})
    write("templates/web.yaml", *reads_key(key))
    write("templates/settings.yaml", manifest("v1", "ConfigMap", "settings"))
    with Path("templates/settings.yaml").open("a") as file:
        file.write(
            "data:\n  host: db\n{{- with .Values.password }}\n  password: {{ . }}\n{{- end }}\n"
        )
    k8sha("lint", ".", *BROKEN, code=code)


@pytest.mark.parametrize("grace", [20, None])
@pytest.mark.parametrize("position", ["first", "second", "sidecar", "none"])
def test_each_container_must_end_its_sleep_within_the_grace_period(grace, position):
    def container(name):
        sleep = {"seconds": (grace or 30) + (name == position)}
        return {
            "name": name,
            "image": "example.com/app:1",
            "lifecycle": {"preStop": {"sleep": sleep}},
        }

    pod = {"containers": [container("first"), container("second")]}
    pod["initContainers"] = [{**container("sidecar"), "restartPolicy": "Always"}]
    pod |= {"terminationGracePeriodSeconds": grace} if grace else {}
    write("pod.yaml", manifest("v1", "Pod", "web", spec=pod))

    findings = linted(".", *BROKEN, code=int(position != "none"))["findings"]
    containers = [
        finding["field"].split(".")[1] for finding in findings if finding["rule"] == "LNT-002"
    ]
    expected = {
        "first": ["containers[0]"],
        "second": ["containers[1]"],
        "sidecar": ["initContainers[0]"],
        "none": [],
    }
    assert containers == expected[position]
