"""Support for Velero."""

from pytest_k8sha.extension import AddOn, IgnoredMetadata, Lazy, ReadRule, StorageSystem, System

RESTORE_LABELS = ("velero.io/backup-name", "velero.io/restore-name")
"""Labels that a restore puts on every object."""

VELERO_CLAIM = (
    "velero.io/volume-snapshot-name",
    "velero.io/data-upload-name",
    "backup.velero.io/must-include-additional-items",
    "backup.velero.io/skipped-no-csi-pv",
)
"""Labels and annotations by which Velero finds the snapshot of a claim again (pkg/backup/actions/csi/pvc_action.go)."""

VELERO = ("velero.io/", "backup.velero.io/")
"""The prefix of Velero's annotations on a VolumeSnapshot (pkg/backup/actions/csi/volumesnapshot_action.go)."""

SYSTEM = System(
    "Velero",
    __name__,
    reads=[ReadRule("velero.io", ["*"], ["restore"])],
    provides=[
        AddOn(
            namespaces=["velero"],
            rebuild_support=Lazy.part(".rebuild.backups:REBUILD_SUPPORT"),
            ignored_metadata=[
                IgnoredMetadata(labels=RESTORE_LABELS),
                IgnoredMetadata(
                    labels=VELERO_CLAIM,
                    annotations=VELERO_CLAIM,
                    api_group="",
                    kind="PersistentVolumeClaim",
                ),
                IgnoredMetadata(
                    labels=VELERO, annotations=VELERO, api_group="snapshot.storage.k8s.io"
                ),
            ],
        ),
        StorageSystem(plan_sections=Lazy.part(".restore_plan_sections:RESTORE_PLAN_SECTIONS")),
        Lazy("UndoHandler", ".operations:UNDO_HANDLERS"),
    ],
)
