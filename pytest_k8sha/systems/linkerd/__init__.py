"""Support for Linkerd."""

from pytest_k8sha.extension import AddOn, ReadRule, SidecarInjector, System

POLICIES = ["authorizationpolicies", "serverauthorizations", "servers"]
AUTHENTICATIONS = ["meshtlsauthentications", "networkauthentications"]

SYSTEM = System(
    "Linkerd",
    __name__,
    reads=[
        ReadRule("policy.linkerd.io", [*POLICIES, *AUTHENTICATIONS], ["tenancy"]),
        ReadRule("policy.linkerd.io", ["httproutes"], ["availability", "tenancy"]),
        ReadRule(
            "gateway.networking.k8s.io", ["grpcroutes", "httproutes"], ["availability", "tenancy"]
        ),
        ReadRule("linkerd.io", ["serviceprofiles"], ["availability"]),
        ReadRule("split.smi-spec.io", ["trafficsplits"], ["availability"]),
        ReadRule("multicluster.linkerd.io", ["links"], ["failover"]),
        ReadRule("discovery.k8s.io", ["endpointslices"], ["failover"]),
    ],
    namespaces=["linkerd"],
    provides=[
        AddOn(
            sidecar_injectors=[
                SidecarInjector("linkerd-proxy", opt_out=("linkerd.io/inject", "disabled"))
            ]
        )
    ],
)
