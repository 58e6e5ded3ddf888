"""Reads a Velero backup from the object store: the objects in its archive, and Velero's metadata.

``backups/NAME/NAME.tar.gz`` holds ``resources/RESOURCE.GROUP/{namespaces/NS,cluster}/OBJECT.json`` (Velero, "Output
file format", 1.1.0), and a second copy of each object in the preferred version of its group.
"""

from __future__ import annotations

import gzip
import json
import re
import zlib
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.errors import FileProblem
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.timestamps import seconds_of
from pytest_k8sha.experiments.backups.buckets import Bucket, Item, opened
from pytest_k8sha.experiments.backups.manifests import archive
from pytest_k8sha.experiments.backups.manifests.backup import without_computed_endpoints
from pytest_k8sha.extension import FileProblems, Inconclusive, ObjectRef, labels_of
from pytest_k8sha.systems.velero.template import Choice, includes

if TYPE_CHECKING:
    from pytest_k8sha.systems.velero.restore_plan_sections import VeleroPlan

API = "velero.io/v1"
ENDED = frozenset({"Completed", "PartiallyFailed", "Failed", "FailedValidation"})
"""The terminal phases of a backup or a restore."""

# Matches "nightly/nightly.tar.gz", and captures the backup's name.
_ARCHIVE = re.compile(r"([^/]+)/\1\.tar\.gz")
# Matches "resources/deployments.apps/namespaces/shop/web.json", and captures the resource. The second copy of an
# object is one folder deeper, and does not match.
_OBJECT = re.compile(r"^resources/([^/]+)/(?:cluster|namespaces/[^/]+)/[^/]+\.json$")


@dataclass
class Stored:
    """One backup, as read from the object store."""

    name: str
    held: dict[Key, dict[str, Any]]
    """The objects that were read from the archive. `objects` returns them only if there are no problems."""
    about: dict[str, Any]
    """The Backup object with its status, from ``velero-backup.json``."""
    resources: dict[Key, str] = field(default_factory=dict)
    """The resource of each object, such as ``deployments.apps``."""
    volumes: list[dict[str, Any]] = field(default_factory=list)
    """How the data of each volume was backed up."""
    problems: list[FileProblem] = field(default_factory=list)
    """Why the backup's files cannot be read. A backup with problems cannot be restored."""
    has_volume_info: bool = True
    """Whether the store has the file that ``volumes`` is read from. Velero writes it since 1.13."""

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef.for_name(f"backup {self.name}")

    @property
    def objects(self) -> dict[Key, dict[str, Any]]:
        """The objects in the archive. Raises `Inconclusive` if it could not be read."""
        if self.problems:
            raise Inconclusive(f"the backup {self.name} cannot be read: {self.problems[0]}")
        return self.held

    @property
    def status(self) -> dict[str, Any]:
        return dict(self.about.get("status") or {})

    @property
    def spec(self) -> dict[str, Any]:
        return dict(self.about.get("spec") or {})

    @property
    def labels(self) -> dict[str, str]:
        return dict(labels_of(self.about))

    @property
    def location(self) -> str:
        """The name of the storage location that it is kept in."""
        return str(self.spec.get("storageLocation") or "default")

    def moment(self, key: str) -> float:
        """Returns a timestamp of its status, in seconds since the epoch. Raises `Inconclusive` if the field is
        missing."""
        try:
            return seconds_of(str(self.status[key]))
        except (KeyError, ValueError) as error:
            problem = (
                f"the backup {self.name} has no {key}; its phase is {self.status.get('phase')}"
            )
            raise Inconclusive(problem) from error


def read(plan: VeleroPlan, folder: Path) -> Stored:
    """Downloads and reads the backup that the plan names.

    If the plan names none, reads the newest backup that covers the plan's namespaces, since several schedules
    may share a store, or else the newest of all. The archive is written temporarily to ``folder``, which must be
    private. An archive that is damaged, or that contains links or paths outside itself, is reported in
    ``problems``.

    Raises `Inconclusive` if the store has no such backup or cannot be read, and `FileProblems` if Velero's
    metadata cannot be read.
    """
    # Velero treats a prefix as a folder: `prod` must not match `prod-dr`, or another cluster's subfolder.
    prefix = plan.store.prefix.strip("/")
    folder_key = f"{prefix}/backups/".lstrip("/")
    bucket, items, archives = _archives(plan, folder_key)
    if not archives and prefix.rpartition("/")[2] == "backups":
        # The plan points directly at `backups/`. Velero rejects a location that contains another location's backups.
        folder_key = f"{prefix}/"
        bucket, items, archives = _archives(plan, folder_key)

    candidates = [(item, name) for item, name in archives if plan.backup in {"", name}]
    if not candidates:
        raise Inconclusive(
            f"the store {plan.store.name} holds no backup {plan.backup or 'at all'} in {folder_key}"
        )

    item, name, about = _newest(bucket, candidates, plan)
    keys = {entry.key for entry in items}
    volume_info_key = f"{_folder_of(item)}/{name}-volumeinfo.json.gz"
    stored = Stored(name, {}, about, has_volume_info=volume_info_key in keys)
    try:
        _load_objects(stored, bucket.get(item.key), folder)
        if stored.has_volume_info:
            stored.volumes = _volumes(bucket.get(volume_info_key), volume_info_key)
    except FileProblems as error:
        stored.problems = error.problems
    return stored


