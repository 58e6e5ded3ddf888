"""Interprets the fields in which a custom resource reports its state outside its conditions."""

from __future__ import annotations

import re
from collections.abc import Iterator
from enum import Enum, auto
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube.listing.status_fields import FieldType, StatusField
from pytest_k8sha.clusters.kube.listing.summaries import FIELDS, PHASES
from pytest_k8sha.core.kubernetes.objects import group_of, value_at
from pytest_k8sha.models.diagnosis import polarity
from pytest_k8sha.models.diagnosis.state import is_run
from pytest_k8sha.models.diagnosis.symptom import identifier, quote

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object


class Meaning(Enum):
    HEALTHY = auto()
    FAILED = auto()
    NOT_READY = auto()
    """Normal for a while, such as during a restart."""
    UNKNOWN = auto()


_SUCCEEDED = re.compile(r"success(ful)?|succeeded|completed?", re.IGNORECASE)
_HEALTHY = re.compile(
    r"(cluster|health_)?(ok|ready|running|healthy)|accepted|active|applied|attached|available|bound|compliant"
    r"|connected|created|deployed|enabled|established|green|initialized|installed|online|operational|provisioned"
    r"|synced|uptodate|valid",
    re.IGNORECASE,
)
_FAILED = re.compile(
    r"degraded|error|failed|failure|faulted|health_(err|warn)|invalid|noncompliant|red|rejected|unhealthy",
    re.IGNORECASE,
)
# These count only for a whole object, because an unused part, such as a network interface, is down too.
_DOWN = re.compile(
    r"broken|corrupt(ed)?|crashed|(crashloop|imagepull)backoff|dead|down|offline|oomkilled|unreachable",
    re.IGNORECASE,
)
# A healthy object has recovered from its last operation, but still lacks a backup that failed.
_LAST_OPERATION = re.compile(
    r"(last|latest)(?!(Full|Scheduled)?(Backup|Snapshot|Archiv))|operation"
)

_OWN_STATES = {
    # The operator has a fixed sentence for each state.
    ("minio.min.io", "Tenant"): {
        "Another MinIO Tenant already exists in the namespace": Meaning.FAILED,
        "Different versions across MinIO Pools": Meaning.FAILED,
        "Pool Decommissioning Not Allowed": Meaning.FAILED,
        "Statefulset not controlled by operator": Meaning.FAILED,
        "Tenant credentials are not set properly": Meaning.FAILED,
    },
    # Its phase is the result that it has published for a commit.
    ("promoter.argoproj.io", "CommitStatus"): {"failure": Meaning.HEALTHY},
}
"""The states that the general rules misread, as in resource_customizations of argoproj/argo-cd."""


def fields_of(obj: Object) -> list[StatusField]:
    """Returns the fields of a summary. A built-in object has none."""
    return value_at(obj, f"status.{FIELDS}") or []


def meaning_of(obj: Object, field: StatusField) -> Meaning:
    if field.type is FieldType.ERROR:
        return Meaning.FAILED
    if field.type is FieldType.READINESS:
        return _readiness(field.value)

    own_states = _own_states(obj)
    if field.value in own_states:
        return own_states[field.value]

    word = _word(field)
    if _HEALTHY.fullmatch(word) or _SUCCEEDED.fullmatch(word):
        return Meaning.HEALTHY

    if _DOWN.fullmatch(word) and field in _phases(obj):
        return Meaning.FAILED

    # UPDATE_FAILED and update-failed mean the same as UpdateFailed.
    if word.isupper() or word.islower():
        camel_case = re.sub("[_-]", "", word.title())
    else:
        camel_case = word
    if _FAILED.fullmatch(word) or (camel_case.isalpha() and polarity.names_failure(camel_case)):
        return Meaning.FAILED
    return Meaning.UNKNOWN


def failures(obj: Object) -> Iterator[tuple[Meaning, str]]:
    """Yields the meaning and a redacted description of each field which says that an object does not work."""
    for field in fields_of(obj):
        meaning = meaning_of(obj, field)
        if meaning in {Meaning.FAILED, Meaning.NOT_READY} and not _is_overruled(obj, field):
            yield meaning, _describe(obj, field)


def has_succeeded(run: Object) -> bool:
    """Whether the phase of a run says that it has succeeded; if it has none, whether all its other states do."""
    states = _phases(run) or [f for f in fields_of(run) if f.type is FieldType.STATE]
    return bool(states) and all(_SUCCEEDED.fullmatch(field.value) for field in states)


def _own_states(obj: Object) -> dict[str, Meaning]:
    return _OWN_STATES.get((group_of(obj), obj["kind"]), {})


def _word(field: StatusField) -> str:
    """Returns a state without the explanation that some controllers append, as in ``ERROR, no such key``."""
    return re.split("[,:]", field.value)[0]


def _readiness(value: str) -> Meaning:
    ready, _, total = value.partition("/")
    if value == "true" or ready == total:
        return Meaning.HEALTHY
    return Meaning.NOT_READY if ready in {"false", "0"} else Meaning.UNKNOWN


def _phases(obj: Object) -> list[StatusField]:
    """Returns the states that describe an object as a whole."""
    return [field for field in fields_of(obj) if field.path in {*PHASES, "health.status"}]


def _is_overruled(obj: Object, field: StatusField) -> bool:
    """Whether the rest of the status shows that a failure in one field does not matter."""
    phases = _phases(obj)
    if field in phases:
        return False

    conditions = obj["status"]["conditions"]
    # A run may retry a step, or be allowed to fail in one.
    if has_succeeded(obj) or (is_run(obj) and (phases or conditions)):
        return True

    is_ready = bool(polarity.healthy_summary(conditions))
    if field.type is FieldType.READINESS:
        reasons = [c.get("reason", "") for c in conditions if c["type"] in polarity.SUMMARIES]
        reasons += [phase.value.title() for phase in phases]
        return is_ready or any(map(polarity.is_intended, reasons))

    # The last error, and the result of the last operation, stay after the object has recovered.
    if field.type is FieldType.ERROR or _LAST_OPERATION.match(field.path):
        overall = [*phases, *(f for f in fields_of(obj) if f.path in {"ready", "healthy"})]
        is_healthy = {meaning_of(obj, other) for other in overall} == {Meaning.HEALTHY}
        is_behind = any(other.value == "OutOfSync" for other in fields_of(obj))
        return (is_ready or is_healthy) and not is_behind
    return False


def _describe(obj: Object, field: StatusField) -> str:
    if field.type is FieldType.ERROR:
        return quote({"message": field.value}, f"status.{field.path} is set")

    word = _word(field)
    is_known = (
        field.type is FieldType.READINESS
        or word in _own_states(obj)
        or _FAILED.fullmatch(word)
        or _DOWN.fullmatch(word)
    )
    shown = word if is_known else identifier(word)
    return quote(obj["status"], f"status.{field.path} is {shown}")
