"""Written policies where admin policies, a network plugin or a mesh can overrule them. No packets are sent."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pytest_k8sha.checks.tenancy.provisioning.lifecycle import default_deny
from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.network.rules import IP_BLOCK, Rules
from pytest_k8sha.models.network.tenant_connections import TenantConnections
from tests.unit.models.network.test_reachability import BANK, SHOP, judged, reachability_of
from tests.unit.network_worlds import written
from tests.unit.uncached import uncached

PASSED, FAILED, INCONCLUSIVE = Verdict.PASSED, Verdict.FAILED, Verdict.INCONCLUSIVE
ANYWHERE: Object = {"namespaces": {}}
SHOP_CLOSED, BANK_CLOSED = (written({"podSelector": {}}, name, "deny") for name in ("shop", "bank"))


def custom(qualified: str, namespace: str = "", name: str = "p", **spec: Any) -> Object:
    kind, _, group = qualified.partition(".")
    metadata = {"name": name, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": f"{group}/v1", "kind": kind, "metadata": metadata, "spec": spec}


def admin(kind: str = "AdminNetworkPolicy", **spec: Any) -> Object:
    return custom(
        f"{kind}.policy.networking.k8s.io", **{"priority": 1, "subject": ANYWHERE, **spec}
    )


def labelled(**selector: Any) -> Object:
    return {"pods": {"namespaceSelector": {}, "podSelector": selector}}


def rules_of(*objects: Object, forbidden: bool = False) -> Rules:
    """Read from a stand-in that serves the kinds of these objects; ``forbidden``: it lists only NetworkPolicies."""

    def resource(version: str, kind: str) -> Any:
        if forbidden and version != "networking.k8s.io/v1":
            raise ApiError(403, method="GET", path="/", message="forbidden")
        return SimpleNamespace(
            list=lambda _: [o for o in objects if (o["apiVersion"], o["kind"]) == (version, kind)]
        )

    served = dict.fromkeys((o["apiVersion"].partition("/")[0], o["kind"]) for o in objects)
    kinds = [
        Kind(group, "v1", kind, kind.lower(), True, frozenset({"list"})) for group, kind in served
    ]
    client = SimpleNamespace(discovery=SimpleNamespace(unavailable={}))
    return Rules.of(uncached(SimpleNamespace(resource=resource, kinds=kinds, client=client)))


def result(*objects: Object, forbidden: bool = False, **more: Any) -> tuple[Verdict, str]:
    """The verdict of TEN-NET-015 and all its texts. The shop is isolated. The table must agree with the verdict."""
    rules = rules_of(SHOP_CLOSED, *objects, forbidden=forbidden)
    reachability = reachability_of(rules, (SHOP, BANK))
    connections = TenantConnections((SHOP, BANK), rules, reachability, **more)
    judge = judged(connections)
    verdict, agrees = judge.conclude()[0], {row["agrees"] for row in connections.table()}
    assert verdict is (FAILED if "no" in agrees else PASSED if agrees == {"yes"} else INCONCLUSIVE)
    return verdict, "\n".join(f"{finding.seen} {finding.remedy}" for finding in judge.findings)


@pytest.mark.parametrize(
    ("policy", "if_closed", "if_open"),
    [
        (custom("ClusterNetworkPolicy.crd.antrea.io", ingress=[]), INCONCLUSIVE, INCONCLUSIVE),
        (custom("ClusterNetworkPolicy.networking.k8s.aws"), INCONCLUSIVE, INCONCLUSIVE),
        (custom("AdminNetworkPolicy.example.com"), INCONCLUSIVE, INCONCLUSIVE),
        (
            custom("NetworkPolicy.crd.projectcalico.org", "bank", types=["Ingress"]),
            INCONCLUSIVE,
            INCONCLUSIVE,
        ),
        (custom("Subnet.kubeovn.io", private=True), INCONCLUSIVE, INCONCLUSIVE),
        (custom("CiliumNetworkPolicy.cilium.io", "shop", egress=[]), PASSED, INCONCLUSIVE),
        (custom("CiliumNetworkPolicy.cilium.io", "bank", egressDeny=[]), PASSED, FAILED),
        (custom("AuthorizationPolicy.security.istio.io", "bank"), PASSED, INCONCLUSIVE),
        (custom("AuthorizationPolicy.security.istio.io", "istio-system"), PASSED, INCONCLUSIVE),
        (custom("AuthorizationPolicy.security.istio.io", "shop"), PASSED, FAILED),
        (custom("Server.policy.linkerd.io", "bank"), PASSED, INCONCLUSIVE),
    ],
)
def test_a_policy_decides_only_what_it_can_overrule(
    policy: Object, if_closed: Verdict, if_open: Verdict
) -> None:
    """A mesh only denies, and an egress rule does not open the target. The policy is named with its API group."""
    name = f"{policy['kind']}.{policy['apiVersion'].partition('/')[0]}"
    for objects, expected in (([BANK_CLOSED], if_closed), ([], if_open)):
        verdict, text = result(policy, *objects)
        assert verdict is expected
        assert name in text


@pytest.mark.parametrize(
    "policy",
    [
        custom("CiliumNetworkPolicy.cilium.io", "monitoring"),
        custom("CiliumClusterwideNetworkPolicy.cilium.io", nodeSelector={}),
        custom("StagedNetworkPolicy.crd.projectcalico.org", "bank"),
        custom("NetworkPolicy.projectcalico.org", "bank", "knp.default.deny"),
        custom("NetworkPolicy.controlplane.antrea.io"),
        custom("AuthorizationPolicy.security.istio.io", "bank", action="AUDIT"),
        custom(
            "AuthorizationPolicy.security.istio.io",
            "istio-system",
            selector={"istio": "ingressgateway"},
        ),
        custom("AuthorizationPolicy.example.com", "bank"),
        custom("Subnet.kubeovn.io", vpc="ovn-cluster"),
        custom("EgressFirewall.k8s.ovn.org", "shop"),
        admin(egress=[{"action": "Allow", "to": [{"domainNames": ["*.example.com"]}]}]),
    ],
)
def test_objects_without_effect_on_tenants_change_no_verdict(policy: Object) -> None:
    """They must hide neither an open namespace nor a closed one."""
    assert (result(policy, BANK_CLOSED)[0], result(policy)[0]) == (PASSED, FAILED)


@pytest.mark.parametrize("policy", [custom("CiliumNetworkPolicy.cilium.io", "monitoring"), admin()])
def test_a_kind_that_may_not_be_listed_is_named(policy: Object) -> None:
    """Its objects could be anywhere."""
    for objects in ([BANK_CLOSED], []):
        verdict, text = result(policy, *objects, forbidden=True)
        assert verdict is INCONCLUSIVE
        assert "no permission" in text


def test_unknown_fields_leave_the_rest_evaluated() -> None:
    """They affect their own direction and the namespaces that the policy selects."""
    peer = {"serviceAccounts": {"name": "scraper"}}
    leaving = admin(
        egress=[{"action": "Allow", "to": [peer]}], ingress=[{"action": "Deny", "from": [ANYWHERE]}]
    )
    assert result(leaving)[0] is PASSED
    entering = [{"action": "Allow", "from": [peer]}]
    verdict, text = result(admin(ingress=entering), BANK_CLOSED)
    assert verdict is INCONCLUSIVE
    assert "AdminNetworkPolicy p (spec.ingress.0.from.0.serviceAccounts" in text
    assert (
        result(admin(ingress=entering, subject={"namespaces": {"matchLabels": {"team": "shop"}}}))[
            0
        ]
        is FAILED
    )
    assert (
        result(written({"podSelector": {}, "newField": 1}, "monitoring"), BANK_CLOSED)[0] is PASSED
    )
    assert result(written({"podSelector": {}, "newField": 1}, "bank"))[0] is INCONCLUSIVE


SCRAPER = labelled(matchLabels={"role": "scraper"})
NO_SCRAPER = labelled(
    matchExpressions=[{"key": "role", "operator": "NotIn", "values": ["scraper"]}]
)
DENY_ALL = {"action": "Deny", "from": [ANYWHERE]}
CLIENTS = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": "client"}}}


@pytest.mark.parametrize(
    "objects",
    [
        [admin(ingress=[{"action": "Allow", "from": [SCRAPER]}]), BANK_CLOSED],
        [
            admin(
                "ClusterNetworkPolicy",
                tier="Admin",
                ingress=[{"action": "Accept", "from": [SCRAPER]}],
            ),
            BANK_CLOSED,
        ],
        [
            admin(
                "BaselineAdminNetworkPolicy",
                ingress=[{"action": "Allow", "from": [SCRAPER]}, DENY_ALL],
            )
        ],
        [admin(ingress=[{"action": "Deny", "from": [NO_SCRAPER]}])],
        [
            admin(ingress=[{"action": "Pass", "from": [SCRAPER]}, DENY_ALL]),
            written({"podSelector": {}, "ingress": [{"from": [CLIENTS]}]}, "bank"),
        ],
        [
            admin(subject=SCRAPER, egress=[{"action": "Allow", "to": [ANYWHERE]}]),
            written({"podSelector": {}, "policyTypes": ["Egress"]}, "shop"),
        ],
    ],
)
def test_an_admin_policy_admits_new_pods_with_its_label(objects: list[Object]) -> None:
    """In each tier, through Allow, Pass or an exception from Deny, and at either end."""
    verdict, text = result(*objects)
    assert verdict is FAILED
    assert "role=scraper → bank/ledger" in text


def test_a_namespace_label_that_a_tenant_can_set_is_not_a_proof() -> None:
    """An admission policy may still forbid the label. The name of a namespace and Capsule's label are protected."""

    def admitting(**labels: str) -> Object:
        return written(
            {
                "podSelector": {},
                "ingress": [{"from": [{"namespaceSelector": {"matchLabels": labels}}]}],
            },
            "bank",
        )

    assert result(admitting(team="bank"))[0] is PASSED
    verdict, text = result(admitting(team="bank"), relabelling={"shop": "admin (sam)"})
    assert verdict is INCONCLUSIVE
    assert "admin (sam)" in text
    by_name = admitting(**{"kubernetes.io/metadata.name": "monitoring", "team": "bank"})
    for policy in (by_name, admitting(**{"capsule.clastix.io/tenant": "bank"})):
        assert result(policy, relabelling={"shop": "admin (sam)"})[0] is PASSED


