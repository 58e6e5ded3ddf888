"""Drift: what is no difference is not told, and every difference is, by its path."""

from __future__ import annotations

import copy
import threading
from functools import reduce
from operator import getitem
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pytest_k8sha.checks.failover.fleet_drift import check_drift
from pytest_k8sha.clusters.kube.discovery import Discovery
from pytest_k8sha.core.errors import Inconclusive, TransportError, UsageError
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.federation.plan import Plan
from pytest_k8sha.models.fleet.cluster_status import ClusterStatus
from pytest_k8sha.models.fleet.drift import Override, compare, gather
from pytest_k8sha.models.fleet.overview import Overview
from tests.thorough import examples


def web() -> dict[str, Any]:
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": "shop", "labels": {"app": "web"}},
        "spec": {
            "replicas": 2,
            "template": {
                "spec": {
                    "initContainers": [{"name": "one"}, {"name": "two"}],
                    "containers": [
                        {
                            "name": "web",
                            "env": [{"name": "A", "value": "1"}, {"name": "B", "value": "2"}],
                        },
                        {
                            "name": "log",
                            "ports": [
                                {"containerPort": 80, "protocol": "TCP"},
                                {"containerPort": 81},
                            ],
                        },
                    ],
                }
            },
        },
    }


def turned() -> dict[str, Any]:
    made = web()
    made["spec"]["template"]["spec"]["containers"].reverse()
    for container in made["spec"]["template"]["spec"]["containers"]:
        for field in ("env", "ports"):
            container.get(field, []).reverse()
    return made


def drift_of(
    east: list[dict[str, Any]], west: list[dict[str, Any]], *overrides: str
) -> list[tuple[str, str]]:
    found = compare({"east": east, "west": west}, [Override.parse(text) for text in overrides])
    return [(one.how, one.path) for one in found]


def test_order_and_what_a_server_sets_are_no_drift() -> None:
    """Lists that are merged by a key may stand in any order; uids, versions, times and status belong to a cluster."""
    other = turned()
    other["metadata"] |= {
        "uid": "u",
        "resourceVersion": "7",
        "creationTimestamp": "t",
        "managedFields": [{}],
    }
    other["status"] = {"replicas": 2}
    assert drift_of([web()], [other]) == []


@pytest.mark.parametrize(
    ("path", "items"),
    [
        ("metadata.finalizers", ["a.example/x", "b.example/y"]),
        ("spec.loadBalancerSourceRanges", ["10.0.0.0/8", "192.0.2.0/24"]),
        (
            "spec.template.spec.tolerations",
            [{"operator": "Exists"}, {"key": "a", "effect": "NoSchedule"}],
        ),
        ("spec.template.spec.hostAliases", [{"ip": "10.0.0.1"}, {"ip": "10.0.0.2"}]),
        (
            "spec.template.spec.topologySpreadConstraints",
            [
                {"topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"},
                {"topologyKey": "host"},
            ],
        ),
    ],
)
def test_lists_that_are_sets_have_no_order(path: str, items: list[Any]) -> None:
    """An element that one side lacks is told all the same."""
    here, there, less = web(), web(), web()
    for made, given_ in ((here, items), (there, items[::-1]), (less, items[:1])):
        *steps, field = path.split(".")
        reduce(getitem, steps, made)[field] = given_
    assert drift_of([here], [there]) == []
    assert all(at.startswith(path) for _, at in drift_of([here], [less]))
    assert drift_of([here], [less])


def test_a_hanging_login_holds_up_no_other_cluster() -> None:
    """The command that gets its credentials does not end; the others are read, and it is told."""
    over = threading.Event()

    class Waiting:
        @property
        def client(self) -> Any:
            over.wait(30)
            raise TransportError("reset", method="GET", path="/", cause="the test is over")

    maps = SimpleNamespace(list=lambda *_, **__: [web()])
    uid = {"metadata": {"uid": "u"}}
    east = SimpleNamespace(client=SimpleNamespace(get=lambda _: uid), resource=lambda *_: maps)
    clusters: Any = {"west": Waiting(), "east": east}
    try:
        made = gather(clusters, [("apps/v1", "Deployment")], timeout=2)
        assert list(made.objects) == ["east"]
        assert "cluster west did not answer within 2 s" in str(made.problems["west"])
    finally:
        over.set()


