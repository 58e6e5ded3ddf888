"""Support for Gatekeeper."""

import re

from pytest_k8sha.extension import (
    AddOn,
    GracefulShutdown,
    LintSupport,
    PassiveResources,
    ReadRule,
    System,
)

GATEKEEPER_DELAY, GATEKEEPER_DELAY_SINCE = 10, 23
"""The default of ``--shutdown-delay`` in seconds (main.go), and the minor version whose source was read for it."""


def _default_delay(image: str) -> float:
    version = re.search(r"/gatekeeper:v3\.(\d+)", image)
    if version and int(version[1]) >= GATEKEEPER_DELAY_SINCE:
        return GATEKEEPER_DELAY
    return 0


_SHUTDOWN = GracefulShutdown(
    "Gatekeeper", delay_flag="shutdown-delay", default_delay=_default_delay
)

SYSTEM = System(
    "Gatekeeper",
    __name__,
    reads=[
        ReadRule("constraints.gatekeeper.sh", ["*"], ["tenancy"]),
        ReadRule("templates.gatekeeper.sh", ["constrainttemplates"], ["tenancy"]),
        ReadRule("expansion.gatekeeper.sh", ["expansiontemplate"], ["tenancy"]),
    ],
    namespaces=["gatekeeper-system"],
    provides=[
        AddOn(enforcement_settings=["enforcementAction deny"], graceful_shutdowns=[_SHUTDOWN]),
        LintSupport(passive_resources=[PassiveResources(api_groups=("gatekeeper.sh",))]),
    ],
)
