"""Creates tenants by rendering and applying a template folder. An existing tenant is used as described.

A template folder contains ``tenant.yaml`` (`TenantFile`) and manifests. In their strings, ``${tenant}`` is replaced
with the tenant's name. An owner reference without a uid gets the uid of the namespace or CRD with that name.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import partial
from operator import itemgetter
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import BaseModel, ConfigDict, Field

from pytest_k8sha.clusters.expectations import Expectations
from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.clusters.kube.normalize import built_in
from pytest_k8sha.clusters.spec import PersonaSpec, TenantSpec
from pytest_k8sha.core.errors import (
    ApiError,
    EnvironmentFailure,
    FileProblem,
    FileProblems,
    NotEvaluated,
    UsageError,
)
from pytest_k8sha.core.kubernetes.objects import labels_of, name_of, value_at
from pytest_k8sha.core.model import LABEL_RUN
from pytest_k8sha.core.wait import await_no_problem
from pytest_k8sha.core.yaml_io import SUFFIXES
from pytest_k8sha.core.yaml_io.documents import parse_file, single_mapping
from pytest_k8sha.core.yaml_io.models import validate
from pytest_k8sha.models.tenants import impersonation
from pytest_k8sha.models.tenants.tenant import Persona, TenancyModel, Tenant

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.core.kubernetes.objects import Object

TENANT_FILE = "tenant.yaml"
QUOTA_STATUS_TIMEOUT = 120.0
"""Seconds for the controller manager to compute the usage of a new quota."""


class TenantFile(BaseModel):
    """``tenant.yaml``: describes a tenant created from this template, and its personas."""

    model_config = ConfigDict(extra="forbid")

    namespaces: list[str] = Field(
        min_length=1, description="the tenant's namespaces, the main one first"
    )
    personas: dict[str, PersonaSpec] = Field(min_length=1, description="role → identity")
    expects: Expectations | None = Field(
        None, description="the rules that the tenant's pods must follow"
    )


def prepare(order: TenantSpec) -> tuple[TenantSpec, list[manifests.Manifest]]:
    """Returns the spec with its template rendered, and the manifests to apply. Sends no request. Raises `FileProblems`
    with every error in the template, and `UsageError` for a spec without personas."""
    values = {"tenant": order.name}
    objects: list[manifests.Manifest] = []
    files: list[Path] = []
    filled = order
    if order.template:
        described = read(order.template / TENANT_FILE, values)
        update = {
            "namespaces": order.namespaces or described.namespaces,
            "personas": {**described.personas, **order.personas},
            "expects": order.expects or described.expects,
        }
        filled = order.model_copy(update=update)
        files = [
            p
            for p in sorted(order.template.rglob("*"))
            if p.suffix.lower() in SUFFIXES and p.name != TENANT_FILE
        ]

    if files or order.overlays:
        from pytest_k8sha.models.network import policy

        objects = manifests.load([*files, *order.overlays], values)
        # Loaded only to report invalid NetworkPolicies with their line.
        policy.load([*files, *order.overlays], values=values)
    if not filled.personas:
        raise UsageError("a tenant without a template needs personas", value=order.name)
    if not filled.namespaces:
        filled = filled.model_copy(update={"namespaces": [order.name]})
    return filled, objects


def read(path: Path, values: dict[str, str]) -> TenantFile:
    """Reads a ``tenant.yaml`` and fills in its placeholders. Raises `FileProblems`."""
    problems: list[FileProblem] = []
    documents = parse_file(path, problems, scalars="k8sha")
    document = single_mapping(documents, path, problems, "one mapping is expected")
    if problems:
        raise FileProblems(problems)

    try:
        manifests.fill(document.data, values)
    except KeyError as error:
        problem = (
            f"the placeholder ${{{error.args[0]}}} is unknown; allowed: {', '.join(sorted(values))}"
        )
        raise FileProblems([FileProblem(str(path), 0, "", problem)]) from None

    # Filled each time, because `validate` converts values in the document, of which this is a copy.
    def build() -> TenantFile:
        return TenantFile.model_validate(manifests.fill(document.data, values))

    tenant_file, errors = validate(build, document.lines, describe=itemgetter("msg"))
    document.report_all(errors)
    return document.result(tenant_file)


def describe(
    cluster: ConnectedCluster,
    order: TenantSpec,
    model: TenancyModel | None = None,
    *,
    impersonated: bool = False,
) -> Tenant:
    """Returns the tenant that a rendered spec describes. Sends no request."""
    namespaces = tuple(order.namespaces or [order.name])
    personas = personas_of(cluster, order, impersonated=impersonated)
    return Tenant(cluster, order.name, namespaces, personas, spec=order, model=model)


def personas_of(
    cluster: ConnectedCluster, order: TenantSpec, *, impersonated: bool
) -> dict[str, Persona]:
    """Builds the personas of a spec, by role. ``impersonated``: the administrator impersonates them, and no credentials
    are created."""
    main_namespace = order.namespaces[0] if order.namespaces else order.name
    personas = {}
    for role, spec in order.personas.items():
        connect = None
        if spec.kubeconfig:
            connect = partial(
                impersonation.by_kubeconfig, cluster, str(spec.kubeconfig), spec.context
            )
        elif impersonated:
            connect = partial(impersonation.by_impersonation, cluster)

        personas[role] = Persona(
            cluster,
            role,
            user=spec.user,
            groups=tuple(spec.groups),
            account=spec.serviceAccount,
            namespace=main_namespace if spec.serviceAccount else "",
            connect=connect,
        )
    return personas


def establish(
    cluster: ConnectedCluster, order: TenantSpec, model: TenancyModel | None = None
) -> Tenant:
    """Creates a tenant from its template, or uses the existing one, and returns it when pods can run.

    Raises `FileProblems`; `UsageError`, without changing anything, if a namespace exists and is not from this run; and
    `ApiError` for the first object that the cluster rejects.
    """
    filled, objects = prepare(order)
    tenant = describe(cluster, filled, model)
    if objects:
        spaces = [o for o in objects if built_in(o) == "Namespace"]
        tenant_namespaces = tenant.namespaces if filled.template else ()
        refuse_foreign(cluster, [*(o["metadata"]["name"] for o in spaces), *tenant_namespaces])
        # Definitions and namespaces come first, because the other objects need them.
        cluster.apply([o for o in objects if o["kind"] == "CustomResourceDefinition"])
        created = make_namespaces(cluster, spaces)
        for namespace in tenant.namespaces:
            cluster.await_namespace(namespace)

        rest = [
            o
            for o in objects
            if built_in(o) != "Namespace" and o["kind"] != "CustomResourceDefinition"
        ]
        cluster.apply([_owned(o, created) for o in rest], tenant.namespace)
        for namespace in tenant.namespaces:
            await_quotas(cluster, namespace)
    return tenant


def await_quotas(cluster: ConnectedCluster, namespace: str) -> None:
    """Waits until the quotas of a namespace are enforced. The API server uses their status, and admits everything until
    the controller manager has written it."""

    def problem() -> str:
        quotas = cluster.resource("v1", "ResourceQuota").list(namespace)
        names = [
            name_of(quota)
            for quota in quotas
            if quota["spec"].get("hard") and not value_at(quota, "status.hard")
        ]
        return f"no status yet: {', '.join(names)}" if names else ""

    goal = f"the quotas of {namespace} have a status"
    await_no_problem(problem, goal=goal, timeout=QUOTA_STATUS_TIMEOUT, interval=0.05)


def make_namespaces(cluster: ConnectedCluster, spaces: Iterable[dict[str, Any]]) -> list[Object]:
    """Creates the missing namespaces with a request that cannot adopt one that another client has just created. Rolls
    back if one is rejected. A namespace from this run is applied again."""
    created: list[Object] = []
    for space in spaces:
        name = space["metadata"]["name"]
        if cluster.guard.owns(name):
            created += cluster.apply([space])
            continue

        try:
            created.append(cluster.resource("v1", "Namespace").create(space))
        except ApiError as error:
            for earlier in created:
                cluster.delete_namespace(earlier["metadata"]["name"], wait=False)
            if error.status == 409:
                raise already_exists("namespace", name) from error
            raise
    return created


def refuse_foreign(cluster: ConnectedCluster, names: Iterable[str]) -> None:
    """Raises `UsageError` if one of these namespaces exists and this run did not create it."""
    namespaces = cluster.resource("v1", "Namespace")
    for name in dict.fromkeys(names):
        existing = namespaces.find(name)
        if existing is not None and labels_of(existing).get(LABEL_RUN) != cluster.run.id:
            raise already_exists("namespace", name)


def installed(cluster: ConnectedCluster, api_version: str, kind: str, remedy: str) -> Resource:
    """Returns the resource of an operator's kind. Raises `EnvironmentFailure` if the cluster does not serve it."""
    cluster.client.discovery.forget()  # the manifests of `apply` may have added the CRD
    try:
        return cluster.resource(api_version, kind)
    except NotEvaluated as error:
        problem = f"cluster {cluster.name} has no {api_version} {kind}"
        raise EnvironmentFailure(problem, remedy=remedy) from error


