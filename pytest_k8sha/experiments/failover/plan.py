"""The failover plan: the service, the clusters that run it, the mechanism that moves it, and the objectives.

A YAML file, named by ``failover`` in a fleet file or by ``--k8sha-failover``. The reference mechanism reads it too.
"""

from __future__ import annotations

import re
import shutil
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, Self

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    Field,
    PrivateAttr,
    TypeAdapter,
    WithJsonSchema,
    field_validator,
    model_validator,
)

from pytest_k8sha.clusters.expectations import address
from pytest_k8sha.clusters.kube.manifests import fill
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.plan_file import PlanModel, Seconds, WholeSeconds
from pytest_k8sha.core.registry import ExtensionPoint
from pytest_k8sha.core.yaml_io.models import load as typed
from pytest_k8sha.experiments.faults.selection import Percent

if TYPE_CHECKING:
    from contextlib import AbstractContextManager

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.experiments.failover.mechanisms.base import Mechanism as FailoverMechanism

    Problem = tuple[tuple[str, ...], str]


def _url(value: str) -> str:
    try:
        return http_request.checked(value)
    except UsageError as error:
        raise ValueError(str(error)) from error


def _listener(value: str) -> str:
    host, _, port = value.rpartition(":")
    if not host or not port.isdigit() or not 0 < int(port) < 65536:
        raise ValueError(f"{value!r} is not HOST:PORT")
    return value


def _pattern(value: str) -> str:
    try:
        groups = re.compile(value).groups
    except re.error as error:
        raise ValueError(f"{value!r} is not a valid regular expression: {error}") from error

    if groups != 1:
        raise ValueError(
            f"{value!r} has {groups} groups; put the member's name in one, such as 'served by (\\w+)'"
        )
    return value


Url = Annotated[str, AfterValidator(_url)]
Listener = Annotated[str, AfterValidator(_listener)]
Action = Annotated[
    list[str],
    BeforeValidator(lambda value: [value] if isinstance(value, str) else value),
    Field(min_length=1),
    WithJsonSchema(
        {
            "anyOf": [
                {"type": "string"},
                {"type": "array", "items": {"type": "string"}, "minItems": 1},
            ]
        }
    ),
]
"""A command line, or the URL of an HTTP call. ``${to}`` and ``${member}`` are replaced by member names."""


def is_call(action: list[str]) -> bool:
    """Whether an action is an HTTP call, and not a command line."""
    return len(action) == 1 and action[0].startswith(("http://", "https://"))


class Service(PlanModel):
    """The service as its users reach it."""

    url: Url = Field(
        description="the URL that users request: any page that answers GET, or a ledger, where "
        "PUT URL/BOOK/NUMBER stores a payload, GET URL/BOOK/NUMBER returns it, GET "
        "URL/BOOK returns all records as a JSON object or a list of pairs, DELETE URL/BOOK removes it"
    )
    header: str = Field(
        default="X-Member", description="the response header that names the serving member"
    )
    body: Annotated[str, AfterValidator(_pattern)] | None = Field(
        default=None,
        description="without a ledger: a regular expression whose group captures the member's name from a response",
    )
    ledger: bool | None = Field(
        default=None,
        description="whether it accepts numbered writes; if omitted, one test PUT detects this",
    )
    rate: float | None = Field(
        default=None,
        ge=2,
        le=100,
        description="reads per second, and writes per second (default: 10)",
    )
    timeout: Seconds = Field(
        default=1.0, gt=0, le=60, description="a request that takes longer has failed"
    )


class Loss(PlanModel):
    """How to inject a fault into a member, and how to undo it."""

    lose: Action = Field(
        description="injects the fault: a program with its arguments, or a URL that is POSTed to"
    )
    restore: Action = Field(
        description="undoes the fault; must be idempotent, since `k8sha recover` may repeat it"
    )
    shows: Url = Field(description="a URL that returns 200 normally, but not during the fault")


