"""Support for Chaos Mesh."""

from pytest_k8sha.extension import Lazy, System

SYSTEM = System(
    "Chaos Mesh",
    __name__,
    namespaces=["chaos-mesh", "chaos-testing"],
    provides=[
        Lazy("ContainerKiller", ".container_killers:CONTAINER_KILLERS"),
        Lazy("ManifestEngine", ".chaos_engines:CHAOS_ENGINES"),
        Lazy("ManifestFormat", ".chaos_manifests:CHAOS_MANIFESTS"),
        Lazy("ManifestLinter", ".chaos_linters:CHAOS_LINTERS"),
        Lazy("PartitionBackend", ".partition_backends:PARTITION_BACKENDS"),
        Lazy("PassiveResources", ".passive_resources:PASSIVE_RESOURCES"),
        Lazy("UndoHandler", ".undo_handlers:UNDO_HANDLERS"),
    ],
)
