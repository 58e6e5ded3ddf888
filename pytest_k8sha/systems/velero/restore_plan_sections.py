"""The section ``velero`` of a restore plan."""

from __future__ import annotations

from pathlib import Path
from typing import Any, Self

from pydantic import Field, field_validator, model_validator

from pytest_k8sha.core.plan_file import PlanModel, Seconds
from pytest_k8sha.experiments.backups.plan import ObjectStorePlan, RestorePlanSection


class NewCluster(PlanModel):
    """The cluster that a backup is restored into when the original cluster is lost."""

    apply: list[Path] = Field(
        default_factory=list,
        description="manifests to apply before the restore: CRDs, storage classes, policies",
    )


class VeleroPlan(PlanModel):
    """The Velero backups of a cluster."""

    store: ObjectStorePlan = Field(
        description="where its storage location keeps them, and how long they must be kept"
    )
    namespaces: list[str] = Field(
        min_length=1, description="the namespaces that a backup must hold"
    )
    labels: dict[str, str] = Field(
        default_factory=dict,
        description="only objects with these labels must be in it, as by the backup's selector",
    )
    cluster_scoped: list[str] = Field(
        default_factory=list,
        alias="clusterScoped",
        description="cluster-scoped kinds that must also be in it, such as PriorityClass",
    )
    excluded: list[str] = Field(
        default_factory=list,
        description="kinds that are intentionally excluded from the backup and from trial restores",
    )
    allow_kinds: list[str] = Field(
        default_factory=list,
        alias="allowKinds",
        description="kinds that a restore into scratch namespaces takes although they may have effects outside them, "
        "such as Job or Cluster.postgresql.cnpg.io",
    )
    modifiers: Path | None = Field(
        default=None, description="a file of Velero resource modifiers to apply to restores"
    )
    new_cluster: NewCluster | None = Field(
        default=None,
        alias="newCluster",
        description="also restore everything into a new local cluster, with a Velero server on this machine; "
        "the restore log is kept in the store until the restore is deleted",
    )
    other_cluster: str = Field(
        default="",
        alias="otherCluster",
        description="a fleet cluster to use instead of a new cluster: its own Velero, which must have a storage "
        "location on the same store, restores into scratch namespaces there",
    )
    backup: str = Field(
        default="",
        description="the backup's name; empty: the newest in the store that covers the namespaces",
    )
    image: str = Field(
        default="",
        description="an image to read volumes with, as in `volumes`; empty: the image of the pod that uses them",
    )
    takes: Seconds = Field(
        default=600.0,
        gt=0,
        description="the timeout for a trial restore, and for reading the files of one volume",
    )
    namespace: str = Field(default="velero", description="the namespace where Velero is installed")
    max_age: Seconds = Field(
        default=86400.0, description="the maximum age of the backup, counted from its start"
    )
    isolated: bool = Field(
        default=True,
        description="whether a NetworkPolicy limits the pods of a test restore to each other and DNS",
    )
    allow: dict[str, list[dict[str, Any]]] = Field(
        default_factory=dict,
        description="more `ingress` and `egress` rules for that NetworkPolicy, such as for the API server",
    )

    @field_validator("allow")
    @classmethod
    def _valid_rules(cls, rules: dict[str, Any]) -> dict[str, Any]:
        from pytest_k8sha.models.network.policy import Spec

        if rules.keys() - {"ingress", "egress"}:
            raise ValueError("only `ingress` and `egress` are allowed")
        Spec.model_validate(rules)
        return rules

    @model_validator(mode="after")
    def _one_target(self) -> Self:
        if self.new_cluster and self.other_cluster:
            raise ValueError("set either `newCluster` or `otherCluster`, not both")
        return self


def _check_modifiers(plan: VeleroPlan) -> None:
    if plan.modifiers:
        from pytest_k8sha.systems.velero import modifiers  # most plans have none

        modifiers.load(plan.modifiers)


RESTORE_PLAN_SECTIONS = [
    RestorePlanSection("velero", VeleroPlan, "Velero backups", _check_modifiers)
]