def test_an_ip_block_between_pods_depends_on_the_plugin() -> None:
    """With Cilium it proves no failure, and it does not hide a rule that admits a pod label."""
    peers: list[Object] = [{"ipBlock": {"cidr": "0.0.0.0/0"}}]
    cilium = custom("CiliumEndpoint.cilium.io", "bank")
    internet = written({"podSelector": {}, "ingress": [{"from": peers}]}, "bank")
    for objects, expected in (([], FAILED), ([cilium], INCONCLUSIVE)):
        verdict, text = result(internet, *objects)
        assert verdict is expected
        assert IP_BLOCK in text
    verdict, text = result(
        written({"podSelector": {}, "ingress": [{"from": [*peers, CLIENTS]}]}, "bank"), cilium
    )
    assert verdict is FAILED
    assert "app=client" in text


@pytest.mark.parametrize(
    ("objects", "ok"),
    [
        ([], False),
        ([admin(ingress=[DENY_ALL])], True),
        ([admin("BaselineAdminNetworkPolicy", ingress=[DENY_ALL])], True),
        ([admin(ingress=[{**DENY_ALL, "ports": [{"portNumber": {"port": 1}}]}])], False),
        ([admin(subject=NO_SCRAPER, ingress=[DENY_ALL])], False),
        ([admin(ingress=[{"action": "Pass", "from": [ANYWHERE]}, DENY_ALL])], False),
        ([admin(ingress=[{"action": "Allow", "from": [ANYWHERE]}]), BANK_CLOSED], False),
        (
            [
                admin("BaselineAdminNetworkPolicy", ingress=[DENY_ALL]),
                written({"ingress": [{}]}, "bank"),
            ],
            False,
        ),
        ([custom("GlobalNetworkPolicy.projectcalico.org")], None),
        ([custom("GlobalNetworkPolicy.projectcalico.org"), BANK_CLOSED], None),
        ([custom("AuthorizationPolicy.security.istio.io", "bank"), BANK_CLOSED], True),
    ],
)
def test_which_policies_deny_by_default(objects: list[Object], ok: bool | None) -> None:
    """TEN-LIF-002 accepts an admin policy that denies all ports for all pods of the namespace."""
    assert default_deny(rules_of(*objects), BANK.workloads[0].pod, "Ingress").ok is ok
