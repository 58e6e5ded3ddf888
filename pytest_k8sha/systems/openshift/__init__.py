"""Support for OpenShift."""

from pytest_k8sha.extension import AddOn, PublicBindings, ReadRule, System

SYSTEM = System(
    "OpenShift",
    __name__,
    reads=[ReadRule("network.openshift.io", ["egressnetworkpolicies"], ["tenancy"])],
    provides=[
        AddOn(
            managed_namespaces=["openshift-*"],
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
