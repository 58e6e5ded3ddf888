"""The federation plan: the YAML file, named by ``--k8sha-federation``, that says what a fleet's clusters share.

Every part is optional. Without it, its checks create their own objects or are not evaluated.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal, Self

from pydantic import ConfigDict, Field, field_validator, model_validator

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.plan_file import PlanModel, Seconds, paths, placed
from pytest_k8sha.core.yaml_io.models import load as typed
from pytest_k8sha.experiments.federation.api_balancers import BalancerPlan
from pytest_k8sha.experiments.probes.target import Target
from pytest_k8sha.models.fleet.drift import OTHERS, Override, kind_of
from pytest_k8sha.models.network.address_ranges import networks_of

if TYPE_CHECKING:
    Mistake = tuple[tuple[str | int, ...], str]

OBJECT = re.compile(r"(Service|Ingress|ServiceImport)/[^/\s]+/[^/\s]+")


def _validated[T](read: Callable[[], T]) -> T:
    """Calls ``read``, and turns a `UsageError` into the ValueError that pydantic reports."""
    try:
        return read()
    except UsageError as error:
        raise ValueError(str(error)) from error


class OverridePlan(PlanModel):
    """A value that differs between clusters on purpose."""

    of: str = Field(
        description="the object, as KIND[.GROUP][/NAMESPACE/NAME], such as Deployment.apps/shop/web"
    )
    path: str = Field(description="the field path, such as spec.replicas")
    values: dict[str, Any] | None = Field(
        default=None,
        description="the required value by cluster name, with `*` for all others; if omitted, any value is allowed",
    )

    @model_validator(mode="after")
    def _readable(self) -> Self:
        _validated(lambda: self.override)
        return self

    @property
    def override(self) -> Override:
        return Override.parse(f"{self.of}:{self.path}", self.values)


class SetPlan(PlanModel):
    """Objects that must be identical in every cluster."""

    name: str = Field(description="the name of the set in the report")
    kinds: list[str] = Field(
        min_length=1, description="the kinds, as APIVERSION/KIND, such as apps/v1/Deployment"
    )
    namespace: str = Field(
        default="", description="only objects in this namespace; if empty, all namespaces"
    )
    labels: str = Field(
        default="", description="only objects that match this label selector, such as app=web"
    )
    overrides: list[str | OverridePlan] = Field(
        default_factory=list,
        description="intended differences: KIND[/NAMESPACE/NAME]:PATH, or with the values of each cluster",
    )

    @model_validator(mode="after")
    def _readable(self) -> Self:
        _validated(lambda: (self.wanted, self.meant))
        return self

    @property
    def wanted(self) -> list[tuple[str, str]]:
        """The kinds as (apiVersion, kind)."""
        return [kind_of(text) for text in self.kinds]

    @property
    def meant(self) -> list[Override]:
        """The intended differences, parsed."""
        return [
            Override.parse(entry) if isinstance(entry, str) else entry.override
            for entry in self.overrides
        ]


class PropagationPlan(PlanModel):
    """The time limits for a change to reach every cluster."""

    within: Seconds = Field(
        default=300.0, description="the time allowed for a change to reach every cluster"
    )
    steady: Seconds = Field(
        default=5.0,
        gt=0,
        description="how long it must then stay unchanged; use the sync period of your controllers (Argo CD: 3m)",
    )


class ServicePlan(PlanModel):
    """A service that others reach by its name."""

    url: str = Field(
        description="its URL, such as https://shop.example.com/healthz or tcp://db.example:5432"
    )
    clusters: list[str] = Field(
        default_factory=list, description="the clusters whose `object` may serve it; if empty, any"
    )
    object: str = Field(
        default="",
        description="the object whose address the name must resolve to: Service, Ingress or ServiceImport, as "
        "KIND/NAMESPACE/NAME",
    )
    addresses: list[str] = Field(
        default_factory=list, description="the expected addresses, instead of `object`"
    )
    expect: str = Field(default="", description="text that its response must contain")
    ca: Path | None = Field(
        default=None, description="the CA file for its certificate; default: this machine's CAs"
    )
    within: Seconds = Field(default=1.0, gt=0, description="the maximum response time")

    @field_validator("url")
    @classmethod
    def _target(cls, value: str) -> str:
        if value.startswith("dns:"):
            raise ValueError("http, https or tcp is expected; list name servers under `resolvers`")
        _validated(lambda: Target(value))
        return value

    @model_validator(mode="after")
    def _one_place(self) -> Self:
        if self.object and not OBJECT.fullmatch(self.object):
            raise ValueError(
                "`object` must be a Service, Ingress or ServiceImport, written as KIND/NAMESPACE/NAME"
            )
        if self.object and self.addresses:
            raise ValueError("give `object` or `addresses`, not both")
        if self.clusters and not self.object:
            raise ValueError(
                "`clusters` needs an `object`: nothing else shows which cluster owns an address"
            )
        return self

    @property
    def target(self) -> Target:
        return Target(self.url, expect=self.expect, ca=self.ca)


class NetworkPlan(PlanModel):
    """Clusters that reach each other's addresses without translation, such as in peered VPCs."""

    clusters: list[str] = Field(min_length=2, description="the connected clusters")
    routes: list[Literal["pods", "services", "load-balancers"]] = Field(
        default=["pods", "services", "load-balancers"],
        min_length=1,
        description="the ranges of each cluster that the others reach directly",
    )


