"""The restore plan: where a cluster's backups are, their objectives, and how they are restored.

It is a YAML file. A fleet file sets it per cluster with ``restore``, and ``--k8sha-restore`` sets it for all clusters.
Every section is optional. Without a section, its checks create a backup themselves or are not evaluated.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self, cast

from pydantic import AwareDatetime, BaseModel, Field, create_model, model_validator

from pytest_k8sha.core.errors import FileProblem, FileProblems, UsageError
from pytest_k8sha.core.plan_file import Bytes, PlanModel, Seconds, paths, placed
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.yaml_io.models import load as typed
from pytest_k8sha.experiments.databases.named import NamedDatabase

BUMP = 1_000_000_000
"""The number of revisions that a restore skips. At 1,500 changes per second, a cluster takes a week to use them
(https://etcd.io/docs/v3.6/op-guide/recovery/#restoring-with-revision-bump)."""

_SIZE = r"[1-9][0-9]*(\.[0-9]+)?[MGT]i?"


class Objectives(PlanModel):
    """The recovery objectives, in seconds or as a duration such as ``15m``. An explicit RPO is the default ``max_age``
    of the backups in the plan. Unless it comes from ``service``, it also applies to backups that are not listed."""

    rto: Seconds = Field(
        default=3600.0,
        description="recovery time objective: from the disaster until the service is back",
    )
    rpo: Seconds = Field(
        default=3600.0, description="recovery point objective: the maximum data loss"
    )
    service: str = Field(
        default="", description="a service of the BIA file, whose RTO and RPO apply instead"
    )

    @model_validator(mode="after")
    def _one_source(self) -> Self:
        if self.service and self.model_fields_set & {"rto", "rpo"}:
            raise ValueError("set either `service` or `rto` and `rpo`, not both")
        return self

    @property
    def oldest(self) -> float | None:
        """The maximum age of a backup that the plan does not list. None means that the defaults apply: no RPO was
        given, or it belongs to one service and does not cover the others."""
        return None if self.service else self.promised

    @property
    def promised(self) -> float | None:
        """The maximum age of a backup in the plan that has no ``max_age``. None if no RPO was given."""
        return self.rpo if "rpo" in self.model_fields_set else None


class EtcdPlan(PlanModel):
    """How etcd is backed up and restored."""

    snapshot: Path | None = Field(
        default=None,
        description="the snapshot file to check; if unset, a new snapshot is taken and its age is not checked",
    )
    foreign: bool = Field(default=False, description="the snapshot may be from another cluster")
    max_age: Seconds = Field(default=86400.0, description="the maximum age of a snapshot's content")
    bump: int = Field(
        default=BUMP,
        ge=0,
        description="revisions that the restore skips; 0: none, as in a plain restore",
    )
    members: list[int] = Field(
        default_factory=list,
        description="the members to restore, each as a separate cluster; empty: all members, as one cluster",
    )


class ManifestsPlan(PlanModel):
    """A backup of manifests: a folder, a tar or a zip."""

    backup: Path | None = Field(
        default=None,
        description="the backup to check; if unset, a new backup is created and only its restore is checked",
    )
    required: list[str] = Field(
        default_factory=list,
        description="kinds that it must contain, besides all kinds with objects in the cluster",
    )
    max_age: Seconds = Field(
        default=86400.0, description="the maximum age of the backup, from its metadata.json"
    )


class ObjectStorePlan(PlanModel):
    """A place where backups are kept: a bucket of an S3 service, or a folder."""

    name: str = Field(description="its name in reports")
    bucket: str = Field(default="", description="the bucket's name (needs the extra `s3`)")
    folder: Path | None = Field(default=None, description="a folder instead of a bucket")
    prefix: str = Field(
        default="",
        description="the key prefix of the backups; for Velero, the folder of its storage location, above `backups`",
    )
    file: str = Field(
        default="*",
        description="a file name pattern for backups, such as *.sql.gz, if the store also contains other files",
    )
    endpoint: str = Field(default="", description="the URL of the service; empty: AWS")
    region: str = Field(default="", description="the region; empty: the default of boto3")
    max_age: Seconds = Field(default=86400.0, description="the maximum age of the newest backup")
    min_size: Bytes = Field(
        default=1_000_000,
        description="the minimum size of the newest backup, in bytes or such as 1Mi",
    )
    shrink: float = Field(
        default=0.5,
        ge=0,
        le=1,
        description="the minimum size of the newest backup, as a fraction of the usual size",
    )
    retention: Seconds = Field(
        default=30 * 86400.0, description="how far back the backups must reach"
    )
    encrypted: bool = Field(
        default=True, description="require default encryption (off by default for a folder)"
    )
    versioned: bool = Field(
        default=True, description="require versioning (off by default for a folder)"
    )
    locked: bool = Field(
        default=False,
        description="require an object lock on new objects for the `retention` period",
    )
    compliance_mode: bool = Field(
        default=False,
        description="with `locked`: reject GOVERNANCE mode, which a privileged user can bypass",
    )

    @model_validator(mode="after")
    def _one_place(self) -> Self:
        if bool(self.bucket) == bool(self.folder):
            raise ValueError("set exactly one of `bucket` and `folder`")
        if self.compliance_mode and not self.locked:
            raise ValueError("`compliance_mode` needs `locked: true`")
        if self.folder:  # a file system does not say whether it encrypts or keeps versions
            for name in {"encrypted", "versioned"} - self.model_fields_set:
                object.__setattr__(self, name, False)
        return self


class ApplicationPlan(PlanModel):
    """An application that backs itself up: a CronJob dumps its database into a claim or a bucket."""

    namespace: str = Field(description="the namespace of its CronJob, claim and database")
    cronjob: str = Field(description="the CronJob that creates the backup")
    max_age: Seconds = Field(
        default=26 * 3600.0, description="the maximum age of its last successful run and dump"
    )
    claim: str = Field(default="", description="the claim that it writes dumps to")
    bucket: str = Field(
        default="",
        description="the S3 bucket that it uploads dumps to (needs the extra `s3`); preferred to `claim`",
    )
    endpoint: str = Field(default="", description="the URL of the bucket's service; empty: AWS")
    region: str = Field(default="", description="the bucket's region; empty: the default of boto3")
    prefix: str = Field(
        default="", description="the start of the keys or paths of its dumps, such as nightly/"
    )
    claim_only: bool = Field(
        default=False,
        description="the job writes only to that claim, so it can be rerun with an empty one; "
        "without this no dump is created, because a job that mirrors the claim elsewhere would mirror the empty claim",
    )
    file: str = Field(
        default="*", description="a file name pattern for dumps, if the job also writes other files"
    )
    system: str = Field(
        default="", description="the name of the database cluster, if the namespace has several"
    )
    database: str = Field(default="postgres", description="the database that is dumped")
    all_databases: bool = Field(
        default=False,
        description="the dump holds all databases of the server; true by default if `database` is unset",
    )
    excluded: list[str] = Field(
        default_factory=list, description="tables that are intentionally excluded, as SCHEMA.TABLE"
    )
    takes: Seconds = Field(
        default=600.0, gt=0, description="the timeout for a dump, and for its restore"
    )
    image: str = Field(
        default="",
        description="an image with sh, find and stat that unpacks its dumps; empty: that of the job or the database",
    )
    scratch_memory: str = Field(
        default="",
        pattern=f"^({_SIZE})?$",
        description="the scratch server's memory limit; empty: as the database's",
    )
    scratch_storage: str = Field(
        default="10Gi",
        pattern=f"^{_SIZE}$",
        description="how much of a node's disk the scratch server may use",
    )

    @model_validator(mode="before")
    @classmethod
    def _all_unless_named(cls, keys: Any) -> Any:
        if not isinstance(keys, dict):
            return keys
        if type(keys.get("database")) is int:  # Redis numbers its databases
            keys = {**keys, "database": str(keys["database"])}
        return {"all_databases": not keys.get("database"), **keys}

    @property
    def only_database(self) -> str:
        """The one database that the dump holds; empty if it holds all of them."""
        return "" if self.all_databases else self.database

    def __str__(self) -> str:
        return f"{self.namespace}/{self.cronjob}"


class VolumePlan(PlanModel):
    """A claim whose data are backed up as a volume."""

    namespace: str
    claim: str = Field(description="the claim that the application uses")
    restored: str = Field(
        default="",
        description="a claim in the same namespace that was restored from its backup; empty: no comparison",
    )
    taken: AwareDatetime | None = Field(
        default=None,
        description="the time of the backup that `restored` came from, such as 2026-12-17T02:00:00Z; files "
        "changed since then are ignored; not needed for a claim that was created from a VolumeSnapshot",
    )
    image: str = Field(
        default="",
        description="an image with sh, find, stat and sha256sum; empty: that of the pod that uses the claim",
    )
    max_age: Seconds = Field(
        default=26 * 3600.0, description="the maximum age of its newest snapshot"
    )
    keep: int = Field(default=1, ge=1, description="the minimum number of usable snapshots")
    takes: Seconds = Field(default=600.0, gt=0, description="the timeout for reading its files")

    @model_validator(mode="after")
    def _another_claim(self) -> Self:
        if self.restored and self.restored == self.claim:
            raise ValueError(
                f"{self.restored!r} is the claim itself, so the comparison would always pass; restore its backup "
                "into another claim of the namespace, and name that one"
            )
        return self


class RestorePlan(PlanModel):
    """The value of the fixture `restore_plan`. The installed systems add more sections to it.

    For example::

        assert restore_plan.bia, "the plan names no business impact analysis"
    """

    bia: Path | None = Field(
        default=None, description="the BIA file, with the objectives of the services"
    )
    records: list[Path] = Field(
        default_factory=list, description="records of earlier runs, for their measurements"
    )
    observed: Seconds = Field(
        default=0.0,
        description="the period that those records cover; 0: availability is not computed",
    )
    objectives: Objectives = Field(
        default_factory=Objectives, description="the objectives of every restore"
    )
    etcd: EtcdPlan = Field(default_factory=EtcdPlan, description="snapshots of etcd")
    manifests: ManifestsPlan = Field(
        default_factory=ManifestsPlan, description="backups of manifests"
    )
    object_stores: list[ObjectStorePlan] = Field(
        default_factory=list, alias="objectStores", description="where backups are kept"
    )
    applications: list[ApplicationPlan] = Field(
        default_factory=list, description="applications that back themselves up"
    )
    volumes: list[VolumePlan] = Field(
        default_factory=list, description="claims that are backed up as volumes"
    )
    databases: list[NamedDatabase] = Field(
        default_factory=list,
        description="databases that discovery misses, or whose credentials it cannot find",
    )


@dataclass(frozen=True)
class RestorePlanSection:
    """An optional section that a system adds to the restore plan. ``plan.NAME`` is an instance of ``model``, or None.
    Its paths and its ``max_age`` are resolved like those of the other sections."""

    name: str
    model: type[BaseModel]
    description: str
    check_files: Callable[[Any], None] = lambda _: None
    """Gets the section, and raises `FileProblems` for the mistakes in the files that it refers to."""


RESTORE_PLAN_SECTIONS: ExtensionPoint[RestorePlanSection] = ExtensionPoint(
    "StorageSystem.plan_sections", RestorePlanSection
)

if TYPE_CHECKING:

    class Plan(RestorePlan):
        """One restore plan. The class is created on first use, with the sections of the installed systems."""

        def __getattr__(self, section: str) -> Any: ...


@cache
def _plan_model(sections: tuple[RestorePlanSection, ...]) -> type[Plan]:
    """Creates the class `Plan`. Raises `UsageError` if two sections have the same name."""
    fields: dict[str, Any] = {}
    for section in sections:
        if section.name in fields or section.name in RestorePlan.model_fields:
            raise UsageError(
                "two sections of the restore plan have the same name", value=section.name
            )

        fields[section.name] = (
            section.model | None,
            Field(default=None, description=section.description),
        )

    model = create_model(
        "Plan", __base__=RestorePlan, __doc__="One restore plan.", __module__=__name__, **fields
    )
    return cast("type[Plan]", model)


def load(path: Path) -> Plan:
    """Reads a plan. Paths in it are relative to its folder. Raises `FileProblems` with all validation errors, including
    those of the files that it refers to."""

    def problems(plan: Plan) -> Iterator[tuple[tuple[str | int, ...], str]]:
        for field, file in paths(placed(plan, path.parent)):
            if not file.exists():
                yield field, f"{file} does not exist"
        if plan.objectives.service and plan.bia is None:
            yield ("objectives", "service"), "name the BIA file that has this service (bia: FILE)"

    expected = "one mapping is expected, as `k8sha schema restore` describes"
    model = _plan_model(tuple(RESTORE_PLAN_SECTIONS))
    plan: Plan = placed(typed(path, model, expected=expected, further=problems), path.parent)
    for section in RESTORE_PLAN_SECTIONS:
        if content := getattr(plan, section.name):
            section.check_files(content)

    if plan.objectives.service:
        plan = _with_objectives_of_service(plan, path)

    return cast("Plan", aged(plan, plan.objectives.promised))


def _with_objectives_of_service(plan: Plan, path: Path) -> Plan:
    """Returns the plan with the RTO and RPO that the BIA file has for ``objectives.service``."""
    from pytest_k8sha.models.impact_analysis import bia

    assert plan.bia is not None  # noqa: S101 - checked by `load`
    services = {service.name: service for service in bia.load(plan.bia).services}
    service = services.get(plan.objectives.service)
    if service is None:
        message = f"there is no service {plan.objectives.service!r} in {plan.bia.name}"
        raise FileProblems([FileProblem(str(path), 0, "objectives.service", message)])

    promised = plan.objectives.model_copy(update={"rto": service.rto, "rpo": service.rpo})
    return plan.model_copy(update={"objectives": promised})


def aged(part: Any, rpo: float | None) -> Any:
    """Returns the section with ``rpo``, if given, as the default of each ``max_age``. A disaster loses everything that
    was written since the newest backup."""
    if rpo is None:
        return part
    if isinstance(part, BaseModel):
        fields = {name: aged(getattr(part, name), rpo) for name in type(part).model_fields}
        if "max_age" in fields and "max_age" not in part.model_fields_set:
            fields["max_age"] = rpo
        return part.model_copy(update=fields)
    if not isinstance(part, list):
        return part

    return [aged(element, rpo) for element in part]


if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        if name != "Plan":
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return _plan_model(tuple(RESTORE_PLAN_SECTIONS))
