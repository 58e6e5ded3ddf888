"""A user's tests of two applications that a module shares. tests/plugin/test_bound_cluster.py runs them."""

import pytest

from pytest_k8sha import ApiError, K8shaError

SERVICE = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "web"},
    "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]},
}


def deployment(replicas):
    template = {
        "metadata": {"labels": {"app": "web"}},
        "spec": {"containers": [{"name": "web", "image": "registry.k8s.io/pause:3.10"}]},
    }
    spec = {"replicas": replicas, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web"},
        "spec": spec,
    }


def pod_names(cluster):
    return {pod["metadata"]["name"] for pod in cluster.pods("deployment/web")}


@pytest.fixture(scope="module")
def shop(cluster):
    cluster.apply(deployment(2))
    return cluster.in_namespace()


@pytest.fixture(scope="module")
def blog(cluster):
    def install():
        cluster.apply([deployment(1), SERVICE])
        return cluster.namespace

    return cluster.in_namespace(cluster.once("blog", install))


def test_each_has_its_own_default_namespace(cluster, shop, blog):
    assert shop.get("deployment/web")["spec"]["replicas"] == 2
    assert blog.kubectl("get deployment web")["spec"]["replicas"] == 1

    with pytest.raises(ApiError, match="in_namespace"):
        cluster.get("deployment/web")


def test_an_explicit_namespace_wins(shop, blog):
    assert shop.get("deployment/web", blog.namespace)["spec"]["replicas"] == 1


def test_a_test_applies_to_the_bound_namespace(shop):
    [flags] = shop.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "flags"}})
    assert flags["metadata"]["namespace"] == shop.namespace


def test_a_check_evaluates_only_the_bound_namespace(cluster, shop, blog):
    shop.check("AVL-WRK-001")

    for with_blog in (blog, cluster):
        with pytest.raises(AssertionError, match=blog.namespace):
            with_blog.check("AVL-WRK-001")


def test_a_check_evaluates_a_namespace_that_only_resource_wrote_to(cluster):
    other = cluster.create_namespace("other")
    cluster.resource("apps/v1", "Deployment").create(deployment(1), other)
    cluster.resource("v1", "Service").create(SERVICE, other)

    with pytest.raises(AssertionError, match=other):
        cluster.check("AVL-WRK-001")


def test_an_experiment_file_stays_in_the_bound_namespace(shop, blog, tmp_path):
    path = tmp_path / "kill.yaml"
    path.write_text(
        "apiVersion: k8sha.dev/v1\n"
        "kind: K8shaExperiment\n"
        "metadata: {name: kill}\n"
        "spec: {action: delete, pods: {namespaces: [default], selector: {matchLabels: {app: web}}}}\n"
    )

    for hit, spared in ((shop, blog), (blog, shop)):
        of_hit, of_spared = pod_names(hit), pod_names(spared)
        hit.chaos.run(path)
        assert pod_names(hit) != of_hit
        assert pod_names(spared) == of_spared


def test_another_namespace_is_no_standby(shop, blog):
    with pytest.raises(K8shaError, match="another cluster"):
        shop.writes(lambda *_: None, lambda _: {}, standby=blog)


def test_a_backup_returns_to_the_bound_namespace(cluster):
    store = cluster.in_namespace(cluster.create_namespace("store"))
    store.apply({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "flags"}})
    backup = store.backup()
    store.delete("configmap/flags")

    assert cluster.restore(backup) == store.namespace
    assert store.get("configmap/flags")
