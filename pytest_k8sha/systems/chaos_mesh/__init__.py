"""Support for Chaos Mesh."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Chaos Mesh",
    __name__,
    namespaces=["chaos-mesh", "chaos-testing"],
    provides=[
        Lazy("ManifestEngine", ".chaos_engines:CHAOS_ENGINES"),
        Lazy("ManifestLinter", ".chaos_linters:CHAOS_LINTERS"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
        Lazy("UndoHandler", ".undo_handlers:UNDO_HANDLERS"),
    ],
)
