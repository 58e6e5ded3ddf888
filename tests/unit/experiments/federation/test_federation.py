"""What clusters share: the plan's mistakes, declared values, and what follows from what was seen."""

from __future__ import annotations

import math
import socket
from ipaddress import ip_address
from pathlib import Path
from socketserver import BaseRequestHandler, UDPServer
from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.api.fleet import Fleet
from pytest_k8sha.checks.failover import endpoints, service_dns
from pytest_k8sha.checks.failover import propagation as propagation_checks
from pytest_k8sha.core.errors import (
    ApiError,
    FileProblems,
    Inconclusive,
    NotEvaluated,
    TransportError,
    UsageError,
)
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.experiments.federation import propagation
from pytest_k8sha.experiments.federation.engines import (
    ClusterOverride,
    EachMember,
    customize_for_cluster,
    known,
)
from pytest_k8sha.experiments.federation.plan import Plan, ServicePlan, load
from pytest_k8sha.experiments.federation.propagation import Arrival, missing
from pytest_k8sha.experiments.probes.interval import Interval
from pytest_k8sha.models.fleet.cluster_status import ClusterStatus
from pytest_k8sha.models.fleet.drift import Override, at, compare, idle
from pytest_k8sha.models.fleet.overview import Overview
from pytest_k8sha.systems.mcs_api import checks as multicluster_services
from pytest_k8sha.systems.mcs_api.checks import ClusterSetMember, FleetServices
from pytest_k8sha.systems.submariner import internal_imports
from tests.beside import served

DEPLOYMENT = Key("apps", "Deployment", "shop", "web")


def test_every_mistake_of_a_plan_is_reported_at_once(tmp_path: Path) -> None:
    """Names of clusters that the fleet has not, an unknown engine and a file that is not there: each with its line."""
    file = tmp_path / "plan.yaml"
    file.write_text(
        "engine: karmata\nids: {wset: w}\nservices:\n- {url: 'https://a.example/', ca: nobody.crt, clusters: [est],\n"
        "   object: Service/a/b}\n"
        "sets:\n- name: s\n  kinds: [v1/Service]\n"
        "  overrides: [{of: Service, path: spec.type, values: {north: x, '*': y}}]\n"
    )
    with pytest.raises(FileProblems) as caught:
        load(file, ["east", "west"], ["none"])
    lines = [(problem.line, problem.field) for problem in caught.value.problems]
    assert lines == [
        (1, "engine"),
        (2, "ids.wset"),
        (4, "services.0.clusters"),
        (9, "sets.0.overrides.0.values.north"),
        (4, "services.0.ca"),
    ]


@pytest.mark.parametrize(
    "text",
    [
        "sets: [{name: s, kinds: [Deployment]}]",
        "sets: [{name: s, kinds: [v1/Service], overrides: ['spec.type']}]",
        "services: [{url: 'ftp://x'}]",
        "services: [{url: 'dns://1.1.1.1/x'}]",
        "services: [{url: 'http://x', object: Pod/a/b}]",
        "services: [{url: 'http://x', object: Service/a/b, addresses: [10.0.0.1]}]",
        "services: [{url: 'http://x', clusters: [east]}]",
        "services: [{url: 'http://x', clusters: [east], addresses: [10.0.0.1]}]",
        "resolvers: {east: 'a:b:c'}",
        "propagation: {within: soon}",
        "propagation: {steady: 0}",
        "drift: []",
    ],
)
def test_what_cannot_be_meant_is_refused(tmp_path: Path, text: str) -> None:
    """Nothing of it reaches a cluster."""
    file = tmp_path / "plan.yaml"
    file.write_text(text)
    with pytest.raises(FileProblems):
        load(file, ["east", "west"], ["none"])


def web(replicas: int | None, **more: Any) -> dict[str, Any]:
    meta = {"name": "web", "namespace": "shop"}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": meta,
        "spec": {"replicas": replicas, **more},
    }


@pytest.mark.parametrize(
    ("values", "wrong"),
    [
        ({"east": 2, "west": 5}, []),
        ({"east": 2, "*": 5}, []),
        ({"east": 2, "west": 4}, ["west"]),
        ({"*": 2}, ["west"]),
        ({"east": 2}, ["west"]),
    ],
)
def test_a_declared_value_is_exact(values: dict[str, int], wrong: list[str]) -> None:
    """Each cluster has its own value there, or is told; nothing else of the object is excused."""
    override = Override.parse("Deployment.apps/shop/web:spec.replicas", values)
    found = compare({"east": [web(2)], "west": [web(5)]}, [override])
    assert [(one.cluster, one.how) for one in found] == [(name, "undeclared") for name in wrong]
    assert (
        compare({"east": [web(2)], "west": [web(5, paused=True)]}, [override])[0].path
        == "spec.paused"
    )
    assert idle({"east": [web(2)]}, [override]) == []
    assert idle({"east": []}, [override]) == [override]


