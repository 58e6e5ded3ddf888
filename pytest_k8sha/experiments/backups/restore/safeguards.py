"""Decides what the copy of somebody else's objects may contain, and isolates its pods."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import Inconclusive
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.pod_templates import built_in_template
from pytest_k8sha.core.text import listed
from pytest_k8sha.experiments.backups.isolation import kinds
from pytest_k8sha.experiments.backups.isolation.namespaces import SUBJECT, RestoreIsolation
from pytest_k8sha.experiments.backups.manifests.apply import apply_in_order

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from pytest_k8sha.core.kubernetes.object_keys import Key
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.backups.restore.destination import Destination
    from pytest_k8sha.experiments.backups.restore.saved import SavedObjects

__tracebackhide__ = True  # hide this module's frames in pytest tracebacks


@dataclass(frozen=True)
class Exemptions:
    """What the user lets a copy do. The last three are passed to `RestoreIsolation`."""

    allow_kinds: Collection[str] = ()
    isolated: bool = True
    opt_out: str = "pass --no-isolation"
    allowed: Mapping[str, list[Object]] = field(default_factory=dict)
    hint: str = ""


@dataclass(frozen=True)
class Safeguards:
    """How a restore is kept from acting on production."""

    left_out: Mapping[Key, str] = field(default_factory=dict)
    """The objects that must not be created, each with the reason."""
    is_restricted: bool = False
    """Whether it creates copies that could do harm. Then it must create nothing but the objects that were examined."""
    isolation: RestoreIsolation | None = None
    is_isolation_off: bool = False

    def permitted(self, objects: Mapping[Key, Object]) -> dict[Key, Object]:
        """Returns the objects that are not left out."""
        return {key: obj for key, obj in objects.items() if key not in self.left_out}

    def delayed(self, objects: Mapping[Key, Object]) -> Mapping[Key, Object]:
        """Returns the restored objects, whose pods wait until they are isolated."""
        return self.isolation.delayed(objects) if self.isolation else objects

    def with_isolation(self, outcome: list[Finding]) -> list[Finding]:
        """Adds what is known about the isolation to the findings of a restore."""
        if self.isolation:
            return [*map(self.isolation.with_advice, outcome), self.isolation.finding()]
        if self.is_isolation_off:
            return [*outcome, Finding.skipped(SUBJECT, "it is turned off")]
        return outcome


def set_up(backup: SavedObjects, destination: Destination, exemptions: Exemptions) -> Safeguards:
    """Raises `Inconclusive` if nothing may be restored, or the pods cannot be isolated."""
    foreign = destination.foreign_objects(backup)
    if not foreign or destination.runs_nothing:
        return Safeguards(backup.leave_out({}))

    unsafe = kinds.left_out(foreign, exemptions.allow_kinds, isolated=exemptions.isolated)
    left_out = backup.leave_out(unsafe)
    if backup.restorable and backup.restorable.keys() <= left_out.keys():
        raise Inconclusive(
            "nothing was restored, because each object of the backup is excluded or may have effects outside the copy",
            value=listed(sorted({key.qualified for key in backup.restorable})),
            remedy="allow the kinds whose copies can do no harm, with allow_kinds, allowKinds or --allow-kind",
        )
    if not exemptions.isolated:
        return Safeguards(left_out, is_restricted=True, is_isolation_off=True)

    selected = {key: obj for key, obj in foreign.items() if key not in left_out}
    isolation = _isolate(selected, destination, exemptions)
    return Safeguards(left_out, is_restricted=True, isolation=isolation)


def _isolate(
    objects: Mapping[Key, Object], destination: Destination, exemptions: Exemptions
) -> RestoreIsolation | None:
    """Isolates the restored namespaces; in a whole cluster, those in which pods may start."""
    cluster = destination.cluster
    with_pods = {key.namespace for key, obj in objects.items() if _may_start_pods(key, obj)}
    names = sorted(destination.namespaces.values() or with_pods)
    if not names:
        return None

    isolation = RestoreIsolation(
        cluster, names, exemptions.opt_out, exemptions.allowed, exemptions.hint
    )
    if destination.namespaces:
        destination.cleanup.callback(isolation.stop_pods)
    else:
        # The policies need their namespaces, and must exist before anything else.
        namespaces = {key: obj for key, obj in objects.items() if key.qualified == "Namespace"}
        apply_in_order(cluster, namespaces)

    isolation.begin(objects)
    return isolation


def _may_start_pods(key: Key, obj: Object) -> bool:
    return bool(key.namespace) and (bool(built_in_template(obj)) or not kinds.is_known(key))