def create_new(cluster: ConnectedCluster, obj: Object) -> None:
    """Creates an object, and never adopts one that exists. Raises `UsageError` in that case."""
    try:
        cluster.resource(obj["apiVersion"], obj["kind"]).create(obj)
    except ApiError as error:
        if error.status == 409:
            raise already_exists(obj["kind"], name_of(obj)) from error
        raise


def already_exists(kind: str, name: str) -> UsageError:
    return UsageError(
        f"this {kind} already exists and was not created by this run; nothing was changed",
        value=name,
        remedy="give the tenant another name; use `model: existing` for an existing one; or run `k8sha recover` if an "
        "earlier run left it",
    )


def _owned(manifest: manifests.Manifest, owners: Iterable[Mapping[str, Any]]) -> manifests.Manifest:
    """Fills in the missing uids of owner references, by kind and name. A tenant's cluster-scoped objects can then be
    owned by its namespace, and are deleted with it."""
    uids = {(o["kind"], o["metadata"]["name"]): o["metadata"]["uid"] for o in owners}
    references = manifest["metadata"].get("ownerReferences") or []
    if not references:
        return manifest

    owner_references = [
        {"uid": uids.get((r.get("kind"), r.get("name")), ""), **r} for r in references
    ]
    return {**manifest, "metadata": {**manifest["metadata"], "ownerReferences": owner_references}}