class FailoverMember(PlanModel):
    """A cluster that runs the service."""

    priority: int = Field(ge=1, description="1 is the primary; the next one takes over")
    weight: int | None = Field(
        default=None,
        ge=0,
        le=100,
        description="its percentage of the reads; if omitted, reads go to the active member",
    )
    url: Url | None = Field(
        default=None,
        description="the direct URL of this member's service, for clients that bypass the mechanism",
    )
    address: Listener | None = Field(
        default=None, description="gate: HOST:PORT of the service of this member"
    )
    health: Url | None = Field(
        default=None,
        description="gate: returns 200 if the member can serve; the response must echo any `{nonce}` in it",
    )
    right: Url | None = Field(
        default=None,
        description="gate: ?held=no releases the write lease at once, ?held=yes acquires it",
    )
    workload: Loss | None = Field(default=None, description="the service in this cluster")
    path: Loss | None = Field(
        default=None, description="the network between this cluster and all its peers"
    )
    answers: Loss | None = Field(
        default=None,
        description="the return path only: the cluster receives requests, but its replies are lost",
    )


class Objectives(PlanModel):
    """The objectives that a failover must meet."""

    rto: Seconds = Field(
        default=180.0, description="the recovery time objective: the maximum outage after a fault"
    )
    rpo: Seconds = Field(
        default=0.0, description="the recovery point objective: the maximum period of lost writes"
    )
    errors: Percent = Field(
        default=5.0, description="the percentage of requests that may fail within the `window`"
    )
    window: Seconds = Field(
        default=3600.0, gt=0, description="the period, with one failover, that `errors` applies to"
    )
    pause: Seconds = Field(
        default=10.0, description="how long users may wait during a planned switchover"
    )
    calm: Seconds = Field(
        default=300.0,
        description="the cooldown: how long after a failover no automatic one may follow",
    )
    failback: Seconds = Field(
        default=60.0, description="how long a failback is retried before a switch is used"
    )


class Orders(PlanModel):
    """A mechanism that is controlled by programs or HTTP calls."""

    status: Action = Field(
        description="prints or returns the name of the active member, or JSON with `active`"
    )
    switch: Action = Field(description="makes `${to}` the active member")
    drain: Action = Field(description="moves the service away from `${member}`")
    failback: Action = Field(description="makes the primary active again")
    timeout: Seconds = Field(default=60.0, gt=0, description="the timeout of one command")


class Patched(PlanModel):
    """A mechanism that follows a field of a Kubernetes object."""

    cluster: str = Field(description="the member whose API holds the object")
    api_version: str = Field(alias="apiVersion")
    kind: str
    name: str
    namespace: str = ""
    field: str = Field(
        pattern=r"^[^.]+(\.[^.]+)*$",
        description="the field with the active member, such as spec.active",
    )
    values: dict[str, str] = Field(
        default_factory=dict, description="the field's value for each member, if not its name"
    )


class Records(PlanModel):
    """A DNS name that points to the active member, changed by dynamic update (RFC 2136)."""

    server: Listener = Field(description="the name server that accepts updates, HOST:PORT")
    zone: str
    name: str = Field(description="the name within the zone")
    addresses: dict[str, Annotated[str, AfterValidator(address)]] = Field(
        description="the address of each member"
    )
    ttl: WholeSeconds = Field(
        default=30,
        ge=0,
        description="seconds that resolvers may cache the address; it adds to an outage",
    )
    key: str = Field(default="", description="the name of the TSIG key")
    secret: Path | None = Field(default=None, description="a file with the key's secret in base64")
    timeout: Seconds = Field(default=10.0, gt=0)


class Gate(PlanModel):
    """The reference mechanism: `k8sha failover gate PLAN`, on HAProxy."""

    listen: Listener = Field(description="the address that users connect to, HOST:PORT")
    control: Listener = Field(
        description="where it accepts commands, and requests for the write lease"
    )
    token: Path | None = Field(
        default=None, description="a file with a token that commands and members must send"
    )
    socket: Path | None = Field(
        default=None,
        description="the runtime API socket of a running HAProxy; if omitted, one is started",
    )
    every: Seconds = Field(default=30.0, gt=0, description="time between two health checks")
    timeout: Seconds = Field(
        default=10.0, gt=0, description="a health check that takes longer has failed"
    )
    failures: int = Field(
        default=3, ge=1, description="consecutive failed checks after which a member is down"
    )
    cooldown: Seconds = Field(
        default=300.0, description="the minimum time until the next automatic failover"
    )
    failovers: int = Field(
        default=3, ge=0, description="automatic failovers before an operator must intervene"
    )
    failback_after: Seconds = Field(
        default=3600.0,
        alias="failbackAfter",
        description="how long the primary must be healthy before a failback",
    )
    lease: Seconds = Field(
        default=15.0,
        gt=0,
        description="the duration of the write lease, and so the wait for a lost member",
    )