def test_a_group_that_does_not_answer_is_not_absent() -> None:
    """West's deeds are behind a server of their own that is down: it may have some that east lacks. One that does not
    know the kind has none."""

    def cluster(name: str, **deeds: Any) -> Any:
        kinds = {"": ("v1", "ConfigMap"), "example.com": ("v1", "Deed")}

        def request(_: str, path: str, **__: Any) -> Any:
            group = "" if path == "/api" else "example.com"
            version, kind = kinds[group]
            one = {"resource": kind.lower(), "responseKind": {"kind": kind}, "scope": "Namespaced"}
            found = [{"version": version, "resources": [one], **(deeds if group else {})}]
            return {
                "kind": "APIGroupDiscoveryList",
                "items": [{"metadata": {"name": group}, "versions": found}],
            }

        client: Any = SimpleNamespace(request=request, get=lambda _: {"metadata": {"uid": name}})
        client.discovery = Discovery(client)
        note = {
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": "note", "namespace": "shop"},
        }

        def resource(version: str, kind: str) -> Any:
            client.discovery.find(version, kind)
            return SimpleNamespace(list=lambda *_, **__: [note] if kind == "ConfigMap" else [])

        return SimpleNamespace(name=name, client=client, resource=resource)

    kinds = [("v1", "ConfigMap"), ("example.com/v1", "Deed")]
    down = gather(
        {"east": cluster("east"), "west": cluster("west", resources=[], freshness="Stale")}, kinds
    )
    assert list(down.objects) == ["east"]
    assert "cannot determine whether west serves example.com/v1 Deed" in str(down.problems["west"])
    without = gather({"east": cluster("east"), "west": cluster("west", resources=[])}, kinds)
    assert (list(without.objects), without.problems) == (["east", "west"], {})


def test_only_the_systems_own_namespaces_are_left_out() -> None:
    """A monitoring system in ``kube-monitoring`` is compared, and told when it differs; the number that the report has
    is that of the objects that were compared."""

    def cluster(name: str, replicas: int) -> Any:
        spaces = ("kube-monitoring", "kube-system", "kube-public", "kube-node-lease")
        found = [{**web(), "metadata": {"name": "web", "namespace": space}} for space in spaces]
        found = [{**one, "spec": {"replicas": replicas}} for one in found]
        uid = {"metadata": {"uid": name}}
        client, listed = (
            SimpleNamespace(get=lambda _: uid, discovery=SimpleNamespace(preferred=[])),
            SimpleNamespace(list=lambda *_, **__: found),
        )
        return SimpleNamespace(client=client, resource=lambda *_: listed)

    plan = Plan.model_validate({"sets": [{"name": "all", "kinds": ["apps/v1/Deployment"]}]})
    for replicas, verdict in ((2, Verdict.PASSED), (3, Verdict.FAILED)):
        judge, clusters = Judge(), {"east": cluster("east", 2), "west": cluster("west", replicas)}
        check_drift(
            Overview([ClusterStatus("east"), ClusterStatus("west")], clusters=clusters), plan, judge
        )
        assert judge.conclude()[0] is verdict, judge.findings
        assert judge.findings[0].seen == "1 objects"


