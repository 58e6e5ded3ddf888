"""FLT-LBS-002 against MetalLB's controller and speaker, with real ARP requests in a network namespace.

Needs ``metallb-controller`` and ``metallb-speaker`` on PATH.
"""

from contextlib import ExitStack, contextmanager

import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.kubernetes.objects import name_of, value_at
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.core.wait import eventually, wait_at_most
from pytest_k8sha.systems.metallb import SYSTEM
from pytest_k8sha.systems.metallb.checks import check_pools
from tests import detection
from tests.integration.helpers.federation_rig import obj, real_crds
from tests.integration.helpers.tenant_operators import control_plane, loopback_only
from tests.third_party import program

NAMESPACE, VERSION = "metallb-system", "metallb.io/v1beta1"
GOOD = manifests.load([SYSTEM.fixtures / "good.yaml"])
ADDRESS, SHOP = "10.30.1.10", "Service default/shop"
EXCLUDED = "node.kubernetes.io/exclude-from-external-load-balancers"


@pytest.fixture(scope="module")
def rig(tmp_path_factory):
    """Each node has a speaker, which answers on one end of a pair of interfaces."""
    controller, speaker = program("metallb-controller"), program("metallb-speaker")
    crds, folder = real_crds("metallb"), tmp_path_factory.mktemp("metallb")
    with loopback_only(), control_plane(folder) as rig, ExitStack() as stack:
        for command in ("add node type veth peer name client", "set node up", "set client up"):
            ip(f"link {command}")
        ip("address add 10.30.1.1/24 dev client")
        rig.cluster.await_kinds(rig.cluster.apply(crds), 180)
        rig.cluster.apply(
            [o for o in GOOD if o["apiVersion"] == VERSION or o["kind"] == "Namespace"]
        )
        commands = {
            "controller": [controller, "--webhook-mode=disabled", "--disable-cert-rotation"]
        }
        commands |= {name: [speaker, f"--node-name={name}"] for name in nodes(rig)}
        for number, (name, command) in enumerate(commands.items()):
            pod = obj(
                "v1",
                "Pod",
                name,
                NAMESPACE,
                spec={"containers": [{"name": "main", "image": "metallb"}]},
            )
            rig.cluster.await_namespace(NAMESPACE)
            rig.cluster.apply([pod])
            flags = [f"--namespace={NAMESPACE}", f"--pod-name={name}", f"--port={9120 + number}"]
            flags.append(f"--health-probe-port={9220 + number}")
            env = {
                "KUBECONFIG": str(rig.local.kubeconfig),
                "HOME": str(folder),
                "TMPDIR": str(folder),
            }
            process = processes.start(
                [*command, *flags], log=folder / f"{name}.log", env=env, die_with_parent=True
            )
            stack.callback(process.end, 5)
        with service(rig, "shop", {"metallb.io/loadBalancerIPs": ADDRESS}):
            yield rig


def nodes(rig):
    return [name_of(node) for node in rig.cluster.resource("v1", "Node").list()]


@contextmanager
def service(rig, name, annotations, **spec):
    balancer = obj(
        "v1",
        "Service",
        name,
        "default",
        spec={"type": "LoadBalancer", "ports": [{"port": 80}], **spec},
    )
    balancer["metadata"]["annotations"] = annotations
    endpoints = [{"addresses": ["10.244.0.9"], "conditions": {"ready": True}}]
    backends = obj(
        "discovery.k8s.io/v1",
        "EndpointSlice",
        name,
        "default",
        addressType="IPv4",
        endpoints=endpoints,
    )
    backends["metadata"]["labels"] = {"kubernetes.io/service-name": name}
    with created(rig, balancer), created(rig, backends):
        yield


@contextmanager
def created(rig, manifest):
    rig.cluster.apply([manifest])
    try:
        yield
    finally:
        resource = rig.cluster.resource(manifest["apiVersion"], manifest["kind"])
        resource.delete(name_of(manifest), manifest["metadata"]["namespace"])


def ip(command):
    return processes.run(["ip", *command.split()], timeout=30).stdout


def answers_arp():
    """Lets the kernel resolve the address again."""
    ip("neighbour flush dev client nud all")
    ip(f"neighbour replace {ADDRESS} dev client nud none use")
    return wait_at_most(
        lambda: "lladdr" in ip(f"neighbour show {ADDRESS}"), goal="a speaker answers", timeout=2
    )