class Expected(PlanModel):
    """An alert that must fire when the primary cluster is lost."""

    labels: dict[str, str] = Field(
        default_factory=dict, description="labels that it must have in addition to its name"
    )
    receiver: str = Field(default="", description="the receiver of Alertmanager that it must go to")
    fires: Seconds = Field(
        default=300.0, gt=0, description="how soon after the loss a receiver must be notified"
    )
    ends: Seconds = Field(
        default=600.0, gt=0, description="how soon after the recovery it must be resolved"
    )


class Alerts(PlanModel):
    """The alerts that must fire when a cluster is lost."""

    alertmanager: Url = Field(description="the base URL of Alertmanager")
    prometheus: Url | None = Field(
        default=None, description="Prometheus, whose rules fire the alerts"
    )
    token: Path | None = Field(default=None, description="a file with a bearer token for both")
    expected: dict[str, Expected] = Field(min_length=1, description="the expected alerts, by name")


class Mechanism(PlanModel):
    """The mechanism that moves the service. Set exactly one of these."""

    orders: Orders | None = None
    object: Patched | None = None
    dns: Records | None = None
    gate: Gate | None = None

    _added: dict[str, BaseModel] = PrivateAttr(default_factory=dict)
    """The settings under keys that are not part of the file format, but belong to an installed system."""

    @model_validator(mode="wrap")
    @classmethod
    def _one(cls, data: Any, handler: Callable[[Any], Self]) -> Self:
        added: dict[str, BaseModel] = {}
        if isinstance(data, dict) and (unknown := data.keys() - cls.model_fields.keys()):
            for name, kind in installed_kinds().items():
                # It is validated as a mapping, so that the path of an error includes the key.
                if name in unknown:
                    adapter = TypeAdapter(dict[str, kind.settings])  # type: ignore[name-defined]
                    added |= adapter.validate_python({name: data[name]})
            data = {key: value for key, value in data.items() if key not in added}

        mechanism = handler(data)
        mechanism._added.update(added)  # noqa: SLF001 - an instance of this class
        count = len(mechanism.configured)
        if count != 1:
            raise ValueError(
                f"exactly one of {', '.join([*cls.model_fields, *added])} is expected, not {count}"
            )
        return mechanism

    @property
    def configured(self) -> dict[str, BaseModel]:
        """The settings by key. A valid plan has exactly one entry."""
        return {name: settings for name, settings in self if settings is not None} | self._added


class Plan(PlanModel):
    """One failover plan."""

    service: Service
    members: dict[str, FailoverMember] = Field(
        description="the members, by their cluster names in the fleet"
    )
    objectives: Objectives = Field(default_factory=Objectives)
    mechanism: Mechanism
    alerts: Alerts | None = None

    @field_validator("members")
    @classmethod
    def _fit(cls, value: dict[str, FailoverMember]) -> dict[str, FailoverMember]:
        problems = []
        if len(value) < 2:
            problems.append(f"a failover needs two members or more, not {len(value)}")
        if len({member.priority for member in value.values()}) < len(value):
            problems.append(
                "two members have the same priority, so it is unclear which of them takes over"
            )

        weights = [member.weight for member in value.values() if member.weight is not None]
        if weights and (len(weights) < len(value) or sum(weights) != 100):
            problems.append(
                f"every member needs a weight, and the weights must add up to 100 (given: {sum(weights)})"
            )
        if problems:
            raise ValueError("; ".join(problems))
        return value

    @property
    def names(self) -> list[str]:
        """The members, the preferred one first."""
        return sorted(self.members, key=lambda name: self.members[name].priority)


@dataclass(frozen=True)
class MechanismKind:
    """A failover mechanism that a system provides. A plan selects it with ``mechanism: {NAME: SETTINGS}``.

    With this one, a plan can have ``mechanism: {balancer: {pool: shop}}``::

        class Settings(pydantic.BaseModel):
            pool: str

        def create(settings, plan, folder, clusters):
            return Balancer(settings.pool)

        FailoverTool(mechanisms=[MechanismKind("balancer", Settings, create)])
    """

    name: str
    settings: type[BaseModel]
    """The model that validates the value under that key."""
    create: Callable[[Any, Plan, Path, Mapping[str, ConnectedCluster]], FailoverMechanism]
    """Returns the mechanism, given its settings, the plan, the plan's folder and the clusters. `k8sha failover` and
    `k8sha recover` may pass no clusters."""
    validate: Callable[[Any, Plan, Path], Iterable[Problem]] | None = None
    """Yields the field path and the message of each inconsistency between its settings and the rest of the plan."""
    example: (
        Callable[[Mapping[str, ConnectedCluster], Path], AbstractContextManager[Path]] | None
    ) = None
    """Runs an example service on the clusters, with its files in a folder, and yields the path of its plan."""