def test_an_explicit_node_port_is_drift() -> None:
    """What stands before the cluster sends its traffic there. By server-side apply no annotation tells of it, but the
    manager of the field; a port that the server chose has none."""

    def service(port: int, *, named: bool) -> list[dict[str, Any]]:
        fields = {"f:port": {}, **({"f:nodePort": {}} if named else {})}
        managed = {
            "fieldsV1": {"f:spec": {"f:ports": {".": {}, 'k:{"port":80,"protocol":"TCP"}': fields}}}
        }
        meta = {
            "name": "web",
            "namespace": "shop",
            "managedFields": [managed, {"subresource": "status"}],
        }
        spec = {
            "ports": [
                {"port": 79, "nodePort": port + 1},
                {"port": 80, "protocol": "TCP", "nodePort": port},
            ]
        }
        return [{"apiVersion": "v1", "kind": "Service", "metadata": meta, "spec": spec}]

    drift = [("different", "spec.ports[80,TCP].nodePort")]
    assert drift_of(service(30080, named=True), service(30090, named=True)) == drift
    assert drift_of(service(30080, named=True), service(30090, named=False)) == drift
    assert drift_of(service(30080, named=True), service(30080, named=True)) == []
    assert drift_of(service(30080, named=False), service(30090, named=False)) == []


def test_the_order_of_init_containers_is_drift() -> None:
    """They run in their order."""
    other = web()
    other["spec"]["template"]["spec"]["initContainers"].reverse()
    assert len(drift_of([web()], [other])) == 2


def test_the_order_of_variables_made_of_others_is_drift() -> None:
    """``$(A)`` knows only what stands before it."""
    here, there = web(), web()
    for one in (here, there):
        one["spec"]["template"]["spec"]["containers"][0]["env"][1]["value"] = "$(A)"
    there["spec"]["template"]["spec"]["containers"][0]["env"].reverse()
    assert drift_of([here], [there])


def test_a_difference_is_reported_by_the_name_of_its_element() -> None:
    """The path names the container, whatever its place."""
    other = turned()
    other["spec"]["template"]["spec"]["containers"][1]["env"][0]["value"] = "3"
    (one,) = drift_of([web()], [other])
    assert one == ("different", "spec.template.spec.containers[web].env[B].value")


def test_overrides_cover_their_path_and_no_other() -> None:
    """What is declared is not told; a sibling with a longer name is."""
    other = web()
    other["spec"] |= {"replicas": 3, "replicasMore": 1}
    assert drift_of([web()], [other], "Deployment.apps/shop/web:spec.replicas") == [
        ("different", "spec.replicasMore")
    ]
    assert len(drift_of([web()], [other], "Deployment.apps/shop/other:spec.replicas")) == 2
    assert drift_of([web()], [other], "Deployment.apps:spec") == []


def test_an_override_excuses_no_absence() -> None:
    """An object that is not there is told, whatever may differ in it."""
    more = {**web(), "metadata": {"name": "more", "namespace": "shop"}}
    assert drift_of([web(), more], [web()], "Deployment.apps:spec") == [("missing", "")]
    assert drift_of([web()], [web(), more]) == [("extra", "")]


def test_one_cluster_or_no_object_is_no_likeness() -> None:
    """Nothing compared is never a pass."""
    with pytest.raises(UsageError):
        compare({"east": [web()]})
    with pytest.raises(Inconclusive):
        compare({"east": [], "west": []})


@pytest.mark.parametrize("text", ["", "spec.replicas", "Deployment", ":spec", "Deployment:"])
def test_an_override_that_cannot_be_meant_is_refused(text: str) -> None:
    """Each is told with its form."""
    with pytest.raises(UsageError, match="KIND"):
        Override.parse(text)


@examples(18, 600)
@given(
    st.dictionaries(
        st.text("abc.", min_size=1, max_size=4), st.text(max_size=5), min_size=1, max_size=5
    ),
    st.data(),
)
def test_every_changed_value_is_reported(data: dict[str, str], draw: st.DataObject) -> None:
    """Whatever key of a ConfigMap is changed, exactly that one is told; an unchanged copy is told of nothing."""
    here = {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"name": "c", "namespace": "n"},
        "data": data,
    }
    there = copy.deepcopy(here)
    assert drift_of([here], [there]) == []
    key = draw.draw(st.sampled_from(sorted(data)))
    there["data"][key] += "!"  # type: ignore[index]
    assert drift_of([here], [there]) == [("different", f"data.{key}")]
