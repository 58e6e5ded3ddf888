"""A strict parser for NetworkPolicies (``networking.k8s.io/v1``)."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    ValidationError,
    model_validator,
)
from pydantic.alias_generators import to_camel

from pytest_k8sha.clusters.kube import manifests
from pytest_k8sha.core.errors import FileProblem, FileProblems
from pytest_k8sha.core.kubernetes.objects import group_of
from pytest_k8sha.core.kubernetes.well_known_labels import NAMESPACE_NAME
from pytest_k8sha.core.model import ObjectRef

GROUP = "networking.k8s.io"
API_VERSION = f"{GROUP}/v1"


# Matches "http" and "grpc-2": at most 15 characters, with a letter, and no hyphen at either end.
_PORT_NAME = re.compile(r"(?=.*[a-z])[a-z0-9]([a-z0-9-]{0,13}[a-z0-9])?")


class Strict(BaseModel):
    """Rejects unknown fields, and uses the field names of the API."""

    model_config = ConfigDict(extra="forbid", alias_generator=to_camel, frozen=True, strict=True)


def _cidr(value: str) -> str:
    ip_network(value, strict=False)
    if "/" not in value:
        raise ValueError(f"{value!r} is an address; a CIDR such as {value}/32 is expected")
    return value


Cidr = Annotated[str, AfterValidator(_cidr)]


def _port(value: int | str) -> int | str:
    if isinstance(value, int):
        if not 1 <= value <= 65535:
            raise ValueError(f"{value} is not between 1 and 65535")
    elif not _PORT_NAME.fullmatch(value) or "--" in value:
        raise ValueError(
            f"{value!r} is not a valid port name (up to 15 of a-z, 0-9 and -, with a letter); do not quote a number"
        )
    return value


PortNumber = Annotated[int | str, AfterValidator(_port)]
Protocol = Literal["TCP", "UDP", "SCTP"]


class Requirement(Strict):
    """One expression of a label selector."""

    key: str = Field(min_length=1)
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist"]
    values: list[str] | None = None

    @model_validator(mode="after")
    def _fitting(self) -> Requirement:
        if self.operator in {"In", "NotIn"} and not self.values:
            raise ValueError(f"{self.operator} needs values")
        if self.operator in {"Exists", "DoesNotExist"} and self.values:
            raise ValueError(f"{self.operator} takes no values")
        return self

    @property
    def negated(self) -> bool:
        """NotIn and DoesNotExist are the opposites of In and Exists, so both hold if the label is absent."""
        return self.operator in {"NotIn", "DoesNotExist"}

    def holds(self, labels: Mapping[str, str]) -> bool:
        found = labels.get(self.key) in self.values if self.values else self.key in labels
        return found != self.negated

    def __str__(self) -> str:
        return f"{self.key} {self.operator} {', '.join(self.values or [])}".rstrip()


class Selector(Strict):
    """A label selector. An empty one matches everything; the meaning of an absent one (None) depends on the field."""

    match_labels: dict[str, str] | None = None
    match_expressions: list[Requirement] | None = None

    def matches(self, labels: Mapping[str, str]) -> bool:
        match_labels = self.match_labels or {}
        if not match_labels.items() <= labels.items():
            return False
        return all(expression.holds(labels) for expression in self.match_expressions or [])

    @property
    def keys(self) -> set[str]:
        """The label keys that it tests."""
        return {
            *(self.match_labels or {}),
            *(expression.key for expression in self.match_expressions or []),
        }

    @property
    def everything(self) -> bool:
        """Whether it is empty, and so matches all objects."""
        return not self.match_labels and not self.match_expressions

    @property
    def particular(self) -> bool:
        """Whether it selects specific objects. An exclusion does not, nor does Exists on the name label, which every
        namespace has."""
        return bool(self.match_labels) or any(
            expression.operator == "In"
            or (expression.operator == "Exists" and expression.key != NAMESPACE_NAME)
            for expression in self.match_expressions or []
        )

    def __str__(self) -> str:
        parts = [f"{k}={v}" for k, v in (self.match_labels or {}).items()]
        return ", ".join([*parts, *map(str, self.match_expressions or [])]) or "everything"


class IPBlock(Strict):
    cidr: Cidr
    except_: list[Cidr] | None = Field(None, alias="except")

    @model_validator(mode="after")
    def _inside(self) -> IPBlock:
        outer = ip_network(self.cidr, strict=False)
        for text in self.except_ or []:
            inner = ip_network(text, strict=False)
            # The API server requires an exception to be strictly smaller than the CIDR.
            fits = inner.version == outer.version and inner.subnet_of(outer) and inner != outer  # type: ignore[arg-type]
            if not fits:
                raise ValueError(f"except {text} is not strictly inside {self.cidr}")
        return self

    @property
    def particular(self) -> bool:
        """Whether the CIDR may be a single network: at most an IPv4 /8 or an IPv6 /7, the largest private ranges."""
        network = ip_network(self.cidr, strict=False)
        return network.prefixlen >= (8 if network.version == 4 else 7)

    def holds(self, ip: str) -> bool:
        """Whether an address is in the CIDR, and in no exception. An address of the other family is never inside."""
        address = ip_address(ip)
        excepted = (address in ip_network(text, strict=False) for text in self.except_ or [])
        return address in ip_network(self.cidr, strict=False) and not any(excepted)

    def __str__(self) -> str:
        return self.cidr + (f" except {', '.join(self.except_)}" if self.except_ else "")


class Peer(Strict):
    """One entry of ``from`` or ``to``: both selectors in one entry must hold, two entries are alternatives."""

    pod_selector: Selector | None = None
    namespace_selector: Selector | None = None
    ip_block: IPBlock | None = None

    @model_validator(mode="after")
    def _one_kind(self) -> Peer:
        selecting = self.pod_selector is not None or self.namespace_selector is not None
        if self.ip_block is not None and selecting:
            raise ValueError("ipBlock cannot be combined with a selector; write two entries")
        if self.ip_block is None and not selecting:
            raise ValueError("a peer is expected: podSelector, namespaceSelector or ipBlock")
        return self


class Port(Strict):
    """No ``port`` means every port of the protocol; a name is looked up on the destination pod."""

    protocol: Protocol = "TCP"
    port: PortNumber | None = None
    end_port: int | None = None

    @model_validator(mode="after")
    def _range(self) -> Port:
        if self.end_port is not None:
            if not isinstance(self.port, int):
                raise ValueError("endPort needs a numeric port")
            if not self.port <= self.end_port <= 65535:
                raise ValueError(
                    f"endPort {self.end_port} is not between port {self.port} and 65535"
                )
        return self


def _listed(value: Any) -> Any:
    # The API server treats an absent, null or empty list as no restriction.
    return [] if value is None else value


Peers = Annotated[list[Peer], BeforeValidator(_listed)]
Ports = Annotated[list[Port], BeforeValidator(_listed)]


class IngressRule(Strict):
    peers: Peers = Field(default_factory=list, alias="from")
    ports: Ports = Field(default_factory=list)


class EgressRule(Strict):
    peers: Peers = Field(default_factory=list, alias="to")
    ports: Ports = Field(default_factory=list)


Rule = IngressRule | EgressRule
Direction = Literal["Ingress", "Egress"]
DIRECTIONS: tuple[Direction, ...] = ("Ingress", "Egress")


class Spec(Strict):
    pod_selector: Selector = Field(default_factory=Selector)
    ingress: list[IngressRule] | None = None
    egress: list[EgressRule] | None = None
    policy_types: list[Direction] | None = None


class Policy(BaseModel):
    """A NetworkPolicy: where it is, what it selects, what it lets through."""

    model_config = ConfigDict(frozen=True)

    name: str
    namespace: str
    spec: Spec

    def rules(self, direction: Direction) -> Sequence[Rule]:
        return (self.spec.ingress if direction == "Ingress" else self.spec.egress) or []

    @property
    def peers(self) -> list[Peer]:
        rules = [*self.rules("Ingress"), *self.rules("Egress")]
        return [peer for rule in rules for peer in rule.peers]

    @property
    def directions(self) -> set[str]:
        """The directions that it isolates. Without policyTypes: always Ingress, and Egress if it has an egress rule."""
        if self.spec.policy_types:
            return set(self.spec.policy_types)
        if not self.spec.egress:
            return {"Ingress"}
        return {"Ingress", "Egress"}

    def with_rules(self, keep: Callable[[Rule], Rule | None]) -> Policy:
        """Returns a copy in which ``keep`` has replaced or removed each rule. It isolates the same directions."""
        # Without egress rules, the default of policyTypes would not isolate egress.
        changes: dict[str, Any] = {"policy_types": sorted(self.directions)}
        for direction in DIRECTIONS:
            rules = [keep(rule) for rule in self.rules(direction)]
            changes[direction.lower()] = [rule for rule in rules if rule]
        return self.model_copy(update={"spec": self.spec.model_copy(update=changes)})

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


def policy_ref(name: str) -> ObjectRef:
    """Returns the reference to the NetworkPolicy ``NAMESPACE/NAME``."""
    namespace, _, name = name.partition("/")
    return ObjectRef("NetworkPolicy", name, namespace, API_VERSION)


def of(obj: Mapping[str, Any], *, path: str = "the cluster", namespace: str = "") -> Policy:
    """Parses one object. Raises `FileProblems` with every invalid field."""
    problems: list[FileProblem] = []
    policy = read(obj, {}, path, namespace, problems)
    if policy is None:
        raise FileProblems(problems)
    return policy


def load(
    paths: Iterable[Path], *, namespace: str = "default", values: Mapping[str, str] | None = None
) -> list[Policy]:
    """Loads the NetworkPolicies from files and directories, skipping other kinds. ``namespace`` is the default
    namespace, and ``values`` are substituted for ``${name}``.

    Raises `FileProblems` with all errors of all files, each with its line.
    """
    problems: list[FileProblem] = []
    policies: list[Policy] = []
    for path in manifests.files_of(paths, problems):
        for document, lines in manifests.parse_file(path, problems):
            if document is None:
                continue
            if not isinstance(document, dict):
                message = f"an object is expected, not {type(document).__name__}"
                problems.append(FileProblem(str(path), 0, "", message))
                continue

            has_list_kind = str(document.get("kind", "")).endswith("List")
            is_list = has_list_kind and isinstance(document.get("items"), list)
            objects = document["items"] if is_list else [document]
            for obj in objects:
                if (
                    not isinstance(obj, dict)
                    or obj.get("kind") != "NetworkPolicy"
                    or _is_custom(obj)
                ):
                    continue

                filled = obj if values is None else manifests.substitute(obj, values)
                policy = read(filled, lines, str(path), namespace, problems, source=obj)
                if policy:
                    policies.append(policy)

    if problems:
        raise FileProblems(problems)
    return policies


def _is_custom(obj: Mapping[str, Any]) -> bool:
    """Whether an object named NetworkPolicy is of a network plugin's API group. A misspelt group of Kubernetes is
    not, so that `read` reports it."""
    group = group_of(obj)
    return "." in group and ".k8s" not in group


def read(
    obj: Mapping[str, Any],
    lines: Mapping[int, Mapping[Any, int]],
    path: str,
    namespace: str,
    problems: list[FileProblem],
    *,
    source: Mapping[str, Any] | None = None,
) -> Policy | None:
    """Parses one object. If it is invalid, appends the errors to ``problems`` and returns None. ``source`` is the
    object before substitution, to which ``lines`` refer."""
    earlier_problems = len(problems)
    document = obj if source is None else source
    meta = obj.get("metadata")
    meta = meta if isinstance(meta, dict) else {}
    if obj.get("apiVersion") != API_VERSION:
        message = f"{API_VERSION} is expected, not {obj.get('apiVersion')}"
        problems.append(
            FileProblem(
                path, manifests.line_of(lines, document, ["apiVersion"]), "apiVersion", message
            )
        )

    if not isinstance(meta.get("name"), str) or not meta["name"]:
        line = manifests.line_of(lines, document, ["metadata"])
        problems.append(FileProblem(path, line, "metadata.name", "is missing"))

    spec: Spec | None = None
    try:
        spec = Spec.model_validate(obj.get("spec") or {})
    except ValidationError as error:
        for detail in error.errors():
            field = detail["loc"]
            if field[-1] in {"int", "str"} and field[-2:-1] == ("port",):
                # pydantic reports one error per type of a union; keep only one for the field.
                if field[-1] == "str":
                    continue
                field = field[:-1]

            line = _line(lines, document, ("spec", *field))
            message = detail["msg"].removeprefix("Value error, ")
            message = message.replace("Extra inputs are not permitted", "is not known")
            problems.append(FileProblem(path, line, ".".join(map(str, ("spec", *field))), message))

    if spec is None or len(problems) > earlier_problems:
        return None

    return Policy(name=meta["name"], namespace=meta.get("namespace") or namespace, spec=spec)


def _line(
    lines: Mapping[int, Mapping[Any, int]], obj: Mapping[str, Any], field: tuple[Any, ...]
) -> int:
    """Returns the line of a field. For a list item, that is the line of its first key."""
    node: Any = obj
    for step in field:
        try:
            node = node[step]
        except KeyError, IndexError, TypeError:
            return manifests.line_of(lines, obj, field)

    first = (
        next(iter(node), None) if isinstance(node, dict) and isinstance(field[-1], int) else None
    )
    return manifests.line_of(lines, obj, (*field, first) if first else field)
