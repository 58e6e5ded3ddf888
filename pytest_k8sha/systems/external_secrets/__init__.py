"""Support for External Secrets Operator. The linter reads its ``relations.yaml``."""

from pytest_k8sha.extension import ReadRule, System

SYSTEM = System(
    "External Secrets Operator",
    __name__,
    reads=[
        ReadRule(
            "external-secrets.io",
            ["clustersecretstores", "externalsecrets", "secretstores"],
            ["restore"],
        )
    ],
)
