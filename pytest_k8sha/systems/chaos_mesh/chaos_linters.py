"""Adds the Chaos Mesh rules to ``k8sha chaos lint``."""

from __future__ import annotations

from typing import TYPE_CHECKING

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

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.chaos.linter import Identity
    from pytest_k8sha.lint.engine.finding import Report
    from pytest_k8sha.lint.engine.shapes import Bundle

MODULES = (objects, legacy, selectors, timing, network, pods, application_faults, orchestration)

GROUPS = {
    "0": "Files, objects and structure",
    "1": "Manifests for 1.x",
    "2": "Selectors",
    "3": "Durations",
    "4": "NetworkChaos and action blocks",
    "5": "The other kinds",
    "6": "Schedule, Workflow, StatusCheck",
    "7": "Annotations and status",
}
"""Headings of the rule reference, by the first digit of the rule number."""


def _check(report: Report, root: Node, bundle: Bundle | None, shared: bool) -> Identity | None:  # noqa: FBT001
    return objects.check(report, root, bundle or schemas.bundled(), shared=shared)


CHAOS_LINTERS = [
    ManifestLinter(
        GROUP,
        rules_in(*MODULES),
        _check,
        load_schemas=schemas.from_folder,
        sections={f"CHL-{digit}": title for digit, title in GROUPS.items()},
        risk_rules={"system": selectors.SYSTEM},
        unique_name_rules={"DNSChaos": objects.DNS_SAME},
        note="The rules for Chaos Mesh are built in. For `--schemas`, export its CRDs with\n"
        "  `kubectl get crd -l app.kubernetes.io/part-of=chaos-mesh -o yaml`.",
    )
]
