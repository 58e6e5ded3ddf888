"""Creates and reads manifest backups."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import AwareDatetime, BaseModel, Field, ValidationError

from pytest_k8sha import __version__
from pytest_k8sha.clusters.kube import manifests, normalize
from pytest_k8sha.clusters.kube.resources import Resource
from pytest_k8sha.core import limits, text_files
from pytest_k8sha.core.errors import (
    ApiError,
    FileProblem,
    FileProblems,
    Inconclusive,
    K8shaError,
    NotEvaluated,
    UsageError,
)
from pytest_k8sha.core.kubernetes.conditions import condition
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import Object, group_in, is_being_deleted, value_at
from pytest_k8sha.core.kubernetes.owners import controller
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.backups.manifests import archive, tokens
from pytest_k8sha.experiments.probes.cluster_health import control_plane

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.discovery import Kind


METADATA = "metadata.json"
KIND = "k8sha.dev/manifest-backup"
AT_ONCE = 8
"""The maximum number of concurrent requests."""

_METADATA = {"namespace": str, "labels": dict, "annotations": dict, "ownerReferences": list}
_BUILT_IN_FIELDS = {
    "spec": dict,
    "spec.volumeName": str,
    "spec.storageClassName": str,
    "spec.template.spec.priorityClassName": str,
    "spec.template.spec.runtimeClassName": str,
    "status": dict,
    "status.readyReplicas": int,
    "status.numberReady": int,
}
"""The fields that a restore reads before an API server has validated them."""
_WORDS = {str: "text", dict: "mapping", list: "list", int: "number"}


class Origin(BaseModel):
    """The cluster of a backup."""

    uid: str


class About(BaseModel):
    """The required content of ``metadata.json``. ``counts`` holds the number of objects by kind, and ``files`` the
    SHA-256 of each file."""

    cluster: Origin
    started: AwareDatetime
    completed: AwareDatetime
    counts: dict[str, int]
    files: dict[str, str]
    operator_objects: list[tuple[str, str, str]] = Field([], alias="operatorObjects")
    """The kind, namespace and name of each of `Backup.operator_objects`."""


@dataclass
class Backup:
    """The objects of a backup. ``about`` is its ``metadata.json``, or empty if that is missing or was written by
    another tool. ``places`` holds the file of each object."""

    path: Path
    objects: dict[Key, Object]
    places: dict[Key, str] = field(default_factory=dict)
    about: dict[str, Any] = field(default_factory=dict)
    digests: dict[str, str] = field(default_factory=dict)

    @property
    def kinds(self) -> set[str]:
        return {key.kind for key in self.objects}

    @property
    def operator_objects(self) -> set[Key]:
        """The objects that pods may need, and that are not restored because an operator creates them."""
        recorded = {Key("", *parts) for parts in self.about.get("operatorObjects", ())}
        return recorded.union(_operator_objects(self.objects))


def _operator_objects(objects: Mapping[Key, Object]) -> list[Key]:
    kinds = {"ConfigMap", "ServiceAccount"}
    return sorted(key for key, obj in objects.items() if key.qualified in kinds and controller(obj))


def inventory(
    cluster: ConnectedCluster, namespace: str = ""
) -> tuple[dict[Key, Object], dict[str, str]]:
    """Returns all current objects of every listable kind, and the kinds that could not be listed, with the reason.
    Those are named ``KIND.GROUP``, or ``*.GROUP`` if discovery failed for the group. Omits kinds that are never
    restored. With ``namespace``, returns only the objects inside it."""
    restorable = (k for k in cluster.kinds if (k.group, k.kind) not in normalize.NEVER)
    kinds = [k for k in restorable if "list" in k.verbs and "/" not in k.plural]
    if namespace:
        kinds = [kind for kind in kinds if kind.namespaced]

    unavailable = cluster.client.discovery.unavailable.items()
    problems = {
        f"*.{group_in(name)}": reason
        for name, reason in unavailable
        if not group_in(name).endswith(normalize.COMPUTED)
    }

    def list_kind(kind: Kind) -> list[Object]:
        try:
            return _listed(cluster, kind, namespace)
        except K8shaError as error:
            problems[f"{kind.kind}.{kind.group}"] = str(error).splitlines()[0]
            return []

    objects = {
        Key.of(obj): obj
        for items in parallel_map(list_kind, kinds, workers=AT_ONCE)
        for obj in items
    }
    if not namespace and "Namespace." not in problems:
        # Objects in a terminating namespace will be deleted, even without a deletionTimestamp.
        live = {
            key.name
            for key, obj in objects.items()
            if key.qualified == "Namespace" and not is_being_deleted(obj)
        }
        objects = {
            key: obj for key, obj in objects.items() if not key.namespace or key.namespace in live
        }

    return without_computed_endpoints(objects), problems


def list_objects(cluster: ConnectedCluster, namespace: str) -> dict[Key, Object]:
    """Returns all objects of a namespace. Raises `Inconclusive` if a kind cannot be listed."""
    objects, problems = inventory(cluster, namespace)
    if problems:
        reasons = "; ".join(f"{kind}: {reason}" for kind, reason in sorted(problems.items()))
        raise Inconclusive(
            f"not all objects of namespace {namespace} on cluster {cluster.name} can be listed: {reasons}",
            remedy="grant permission to list these kinds, or repair their APIService",
        )
    return objects


def without_computed_endpoints(objects: Mapping[Key, Object]) -> dict[Key, Object]:
    """Returns the objects without the Endpoints that the cluster generates for Services with a selector. The Endpoints
    of a Service without a selector, such as for an external database, are written by users and are kept."""

    def selects(key: Key) -> bool:
        service = objects.get(replace(key, kind="Service")) or {}
        return key.qualified == "Endpoints" and bool((service.get("spec") or {}).get("selector"))

    return {key: obj for key, obj in objects.items() if not selects(key)}


def _listed(cluster: ConnectedCluster, kind: Kind, namespace: str) -> list[Object]:
    """Returns the objects of a kind, or none if its definition was deleted after discovery."""
    client = cluster.client
    with ApiError.suppress(404):
        return Resource(client, kind).list(namespace)

    client.discovery.forget()
    if not client.discovery.by_plural(kind.group, kind.plural):
        return []
    return Resource(client, kind).list(namespace)


def make(cluster: ConnectedCluster, target: Path) -> Backup:
    """Writes a backup to the folder ``target``, which must be empty or absent. Only the current user can read it,
    because it contains every Secret. Writes one List file per kind and namespace, and ``metadata.json`` last.

    Raises `UsageError` if the folder is not empty, and `NotEvaluated` if the cluster has nothing to restore. Raises
    `K8shaError` if a kind cannot be read, because a silently incomplete backup is worse than none.
    """
    if target.exists() and (not target.is_dir() or any(target.iterdir())):
        raise UsageError(
            "a backup needs its own folder, and this one is not empty", value=str(target)
        )

    # Use the server's clock, as the objects' timestamps do. The local clock may differ.
    started = _server_time(cluster)
    objects, problems = inventory(cluster)
    if problems:
        reasons = "; ".join(f"{name}: {reason}" for name, reason in sorted(problems.items()))
        problem = f"{len(problems)} kinds could not be read, so no backup was created: {reasons}"
        raise UsageError(problem, remedy="grant this identity permission to list them")

    if all(normalize.skipped(obj) for obj in objects.values()):
        raise NotEvaluated(
            f"the cluster {cluster.name} has only the default objects, so there is nothing to back up"
        )

    target.mkdir(mode=0o700, parents=True, exist_ok=True)
    (target / METADATA).touch(mode=0o600)
    # Until it is written again at the end, the lack of `completed` marks the backup as interrupted.
    (target / METADATA).write_text(json.dumps({"kind": KIND, "started": started}))
    counts = Counter[str]()
    left_out = Counter[str]()
    groups: dict[str, list[Object]] = {}
    for key, obj in sorted(objects.items()):
        rule = normalize.skipped(obj)
        is_token = tokens.is_requested(obj)
        if rule and not is_token:
            left_out[rule] += 1
            continue

        file_name = f"{key.qualified}/{key.namespace or '_cluster'}.json"
        obj["metadata"].pop("managedFields", None)
        groups.setdefault(file_name, []).append(tokens.emptied(obj) if is_token else obj)
        counts[key.kind] += 1

    digests = {}
    for file_name, items in groups.items():
        file = target / file_name
        file.parent.mkdir(mode=0o700, exist_ok=True)
        text = json.dumps(
            {"apiVersion": "v1", "kind": "List", "items": items}, indent=1, ensure_ascii=False
        )
        file.touch(mode=0o600)
        file.write_text(text)
        digests[file_name] = sha256(text.encode()).hexdigest()

    about = {
        "kind": KIND,
        "tool": f"pytest-k8sha {__version__}",
        "cluster": {
            "name": cluster.name,
            "uid": cluster.capabilities.uid,
            "version": cluster.capabilities.version,
        },
        "started": started,
        "completed": _server_time(cluster),
        "counts": counts,
        "leftOut": left_out,
        "operatorObjects": [[k.kind, k.namespace, k.name] for k in _operator_objects(objects)],
        "files": digests,
    }
    (target / METADATA).write_text(json.dumps(about, indent=1))
    return read(target)


def _server_time(cluster: ConnectedCluster) -> str:
    return datetime.fromtimestamp(control_plane.server_time(cluster), UTC).isoformat()


def read(path: Path) -> Backup:
    """Reads a folder, tar or zip. Raises `FileProblems` with all errors: invalid YAML or JSON, a duplicate key or
    object, an object without a kind or name, a file that does not match ``metadata.json``, or a backup without
    objects."""
    backup = Backup(path, {})
    problems: list[FileProblem] = []
    for name, content in _without_top_folder(archive.files(path)).items():
        backup.digests[name] = sha256(content).hexdigest()
        if name == METADATA:
            backup.about = _about(content, name, problems)
            continue

        for obj in _objects(content, name, problems):
            key = Key.of(obj)
            if key in backup.objects:
                message = f"is a duplicate; it first appears in {backup.places[key]}"
                problems.append(FileProblem(name, 0, str(key), message))
            backup.objects.setdefault(key, obj)
            backup.places.setdefault(key, name)

    counted = Counter(key.kind for key in backup.objects)
    for kind, count in backup.about.get("counts", {}).items():
        if counted[kind] < count:
            problems.append(
                FileProblem(
                    METADATA, 0, f"counts.{kind}", f"is {count}, but {counted[kind]} were found"
                )
            )

    for name, digest in backup.about.get("files", {}).items():
        if name not in backup.digests:
            problems.append(FileProblem(name, 0, "", f"is listed in {METADATA}, but is missing"))
        elif backup.digests[name] != digest:
            problems.append(
                FileProblem(name, 0, "", f"does not match {METADATA}: its SHA-256 differs")
            )

    if not (backup.objects or problems):
        problems.append(
            FileProblem(str(path), 0, "", "is an empty backup: its files hold no object")
        )
    if list(backup.digests) == [archive.SINGLE_FILE] and not path.is_dir():
        problems = [replace(problem, path=str(path)) for problem in problems]
    if problems:
        raise FileProblems(problems)

    backup.objects = without_computed_endpoints(backup.objects)
    return backup


def _without_top_folder(files: dict[str, bytes]) -> dict[str, bytes]:
    """Returns the files by their names within the backup, even if the archive includes the top folder, as with ``tar
    czf b.tgz backup``."""
    top = next(iter(files)).partition("/")[0]
    if f"{top}/{METADATA}" in files and all(name.startswith(f"{top}/") for name in files):
        return {name.removeprefix(f"{top}/"): content for name, content in files.items()}
    return files


def _objects(content: bytes, name: str, problems: list[FileProblem]) -> Iterable[Object]:
    """Yields the valid objects of a file, including the items of Lists. Adds the others to ``problems``."""
    for document in _documents(content, name, problems):
        if document is None:
            continue

        listed = (
            isinstance(document, dict)
            and str(document.get("kind", "")).endswith("List")
            and "items" in document
        )
        items = (document["items"] or []) if listed else [document]
        if not isinstance(items, list):
            problems.append(
                FileProblem(name, 0, "items", f"a list is expected, not {type(items).__name__}")
            )
            continue

        for obj in items:
            invalid = _invalid_field(obj)
            if invalid:
                problems.append(FileProblem(name, 0, *invalid))
            else:
                yield obj


def _documents(content: bytes, name: str, problems: list[FileProblem]) -> list[Any]:
    """Parses a YAML or JSON file. Adds its errors to ``problems``."""
    try:
        text = text_files.decode(content, name)
    except FileProblems as error:
        problems += error.problems
        return []

    if not name.lower().endswith(".json"):
        # The round trip copies the parts that objects share through aliases.
        return [
            json.loads(json.dumps(document))
            for document, _ in manifests.parse(text, name, problems)
        ]

    def once(pairs: list[tuple[str, Any]]) -> Object:
        """Reports a duplicate key, of which `json.loads` would silently keep the last value."""
        mapping = dict(pairs)
        if len(mapping) < len(pairs):
            ((duplicate, _),) = Counter(key for key, _ in pairs).most_common(1)
            problems.append(FileProblem(name, 0, duplicate, "this key is given twice"))
        return mapping

    try:
        document = json.loads(text, object_pairs_hook=once)
        if not limits.nested_too_deeply(document):
            return [document]
        problems.append(FileProblem(name, 0, "", limits.NESTED_TOO_DEEPLY))
    except RecursionError:
        problems.append(FileProblem(name, 0, "", limits.NESTED_TOO_DEEPLY))
    except MemoryError:
        problems.append(FileProblem(name, 0, "", limits.OUT_OF_MEMORY))
    except ValueError as error:
        problems.append(FileProblem(name, getattr(error, "lineno", 0), "", f"is not JSON: {error}"))
    return []


def _invalid_field(obj: Any) -> tuple[str, str] | None:
    """Returns the field that makes this an invalid API object, with the reason. None if it is valid."""
    for key in ("apiVersion", "kind", "metadata.name"):
        if not isinstance(value_at(obj, key), str):
            return key, "is missing, or the document is not an object"

    for steps, message in manifests.secret_problems(obj):
        return f"{Key.of(obj)}: {'.'.join(steps)}", message

    shapes: dict[str, tuple[Any, type]] = {
        f"metadata.{key}": (obj["metadata"].get(key), kind) for key, kind in _METADATA.items()
    }
    if "." not in group_in(obj["apiVersion"]):  # a custom resource may have a spec of any shape
        shapes |= {key: (value_at(obj, key), kind) for key, kind in _BUILT_IN_FIELDS.items()}

    for key, (value, kind) in shapes.items():
        if value is not None and not isinstance(value, kind):
            return key, f"a {_WORDS[kind]} is expected, not {type(value).__name__}"

    try:
        normalize.skipped(obj)
        normalize.normal(obj)
        if normalize.built_in(obj):
            condition(obj, "Failed")
    except (AttributeError, KeyError, TypeError) as error:
        ref = Key.of(obj)
        return str(ref), f"is not a valid {ref.kind} ({type(error).__name__}: {error})"
    return None


def _about(content: bytes, name: str, problems: list[FileProblem]) -> dict[str, Any]:
    """Returns the content of ``metadata.json``; empty if it is invalid, or if another tool wrote it."""
    documents = _documents(content, name, problems)
    if not documents or not isinstance(documents[0], dict):
        problems.append(FileProblem(name, 0, "", "one JSON object is expected"))
        return {}

    about: dict[str, Any] = documents[0]
    if about.get("kind") != KIND:
        return {}  # other tools also write a file with this name
    if "completed" not in about:
        problems.append(
            FileProblem(name, 0, "completed", "is missing: this backup was interrupted")
        )
        return {}

    try:
        About.model_validate(about)
    except ValidationError as error:
        problems += [
            FileProblem(name, 0, ".".join(map(str, e["loc"])), e["msg"]) for e in error.errors()
        ]
        return {}
    return about
