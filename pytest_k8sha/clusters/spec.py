"""Cluster specs, from ``--k8sha-cluster NAME=PROVIDER[:ARGUMENT][,key=value…]`` or from a fleet file."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from difflib import get_close_matches
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Protocol

from pydantic import (
    AfterValidator,
    BaseModel,
    ConfigDict,
    Field,
    ValidationError,
    field_validator,
    model_validator,
)

from pytest_k8sha.clusters.chart_spec import OptionalChart
from pytest_k8sha.clusters.expectations import Expectations, address
from pytest_k8sha.core.errors import FileProblem, UsageError
from pytest_k8sha.core.kubernetes.names import is_dns_label
from pytest_k8sha.core.model import METADATA_SERVICE, NOWHERE, Impact
from pytest_k8sha.core.yaml_io.documents import Document, parse_file, single_mapping
from pytest_k8sha.core.yaml_io.models import validate

if TYPE_CHECKING:
    from pytest_k8sha.clusters.providers.registry import Registry

NAME = re.compile(r"[a-z]([a-z0-9-]{0,30}[a-z0-9])?")


def _address_or_nowhere(value: str) -> str:
    return value if value == NOWHERE else address(value)


class Keyed(Protocol):
    """The part of a tenancy model that this module needs: the keys that it reads (`models.tenants.tenancy_models`)."""

    options: type[BaseModel]


class Models(Protocol):
    """The tenancy models by name."""

    def get(self, name: str) -> Keyed:
        """Raises `UsageError` with the known names."""

    def shorthand(self, text: str) -> list[dict[str, Any]]:
        """Returns the tenants for ``MODEL[:ARGUMENT]``. Raises `UsageError`."""


class NoKeys(BaseModel):
    """The options of a tenancy model that has none of its own."""

    model_config = ConfigDict(extra="forbid")


class PersonaSpec(BaseModel):
    """A persona of a tenant: a user with groups, a service account, or the identity of a kubeconfig's context."""

    model_config = ConfigDict(extra="forbid")

    user: str = Field(
        default="", description="the user name, as the cluster's authenticator knows it"
    )
    groups: list[str] = Field(
        default_factory=list, description="the user's groups; RBAC applies to them"
    )
    serviceAccount: str = Field(  # noqa: N815 - the file's spelling
        default="", description="a service account of the tenant's first namespace"
    )
    kubeconfig: Path | None = Field(
        default=None, description="a kubeconfig whose credentials are this persona's own"
    )
    context: str = Field(
        default="", description="the context of that kubeconfig (default: its current one)"
    )

    @model_validator(mode="after")
    def _one_identity(self) -> PersonaSpec:
        identities = [key for key in ("user", "serviceAccount", "kubeconfig") if getattr(self, key)]
        if len(identities) != 1:
            problem = (
                f"{' and '.join(identities)} are given"
                if identities
                else "this persona has no identity"
            )
            raise ValueError(
                f"{problem}; one of user (with groups), serviceAccount or kubeconfig is expected"
            )

        if self.groups and not self.user:
            raise ValueError(
                "groups belong to a user; a service account and a kubeconfig have their own"
            )
        if self.context and not self.kubeconfig:
            raise ValueError("context requires kubeconfig")
        return self


class TenantSpec(BaseModel):
    """The description of one tenant, as in a fleet file. It is created from a template folder, or exists already::

        spec = TenantSpec(model="namespace", name="shop", template=Path("tenants/standard"))

    Keys that are not listed here belong to the tenancy model.
    """

    # Editors show the schema's description beside YAML, where the example above would not fit.
    model_config = ConfigDict(
        extra="allow",
        json_schema_extra={
            "description": "A tenant of one model: created from a template folder, or an existing one. Keys that "
            "are not listed here belong\nto the model."
        },
    )

    model: str = Field(
        "namespace", description="namespace, tenant-crd, existing, or a model that a plugin adds"
    )
    name: str = Field(
        "", description="the tenant's name; `${tenant}` in a template (default: a new one)"
    )
    template: Path | None = Field(
        None,
        description="a folder with `tenant.yaml` and manifests; omit it for an existing tenant",
    )
    overlays: list[Path] = Field(
        default_factory=list, description="additional manifests, applied after the template"
    )
    namespaces: list[str] = Field(
        default_factory=list, description="the tenant's namespaces (default: its name)"
    )
    personas: dict[str, PersonaSpec] = Field(
        default_factory=dict, description="role → identity; needed without a template"
    )
    expects: Expectations | None = Field(None, description="the constraints on the tenant's pods")
    promises: list[str] = Field(
        default_factory=list,
        description="what isolation is promised (default: all that the model promises)",
    )
    allowProbes: bool = Field(  # noqa: N815
        default=False,
        description="the owner allows a probe pod in each namespace, and connections to the tenant's pods",
    )

    @field_validator("name")
    @classmethod
    def _label(cls, value: str) -> str:
        if value and not NAME.fullmatch(value):
            raise ValueError("a lower-case DNS label of at most 32 characters is expected")
        return value

    @field_validator("namespaces")
    @classmethod
    def _labels(cls, value: list[str]) -> list[str]:
        invalid = [name for name in value if not is_dns_label(name)]
        if invalid:
            raise ValueError(f"{', '.join(map(repr, invalid))}: a lower-case DNS label is expected")
        return value

    @property
    def keys(self) -> dict[str, Any]:
        """The model's own keys, not yet validated."""
        return dict(self.model_extra or {})