def judged(rig):
    rig.cluster.snapshot.forget()
    check_pools(rig.cluster, judge := Judge())
    return judge


def await_state(rig, *failures, reachable):
    def state():
        return answers_arp(), {
            (f.subject, f.code) for f in judged(rig).findings if f.verdict != "passed"
        }

    eventually(
        state,
        accept=(reachable, {*failures}).__eq__,
        what=f"ARP is answered: {reachable}",
        timeout=120,
    )


@pytest.fixture(autouse=True)
def _healthy_before_and_after(rig):
    await_state(rig, reachable=True)
    yield
    await_state(rig, reachable=True)


@contextmanager
def advertised(rig, **spec):
    advertisements = rig.cluster.resource(VERSION, "L2Advertisement")
    advertisements.patch("office", {"spec": spec}, NAMESPACE)
    try:
        yield
    finally:
        advertisements.patch(
            "office", {"spec": dict.fromkeys(spec) | {"ipAddressPools": ["office"]}}, NAMESPACE
        )


def test_nodes_that_are_excluded_from_load_balancers_fail(rig):
    """https://github.com/metallb/metallb/issues/2274"""
    for value in ("", None):
        for name in nodes(rig):
            rig.cluster.resource("v1", "Node").patch(
                name, {"metadata": {"labels": {EXCLUDED: value}}}
            )
        if value is not None:
            await_state(rig, (SHOP, "not-announced"), reachable=False)


@pytest.mark.parametrize("selector", ["nodeSelectors", "serviceSelectors"])
def test_an_advertisement_that_selects_nothing_fails(rig, selector):
    with advertised(rig, **{selector: [{"matchLabels": {"edge": "true"}}]}):
        await_state(rig, (SHOP, "not-announced"), reachable=False)


def test_a_pool_without_an_advertisement_fails(rig):
    """https://github.com/metallb/metallb/issues/1154"""
    with advertised(rig, ipAddressPools=["default"]):
        await_state(rig, (f"IPAddressPool {NAMESPACE}/office", "not-advertised"), reachable=False)
        mutant = mutants.of_system(SYSTEM)["pools/metallb-pool-not-advertised"]
        detection.assert_detected(mutant, {"FLT-LBS-002": judged(rig)})


def test_an_address_for_bgp_fails_until_there_is_a_peer(rig):
    spec = {"myASN": 64500, "peerASN": 64501, "peerAddress": "127.0.0.1"}
    with service(rig, "routed", {"metallb.io/address-pool": "public"}):
        await_state(rig, ("Service default/routed", "not-announced"), reachable=True)
        with created(rig, obj("metallb.io/v1beta2", "BGPPeer", "router", NAMESPACE, spec=spec)):
            await_state(rig, reachable=True)


def test_a_configuration_that_metallb_rejects_fails_while_the_old_one_is_in_use(rig):
    spec = {"myASN": 64500, "peerASN": 64501, "peerAddress": "127.0.0.1", "bfdProfile": "missing"}
    with created(rig, obj("metallb.io/v1beta2", "BGPPeer", "router", NAMESPACE, spec=spec)):
        eventually(
            lambda: "invalid-configuration" in {f.code for f in judged(rig).findings}, timeout=60
        )
        assert answers_arp()


@pytest.mark.parametrize(
    ("code", "annotations", "spec"),
    [
        ("unknown-pool", {"metallb.universe.tf/address-pool": "missing"}, {}),
        ("address-outside-pools", {"metallb.io/loadBalancerIPs": "10.30.2.1"}, {}),
        ("invalid-address", {"metallb.io/loadBalancerIPs": "10.30.1.11/32"}, {}),
        (
            "two-requests",
            {"metallb.io/loadBalancerIPs": "10.30.1.11"},
            {"loadBalancerIP": "10.30.1.11"},
        ),
    ],
)
def test_metallb_refuses_the_requests_that_the_check_rejects(rig, code, annotations, spec):
    events = rig.cluster.resource("v1", "Event")
    with service(rig, code, annotations, **spec):
        eventually(
            lambda: events.list("default", fields=f"involvedObject.name={code},type=Warning"),
            timeout=60,
        )
        assert not value_at(
            rig.cluster.resource("v1", "Service").get(code, "default"),
            "status.loadBalancer.ingress",
        )
        await_state(rig, (f"Service default/{code}", code), reachable=True)