def test_a_path_leads_to_its_value() -> None:
    """Keys with dots, elements by their key and by their place."""
    value = {"data": {"app.conf": "x"}, "c": {"[web]": {"image": "i", "args": ["a", "b"]}}}
    assert at(value, "data.app.conf") == "x"
    assert at(value, "c[web].args[1]") == "b"
    assert at(value, "c[log].image") is None


def test_what_was_ordered_is_looked_for_and_nothing_else() -> None:
    """What a server adds is no trouble; what it lacks is told by its path."""
    wanted = customize_for_cluster(
        web(1),
        "west",
        [
            ClusterOverride("west", DEPLOYMENT, ("spec", "replicas"), 3),
            ClusterOverride("east", DEPLOYMENT, ("x",), 1),
        ],
    )
    assert wanted["spec"]["replicas"] == 3
    assert missing(wanted, web(3, strategy={"type": "Recreate"})) == ""
    assert missing(wanted, web(1)) == "spec.replicas"


@pytest.mark.parametrize(
    ("lo", "hi", "problem", "verdict"),
    [
        (0.0, 300.0, "", Verdict.PASSED),
        (299.0, 301.0, "", Verdict.INCONCLUSIVE),
        (301.0, math.inf, "", Verdict.FAILED),
        (301.0, math.inf, "no answer", Verdict.INCONCLUSIVE),
        (10.0, math.inf, "", Verdict.INCONCLUSIVE),
    ],
)
def test_an_arrival_is_judged_by_its_interval(
    lo: float, hi: float, problem: str, verdict: Verdict
) -> None:
    """It fails only when it was seen not to be there after the limit."""
    assert Arrival(Interval(lo, hi), problem=problem).verdict(300.0) is verdict


def test_what_never_arrived_was_not_removed() -> None:
    """West has nothing of the trial, before its removal and after it: that is no removal."""
    there, away = (
        Arrival(Interval(0.0, 0.5)),
        Arrival(Interval(301.0, math.inf), "ConfigMap is not there"),
    )
    course = propagation.PropagationResult(["east", "west"], 300.0, "none")
    course.rounds = {
        "creation": {"east": there, "west": away},
        "removal": {"east": there, "west": there},
    }
    judge = Judge()
    propagation_checks.judge_arrival(judge, course, ["removal"])
    assert [one.verdict for one in judge.findings] == [Verdict.PASSED, Verdict.INCONCLUSIVE]


def test_engines_have_names_of_their_own() -> None:
    """None is there always; two of one name are refused."""
    assert list(known()) == ["none", "argo-cd", "flux", "karmada", "kubefed", "ocm"]
    with pytest.raises(UsageError):
        known([EachMember])


def export(**conditions: str) -> dict[str, Any]:
    return {
        "status": {
            "conditions": [{"type": kind, "status": said} for kind, said in conditions.items()]
        }
    }


def imported(*clusters: str) -> dict[str, Any]:
    return {"status": {"clusters": [{"cluster": name} for name in clusters]}}


@pytest.mark.parametrize(
    ("conditions", "verdict"),
    [
        ({"Valid": "True"}, Verdict.PASSED),
        ({"Valid": "True", "Ready": "True", "Conflict": "False"}, Verdict.PASSED),
        ({"Valid": "False"}, Verdict.FAILED),
        ({"Valid": "True", "Ready": "False"}, Verdict.FAILED),
        ({"Valid": "True", "Conflict": "True"}, Verdict.FAILED),
        ({"Valid": "True", "Ready": "Unknown"}, Verdict.INCONCLUSIVE),
        ({}, Verdict.INCONCLUSIVE),
    ],
)
def test_an_export_is_judged_by_its_conditions(
    conditions: dict[str, str], verdict: Verdict
) -> None:
    """What no controller has spoken of is open."""
    judge = Judge()
    multicluster_services.judge_exports(
        judge,
        FleetServices({"east": ClusterSetMember("east", True, {"a/b": export(**conditions)})}),
    )
    assert judge.conclude()[0] is verdict


