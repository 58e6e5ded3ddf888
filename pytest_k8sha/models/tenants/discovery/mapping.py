"""The mapping file: tenants of an existing cluster, and how to act as them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ConfigDict, Field, field_validator

from pytest_k8sha.clusters.expectations import Expectations
from pytest_k8sha.clusters.kube import kubeconfig
from pytest_k8sha.clusters.spec import NAME, PersonaSpec, TenantSpec
from pytest_k8sha.core.errors import FileProblem, FileProblems, UsageError
from pytest_k8sha.core.kubernetes.names import is_dns_label
from pytest_k8sha.core.yaml_io.documents import parse_file, single_mapping
from pytest_k8sha.core.yaml_io.models import message_of, validate
from pytest_k8sha.models.rbac.rbac_rules import account_groups
from pytest_k8sha.models.tenants.promises import PROMISES


class Mapped(BaseModel):
    """An existing tenant."""

    model_config = ConfigDict(extra="forbid")

    name: str = Field(
        description="the tenant's name in findings: a DNS label of at most 32 characters"
    )
    namespaces: list[str] = Field(
        min_length=1, description="the tenant's namespaces, the main one first"
    )
    personas: dict[str, PersonaSpec] = Field(
        min_length=1, description="role → identity and how to act as it"
    )
    expects: Expectations | None = Field(
        None, description="the rules that the tenant's pods must follow"
    )
    promises: list[str] = Field(
        default_factory=list, description="the promised isolation (default: all)"
    )
    allowProbes: bool = Field(  # noqa: N815
        default=False,
        description="the owner allows a probe pod in each namespace, and connections to the tenant's pods",
    )

    @field_validator("name")
    @classmethod
    def _name(cls, value: str) -> str:
        if not NAME.fullmatch(value):
            raise ValueError(
                f"{value!r}: a lower-case DNS label of at most 32 characters is expected"
            )
        return value

    @field_validator("namespaces")
    @classmethod
    def _namespaces(cls, value: list[str]) -> list[str]:
        for name in value:
            if not is_dns_label(name):
                raise ValueError(f"{name!r}: a lower-case DNS label is expected")
            if value.count(name) > 1:
                raise ValueError(f"{name!r} is listed twice")
        return value

    @field_validator("promises")
    @classmethod
    def _words(cls, value: list[str]) -> list[str]:
        for promise in value:
            if promise not in PROMISES:
                raise ValueError(
                    f"{promise!r} is not a known promise; allowed: {', '.join(PROMISES)}"
                )
        return value


class MappingFile(BaseModel):
    """A mapping file."""

    model_config = ConfigDict(extra="forbid")

    tenants: list[Mapped] = Field(
        min_length=1, description="the tenants that the tenancy suite checks"
    )
    platform: list[str] = Field(
        default_factory=list,
        description="namespaces that belong to no tenant, for `k8sha tenants find`; `*` stands for any text",
    )

    @field_validator("platform")
    @classmethod
    def _patterns(cls, value: list[str]) -> list[str]:
        for pattern in value:
            if not is_dns_label(pattern.replace("*", "x")):
                raise ValueError(
                    f"{pattern!r}: a lower-case DNS label is expected, where * stands for any text"
                )
        return value

    def is_platform(self, namespace: str) -> bool:
        return any(fnmatchcase(namespace, pattern) for pattern in self.platform)


def read(path: Path) -> list[Mapped]:
    """Returns the tenants of a mapping file; see `read_file`."""
    return read_file(path).tenants


def read_file(path: Path, *, load_kubeconfigs: bool = True) -> MappingFile:
    """Reads a mapping file. Paths in it are relative to its directory.

    Raises `FileProblems` with all errors: in the YAML, the schema and the referenced kubeconfigs, and names or
    namespaces that two tenants share.
    """
    problems: list[FileProblem] = []
    expected = "one mapping with the key `tenants` is expected"
    document = single_mapping(parse_file(path, problems, scalars="k8sha"), path, problems, expected)
    file, errors = validate(
        lambda: MappingFile.model_validate(document.data), document.lines, describe=_message
    )
    document.report_all(errors)
    # The position of the first tenant that has each name and each namespace.
    owners: dict[tuple[str, str], int] = {}
    for i, tenant in enumerate(file.tenants if file else ()):
        for key, values in (("name", [tenant.name]), ("namespaces", tenant.namespaces)):
            for value in values:
                other = owners.setdefault((key, value), i)
                if other != i:
                    document.report(
                        ("tenants", i, key), f"{value!r} is also used by tenants.{other}"
                    )

        for role, persona in tenant.personas.items():
            if persona.kubeconfig is None or not load_kubeconfigs:
                continue

            persona.kubeconfig = path.parent / persona.kubeconfig.expanduser()
            try:
                kubeconfig.load(str(persona.kubeconfig), persona.context or None)
            except FileProblems as error:
                problems += error.problems
            except (UsageError, KeyError, TypeError, AttributeError) as error:
                # A malformed kubeconfig raises KeyError, TypeError or AttributeError.
                key = "context" if persona.context else "kubeconfig"
                document.report(("tenants", i, "personas", role, key), str(error))
    return document.result(file)


def _message(detail: Mapping[str, Any]) -> str:
    if detail["type"] == "extra_forbidden":
        return "is not known here"
    return message_of(detail)


def merged(files: Iterable[MappingFile]) -> MappingFile:
    """Merges the tenants and platform namespaces of several mapping files for one cluster."""
    entries = [*files]
    tenants = [tenant for file in entries for tenant in file.tenants]
    return MappingFile(
        tenants=tenants, platform=[pattern for file in entries for pattern in file.platform]
    )


def order_of(tenant: Mapped) -> TenantSpec:
    """Converts a mapped tenant to the tenant spec of a fleet."""
    return TenantSpec.model_validate({"model": "existing", **tenant.model_dump()})


def impersonated(tenants: Iterable[Mapped]) -> dict[str, set[str]]:
    """Returns the names that the administrator impersonates to act as the personas, by RBAC resource. The groups are
    those sent in the requests (`pytest_k8sha.models.tenants.tenant.Persona.groups`)."""
    names: dict[str, set[str]] = {"users": set(), "groups": set(), "serviceaccounts": set()}
    for tenant in tenants:
        for persona in tenant.personas.values():
            if persona.kubeconfig:
                continue

            names["groups"].add("system:authenticated")
            if persona.serviceAccount:
                names["serviceaccounts"].add(persona.serviceAccount)
                names["groups"].update(account_groups(tenant.namespaces[0]))
            else:
                names["users"].add(persona.user)
                names["groups"].update(persona.groups)
    return names
