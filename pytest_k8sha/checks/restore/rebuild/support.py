"""What a system declares about a rebuild of the cluster."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.registry import ExtensionPoint, System, systems

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.models.backups.objects import ClusterObjects

ListKind = Callable[[str, str], list[Object]]


class Use(Enum):
    """What a rebuild needs an object for. The value is the cause code."""

    DECRYPTION = "decryption-key"
    BACKUP = "backup-key"
    ACCESS = "credentials"
    CONFIGURATION = "unmanaged-configuration"


@dataclass(frozen=True)
class NeededObject:
    """An object that a rebuild needs. ``purpose`` continues "it holds"."""

    ref: ObjectRef
    use: Use
    purpose: str
    is_generated_here: bool = False
    """Whether the cluster generated its value, so that nobody has a copy unless they exported it."""
    opens_object_backups: bool = False
    """Whether the backups of objects cannot be read without it, so that its copy in them does not count."""
    needed_by: Collection[str] = ()
    """The GitOps sources and secret stores that do not work without it, and so cannot create it."""
    obj: Object | None = None
    """The object itself, unless it is a Secret or a ConfigMap that can be found by its name."""
    remedy: str = ""


@dataclass(frozen=True)
class NeededServer:
    """A server that ``client`` reads during a rebuild. ``role`` is a noun, such as ``Git server``."""

    address: str
    client: ObjectRef
    role: str
    deploys: Collection[str] = ()
    """The sources that read it, as `DeploymentTool.source_of` names them."""


@dataclass(frozen=True)
class GeneratedSecret:
    """A Secret that a controller writes for ``generator``, with values from ``server`` if there is one."""

    ref: ObjectRef
    generator: Object
    server: NeededServer | None = None
    is_random: bool = False
    """Whether it gets another value when it is created again."""


@dataclass(frozen=True)
class AppliedObjects:
    """All objects that a source of a GitOps tool has applied, each as the text of its `ObjectRef`."""

    source: str
    objects: Collection[str]
    removed: Collection[str] = ()
    """The objects that are no longer in the source, and still have its labels."""


@dataclass(frozen=True)
class ObjectBackup:
    """A recent backup of objects that is not known to be lost with the cluster.

    ``holds`` gets an object and its labels, or None if they are unknown. It returns None if it cannot tell.
    """

    name: str
    tool_namespace: str
    holds: Callable[[ObjectRef, Mapping[str, str] | None], bool | None]


Declaration = NeededObject | NeededServer | GeneratedSecret | AppliedObjects | ObjectBackup


@dataclass(frozen=True)
class RecoveryPod:
    """A pod that exists only while ``subject`` is recovered. ``name`` is for messages: ``the recovery Job``."""

    subject: ObjectRef
    name: str
    template: Object
    settings: str
    """Where a user sets its security context and resources."""
    counterpart: Object | None = None
    """The pod, or template, that does the corresponding work today, such as making the backups."""
    store: str | None = None
    """The URL of the store that it reads: empty if that is unknown, and None if it connects to none."""
    selector: str = ""
    """A label by which a policy can select it."""
    needs_api_server: bool = False
    has_default_image: bool = False
    """Whether its image is the project's default, which the installation may have replaced."""
    doubt: str = ""
    """Why the real pod may differ from ``template``."""


@dataclass(frozen=True)
class RecoveryInput:
    """The objects of a cluster or of manifests. ``cluster`` is None for manifests."""

    list: ListKind
    cluster: ClusterObjects | None = None

    def find(self, group: str, kind: str, name: object, namespace: str = "") -> Object | None:
        for obj in self.list(group, kind):
            if name_of(obj) == name and obj["metadata"].get("namespace", "") == namespace:
                return obj
        return None


@dataclass(frozen=True)
class RebuildSupport:
    """A system's part in a rebuild. It is loaded only if there is an API group of which the system ``reads`` a kind."""

    declarations: Callable[[ClusterObjects], Iterable[Declaration]] = lambda _: ()
    recovery_pods: Callable[[RecoveryInput], Iterable[RecoveryPod]] = lambda _: ()
    recovery_settings: Callable[[RecoveryInput], Iterable[Finding]] = lambda _: ()
    """Judges what the system's objects would do if they were created again."""


REBUILD_SUPPORT: ExtensionPoint[RebuildSupport] = ExtensionPoint(
    "AddOn.rebuild_support", RebuildSupport
)


def support_for(groups: Collection[str]) -> Iterator[tuple[System, RebuildSupport]]:
    """Yields the support of the systems with one of these API groups."""
    for system in systems():
        if any(rule.api_group in groups for rule in system.reads):
            for support in REBUILD_SUPPORT.provided_by(system):
                yield system, support


def secret_beside(obj: Object, name: str) -> ObjectRef:
    """Returns the reference to a Secret in the namespace of an object."""
    return ObjectRef("Secret", name, obj["metadata"].get("namespace", ""))


def job_labels(name: str) -> dict[str, str]:
    """Returns the labels with which the pods of a Job name it."""
    return {"job-name": name, "batch.kubernetes.io/job-name": name}
