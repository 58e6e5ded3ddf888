"""The bindings to all users that OpenShift adds to those of Kubernetes."""

from pytest_k8sha.rules.tenancy.default_permissions import PublicBindings

PUBLIC_BINDINGS = [
    PublicBindings(
        roles={"basic-user": ("Group system:authenticated",)},
        subjects={"Group system:authenticated:oauth": "every user who logs in to OpenShift"},
        self_reviews=frozenset({("authorization.openshift.io", "selfsubjectrulesreviews")}),
    )
]
