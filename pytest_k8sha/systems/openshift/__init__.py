"""Support for OpenShift."""

from pytest_k8sha.extension import AddOn, Lazy, PublicBindings, ReadRule, System

SYSTEM = System(
    "OpenShift",
    __name__,
    reads=[ReadRule("network.openshift.io", ["egressnetworkpolicies"], ["tenancy"])],
    provides=[
        AddOn(
            default_permissions=Lazy.part(".default_permissions:DEFAULT_PERMISSIONS"),
            managed_namespaces=["openshift-*"],
            status_rules=Lazy.part(".status_rules:STATUS_RULES"),
            public_bindings=[
                PublicBindings(
                    roles={"basic-user": ("Group system:authenticated",)},
                    subjects={
                        "Group system:authenticated:oauth": "every user who logs in to OpenShift"
                    },
                    self_reviews=frozenset(
                        {("authorization.openshift.io", "selfsubjectrulesreviews")}
                    ),
                )
            ],
        )
    ],
)
