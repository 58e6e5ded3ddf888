"""The README's own tests, and a trial by a project's engine of faults."""

import pytest

from pytest_k8sha import ApiError, apiread, apiwrite, check, expect_denied, experiment_spec, nonce


@check(
    "APP-ACC-001",
    "A tenant cannot read its neighbour's secrets",
    severity="critical",
    impact="exercise",
)
def test_neighbour_secrets_are_out_of_reach(tenant, neighbour, judge):
    secret = neighbour.create_secret(nonce())
    for verb in ("get", "list", "watch"):
        with expect_denied(judge, f"{tenant.developer}: {verb} secrets", by="RBAC"):
            tenant.developer.request(verb, secret)


@check(
    "APP-ACC-002",
    "What is allowed is told",
    severity="low",
    impact="exercise",
    promises=["lifecycle"],
)
def test_an_administrator_is_not_denied(tenant, cluster, judge):
    with expect_denied(judge, "the administrator: get secrets", by="RBAC"):
        cluster.client.get(f"/api/v1/namespaces/{tenant.namespace}/secrets")


@check(
    "APP-ACC-003",
    "Nobody promised a network",
    severity="low",
    impact="exercise",
    promises=["network"],
)
def test_a_promise_that_is_not_made(tenant, judge):
    judge.passed("never looked at")


def test_a_tenant_is_as_its_model_makes_it(tenant, tenants, cluster):
    assert len(tenants) == 2
    assert (
        cluster.resource("v1", "Namespace").get(tenant.name)["metadata"]["labels"]["colour"]
        == "blue"
    )
    assert tenant.developer.user == "dora"
    assert tenant.workload.user == f"system:serviceaccount:{tenant.name}:default"
    allowed, _ = tenant.developer.may("list", resource="secrets", namespace=tenant.name)
    assert not allowed
    with pytest.raises(ApiError) as refused:
        tenant.workload.resource("v1", "Secret").list(tenant.name)
    assert refused.value.status == 403


@pytest.mark.k8sha_requires("nodes>=1")
def test_a_deployment_becomes_ready(cluster, namespace, apply, eventually, diagnostics):
    apply("deployment.yaml")
    deployments = cluster.resource("apps/v1", "Deployment")
    eventually(
        lambda: deployments.get("web", namespace)["status"].get("readyReplicas") == 3, timeout=60
    )
    assert "web" in str(diagnostics())


def test_the_till_comes_back(chaos, cluster, namespace, availability):
    cluster.resource("v1", "ConfigMap").create({"metadata": {"name": "till"}}, namespace)
    theft = {
        "apiVersion": "thieves.example/v1",
        "kind": "Theft",
        "metadata": {"name": "t", "namespace": namespace},
    }
    with availability(apiread(cluster), rate=20, objective="longest <= 60s") as probe:
        (report,) = chaos.run(probe, experiment_spec("theft", "apply", manifest={"object": theft}))
    assert report.effect == "the till is gone"


def test_writes_are_probed(cluster, availability):
    with availability(apiwrite(cluster), rate=10, timeout=5.0) as probe:
        pass
    assert not probe.outage().never_up


def test_a_fleet(fleet, fleet_overview, federation_engine, federation_plan):
    assert list(fleet) == ["stage"]
    assert fleet["stage"].capabilities.version
    assert federation_plan.propagation.within == 30
    assert federation_engine.members() == ["stage"]
    assert set(federation_engine.status().values()) == {""}
    assert fleet_overview


def test_plans_have_defaults(restore_plan, private_folder):
    assert restore_plan.etcd.max_age is None or restore_plan.etcd.max_age > 0
    assert private_folder.is_dir()