@pytest.mark.parametrize(
    ("listed", "message"),
    [
        (["east", "blue"], ""),
        (["east"], "does not name blue, which exports it"),
        (["east", "blue", "gone"], "names gone, which did not answer"),
        (["east", "blue", "north"], "names north, which does not export it"),
        ([], "does not name blue"),
    ],
)
def test_an_import_names_the_exporting_clusters(listed: list[str], message: str) -> None:
    """Clusters are known by what they are called in their set."""
    good = {"a/b": export(Valid="True")}
    members = {
        "east": ClusterSetMember("east", True, good, {"a/b": imported(*listed)}),
        "west": ClusterSetMember("blue", True, good),
        "north": ClusterSetMember("north", True, {"a/b": export(Valid="False")}),
    }
    wrong = dict(
        multicluster_services._import_problems(
            FleetServices(members, {"lost": "did not answer"}), Plan(ids={"lost": "gone"})
        )
    )
    assert message in {str(key): text for key, text in wrong.items()}.get(
        "ServiceImport a/b in east", ""
    )
    assert bool(wrong) == bool(message)


@pytest.mark.parametrize(
    ("named", "verdict", "code"),
    [
        ("west", Verdict.INCONCLUSIVE, ""),
        ("east", Verdict.INCONCLUSIVE, ""),
        ("north", Verdict.FAILED, "import-out-of-sync"),
    ],
)
def test_an_unreadable_cluster_is_not_lost(
    monkeypatch: pytest.MonkeyPatch, named: str, verdict: Verdict, code: str
) -> None:
    """West forbids the list of its exports: an import that names it may be right, and nobody can tell."""

    def member(cluster: SimpleNamespace, _: str) -> ClusterSetMember:
        if cluster.name == "west":
            raise ApiError(403, method="GET", path="/apis", reason="Forbidden")
        if cluster.name == "north":
            raise TransportError("refused", method="GET", path="/apis", cause="nobody listens")
        return ClusterSetMember(
            "east", True, {"a/b": export(Valid="True")}, {"a/b": imported("east", named)}
        )

    monkeypatch.setattr(multicluster_services, "_member", member)
    clusters: Any = {name: SimpleNamespace(name=name) for name in ("east", "west", "north")}
    judge = Judge()
    seen = Overview([ClusterStatus(name) for name in clusters], clusters=clusters)
    multicluster_services.check_imports(
        seen, Plan.model_validate({"propagation": {"within": 0}}), judge
    )
    (message,) = [one for one in judge.findings if one.subject == "ServiceImport a/b in east"]
    assert (message.verdict, message.code) == (verdict, code), message
    assert ("north" if code else "west") in message.seen
    assert ("refused" in message.seen) is (named == "north")