def _archives(plan: VeleroPlan, prefix: str) -> tuple[Bucket, list[Item], list[tuple[Item, str]]]:
    """Returns the objects in a folder of the store, and the archives among them with their backup names."""
    bucket = opened(plan.store.model_copy(update={"prefix": prefix}))
    items = bucket.items()
    archives = []
    for item in items:
        match = _ARCHIVE.fullmatch(item.key.removeprefix(prefix))
        if match:
            archives.append((item, match[1]))
    return bucket, items, archives


def _folder_of(item: Item) -> str:
    return item.key.rpartition("/")[0]


def _load_objects(stored: Stored, content: bytes, folder: Path) -> None:
    """Adds the objects of the archive ``content`` to ``stored``. Raises `FileProblems`."""
    file_path = folder / f"velero-{stored.name}.tar.gz"
    file_path.touch(mode=0o600)
    file_path.write_bytes(content)
    try:
        files = archive.files(file_path)
    finally:
        file_path.unlink()

    for file, text in files.items():
        match = _OBJECT.match(file)
        if match:
            obj = _parse_json(text, file, dict)
            stored.held[Key.of(obj)] = obj
            stored.resources[Key.of(obj)] = match[1]

    stored.held = without_computed_endpoints(stored.held)


def _volumes(content: bytes, file: str) -> list[dict[str, Any]]:
    try:
        return _parse_json(gzip.decompress(content), file, list)
    except (OSError, EOFError, zlib.error) as error:
        raise FileProblems([FileProblem(file, 0, "", f"cannot be unpacked: {error}")]) from error


def _newest(
    bucket: Bucket, archives: Iterable[tuple[Item, str]], plan: VeleroPlan
) -> tuple[Item, str, dict[str, Any]]:
    """Returns the newest archive that covers all of the plan's namespaces, or else the newest of all, with its name and
    metadata.

    Skips a backup in progress unless the plan names it: its archive can be in the store hours before its volume data.
    Prefers a full backup over one of a few kinds (such as hourly Secrets), unless it is older by more than the maximum
    backup age.
    """
    finished: list[tuple[Item, str, dict[str, Any]]] = []
    few_kinds = None  # the newest backup that covers the namespaces, but only some kinds
    for item, name in sorted(archives, key=lambda pair: pair[0].modified, reverse=True):
        if few_kinds:
            few_kinds_item, _, _ = few_kinds
            if few_kinds_item.modified - item.modified > plan.max_age:
                break

        content = bucket.get(f"{_folder_of(item)}/velero-backup.json")
        about = _parse_json(content, "velero-backup.json", dict)
        if not plan.backup and (about.get("status") or {}).get("phase") not in ENDED:
            continue

        backup = (item, name, about)
        finished.append(backup)
        spec = about.get("spec") or {}
        if not all(includes(spec, namespace) for namespace in plan.namespaces):
            continue

        # Ignore resources excluded by name: Velero excludes some from every backup, and the content check reports
        # the rest.
        if Choice.of(spec).takes("", plan.labels):
            return backup
        few_kinds = few_kinds or backup

    if not finished:
        raise Inconclusive(f"every backup in the store {plan.store.name} is still in progress")
    return few_kinds or finished[0]


def _parse_json[Found: (dict[str, Any], list[dict[str, Any]])](
    content: bytes, name: str, kind: type[Found]
) -> Found:
    try:
        document = json.loads(content)
    except ValueError as error:
        raise FileProblems([FileProblem(name, 0, "", f"is not JSON: {error}")]) from error

    if not isinstance(document, kind):
        raise FileProblems([FileProblem(name, 0, "", f"a JSON {kind.__name__} is expected")])
    return document