FAILOVER_MECHANISMS: ExtensionPoint[MechanismKind] = ExtensionPoint(
    "FailoverTool.mechanisms", MechanismKind
)

_BUILT_IN_KINDS = ("orders", "object", "dns")


def installed_kinds() -> dict[str, MechanismKind]:
    """Returns the mechanisms of the installed systems by name. Raises `UsageError` if a name is taken."""
    kinds: dict[str, MechanismKind] = {}
    for system, kind in FAILOVER_MECHANISMS.items():
        if kind.name in kinds or kind.name in _BUILT_IN_KINDS:
            remedy = f"rename the one in {system.package}, or uninstall that package"
            raise UsageError(
                "two failover mechanisms have the same name", value=kind.name, remedy=remedy
            )
        kinds[kind.name] = kind
    return kinds


def load(path: Path, clusters: Iterable[str] | None = None) -> Plan:
    """Loads a plan; its paths are relative to its folder. ``clusters`` are the names in the fleet.

    Raises `FileProblems` with every validation error.
    """
    fleet_names = None if clusters is None else set(clusters)

    def further(plan: Plan) -> Iterator[Problem]:
        for name in plan.members:
            if fleet_names is not None and name not in fleet_names:
                yield (
                    ("members", name),
                    f"the fleet has no such cluster; it has {', '.join(sorted(fleet_names))}",
                )

        yield from _mechanism(plan, path.parent)
        for name, member in plan.members.items():
            for part in ("workload", "path", "answers"):
                loss: Loss | None = getattr(member, part)
                if loss:
                    for action_name, action in (("lose", loss.lose), ("restore", loss.restore)):
                        yield from _program(
                            action, ("members", name, part, action_name), path.parent
                        )

    return typed(
        path,
        Plan,
        expected="one mapping is expected, as `k8sha schema failover` describes",
        further=further,
    )


def _mechanism(plan: Plan, base: Path) -> Iterator[Problem]:
    """Yields the inconsistencies between the mechanism and the rest of the plan."""
    mechanism = plan.mechanism
    for name, settings in mechanism.configured.items():
        if name not in _BUILT_IN_KINDS and (validate := installed_kinds()[name].validate):
            yield from validate(settings, plan, base)

    if mechanism.orders:
        for key in ("status", "switch", "drain", "failback"):
            action = getattr(mechanism.orders, key)
            yield from _program(action, ("mechanism", "orders", key), base)
            try:
                fill(action, {"to": "", "member": ""})
            except KeyError as error:
                yield (
                    ("mechanism", "orders", key),
                    f"${{{error.args[0]}}} is neither `to` nor `member`; write $${{…}}",
                )
    if mechanism.object and mechanism.object.cluster not in plan.members:
        yield ("mechanism", "object", "cluster"), f"{mechanism.object.cluster} is not a member"
    if mechanism.dns and set(mechanism.dns.addresses) != set(plan.members):
        yield (
            ("mechanism", "dns", "addresses"),
            f"an address for each of {', '.join(plan.members)} is expected",
        )

    for field, file in (
        (("mechanism", "dns", "secret"), mechanism.dns and mechanism.dns.secret),
        (("alerts", "token"), plan.alerts and plan.alerts.token),
    ):
        if file and (problem := secret_file_problem(base / file)):
            yield field, f"{base / file} {problem}"


def secret_file_problem(file: Path) -> str:
    """Returns what is wrong with a secret's file, without revealing its content."""
    try:
        tokens = file.read_text("ascii").split()
    except FileNotFoundError:
        return "does not exist"
    except OSError, UnicodeDecodeError:
        return "cannot be read as text"

    if len(tokens) == 1:
        return ""

    return "must contain exactly one word"


def _program(action: list[str], field: tuple[str, ...], base: Path) -> Iterator[Problem]:
    """Yields a problem if the program of an action is missing. A path with a slash is relative to ``base``."""
    program = action[0]
    if is_call(action):
        return

    exists = (base / program).is_file() if "/" in program else bool(shutil.which(program))
    if not exists:
        yield field, f"there is no program {program}"