class ClusterSpec(BaseModel):
    """One cluster of a fleet. Keys that are not listed here belong to the provider."""

    model_config = ConfigDict(extra="allow")

    provider: str = Field(
        "local", description="local, kind, context, twin, or a provider that a plugin adds"
    )
    argument: str | None = Field(
        None, description="the provider's argument, such as the context's name"
    )
    ceiling: str | None = Field(None, description="observe, rehearse, exercise or disrupt")
    apply: list[Path] = Field(
        default_factory=list,
        description="manifests (files or folders) applied at the start, in `default` where they name no namespace; "
        "`${image}` there is the cluster's probe image, any other `${…}` stays as it is",
    )
    images: list[str] = Field(
        default_factory=list,
        description="images of this machine's container engine that are copied to the nodes first",
    )
    build: dict[str, Path] = Field(
        default_factory=dict,
        description="images that are built first, each from the folder of its Dockerfile",
    )
    tenants: list[TenantSpec] = Field(
        default_factory=list, description="the tenants that the tenancy suite checks"
    )
    restore: Path | None = Field(None, description="the restore plan that the restore suite uses")
    metadata_service: Annotated[str, AfterValidator(_address_or_nowhere)] | None = Field(
        None,
        description="the IP address of the cloud's metadata service: network checks connect to it from tenants' pods; "
        f"`{NOWHERE}`: they do not (default: {METADATA_SERVICE}, and `{NOWHERE}` for a cluster created for a run)",
    )
    chaos_mesh: OptionalChart = Field(
        default=None,
        description="installs Chaos Mesh on a kind cluster: `true`, a version, or the path of a chart; "
        "`+FILE.yaml` adds values",
    )
    standby_for: str | None = Field(
        default=None, description="the cluster whose workloads this one takes over if that is lost"
    )

    @field_validator("ceiling")
    @classmethod
    def _known(cls, value: str | None) -> str | None:
        if value is not None and value.upper() not in Impact.__members__:
            raise ValueError(f"{value!r} is not one of {', '.join(str(i) for i in Impact)}")
        return value

    @property
    def keys(self) -> dict[str, Any]:
        """The provider's own keys, not yet validated."""
        return dict(self.model_extra or {})

    def provider_options(self, registry: Registry) -> BaseModel:
        """Validates the provider's keys and returns its options model. Raises `UsageError` and pydantic's
        ``ValidationError``."""
        provider = registry.get(self.provider)
        if self.argument and not getattr(provider, "takes_argument", True):
            problem = f"the provider {self.provider} takes no argument"
            raise UsageError(problem, value=self.argument, remedy=f"omit it: NAME={self.provider}")

        if (self.images or self.build) and not hasattr(provider, "images"):
            problem = f"the provider {self.provider} cannot copy images to its nodes"
            remedy = "use the provider kind, or push them to a registry that the nodes reach"
            raise UsageError(problem, value=", ".join([*self.build, *self.images]), remedy=remedy)

        if self.chaos_mesh and not hasattr(provider, "chaos_mesh_values"):
            raise UsageError(
                "the key chaos_mesh needs a kind cluster",
                value=self.provider,
                remedy="use the provider kind, or omit the key and install Chaos Mesh yourself",
            )

        options = provider.options.model_validate(self.keys)
        check_source = getattr(provider, "check_source", None)
        if check_source:
            check_source(self.argument, options)
        return options


class FleetSpec(BaseModel):
    """A fleet file: ``clusters`` by name."""

    model_config = ConfigDict(extra="forbid")

    clusters: dict[str, ClusterSpec] = Field(min_length=1, description="the clusters by name")
    failover: Path | None = Field(
        default=None, description="the failover plan that the failover suite uses"
    )


