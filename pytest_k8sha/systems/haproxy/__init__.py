"""Support for HAProxy."""

from pytest_k8sha.extension import FailoverTool, Lazy, LintSupport, System

SYSTEM = System(
    "HAProxy",
    __name__,
    provides=[
        FailoverTool(mechanisms=Lazy.part(".failover_mechanisms:FAILOVER_MECHANISMS")),
        Lazy("Check", ".checks:CHECKS"),
        LintSupport(text_formats=Lazy.part(".text_formats:TEXT_FORMATS")),
    ],
)
