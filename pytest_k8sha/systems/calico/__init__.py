"""Support for Calico."""

from pytest_k8sha.extension import AddOn, LintSupport, PassiveResources, ReadRule, System

POLICIES = ["globalnetworkpolicies", "globalnetworksets", "networkpolicies", "networksets", "tiers"]
SETTINGS = ["bgpconfigurations", "bgppeers", "caliconodestatuses", "felixconfigurations", "ippools"]

SYSTEM = System(
    "Calico",
    __name__,
    reads=[
        ReadRule("crd.projectcalico.org", POLICIES, ["availability", "restore", "tenancy"]),
        ReadRule("projectcalico.org", POLICIES, ["availability", "restore", "tenancy"]),
        *(
            ReadRule(group, SETTINGS, ["availability"])
            for group in ("crd.projectcalico.org", "projectcalico.org")
        ),
        *(
            ReadRule(group, ["ippools"], ["failover"])
            for group in ("crd.projectcalico.org", "projectcalico.org")
        ),
        ReadRule("operator.tigera.io", ["installations"], ["availability", "failover"]),
        ReadRule("operator.tigera.io", ["tigerastatuses"], ["availability"]),
    ],
    namespaces=["calico-system", "tigera-operator"],
    provides=[
        AddOn(namespaces=["calico-*"]),
        LintSupport(passive_resources=[PassiveResources(api_groups=("projectcalico.org",))]),
    ],
)