class RangesPlan(PlanModel):
    """The address ranges of a cluster, each as a CIDR or as FIRST-LAST. They replace those that the cluster shows."""

    pods: list[str] = Field(default_factory=list, description="the ranges of pods")
    services: list[str] = Field(default_factory=list, description="the ranges of Services")
    load_balancers: list[str] = Field(
        default_factory=list, alias="load-balancers", description="the pools of load balancers"
    )

    @field_validator("pods", "services", "load_balancers")
    @classmethod
    def _ranges(cls, value: list[str]) -> list[str]:
        for text in value:
            try:
                networks_of(text)
            except ValueError:
                raise ValueError(
                    f"{text!r} is not a range; write it as 10.1.0.0/16 or 10.1.0.5-10.1.0.9"
                ) from None
        return value


class SourcePlan(PlanModel):
    """The folder in Git that holds the empty objects of the trials, for an engine that deploys from Git."""

    repository: str = Field(
        min_length=1, description="Argo CD: its URL; Flux: the name of its GitRepository"
    )
    path: str = Field(min_length=1, description="the folder in the repository")
    revision: str = Field(default="HEAD", description="Argo CD: the branch, tag or commit")
    project: str = Field(default="default", description="Argo CD: the AppProject")
    namespace: str = Field(
        default="",
        pattern=r"^[a-z0-9-]*$",
        description="the hub's namespace for the engine's objects; default: argocd, or flux-system",
    )


class OutagePlan(PlanModel):
    """How to take down a cluster that k8sha did not create. The commands run in the working directory, without a
    shell."""

    lose: list[str] = Field(
        min_length=1, description="a program and its arguments; the cluster's API must then be down"
    )
    restore: list[str] = Field(
        min_length=1, description="undoes that; must be idempotent, for `k8sha recover`"
    )


class Plan(PlanModel):
    """A federation plan.

    For example::

        assert federation_plan.rto <= 600
    """

    # The schema of the file does not need the example in Python.
    model_config = ConfigDict(json_schema_extra={"description": "A federation plan."})

    engine: str = Field(
        default="none",
        description="how objects reach every cluster; none: applied to each directly; systems and plugins add others",
    )
    hub: str = Field(
        default="",
        description="the engine's hub; default: the only cluster that serves its resources",
    )
    source: SourcePlan | None = Field(
        default=None, description="for an engine that deploys from Git"
    )
    rto: Seconds = Field(
        default=300.0, gt=0, description="the time allowed to move the replicas of a lost member"
    )
    outages: dict[str, OutagePlan] = Field(
        default_factory=dict, description="the commands for each cluster, by name"
    )
    image: str = Field(
        default="registry.k8s.io/pause:3.10",
        min_length=1,
        description="the image of the trials' pods",
    )
    propagation: PropagationPlan = Field(
        default_factory=PropagationPlan, description="propagation time limits (M4)"
    )
    sets: list[SetPlan] = Field(
        default_factory=list, description="objects that must be identical in all clusters (M6)"
    )
    services: list[ServicePlan] = Field(
        default_factory=list, description="services that are reached by name (M7, M8)"
    )
    resolvers: dict[str, str] = Field(
        default_factory=dict,
        description="the name server that each cluster's pods use, as HOST[:PORT], by cluster name; it is queried from "
        "this machine; default: this machine's resolver",
    )
    ids: dict[str, str] = Field(
        default_factory=dict,
        description="each cluster's id in its ClusterSet or on the hub, if that differs from its name in the fleet",
    )
    networks: list[NetworkPlan] = Field(
        default_factory=list,
        description="groups of connected clusters, whose address ranges must not overlap",
    )
    ranges: dict[str, RangesPlan] = Field(
        default_factory=dict,
        description="address ranges by cluster name, for clusters that do not show theirs",
    )
    balancers: dict[str, BalancerPlan] = Field(
        default_factory=dict,
        description="the hosts that share the virtual address of the API, by cluster name",
    )

    @field_validator("resolvers")
    @classmethod
    def _servers(cls, value: dict[str, str]) -> dict[str, str]:
        for server in value.values():
            _validated(lambda server=server: Target(f"dns://{server}/name"))  # type: ignore[misc]
        return value


FederationPlan = Plan
"""Its name in the API, which has several kinds of plan."""


def load(path: Path, clusters: Iterable[str], engines: Iterable[str]) -> Plan:
    """Loads a plan; its paths are relative to its folder. ``clusters`` are the names in the fleet.

    Raises `FileProblems` with every validation error.
    """
    fleet_names = set(clusters)
    offered = set(engines)

    def problems(plan: Plan) -> Iterator[Mistake]:
        if plan.engine not in offered:
            yield (
                ("engine",),
                f"unknown engine {plan.engine!r}; allowed: {', '.join(sorted(offered))}",
            )

        for field, name in _names(plan):
            if name not in fleet_names:
                yield (
                    field,
                    f"the fleet has no cluster {name!r}; it has {', '.join(sorted(fleet_names))}",
                )

        for field, file in paths(placed(plan, path.parent)):
            if not file.exists():
                yield field, f"{file} does not exist"

    expected = "one mapping is expected, as `k8sha schema federation` describes"
    read: Plan = placed(typed(path, Plan, expected=expected, further=problems), path.parent)
    return read


def _names(plan: Plan) -> Iterator[Mistake]:
    """Yields each cluster name that the plan uses, with the path of its field."""
    if plan.hub:
        yield ("hub",), plan.hub

    for part in ("resolvers", "ids", "ranges", "outages", "balancers"):
        yield from (((part, name), name) for name in getattr(plan, part))

    for number, service in enumerate(plan.services):
        yield from ((("services", number, "clusters"), name) for name in service.clusters)

    for number, network in enumerate(plan.networks):
        yield from ((("networks", number, "clusters"), name) for name in network.clusters)

    for number, set_plan in enumerate(plan.sets):
        for index, override in enumerate(set_plan.overrides):
            values = override.values if isinstance(override, OverridePlan) else None
            field = ("sets", number, "overrides", index, "values")
            yield from (((*field, name), name) for name in values or () if name != OTHERS)