def test_an_import_without_an_export_is_no_pass(monkeypatch: pytest.MonkeyPatch) -> None:
    """It names no cluster, and no cluster exports it: a request for it gets nowhere."""
    found = FleetServices({"east": ClusterSetMember("east", True, {}, {"a/b": imported()})})
    monkeypatch.setattr(multicluster_services, "look", lambda *_: found)
    judge = Judge()
    multicluster_services.check_imports(Overview([]), Plan(), judge)
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_a_name_that_two_clusters_have_in_their_set_tells_nothing(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """West was made as a copy of east, with its ClusterProperty: whether its export is imported too, nobody sees."""
    good = {"a/b": export(Valid="True")}
    for other, verdict in (("east", Verdict.INCONCLUSIVE), ("west", Verdict.PASSED)):
        shop = {"a/b": imported(*{"east", other})}
        found = FleetServices(
            {
                "east": ClusterSetMember("east", True, good, shop),
                "west": ClusterSetMember(other, True, good, shop),
            }
        )
        monkeypatch.setattr(multicluster_services, "look", lambda *_, found=found: found)
        judge = Judge()
        multicluster_services.check_imports(Overview([]), Plan(), judge)
        assert judge.conclude()[0] is verdict, judge.findings


def judged_imports(monkeypatch: pytest.MonkeyPatch, **members: ClusterSetMember) -> Judge:
    monkeypatch.setattr(multicluster_services, "look", lambda *_: FleetServices(members))
    judge = Judge()
    multicluster_services.check_imports(
        Overview([]), Plan.model_validate({"propagation": {"within": 0}}), judge
    )
    return judge


def kept(labels: dict[str, str], *clusters: str) -> dict[str, Any]:
    return {**imported(*clusters), "metadata": {"labels": labels}}


def test_submariner_keeps_unused_imports(monkeypatch: pytest.MonkeyPatch) -> None:
    """NAME-NAMESPACE-CLUSTER in its own namespace for each export, and NAME-NAMESPACE in the broker's; the pods of the
    service's namespace use the import of its own name (submariner-io/lighthouse, pkg/agent/controller)."""
    source = dict(zip(internal_imports.SOURCE, ("old", "api"), strict=True))
    imports = {
        "shop/web": imported("east"),
        "submariner-operator/web-shop-east": imported("east"),
        "submariner-k8s-broker/web-shop": imported("east"),
        # Its export has just been deleted.
        "submariner-operator/api-old-east": kept(source, "east"),
    }
    east = ClusterSetMember("east", True, {"shop/web": export(Valid="True")}, imports)
    judge = judged_imports(
        monkeypatch,
        east=east,
        west=ClusterSetMember("west", True, {}, {"shop/web": imported("east")}),
    )
    assert judge.conclude()[0] is Verdict.PASSED, judge.findings
    assert len(judge.findings) == 2


def test_a_cluster_whose_name_in_the_set_is_not_known_may_be_named(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Without a ClusterProperty (KEP-2149) nobody can tell whether c1 is east: inconclusive, with the remedy."""
    east = ClusterSetMember(
        "east", True, {"shop/web": export(Valid="True")}, {"shop/web": imported("c1")}
    )
    verdict, reason = judged_imports(monkeypatch, east=east).conclude()
    assert verdict is Verdict.INCONCLUSIVE
    assert "under `ids` in the federation plan" in reason


def test_an_export_without_an_import_is_reported() -> None:
    """A valid export without any import serves nobody."""
    found = FleetServices({"east": ClusterSetMember("east", True, {"a/b": export(Valid="True")})})
    [(subject, message)] = multicluster_services._import_problems(found, Plan())
    assert (str(subject), message) == (
        "ServiceImport a/b",
        "exists in no cluster, although east exports it",
    )
    assert (subject.ref.kind, subject.ref.namespace, subject.ref.name) == (
        "ServiceImport",
        "a",
        "b",
    )


@pytest.mark.parametrize(
    ("lead", "verdict"),
    [
        ({"addresses": ("10.0.0.1",)}, Verdict.PASSED),
        ({"addresses": ("10.0.0.1", "10.0.0.2")}, Verdict.FAILED),
        ({"problem": "DNS NXDOMAIN"}, Verdict.FAILED),
        ({"problem": "timeout", "silent": True}, Verdict.INCONCLUSIVE),
    ],
)
def test_a_name_leads_to_its_addresses_alone(lead: dict[str, Any], verdict: Verdict) -> None:
    """A name server that gives no answer says nothing of the name."""
    judge = Judge()
    service = ServicePlan(url="https://a.example/", addresses=["10.0.0.1"])
    service_dns.check_dns(
        Overview([]), [service_dns.ResolvedName(service, "a.example", "east", **lead)], judge
    )
    assert judge.conclude()[0] is verdict


ASKED = [f"10.0.0.{n}" for n in range(1, 10)]


@pytest.mark.parametrize(
    ("v4", "code", "verdict"),
    [
        (ASKED, "8180", Verdict.PASSED),
        ([*ASKED, "192.0.2.1"], "8180", Verdict.FAILED),
        (ASKED, "8380", Verdict.INCONCLUSIVE),
        (ASKED, "8182", Verdict.INCONCLUSIVE),
    ],
    ids=["whole", "a wrong one comes last", "cut short", "SERVFAIL for AAAA"],
)
def test_every_address_of_a_name_counts(v4: list[str], code: str, verdict: Verdict) -> None:
    """However many there are; what the name server keeps back may be anybody's."""

    class Zone(BaseRequestHandler):
        def handle(self) -> None:
            query, sock = self.request
            found = v4 if query.endswith(b"\0\1\0\1") else []  # type A, class IN
            head = query[:2] + bytes.fromhex("8180" if found and code == "8182" else code) + b"\0\1"
            records = b"".join(
                b"\xc0\x0c\0\1\0\1\0\0\0\x1e\0\4" + ip_address(one).packed for one in found
            )
            sock.sendto(
                head + len(found).to_bytes(2, "big") + bytes(4) + query[12:] + records,
                self.client_address,
            )

    with served(UDPServer(("127.0.0.1", 0), Zone)) as server:
        resolvers = {"east": f"127.0.0.1:{server.server_address[1]}"}
        service = {"url": "http://a.example/", "addresses": ASKED}
        leads = service_dns.resolve_services(
            Plan.model_validate({"resolvers": resolvers, "services": [service]})
        )
    judge = Judge()
    service_dns.check_dns(Overview([]), leads, judge)
    assert judge.conclude()[0] is verdict, judge.findings
    open_ = [one.problem for one in endpoints._service_endpoints(leads) if one.order is None]
    assert bool(open_) is (verdict is Verdict.INCONCLUSIVE), open_


def test_what_is_wanted_of_an_address_is_asked_for() -> None:
    """Two services behind one URL are told apart by their answers; whom one of them was asked for is no difference."""
    services = [ServicePlan(url="https://a.example/", expect=word) for word in ("shop", "stock")]
    leads = [
        service_dns.ResolvedName(one, "a.example", asked, ("10.0.0.1",))
        for one in services
        for asked in ("east", "west")
    ]
    assert [(one.order or {})["expect"] for one in endpoints._service_endpoints(leads)] == [
        "shop",
        "stock",
    ]


@pytest.mark.parametrize(
    ("clusters", "verdict"),
    [([], Verdict.PASSED), (["east"], Verdict.INCONCLUSIVE), (["north"], Verdict.FAILED)],
)
def test_an_address_that_two_clusters_have_tells_nothing(
    monkeypatch: pytest.MonkeyPatch, clusters: list[str], verdict: Verdict
) -> None:
    """Their load balancers take their addresses from the same private range, so that nobody knows whose is meant,
    whichever of them was looked at last."""
    monkeypatch.setattr(
        service_dns,
        "addresses",
        lambda cluster, _: {"10.0.0.9" if cluster == "north" else "10.0.0.1"},
    )
    service = ServicePlan(url="https://a.example/", object="Service/shop/web", clusters=clusters)
    lead = service_dns.ResolvedName(service, "a.example", "here", addresses=("10.0.0.1",))
    for order in (["east", "west", "north"], ["west", "east", "north"]):
        judge = Judge()
        seen = Overview(
            [ClusterStatus(name) for name in order], clusters={name: name for name in order}
        )  # type: ignore[misc]
        service_dns.check_dns(seen, [lead], judge)
        assert judge.conclude()[0] is verdict, judge.findings


def test_an_address_that_is_nobodys_is_open() -> None:
    """Where the plan does not say whose address it should be, that there is one proves nothing."""
    judge, service = Judge(), ServicePlan(url="https://a.example/")
    service_dns.check_dns(
        Overview([]),
        [service_dns.ResolvedName(service, "a.example", "east", addresses=("10.0.0.1",))],
        judge,
    )
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_without_names_nothing_is_judged() -> None:
    """A plan that declares nothing is no proof."""
    with pytest.raises(NotEvaluated):
        service_dns.check_dns(Overview([]), service_dns.resolve_services(Plan()), Judge())


def test_one_cluster_that_nothing_reached_leaves_exactness_open() -> None:
    """What never arrived is neither exact nor not."""
    judge = Judge()
    propagation_checks.judge_exactness(
        judge, propagation.PropagationResult(["east", "west"], 1.0, "none")
    )
    assert judge.conclude()[0] is Verdict.INCONCLUSIVE


def test_a_cluster_that_did_not_come_up_is_not_in_the_fleet() -> None:
    """Iteration over a fleet leaves it out; a look-up by its name raises an error with the reason."""
    fleet = Fleet({}, {"gone": "nobody listens"}, {})
    assert "gone" not in fleet
    with pytest.raises(Inconclusive, match="nobody listens"):
        _ = fleet["gone"]


def test_a_load_balancer_may_have_a_name_of_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    """As on AWS: its addresses are those of that name; without any, nothing is known of it."""
    assert service_dns.balanced([{"ip": "192.0.2.1"}]) == {"192.0.2.1"}
    assert "127.0.0.1" in service_dns.balanced([{"hostname": "localhost"}, {"ip": "192.0.2.1"}])

    def nobody(*_: object, **__: object) -> None:
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", nobody)  # no name server outside is asked
    with pytest.raises(Inconclusive, match="does not resolve from this machine"):
        service_dns.balanced([{"hostname": "balancer.invalid"}])
