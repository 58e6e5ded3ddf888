"""The federation trials against KubeFed. Needs its controller manager on PATH as ``kubefed-controller-manager``."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
import yaml

from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.objects import Object, value_at
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.wait import eventually
from tests import detection
from tests.integration.helpers.commands import kill
from tests.integration.helpers.federation_rig import (
    MEMBERS,
    Fleet,
    assert_nothing_left,
    encoded,
    kept_fleet,
    obj,
    real_crds,
)
from tests.third_party import program

CORE, NAMESPACE, MANAGER = (
    "core.kubefed.io/v1beta1",
    "kube-federation-system",
    "kubefed-controller-manager",
)
PLAN = {"engine": "kubefed", "rto": "60s", "propagation": {"within": "60s", "steady": "2s"}}
CONFIG = """
scope: Cluster
controllerDuration: {availableDelay: 2s, unavailableDelay: 2s, cacheSyncTimeout: 5m}
clusterHealthCheck: {period: 2s, timeout: 10s, failureThreshold: 3, successThreshold: 1}
leaderElect: {leaseDuration: 10m, renewDeadline: 5m, retryPeriod: 5s, resourceLock: configmaps}
syncController: {maxConcurrentReconciles: 1, adoptResources: Enabled}
statusController: {maxConcurrentReconciles: 1}
featureGates: [{name: PushReconciler, configuration: Enabled}, {name: SchedulerPreferences, configuration: Enabled}]
"""
"""With the long lease, the process outlives an outage of the hub; a kubelet would restart it."""


def type_config(group: str, kind: str, scope: str = "Namespaced") -> Object:
    plural = f"{kind.lower()}s"
    federated = {"group": "types.kubefed.io", "version": "v1beta1", "scope": "Namespaced"}
    spec = {
        "targetType": {
            "group": group,
            "version": "v1",
            "kind": kind,
            "pluralName": plural,
            "scope": scope,
        },
        "federatedType": federated
        | {"kind": f"Federated{kind}", "pluralName": f"federated{plural}"},
        "propagation": "Enabled",
    }
    return obj(CORE, "FederatedTypeConfig", f"{plural}.{group}".rstrip("."), NAMESPACE, spec=spec)


def start(fleet: Fleet, config: str) -> None:
    fleet.stop(MANAGER)
    if (locks := fleet.hub.resource("v1", "ConfigMap")).find(MANAGER, NAMESPACE):
        locks.delete(MANAGER, NAMESPACE)
    fleet.hub.apply([obj(CORE, "KubeFedConfig", "kubefed", NAMESPACE, spec=yaml.safe_load(config))])
    fleet.start(
        MANAGER,
        f"--kubefed-namespace={NAMESPACE}",
        "--healthz-addr=127.0.0.1:0",
        "--metrics-addr=127.0.0.1:0",
    )
    eventually(
        fleet.hub.resource(CORE, "KubeFedCluster").list,
        what="both members are ready",
        accept=lambda items: all(
            condition(item, "Ready").get("status") == "True" for item in items
        ),
        timeout=120,
    )
    eventually(
        fleet.hub.resource(CORE, "FederatedTypeConfig").list,
        what="each type has its controller",
        accept=lambda items: all(
            value_at(item, "status.propagationController") == "Running" for item in items
        ),
        timeout=120,
    )


@pytest.fixture(scope="module")
def kubefed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    program(MANAGER)
    crds = real_crds("kubefed")
    with kept_fleet(tmp_path_factory.mktemp("kubefed")) as fleet:
        fleet.hub.await_kinds(fleet.hub.apply(crds), 180)
        types = [("", "Namespace", "Cluster"), ("", "ConfigMap"), ("apps", "Deployment")]
        fleet.hub.apply(
            [obj("v1", "Namespace", NAMESPACE), *(type_config(*each) for each in types)]
        )
        for name in MEMBERS:
            token, authority = fleet.credentials(name)
            spec = {
                "apiEndpoint": fleet.clusters[name].client.server,
                "caBundle": authority,
                "secretRef": {"name": name},
            }
            secret = obj("v1", "Secret", name, NAMESPACE, data={"token": encoded(token)})
            fleet.hub.apply([secret, obj(CORE, "KubeFedCluster", name, NAMESPACE, spec=spec)])
        start(fleet, CONFIG)
        yield fleet


def test_a_run_passes_and_leaves_nothing(kubefed: Fleet) -> None:
    """Every trial that KubeFed can take passes, and its finalizers keep no namespace."""
    checks = [*(f"FLT-FED-00{n}" for n in range(1, 7)), *(f"FLT-PRO-00{n}" for n in range(1, 5))]
    results = kubefed.run(PLAN, *checks)
    assert {check: result.verdict for check, result in results.items()} == dict.fromkeys(
        checks, Verdict.PASSED
    )
    assert_nothing_left(kubefed)


def test_recover_cleans_up_after_a_kill_while_the_hub_is_down(kubefed: Fleet) -> None:
    """The hub must run again before the objects on it can be deleted."""
    (kubefed.home.work / "federation.yaml").write_text(yaml.safe_dump(PLAN))
    run = kubefed.home.start(
        "run", "FLT-FED-006", "--fleet=fleet.yaml", "--", "--k8sha-federation=federation.yaml"
    )
    try:
        eventually(
            lambda: not kubefed.hub.faults.running("kube-apiserver"),
            timeout=120,
            interval=0.1,
            growth=1.0,
        )
    finally:
        kill(run, group=True)
    done = kubefed.home.run("recover")
    assert done.code == 0, done.stdout + done.stderr
    assert_nothing_left(kubefed)


def test_a_slow_health_check_is_detected(kubefed: Fleet) -> None:
    """The replicas stay on a lost member that KubeFed still lists as ready."""
    start(kubefed, CONFIG.replace("{period: 2s", "{period: 1h"))
    result = kubefed.run(PLAN | {"rto": "30s"}, "FLT-FED-003")["FLT-FED-003"]
    assert result.verdict is Verdict.FAILED
    assert (detection.codes(result), "2 replicas" in result.findings[0].seen) == (
        ["no-failover"],
        True,
    )