def from_options(
    options: Iterable[str], registry: Registry, models: Models | None = None
) -> FleetSpec:
    """Parses ``NAME=PROVIDER[:ARGUMENT][,key=value…]``. Raises `UsageError` for the first invalid option."""
    clusters: dict[str, ClusterSpec] = {}
    for text in options:
        name, equals, description = text.partition("=")
        if not equals or not description:
            problem = "a cluster is given as NAME=PROVIDER[:ARGUMENT][,key=value…]"
            raise UsageError(problem, value=text, remedy="e.g. east=local,nodes=3")

        if not NAME.fullmatch(name):
            problem = "a cluster's name must be a lower-case DNS label of at most 32 characters"
            raise UsageError(problem, value=name)

        if name in clusters:
            problem = "two clusters have the same name"
            raise UsageError(problem, value=name, remedy="give each cluster a unique name")

        data = _parse_description(name, description, models)
        clusters[name] = _validate_option(name, data, registry)
    return FleetSpec(clusters=clusters)


def _parse_description(name: str, description: str, models: Models | None) -> dict[str, Any]:
    """Converts ``PROVIDER[:ARGUMENT][,key=value…]`` to the mapping that a fleet file would have."""
    first, *pairs = description.split(",")
    provider, _, argument = first.partition(":")
    data: dict[str, Any] = {"provider": provider, "argument": argument or None}

    for pair in pairs:
        key, equals, value = pair.partition("=")
        if not equals or not key:
            problem = f"cluster {name}: a key and a value are expected"
            raise UsageError(problem, value=pair, remedy="e.g. members=3")
        if key in {"provider", "argument"}:
            raise UsageError(f"cluster {name}: {key} is not a valid key here", value=pair)
        if key in data:
            raise UsageError(f"cluster {name}: {key} is given twice", value=pair)

        if key in {"apply", "images"}:
            data[key] = value.split("+")
        elif key == "build":
            data[key] = _builds(name, value)
        elif key == "tenants" and models:
            data[key] = models.shorthand(value)
        else:
            data[key] = value
    return data


def _validate_option(name: str, data: dict[str, Any], registry: Registry) -> ClusterSpec:
    """Validates one cluster of the command line. Raises one `UsageError` that names all its invalid keys."""
    try:
        order = ClusterSpec.model_validate(data)
        order.provider_options(registry)
    except ValidationError as error:
        provider_keys = registry.get(data["provider"]).options.model_fields
        allowed = {*ClusterSpec.model_fields, *provider_keys} - {"provider", "argument"}

        problems = []
        for detail in error.errors():
            field = ".".join(map(str, detail["loc"]))
            problems.append(f"{field}: {_message(detail, allowed)}")
        raise UsageError(f"cluster {name}: {'; '.join(problems)}") from error

    chart_paths = order.chaos_mesh.paths if order.chaos_mesh else []
    for path in chart_paths:
        if not path.exists():
            raise UsageError(
                f"cluster {name}: chaos_mesh names a path that does not exist",
                value=str(path),
                remedy="write true, a version or the path of a chart, and +FILE.yaml for each values file",
            )

    return order


def from_file(path: Path, registry: Registry, models: Models | None = None) -> FleetSpec:
    """Reads a fleet file; paths in it are relative to its folder. Raises `FileProblems` with all validation errors.

    Without ``models``, no tenant may have model-specific keys.
    """
    problems: list[FileProblem] = []
    expected = "a mapping with the key `clusters` is expected"
    document = single_mapping(parse_file(path, problems, scalars="k8sha"), path, problems, expected)
    return from_document(path, document.data, document.lines, registry, models, problems)


def from_document(
    path: Path,
    data: dict[str, Any],
    lines: Mapping[int, Mapping[Any, int]],
    registry: Registry,
    models: Models | None = None,
    parse_problems: Iterable[FileProblem] = (),
) -> FleetSpec:
    """Like `from_file`, but for an already parsed document of the file at ``path``."""
    document = Document(path, data, lines, list(parse_problems))
    spec = _validate(document, (), FleetSpec, data)

    # The keys of providers and tenancy models are validated from the raw data, so that their errors are reported
    # together with those above.
    model_options: dict[tuple[str, int], BaseModel] = {}
    clusters = data.get("clusters")
    if isinstance(clusters, dict):
        for name, raw in clusters.items():
            model_options |= _validate_cluster(document, name, raw, registry, models)

    if spec is not None:
        spec = FleetSpec.model_validate(data)  # again, with the original spelling restored
        _resolve_paths(spec, model_options, document)
    return document.result(spec)


def _validate_cluster(
    document: Document, name: Any, raw: Any, registry: Registry, models: Models | None
) -> dict[tuple[str, int], BaseModel]:
    """Validates the keys of a cluster's provider and of its tenants' models. Returns the latter, by the cluster's name
    and the tenant's index."""
    field = ("clusters", name)
    if not NAME.fullmatch(str(name)):
        document.report(field, "is not a lower-case DNS label")
    if not isinstance(raw, dict):
        return {}

    try:
        provider = registry.get(str(raw.get("provider", "local")))
    except UsageError as error:
        document.report((*field, "provider"), str(error))
        return {}
    _validate(document, field, provider.options, raw, ClusterSpec.model_fields)

    tenants = raw.get("tenants")
    if not isinstance(tenants, list):
        return {}

    model_options = {}
    for index, tenant in enumerate(tenants):
        options = _validate_tenant(document, (*field, "tenants", index), tenant, models)
        if options is not None:
            model_options[str(name), index] = options
    return model_options


