"""Support for External Secrets Operator. The linter reads its ``relations.yaml``."""

from pytest_k8sha.extension import AddOn, Lazy, ReadRule, System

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
    provides=[AddOn(rebuild_support=Lazy.part(".rebuild:REBUILD_SUPPORT"))],
)
