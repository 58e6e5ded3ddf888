"""Resource policies: ConfigMaps in Velero's namespace that exclude data from the backups that refer to them.

The format is Velero's (its documentation, "Resource filtering"). Unknown fields are rejected, because they could
exclude anything.
"""

from __future__ import annotations

from collections.abc import Mapping
from fractions import Fraction
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, Literal

from pydantic import Field, field_validator

from pytest_k8sha.core.kubernetes.quantity import parse
from pytest_k8sha.core.plan_file import PlanModel
from pytest_k8sha.core.yaml_io.models import load_text as typed_text
from pytest_k8sha.extension import FileProblems, Inconclusive, K8shaError, labels_of

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster

Words = Annotated[str, Field(pattern="^(in|ex)cluded(Cluster|Namespace)ScopedResources$")]
"""The filter fields that a policy and a backup template have in common."""


class Source(PlanModel):
    """The source of a volume: an NFS export or a CSI driver. Omitted fields match anything."""

    server: str = ""
    path: str = ""
    driver: str = ""
    attributes: dict[str, str] = Field(default_factory=dict, alias="volumeAttributes")

    def fit(self, source: Mapping[str, Any] | None) -> bool:
        """Whether the ``nfs`` or ``csi`` field of a PersistentVolume matches."""
        if source is None:
            return False
        required = {"server": self.server, "path": self.path, "driver": self.driver}
        return (
            all(source.get(name) == value for name, value in required.items() if value)
            and self.attributes.items() <= (source.get("volumeAttributes") or {}).items()
        )


class Conditions(PlanModel):
    """The conditions that a volume must all meet for a rule to apply."""

    capacity: tuple[Fraction, Fraction] = (Fraction(0), Fraction(0))
    classes: list[str] = Field(default_factory=list, alias="storageClass")
    nfs: Source | None = None
    csi: Source | None = None
    types: list[str] = Field(default_factory=list, alias="volumeTypes")
    labels: dict[str, str] = Field(default_factory=dict, alias="pvcLabels")
    phases: list[str] = Field(default_factory=list, alias="pvcPhase")
    modes: list[str] = Field(default_factory=list, alias="pvcVolumeMode")
    access: list[str] = Field(default_factory=list, alias="pvcAccessModes")

    @field_validator("capacity", mode="before")
    @classmethod
    def _range(cls, text: Any) -> Any:
        """Parses a range such as ``10Gi,100Gi``. An omitted end becomes 0, which means no limit."""
        return tuple(parse(end.strip() or 0) for end in str(text).split(","))

    @field_validator("modes", mode="before")
    @classmethod
    def _one_mode(cls, value: Any) -> Any:
        return [value] if isinstance(value, str) else value  # a single value up to Velero 1.18

    def fit(self, claim: Mapping[str, Any], volume: Mapping[str, Any]) -> bool:
        """Whether a claim and its volume meet all conditions. An omitted condition matches anything."""
        return self._fit_volume(volume["spec"]) and self._fit_claim(claim)

    def _fit_volume(self, spec: Mapping[str, Any]) -> bool:
        least, most = self.capacity
        size = parse(spec["capacity"]["storage"])
        if size < least or (most and size > most):
            return False
        if self.classes and spec.get("storageClassName") not in self.classes:
            return False
        if self.nfs is not None and not self.nfs.fit(spec.get("nfs")):
            return False
        if self.csi is not None and not self.csi.fit(spec.get("csi")):
            return False
        return not self.types or any(volume_type in spec for volume_type in self.types)

    def _fit_claim(self, claim: Mapping[str, Any]) -> bool:
        spec = claim["spec"]
        status = claim.get("status") or {}
        has_labels = self.labels.items() <= labels_of(claim).items()
        if not has_labels:
            return False
        if self.phases and status.get("phase") not in self.phases:
            return False
        if self.modes and spec.get("volumeMode") not in self.modes:
            return False
        return not self.access or set(spec["accessModes"]) == set(self.access)


class Action(PlanModel):
    """How the data of a volume are backed up."""

    type: Literal["skip", "snapshot", "fs-backup", "custom"]
    parameters: dict[str, Any] = Field(default_factory=dict)


class VolumeRule(PlanModel):
    """The action for matching volumes. The first matching rule applies."""

    conditions: Conditions = Field(default_factory=Conditions)
    action: Action


class Policy(PlanModel):
    """The content of a resource policy ConfigMap."""

    scalars_as_text: ClassVar[bool] = True
    """Velero parses scalars as strings (internal/resourcepolicies, with gopkg.in/yaml.v3), so labels need no quotes."""

    version: Literal["v1"]
    volumes: list[VolumeRule] = Field(default_factory=list, alias="volumePolicies")
    resources: dict[Words, list[str]] = Field(default_factory=dict, alias="includeExcludePolicy")


class MissingPolicy(K8shaError):
    """The ConfigMap ``name`` does not exist, so Velero rejects each backup that it applies to."""

    def __init__(self, name: str) -> None:
        super().__init__(f"the resource policy {name} does not exist")
        self.name = name


def effective(cluster: ConnectedCluster, namespace: str, own_name: str, global_name: str) -> Policy:
    """Returns the policy of a backup, from its own ConfigMap and the server's global one. Either name may be empty.

    Raises `MissingPolicy`, `Inconclusive` for an unsupported policy, and `RequestError` if one cannot be read.
    """
    own = _read(cluster, namespace, own_name)
    # Only the volume rules of the global policy apply, after those of the backup.
    global_rules = _read(cluster, namespace, global_name).volumes
    return own.model_copy(update={"volumes": [*own.volumes, *global_rules]})


def _read(cluster: ConnectedCluster, namespace: str, name: str) -> Policy:
    if not name:
        return Policy(version="v1")

    config_map = cluster.resource("v1", "ConfigMap").find(name, namespace)
    if config_map is None:
        raise MissingPolicy(name)

    texts = [*(config_map.get("data") or {}).values()]
    if len(texts) != 1:
        raise Inconclusive(
            f"{namespace}/{name} has {len(texts)} entries, and Velero requires exactly one"
        )

    try:
        return typed_text(texts[0], f"{namespace}/{name}", Policy)
    except FileProblems as error:
        raise Inconclusive(str(error.problems[0])) from error