def _validate_tenant(
    document: Document, field: tuple[Any, ...], raw: Any, models: Models | None
) -> BaseModel | None:
    """Validates the keys of a tenant's model. Reports any errors, and then returns None."""
    if not isinstance(raw, dict):
        return None

    model_name = str(raw.get("model", "namespace"))
    try:
        options = models.get(model_name).options if models else NoKeys
    except UsageError as error:
        document.report((*field, "model"), str(error))
        return None

    return _validate(document, field, options, raw, TenantSpec.model_fields)


def _validate[Model: BaseModel](
    document: Document,
    field: tuple[Any, ...],
    model: type[Model],
    raw: dict[str, Any],
    common: Collection[str] = (),
) -> Model | None:
    """Validates the mapping at ``field`` without its ``common`` keys. Reports any errors, and then returns None."""

    def parse() -> Model:
        own_keys = {key: value for key, value in raw.items() if key not in common}
        return model.model_validate(own_keys)

    instance, errors = validate(
        parse,
        document.lines,
        describe=partial(_message, allowed={*common, *model.model_fields}),
    )
    document.report_all(errors, field)
    return instance


def _resolve_paths(
    spec: FleetSpec, model_options: Mapping[tuple[str, int], BaseModel], document: Document
) -> None:
    """Makes the file's relative paths absolute, in place, and reports each that does not exist. ``model_options`` are
    the keys of a tenant's model, by the cluster's name and the tenant's index."""

    def absolute(relative: Path, *field: Any) -> Path:
        resolved = relative if relative.is_absolute() else Path(document.path).parent / relative
        if not resolved.exists():
            document.report(field, f"{resolved} does not exist")
        return resolved

    if spec.failover:
        spec.failover = absolute(spec.failover, "failover")

    for name, order in spec.clusters.items():
        order.apply = [absolute(p, "clusters", name, "apply", i) for i, p in enumerate(order.apply)]
        order.build = {
            i: absolute(folder, "clusters", name, "build", i) for i, folder in order.build.items()
        }
        snapshot = order.keys.get("snapshot")
        if order.provider == "twin" and order.model_extra and isinstance(snapshot, str):
            path = absolute(Path(snapshot), "clusters", name, "snapshot")
            order.model_extra["snapshot"] = str(path)

        if order.restore:
            order.restore = absolute(order.restore, "clusters", name, "restore")

        if order.chaos_mesh:
            release = order.chaos_mesh
            release_path = ("clusters", name, "chaos_mesh")
            release.values = [absolute(path, *release_path) for path in release.values]
            if release.chart:
                release.chart = absolute(release.chart, *release_path)

        for i, tenant in enumerate(order.tenants):
            tenant_path = ("clusters", name, "tenants", i)
            if tenant.template:
                tenant.template = absolute(tenant.template, *tenant_path, "template")

            tenant.overlays = [
                absolute(p, *tenant_path, "overlays", j) for j, p in enumerate(tenant.overlays)
            ]
            for role, persona in tenant.personas.items():
                if persona.kubeconfig:
                    persona.kubeconfig = absolute(
                        persona.kubeconfig, *tenant_path, "personas", role, "kubeconfig"
                    )

            for key, value in model_options.get((name, i), ()):
                if isinstance(value, Path):
                    setattr(tenant, key, absolute(value, *tenant_path, key))


def _builds(name: str, text: str) -> dict[str, str]:
    """Parses ``IMAGE=FOLDER`` pairs that are separated by ``+``."""
    pairs = [item.partition("=") for item in text.split("+")]
    incomplete = ["".join(pair) for pair in pairs if not all(pair)]
    if incomplete:
        remedy = "e.g. build=shop:dev=."
        raise UsageError(
            f"cluster {name}: build takes IMAGE=FOLDER", value=incomplete[0], remedy=remedy
        )

    return {image: folder for image, _, folder in pairs}


def _message(detail: Any, allowed: Iterable[str]) -> str:
    """Returns pydantic's message, with the closest valid key for an unknown one."""
    message = str(detail["msg"])
    if detail["type"] == "extra_forbidden":
        unknown = str(detail["loc"][-1])
        names = sorted(allowed)
        suggestions = get_close_matches(unknown, names, n=1)
        hint = f"did you mean {suggestions[0]!r}? " if suggestions else ""
        return f"unknown key {unknown!r}; {hint}allowed: {', '.join(names)}"

    value = detail.get("input")
    if not isinstance(value, (str, int, float, bool)):
        return message

    return f"{message} (given: {value!r})"
