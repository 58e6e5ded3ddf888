"""Decides whether anything that determines what a backup saves, or where, has changed since it was made.

Each tool lists its inputs, with the fields that are known to be harmless. A change of any other field outdates the
backup. The evidence is the copy of the settings that the backup keeps, such as the pod template of a Job. Without
one, it is the time of the last write in ``managedFields``.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any

from pytest_k8sha.checks.restore.coverage.creation import (
    awaiting_next_backup,
    created_at,
    is_recreated,
)
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.core.kubernetes.timestamps import seconds_or_zero
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.models.backups.objects import is_redacted
from pytest_k8sha.models.backups.tools import State

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.backups.objects import ClusterObjects
    from pytest_k8sha.models.backups.tools import Coverage

_NAMED_LISTS = frozenset({"containers", "initContainers", "env", "volumes"})
_LOGIN_KEYS = (
    "*access?key*", "*session?token", "password", "pgpassword", "mysql_pwd", "db?password", "*postgres*password",
    "*mysql*password", "*mariadb*password", "*mongo*password", "*redis*password", "ca.crt", "tls.crt", "tls.key",
)  # fmt: skip
"""The keys of a Secret that only log in. The password of a repository is not one: it encrypts the backups."""


@dataclass(frozen=True)
class BackupInput:
    """The part of an object that decides what a backup saves, or where.

    ``harmless`` and ``defaulted`` have shell patterns for paths below ``part``. A pattern includes the fields below it.
    """

    obj: Object
    part: str = "spec"
    harmless: Sequence[str] = ()
    used: Object | None = None
    """The part as the last backup used it, if that backup keeps a copy."""
    defaulted: Sequence[str] = ()
    """The fields that the tool fills in its copy if the object lacks them."""
    controller: str = ""
    """A field manager that writes to the object all the time, and itself discards the backups that it outdates."""


def data_inputs(
    objects: ClusterObjects, kind: str, namespace: str, name: str, key: str = ""
) -> list[BackupInput]:
    """Returns a Secret or ConfigMap, or one key of it, as an input. Empty if it is missing or cannot be listed."""
    obj = (objects.data_keys(kind) or {}).get((namespace, name))
    if obj is None:
        return []

    typed = {"apiVersion": "v1", "kind": kind, **obj}
    unused = [other for other in obj.get("data") or () if key and other != key]
    logins = _LOGIN_KEYS if kind == "Secret" else ()
    return [BackupInput(typed, "data", [*unused, *logins])]


def change_since(
    objects: ClusterObjects, backup: Object, backup_time: str, inputs: Iterable[BackupInput]
) -> str:
    """Describes the first change since ``backup_time``, which the object ``backup`` reports. Empty if there is none."""
    if not seconds_or_zero(backup_time):
        return ""

    for each in inputs:
        name = ObjectRef.of(each.obj)
        is_new = is_recreated(objects, each.obj, backup, backup_time)

        # The clock of the backup tool may be behind that of the API server.
        since = max(seconds_or_zero(backup_time), created_at(backup), created_at(each.obj))
        written = None if objects.is_copy else _fields_written_after(each, since)

        if each.used is not None:
            # An admission webhook may have altered the copy, so a value differs only if it may have been written.
            is_untouched = written == [] and not is_new
            field = next(_differences(each, each.used, only_removed=is_untouched), "")
            if field:
                return f"{each.part}.{field} of {name} has changed since the last backup"
        elif is_new:
            return f"{name} is newer than the last backup"
        elif written:
            return f"{name} was written after the last backup, which may have changed {each.part}"
    return ""


def by_changes(answer: Coverage) -> Coverage:
    """Keeps an outdated backup from passing. A failure stands, since no newer backup exists."""
    if answer.state is not State.COVERED or not answer.outdated_by:
        return answer

    problem = f"{answer.outdated_by}; the next backup counts"
    return awaiting_next_backup(replace(answer, is_continuous=False), problem)


def _fields_written_after(each: BackupInput, since: float) -> list[str] | None:
    """Returns the deciding fields whose manager has written after a time. None if the object has no managers.

    A manager has one time for all of its fields, so it may have changed only another one.
    """
    metadata = each.obj["metadata"]
    entries = metadata.get("managedFields")
    if not entries:
        return None
    if metadata.get("generation") == 1 and each.part.startswith("spec"):
        return []

    fields: list[str] = []
    for entry in entries:
        is_by_controller = entry.get("subresource") or entry.get("manager") == each.controller
        if not is_by_controller and seconds_or_zero(entry.get("time")) > since:
            fields += _managed_fields(each, entry)
    return [field for field in fields if not _matches(field, each.harmless)]


def _managed_fields(each: BackupInput, entry: Object) -> Iterable[str]:
    """Returns the paths below the part that a manager owns. An entry without its list of fields may own any."""
    if "fieldsV1" not in entry:
        return dict(_values(value_at(each.obj, each.part)))

    owned = entry["fieldsV1"]
    for name in each.part.split("."):
        if f"f:{name}" not in owned:
            return []
        owned = owned[f"f:{name}"]
    return _paths(owned)


def _paths(fields: Object, path: tuple[str, ...] = ()) -> Iterator[str]:
    """Yields the leaves of a ``fieldsV1``. An item of a list has its name, as in `_values`."""
    if not fields:
        yield ".".join(path)

    for key, below in fields.items():
        prefix, _, name = key.partition(":")
        if prefix == "k":
            name = json.loads(name).get("name", "item")
        if key != ".":
            yield from _paths(below, (*path, name))


def _values(value: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    """Yields the path and the value of each field that is set."""
    if isinstance(value, list) and path and path[-1] in _NAMED_LISTS:
        value = {item.get("name", ""): item for item in value}
    elif isinstance(value, list) and all(isinstance(item, dict) for item in value):
        value = {str(index): item for index, item in enumerate(value)}

    if isinstance(value, dict):
        for name, below in value.items():
            yield from _values(below, (*path, name))
    elif value not in (None, ""):
        yield ".".join(path), value


def _differences(each: BackupInput, used: Object, *, only_removed: bool) -> Iterator[str]:
    """Yields the deciding fields in which the object differs from the copy that the backup used."""
    if each.obj["metadata"].get("generation") == 1 and only_removed:
        return

    current = dict(_values(value_at(each.obj, each.part)))
    previous = dict(_values(used))
    for field in sorted(current.keys() | previous.keys()):
        now, then = current.get(field), previous.get(field)
        if now == then or _matches(field, each.harmless):
            continue

        # The API server records no time for the removal of a field.
        if now is None:
            if not _matches(field, each.defaulted):
                yield field
        elif not only_removed and _is_comparable(now, then):
            yield field


def _is_comparable(now: object, then: object) -> bool:
    """A snapshot can redact a value in one object, and keep it in another."""
    return then is None or is_redacted(now) == is_redacted(then)


def _matches(field: str, patterns: Iterable[str]) -> bool:
    path = f"{field.lower()}."
    return any(fnmatchcase(path, f"{pattern.lower()}.*") for pattern in patterns)
