"""Predicts what the backups of a Schedule save of a claim: its files, the output of a command, or nothing."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core.kubernetes.storage import claim_names
from pytest_k8sha.extension import annotations_of, labels_of, name_of, selects, value_at
from pytest_k8sha.models.backups.claims import Content
from pytest_k8sha.models.backups.objects import REDACTED, is_redacted
from pytest_k8sha.models.backups.tools import State
from pytest_k8sha.systems.k8up.settings import TRUE

if TYPE_CHECKING:
    from pytest_k8sha.extension import Object
    from pytest_k8sha.models.backups.claims import Claim
    from pytest_k8sha.systems.k8up.settings import Settings


class Selected(NamedTuple):
    """One way in which a claim is saved, or why it is not. ``reason`` continues a sentence about the Schedule."""

    state: State
    reason: str
    remedy: str = ""
    path: str = ""
    """The path that its Snapshots have."""
    is_command: bool = False


class Selection:
    """What one backup spec selects."""

    def __init__(self, spec: Object, settings: Settings, pre_backup_pods: Sequence[Object]) -> None:
        self._selectors = spec.get("labelSelectors") or []
        self._settings = settings
        self._pre_backup_pods = pre_backup_pods

    def of(self, claim: Claim) -> list[Selected]:
        return [self._files(claim), *self._commands(claim), *self._pre_backup_commands(claim)]

    def _selects(self, obj: Object) -> bool:
        return not self._selectors or any(
            selects(selector, labels_of(obj)) for selector in self._selectors
        )

    def _files(self, claim: Claim) -> Selected:
        if not self._selects(claim.obj):
            remedy = "give the claim labels that spec.backup.labelSelectors of the Schedule selects"
            return Selected(
                State.NOT_SELECTED, "has label selectors that do not match the claim", remedy
            )
        if not claim.is_bound:
            return Selected(State.UNKNOWN, "includes the claim, which has no volume yet")
        if value_at(claim.obj, "spec.volumeMode") == "Block":
            return Selected(
                State.NO_DATA, "cannot mount a block volume", "dump the data with a backup command"
            )

        key = self._settings.annotation
        annotation = annotations_of(claim.obj).get(key)
        annotate = f'set the annotation {key} of the claim to "true"'
        if annotation is not None and annotation not in TRUE:
            return Selected(
                State.EXCLUDED, f"skips the claim, whose annotation {key} is not true", annotate
            )

        modes = set(value_at(claim.obj, "spec.accessModes") or [])
        if annotation is None and modes.isdisjoint({"ReadWriteOnce", "ReadWriteMany"}):
            # A second pod cannot mount a ReadWriteOncePod claim, so the annotation would block the backup.
            dump = (
                f"dump the data with the annotation {self._settings.command_annotation} of the pod"
            )
            remedy = dump if "ReadWriteOncePod" in modes else annotate
            return Selected(
                State.NOT_SELECTED,
                "skips claims that are not ReadWriteOnce or ReadWriteMany",
                remedy,
            )
        if annotation is None and self._settings.needs_annotation:
            return Selected(
                State.NOT_SELECTED, f"skips claims without the annotation {key}", annotate
            )

        path = posixpath.join(self._settings.data_path, claim.name)
        return Selected(State.COVERED, "copies the files of the claim", path=path)

    def _commands(self, claim: Claim) -> Iterator[Selected]:
        for pod in claim.pods:
            annotations = annotations_of(pod)
            if self._settings.command_annotation not in annotations or not self._selects(pod):
                continue

            container = (
                annotations.get("k8up.io/backupcommand-container")
                or pod["spec"]["containers"][0]["name"]
            )
            path = f"/{claim.namespace}-{container}{annotations.get('k8up.io/file-extension', '')}"
            if is_redacted(path):
                yield Selected(State.UNKNOWN, f"runs a backup command whose settings {REDACTED}")
            elif claim.content is Content.DATABASE:
                yield Selected(
                    State.COVERED,
                    "saves the output of the database's backup command",
                    path=path,
                    is_command=True,
                )
            else:
                yield Selected(
                    State.UNKNOWN,
                    "runs a backup command in the pod, which may read the claim",
                    path=path,
                )
            return

    def _pre_backup_commands(self, claim: Claim) -> Iterator[Selected]:
        for template in filter(self._selects, self._pre_backup_pods):
            is_mounted = claim.name in claim_names(value_at(template, "spec.pod.spec") or {})
            if is_mounted or claim.content is Content.DATABASE:
                yield Selected(
                    State.UNKNOWN, f"runs PreBackupPod {name_of(template)}, which may dump the data"
                )
