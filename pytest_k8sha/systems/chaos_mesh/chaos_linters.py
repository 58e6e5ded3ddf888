"""Adds the Chaos Mesh rules to ``k8sha chaos lint``."""

from pytest_k8sha.experiments.faults.chaos_mesh.embedded_experiments import GROUP
from pytest_k8sha.extension import ManifestLinter
from pytest_k8sha.lint.chaos.chaos_mesh import (
    application_faults,
    legacy,
    network,
    objects,
    orchestration,
    pods,
    schemas,
    selectors,
    timing,
)
from pytest_k8sha.lint.chaos.linter import rules_in

MODULES = (objects, legacy, selectors, timing, network, pods, application_faults, orchestration)


CHAOS_LINTERS = [
    ManifestLinter(
        GROUP,
        rules_in(*MODULES),
        objects.check,
        load_schemas=schemas.from_folder,
        sections={
            "CHL-1": "Manifests for 1.x",
            "CHL-2": "Selectors",
            "CHL-3": "Durations",
            "CHL-4": "NetworkChaos and action blocks",
            "CHL-5": "The other kinds",
            "CHL-6": "Schedule, Workflow, StatusCheck",
        },
        risk_rules={"system": selectors.SYSTEM},
        unique_name_rules={"DNSChaos": objects.DNS_SAME},
        note="The rules for Chaos Mesh are built in. For `--schemas`, export its CRDs with\n"
        "  `kubectl get crd -l app.kubernetes.io/part-of=chaos-mesh -o yaml`.",
    )
]
