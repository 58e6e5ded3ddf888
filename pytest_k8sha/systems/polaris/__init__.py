"""Support for the admission webhook of Polaris."""

from pytest_k8sha.extension import AddOn, ExemptingAnnotation, ReadRule, System

WEBHOOK = "polaris.fairwinds.com"
EXEMPT = ExemptingAnnotation(
    WEBHOOK,
    "polaris.fairwinds.com/exempt",
    "true",
    "first list the workloads that have such annotations under exemptions in Polaris's configuration, with their "
    "namespace; then start the webhook with --disallow-annotation-exemptions",
)

SYSTEM = System(
    "Polaris",
    __name__,
    reads=[ReadRule("apps", ["deployments"], ["tenancy"])],
    provides=[
        AddOn(
            namespaces=["polaris"],
            enforcement_settings=["severity danger"],
            exempting_annotations=[EXEMPT],
        )
    ],
)
