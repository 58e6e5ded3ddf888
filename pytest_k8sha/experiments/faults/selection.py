"""The values of an experiment's spec, and the blocks that select its targets."""

from __future__ import annotations

import math
from typing import Annotated, Any, Literal

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    PlainSerializer,
    WithJsonSchema,
    model_validator,
)

from pytest_k8sha.core import durations
from pytest_k8sha.core.durations import text_of
from pytest_k8sha.core.kubernetes import go_durations
from pytest_k8sha.core.number_text import parse_number


def _seconds(value: Any) -> Any:
    """Converts a duration such as ``1m30s`` to seconds. Raises ValueError for a number without a unit."""
    if isinstance(value, (bool, int, float)):
        raise ValueError(f"{value!r} has no unit; write {value}s or {value}m")  # noqa: TRY004 - pydantic requires ValueError
    if isinstance(value, str):
        nanoseconds = go_durations.parse(value)  # Go syntax, as in a manifest: ".5s", "0"
        if nanoseconds is not None and nanoseconds < 0:
            raise ValueError(f"{value!r} is negative")

        seconds = (
            durations.seconds(value) if nanoseconds is None else nanoseconds / go_durations.SECOND
        )
        if seconds is None and value.strip().replace(".", "", 1).isdigit():
            raise ValueError(f"{value!r} has no unit; write {value.strip()}s or {value.strip()}m")
        if seconds is None:
            raise ValueError(f"{value!r} is not a duration; write it as 20s, 1m30s or 500ms")
        return seconds
    return value


def _percent(value: Any) -> Any:
    if (
        isinstance(value, str)
        and value.endswith("%")
        and (number := parse_number(value[:-1])) is not None
    ):
        return number
    raise ValueError(f"{value!r} is not a percentage; write it as 34%")


Seconds = Annotated[
    float,
    BeforeValidator(_seconds),
    PlainSerializer(text_of, return_type=str),
    WithJsonSchema(
        {
            "type": "string",
            "pattern": r"^[0-9.]+ ?[^0-9. ]",
            "examples": ["20s", "1m30s"],
        }
    ),
]
"""A duration in seconds. In a file, a string with a unit."""

Percent = Annotated[
    float,
    BeforeValidator(_percent),
    Field(gt=0, le=100),
    PlainSerializer(lambda share: f"{share:g}%", return_type=str),
    WithJsonSchema({"type": "string", "pattern": "^[0-9.]+%$", "examples": ["34%"]}),
]
"""A percentage above 0 and at most 100. In a file, a string that ends in ``%``."""


class Model(BaseModel):
    model_config = ConfigDict(extra="forbid", frozen=True, populate_by_name=True)


class Expression(Model):
    """A requirement of a label selector."""

    key: str
    operator: Literal["In", "NotIn", "Exists", "DoesNotExist"]
    values: tuple[str, ...] = ()


class Selector(Model):
    """A Kubernetes label selector. An empty selector matches everything."""

    match_labels: dict[str, str] = Field(default_factory=dict, alias="matchLabels")
    match_expressions: tuple[Expression, ...] = Field(default=(), alias="matchExpressions")

    def as_labels(self) -> dict[str, Any]:
        """Returns the selector as an API LabelSelector."""
        return self.model_dump(by_alias=True, mode="json")


class Choice(Model):
    """How many of the matching targets to select. The default is all of them."""

    count: Annotated[int, Field(ge=1)] | Literal["minority", "majority"] | None = Field(
        None,
        description="the number of targets, or the largest `minority` or the smallest `majority` of those that match, "
        "chosen by the seed; if fewer match, there are no targets",
    )
    percent: Percent | None = Field(
        None, description="the percentage of targets, rounded up, chosen by the seed"
    )

    @model_validator(mode="after")
    def _count_or_percent(self) -> Choice:
        if self.count is not None and self.percent is not None:
            raise ValueError("give count or percent, not both")
        return self

    def size(self, matching: int) -> int:
        """Returns how many of that many matching targets are selected."""
        if self.count == "majority":
            return min(matching, matching // 2 + 1)
        if self.count == "minority":
            return max(0, (matching - 1) // 2)
        if self.count is not None:
            # With fewer targets than requested, it would be a different experiment.
            return self.count if self.count <= matching else 0
        if self.percent is not None:
            return math.ceil(matching * self.percent / 100)
        return matching


class Members(Choice):
    """Components of control plane members."""

    component: Literal["kube-apiserver", "etcd", "kube-controller-manager", "kube-scheduler"] = (
        Field(description="the control plane component")
    )
    which: Literal["any", "leader", "followers"] = Field(
        "any",
        description="only the leader, or only the others; not for kube-apiserver, which has no leader",
    )
    numbers: tuple[Annotated[int, Field(ge=0)], ...] = Field(
        (), description="only these members, counted from 0"
    )

    @model_validator(mode="after")
    def _has_leader(self) -> Members:
        if self.which != "any" and self.component == "kube-apiserver":
            raise ValueError(
                "kube-apiserver has no leader: leave `which` out, or name members by `numbers`"
            )
        return self


class Nodes(Choice):
    """Nodes of the cluster. Control plane nodes are excluded unless they are named."""

    names: tuple[str, ...] = Field((), description="only these nodes")
    zone: str = Field("", description="all nodes of this zone (topology.kubernetes.io/zone)")
    selector: Selector = Field(default=Selector(), description="a label selector")


class Pods(Choice):
    """Running pods in the named namespaces."""

    namespaces: tuple[str, ...] = Field(
        min_length=1, description="the namespaces to search; there is no default"
    )
    names: tuple[str, ...] = Field(
        (), description="only these pods; write NAMESPACE/NAME if a name is ambiguous"
    )
    selector: Selector = Field(default=Selector(), description="a label selector")
    which: Literal["any", "leader", "followers"] = Field(
        "any", description="of a supported database: only the leader, or only the others"
    )
    container: str = Field(
        "",
        description="for container-kill, signal and freeze: the container in each pod (default: the first); "
        "for stop (default: all)",
    )
    process: str = Field(
        "",
        description="for signal and freeze: only the processes of this name, as `ps -o comm` shows it "
        "(default: the main process for signal, and all for freeze)",
    )
