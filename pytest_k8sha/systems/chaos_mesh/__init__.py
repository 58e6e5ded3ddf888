"""Support for Chaos Mesh."""

from pytest_k8sha.extension import Lazy, LintSupport, PassiveResources, System

SYSTEM = System(
    "Chaos Mesh",
    __name__,
    namespaces=["chaos-mesh", "chaos-testing"],
    provides=[
        Lazy("ManifestEngine", ".chaos_engines:CHAOS_ENGINES"),
        Lazy("ManifestLinter", ".chaos_linters:CHAOS_LINTERS"),
        LintSupport(passive_resources=[PassiveResources(api_groups=("chaos-mesh.org",))]),
    ],
)
