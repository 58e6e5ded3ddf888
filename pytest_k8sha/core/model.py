"""The core types: impact, severity, verdict, object references, run identity."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass, field
from enum import IntEnum, StrEnum
from typing import Any

from pytest_k8sha.core.assertions.truth import Conclusion
from pytest_k8sha.core.errors import UsageError

LABEL_RUN = "k8sha.dev/run"
LABEL_OWNER = "k8sha.dev/owner"
LABEL_EXPIRES = "k8sha.dev/expires"
"""Seconds since the epoch after which anybody may delete the object."""

LABEL_KEY = re.compile(
    r"(?:[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?/)?[A-Za-z0-9](?:[A-Za-z0-9._-]{0,61}[A-Za-z0-9])?"
)

PLATFORM = "platform"
"""The owner of cluster-scoped objects, of system namespaces, and of what a run creates."""
UNASSIGNED = "unassigned"
"""The owner of a namespace that neither a tenant mapping nor a label assigns to a team."""

METADATA_SERVICE = "169.254.169.254"
"""The instance metadata address of the major clouds, which also serves credentials. Checks that connect to it use
`pytest_k8sha.Cluster.metadata_service`; dry-run objects, which are never used, name this address."""

ALL_NAMESPACES = "a rule admits all namespaces"
"""An entry of `Finding.targets`. Such a rule shows in the cause code only if no other rule admits the same source."""
OTHER_TENANTS = "other tenants"
"""Stands for the sources in the name of a finding about pods that are open to all namespaces."""
EXCEPT_TENANT = "except from tenant "
"""Starts an entry of `Finding.targets` that names a tenant which is not among those sources."""

NOWHERE = "none"
"""A placeholder for the metadata address: no connection is attempted."""


class Impact(IntEnum):
    """The changes that a check may make to a cluster; each level includes the lower ones.

    A request above the cluster's ceiling is refused before it is sent. The levels can be compared::

        assert Impact.parse("rehearse") < Impact.DISRUPT
    """

    OBSERVE = 1
    """GET, LIST, WATCH and the access-review kinds."""
    REHEARSE = 2
    """Also writes with ``dryRun=All``."""
    EXERCISE = 3
    """Also its own labelled objects, in namespaces that the run created."""
    DISRUPT = 4
    """Also faults inside a declared blast radius."""

    @classmethod
    def parse(cls, text: str) -> Impact:
        try:
            return cls[text.strip().upper()]
        except KeyError:
            raise UsageError("unknown impact", value=text, allowed=[str(i) for i in cls]) from None

    def __str__(self) -> str:
        return self.name.lower()


class Severity(IntEnum):
    """How serious it is if a check fails. `check` takes the name in lower case, and the levels can be compared::

        assert Severity.parse("critical") > Severity.HIGH

    Reports show the severity with each check.
    """

    LOW = 1
    MEDIUM = 2
    HIGH = 3
    CRITICAL = 4

    @classmethod
    def parse(cls, text: str) -> Severity:
        try:
            return cls[text.strip().upper()]
        except KeyError:
            raise UsageError(
                "unknown severity", value=text, allowed=[str(s) for s in cls]
            ) from None

    def __str__(self) -> str:
        return self.name.lower()


class Purpose(StrEnum):
    """What a workload provides to many others. Reports list outages in this order."""

    DNS = "dns"
    ENTRY_POINT = "entry-point"
    DATABASE = "database"
    EPHEMERAL_DATABASE = "database-without-volume"


class Verdict(Conclusion, StrEnum):
    """The conclusion of a check, or of a finding about one subject::

        verdict, reason = judge.conclude()
        assert verdict is Verdict.PASSED, reason

    An error is never a denial, missing data is never a pass, and a check without subjects never passes.
    ``assert verdict`` raises `UsageError` unless it has passed, and so does ``assert finding``.
    """

    PASSED = "passed"
    FAILED = "failed"
    INCONCLUSIVE = "inconclusive"
    NOT_EVALUATED = "not evaluated"

    @property
    def is_passed(self) -> bool:
        return self is Verdict.PASSED


@dataclass(frozen=True, order=True)
class ObjectRef:
    """Names one object of a cluster. ``namespace`` is empty for cluster-scoped kinds::

        ref = ObjectRef("Deployment", "web", "shop", "apps/v1")  # or ObjectRef.of(manifest)
        judge.failed(ref, "it has one replica", code="single-replica")

    What is not stored in the API has no ``api_version``: the kinds ``Tenant``, ``Cluster`` and ``User``, and anything
    that has only a name.
    """

    kind: str
    name: str
    namespace: str = ""
    api_version: str = "v1"

    @classmethod
    def of(cls, obj: dict[str, Any]) -> ObjectRef:
        """The reference of an object as the API server returns it, or of a manifest."""
        meta = obj.get("metadata") or {}
        return cls(
            kind=obj.get("kind", ""),
            name=meta.get("name", ""),
            namespace=meta.get("namespace", ""),
            api_version=obj.get("apiVersion", "v1"),
        )

    @classmethod
    def for_namespace(cls, name: str) -> ObjectRef:
        return cls("Namespace", name)

    @classmethod
    def for_name(cls, name: str, kind: str = "") -> ObjectRef:
        """The reference of something that is not stored in the API, such as a ``User`` or a measured operation."""
        return cls(kind, name, api_version="")

    def as_dict(self) -> dict[str, str]:
        fields = {
            "kind": self.kind,
            "name": self.name,
            "namespace": self.namespace,
            "api_version": self.api_version,
        }
        return {key: value for key, value in fields.items() if key != "namespace" or value}

    def __str__(self) -> str:
        name = f"{self.namespace}/{self.name}" if self.namespace else self.name
        return f"{self.kind} {name}" if self.kind else name


@dataclass(frozen=True)
class Run:
    """A run's identity: stamped on every object that a run creates.

    ``expires`` is in seconds since the epoch. ``id`` and ``owner`` are valid label values. ``secrets`` are the values
    that this process handed out or planted: no record and no report may show them.

    For example::

        labels = cluster.get(f"namespace/{namespace}")["metadata"]["labels"]
        assert run.labels.items() <= labels.items()
    """

    id: str
    owner: str
    expires: int
    secrets: set[str] = field(default_factory=set, compare=False, repr=False)
    secret_values: dict[str, None] = field(default_factory=dict, compare=False, repr=False)
    """The values of the Secrets that this process sent or read, the most recent last."""

    @property
    def labels(self) -> dict[str, str]:
        return {LABEL_RUN: self.id, LABEL_OWNER: self.owner, LABEL_EXPIRES: str(self.expires)}


def nonce(prefix: str = "k8sha") -> str:
    """Returns a unique name: ``prefix`` and ten random characters, valid as a DNS label::

        name = nonce("probe")  # such as probe-3f9c01a7be

    Use it for the objects that a test creates, so that parallel runs do not collide.
    """
    return f"{prefix}-{os.urandom(5).hex()}"
