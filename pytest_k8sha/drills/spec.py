"""The model of a drill file. Rules that span several fields are in `pytest_k8sha.drills.validation`."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Annotated, Any, Literal

from pydantic import (
    BeforeValidator,
    ConfigDict,
    Field,
    TypeAdapter,
    WithJsonSchema,
    WrapValidator,
    field_validator,
)

from pytest_k8sha.core.plan_file import Date, PlanModel, plain_text
from pytest_k8sha.experiments.faults.selection import Seconds
from pytest_k8sha.experiments.faults.spec import Spec
from pytest_k8sha.experiments.probes.steady_query import SteadyQuery

KINDS = (
    "experiment",
    "apply",
    "wait",
    "query",
    "snapshot",
    "restore",
    "switch",
    "workflow",
    "verify",
    "command",
    "manual",
    "notify",
    "recover",
)
STEP_LISTS = ("setup", "steady_state", "steps", "parallel", "during", "rollback")

# The path of a step in the file, such as ("steps", 0, "rollback", 1).
Location = tuple[str | int, ...]


def _by_form(choose: Callable[[Any], Any]) -> WrapValidator:
    """Validates a union as the one member that the value looks like, so that errors name fields of the file."""
    return WrapValidator(
        lambda value, _: (
            None if value is None else TypeAdapter(choose(value)).validate_python(value)
        )
    )


def _wait_form(value: Any) -> Any:
    if isinstance(value, dict):
        return Condition
    return str if value == "recovery" else Seconds


def _experiment_form(value: Any) -> Any:
    if isinstance(value, str):
        return Path
    if isinstance(value, dict) and "lose" in value:
        return SiteLoss
    return Spec


def _standby_form(value: Any) -> Any:
    return str if value == "excluded" else Standby


def _yes_or_no(value: Any) -> Any:
    """YAML 1.1 reads a bare ``yes`` as a boolean."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    return value


def _drill_type(value: Any) -> Any:
    """``Tabletop`` and ``table-top`` must not be reported as a drill that was carried out on clusters."""
    if isinstance(value, str) and re.fullmatch(r"table.?top\.?", plain_text(value)):
        return "tabletop"
    return value


_TEXT_OR_LIST = WithJsonSchema(
    {"anyOf": [{"type": "string"}, {"type": "array", "items": {"type": "string"}}]}
)
Text = Annotated[str, Field(min_length=1)]
Texts = Annotated[
    list[Text], BeforeValidator(lambda v: [v] if isinstance(v, str) else v), _TEXT_OR_LIST
]
Argv = Annotated[
    list[str], BeforeValidator(lambda v: shlex.split(v) if isinstance(v, str) else v), _TEXT_OR_LIST
]
Limit = Annotated[
    Seconds | Literal["excluded"] | None, _by_form(lambda v: str if v == "excluded" else Seconds)
]


class _Part(PlanModel):
    model_config = ConfigDict(coerce_numbers_to_str=True)


class People(_Part):
    """The roles of a drill."""

    model_config = ConfigDict(str_strip_whitespace=True)
    operator: Text = Field(description="runs the drill")
    witness: str = Field(default="", description="observes the drill")
    approver: Text = Field(description="signs the report; neither the operator nor the witness")
    owner: str = Field(
        default="", description="is responsible for the findings (default: the operator)"
    )
    participants: Texts = Field(default=[], description="the other people who take part")

    def in_role(self, role: str | None) -> str:
        """Returns the name of the person with a role. Empty if there is none."""
        return str(getattr(self, role)) if role else ""


class Held(_Part):
    """When a tabletop took place that is recorded afterwards.

    Its steps have no times. A drill that runs or measures anything always has the date on which it ran.
    """

    date: Date = Field(description="the day on which it was held")
    duration: Seconds | None = Field(default=None, description="how long it took")


class Objectives(_Part):
    """The objectives of the service. The defaults come from the BIA. ``excluded`` omits one, and is recorded.

    The report says whether each objective comes from the BIA or from the drill file, and if the service came back only
    after the fault had ended.
    """

    rto: Limit = Field(
        default=None, description="recovery time objective; it may be stricter than that of the BIA"
    )
    rpo: Limit = Field(
        default=None,
        description="recovery point objective; it may be stricter than that of the BIA",
    )
    slo: str = Field(
        default="", description="further objectives, such as 'error_rate < 5%, p99 < 300ms'"
    )
    stable: Seconds = Field(
        default=5.0, ge=1, description="the service counts as up after this long without errors"
    )


class _Client(_Part):
    cluster: str = Field(default="", description="required if the drill has several clusters")
    namespace: str = ""
    rate: float = Field(default=5.0, ge=1, le=50, description="requests per second")
    timeout: Seconds = Field(default=2.0, gt=0, le=60, description="the timeout of each request")


class Probe(_Client):
    """Checks whether the service is up. Set one of url, api and ready.

    If an outage keeps the drill from passing, the diagnosis covers the failover mechanism, the control plane, and the
    databases, workloads, pods, budgets and Services in up to four namespaces that the drill names. `namespace` chooses
    the first, and `ready` limits the diagnosis to its workload. It takes at most 3 seconds for each cluster. The result
    is `diagnosis` in `--json`, and in the record's line `drill.end`.

    For a pending pod, it names the node selector, node affinity, spread constraint or anti-affinity among the replicas
    that excludes the remaining nodes. For other reasons, such as capacity, it quotes the scheduler.
    """

    url: str = Field(default="", description="http(s)://…, grpc(s)://…, tcp://… or dns://…")
    expect: str = Field(default="", description="text that the response from the url must contain")
    inside: bool = Field(
        default=False, description="a pod of the cluster sends the requests to the url"
    )
    api: bool = Field(default=False, description="quorum reads from the Kubernetes API")
    ready: str = Field(
        default="",
        pattern=r"^(deployment|statefulset)/[a-z0-9][a-z0-9.-]*$",
        description="deployment/NAME or statefulset/NAME has all replicas ready; without `cluster`, on any cluster",
    )


class Ledger(_Client):
    """Where the drill writes to measure data loss: one of url, api, database, failover, store and storage_class."""

    url: str = Field(
        default="", description="a service that supports PUT URL/BOOK/NUMBER and GET URL/BOOK"
    )
    api: bool = Field(default=False, description="ConfigMaps in a namespace of the drill")
    database: bool = Field(
        default=False,
        description="a table in the primary of the database of `namespace`, or in each of its shards in turn",
    )
    name: str = Field(
        default="", description="the name of that database, if the namespace has several"
    )
    failover: bool = Field(default=False, description="the service of the failover plan")
    store: str = Field(
        default="", description="a temporary bucket in this system of `namespace`, such as minio"
    )
    storage_class: str = Field(
        default="", description="a file on a new volume of this StorageClass; needs `node`"
    )
    node: str = Field(
        default="", description="the node that first mounts the volume of `storage_class`"
    )


class SiteLoss(_Part):
    """A loss that the failover plan describes."""

    lose: Literal["cluster", "servers", "workload", "path", "answers"]
    hold: Seconds = Field(default=0.0, description="the minimum duration of the fault")


class Standby(_Part):
    """How to observe whether the standby is cold, warm or hot.

    Without it, the drill can only request the member's URL, so a declared `hot-standby` makes the drill inconclusive.
    `standby: excluded` turns the observation off, and the report says so.
    """

    services: Texts = Field(
        min_length=1, description="the Services that users depend on, each as NAMESPACE/NAME"
    )
    cluster: str = Field(
        default="", description="the standby (default: the second member of the failover plan)"
    )
    primary: str = Field(default="", description="default: the first member of the failover plan")

    @field_validator("services")
    @classmethod
    def _qualified(cls, services: list[str]) -> list[str]:
        for service in services:
            if not re.fullmatch(r"[a-z0-9-]+/[a-z0-9-]+", service):
                raise ValueError(f"{service!r} is not NAMESPACE/NAME, such as shop/web")
        return services


class Workflow(_Part):
    """An incident response workflow, from one of file and template.

    Other objects in `file` are not applied, and `template` can also name a CronWorkflow. An unknown name in
    `parameters` is refused, because the workflow would act on its default.

    With `webhook`, the step points that parameter to a pod of its own, which needs real nodes, and requires a request.
    That does not show what the request contains, or that your chat service accepts it.

    With `expect: failure`, the step passes if the workflow fails and the service stays down. Then exclude the RTO, and
    repair the service in a later step.

    The step is inconclusive if no request failed before the workflow, or if a `ttlStrategy` does not leave the finished
    workflow for a few seconds. A workflow that has not ended within the step's `timeout` is deleted at once, and the
    others at the end of the drill.
    """

    file: Path | None = Field(default=None, description="a manifest with one workflow")
    template: str = Field(
        default="",
        pattern=r"^[^/\s]+/[^/\s]+$",
        description="TYPE/NAME, such as workflowtemplate/repair",
    )
    parameters: dict[str, str] = Field(
        default={}, description="values for the workflow's parameters"
    )
    webhook: str = Field(
        default="", description="the parameter with the URL that the workflow must notify"
    )
    expect: Literal["success", "failure"] = Field(
        default="success",
        description="failure: the workflow cannot repair this fault, and must say so",
    )

    @property
    def parameter_names(self) -> list[str]:
        """The parameters that the drill passes, including the one for the webhook."""
        return [*self.parameters, *filter(None, [self.webhook])]


class Condition(_Part):
    """A state of an object."""

    object: str = Field(
        pattern=r"^[^/\s]+/[^/\s]+$", description="TYPE/NAME, such as deployment/web"
    )
    condition: str = Field(
        default="", alias="for", description="as `kubectl wait --for` (default: it is ready)"
    )


class Snapshot(_Part):
    """A backup that the drill takes, and deletes at its end."""

    of: Literal["etcd", "manifests"]
    name: Text = Field(description="the name by which a restore step refers to it")


class Restore(_Part):
    """A restore from one of snapshot, etcd and manifests.

    It compares each key or object with the backup, and waits for the outcome of the restore.
    """

    snapshot: str = Field(default="", description="the name of an earlier snapshot step's backup")
    etcd: Path | None = Field(default=None, description="a snapshot file of this cluster's etcd")
    manifests: Path | None = Field(
        default=None, description="a backup of manifests: folder, archive or file"
    )
    allow_kinds: list[str] = Field(
        default=[],
        alias="allowKinds",
        description="on kind: the kinds of manifests to restore although they may have outside effects",
    )
    isolated: bool = Field(
        default=True,
        description="on kind: whether restored pods reach only each other and DNS, unless the drill created them",
    )


class Recover(_Part):
    """The recovery of a database's backup into a temporary server on this machine.

    It needs no cluster, and must meet the objectives of the restore plan.
    """

    plan: Path = Field(description="the restore plan")
    backup: Text = Field(description="the name of a backup in the plan's section `postgres`")


class RaisedFinding(_Part):
    """Something to fix that a person names in an answer."""

    model_config = ConfigDict(str_strip_whitespace=True)
    text: Text = Field(description="what must change")
    owner: Text = Field(description="the person or team that is responsible")
    due: Date = Field(description="the day by which it must be done")
    severity: Literal["low", "medium", "high", "critical"] = "medium"


class Manual(_Part):
    """A question to a person."""

    question: Text
    expect: Annotated[str, BeforeValidator(_yes_or_no)] = Field(
        default="", description="any other answer fails; case and a final full stop are ignored"
    )
    by: Literal["operator", "witness", "approver"] | None = Field(
        default=None, description="the role that answers"
    )
    answer: Annotated[str, BeforeValidator(_yes_or_no)] = Field(
        default="", description="with `held`: the answer that was given"
    )
    answered_by: str = Field(
        default="", description="with `held`: who gave it (default: the person of `by`)"
    )
    findings: list[RaisedFinding] = Field(
        default=[], description="with `held`: what the answer showed must change"
    )


class DrillStep(_Part):
    """One action, or several in parallel."""

    name: Text
    cluster: str = Field(default="", description="required if the drill has several clusters")
    namespace: str = Field(
        default="", description="for apply, wait, workflow, verify, and the restore of manifests"
    )
    target: Seconds | None = Field(
        default=None,
        description="the planned duration; a longer one is a deviation, and does not change the verdict",
    )
    timeout: Seconds = Field(
        default=600.0,
        gt=0,
        description="the longest wait for an answer, a condition, a program or the recovery; apply, snapshot and "
        "restore steps always run to completion",
    )
    event: Literal["fault", "alarm", "decision"] | None = Field(
        default=None,
        description="the timeline event to record; `fault` marks a command or manual step as a fault, which counts "
        "only if a request fails",
    )
    experiment: Annotated[Spec | SiteLoss | Path | None, _by_form(_experiment_form)] = Field(
        default=None,
        description="the spec of an experiment, its file, or a loss of the failover plan",
    )
    apply: Path | None = Field(
        default=None,
        description="manifests, a kustomization or a chart; new objects are deleted at the end, and changes to "
        "existing ones are kept",
    )
    wait: Annotated[Seconds | Literal["recovery"] | Condition | None, _by_form(_wait_form)] = Field(
        default=None, description="a duration, the recovery of the service, or a state of an object"
    )
    query: SteadyQuery | None = Field(
        default=None, description="a PromQL query, and the value to wait for"
    )
    snapshot: Snapshot | None = Field(default=None, description="takes a backup")
    restore: Restore | None = Field(default=None, description="restores a backup")
    switch: Text | None = Field(
        default=None,
        description="a member of the failover plan, or `failback`; the teardown always moves the service back",
    )
    workflow: Workflow | None = Field(
        default=None, description="starts an incident response workflow"
    )
    verify: Texts | None = Field(
        default=None,
        min_length=1,
        description="ids of checks, or pytest node ids; a skipped test is inconclusive. The first verify step creates "
        "the cluster's `tenants`. Providers and engines from pytest plugins are not available",
    )
    command: Argv | None = Field(
        default=None,
        min_length=1,
        description="a program and its arguments, without a shell; it fails on a non-zero exit code. `KUBECONFIG` "
        "points to the step's cluster, whose ceiling applies. If the drill gets a SIGKILL, the program is "
        "killed too, but not a daemon with a session of its own",
    )
    manual: Manual | None = Field(default=None, description="asks a question")
    notify: Text | None = Field(
        default=None,
        description="a message to the drill's receivers; a failed delivery is a deviation",
    )
    parallel: list[DrillStep] | None = Field(
        default=None,
        min_length=1,
        description="steps that run at the same time; if one does not pass, the others are stopped",
    )
    during: list[DrillStep] = Field(
        default=[], description="steps that run while the experiment's fault is active"
    )
    rollback: list[DrillStep] = Field(
        default=[],
        description="steps that undo this one; if the drill does not pass, those of all started steps run in reverse "
        "order",
    )
    recover: Recover | None = Field(default=None, description="recovers a PostgreSQL backup")

    @property
    def kinds(self) -> list[str]:
        """The actions that the step sets. A valid step has exactly one."""
        return [kind for kind in (*KINDS, "parallel") if getattr(self, kind) is not None]

    @property
    def kind(self) -> str:
        return self.kinds[0]

    @property
    def needs_cluster(self) -> bool:
        waits_for_object = isinstance(self.wait, Condition)
        return (
            self.kind in {"experiment", "apply", "snapshot", "restore", "workflow"}
            or waits_for_object
        )

    @property
    def disrupts(self) -> bool:
        """Whether a recovery time can be counted from this step."""
        return self.kind in {"experiment", "switch", "restore"} or self.event == "fault"


class DrillSpec(_Part):
    """A drill file. Paths are relative to its folder.

    The record lists the BIA, the fleet, plans, manifests, kustomizations with their local bases, charts, experiments,
    workflows, backups, tests, scripts, and the files that are arguments of a command. It does not list what a script, a
    test or a provider opens by itself, or programs on the `PATH`. A file that changes during the drill is a deviation,
    unless it is only a command's argument or part of an image build.

    The record has the digest of each file, with these exceptions:

    - It has only the path of what is unreadable or would delay the drill: a file above 1 GiB, a folder with more than
      2,000 entries, a subfolder that is a symbolic link, and the files that remain after 30 seconds of reading.
    - A digest would confirm a guessed password. So it has only the path of a kubeconfig, key, token or `.env` file, of
      a source of a `secretGenerator`, and of a file with a single word.
    - In a file of up to 4 MiB, the values of Secrets and of fields such as `password` are masked first.

    In a comparison with a record of an earlier release, the files and the sources of the objectives are *unknown*.
    """

    name: str = Field(
        default="", pattern=r"^\w[\w .-]{0,62}$", description="default: the name of the file"
    )
    scenario: Text = Field(description="what happens")
    rationale: str = Field(default="", description="why this scenario is drilled")
    type: Annotated[Text, BeforeValidator(_drill_type)] = Field(
        default="functional", description="functional, tabletop, full-scale …"
    )
    service: str = Field(
        default="", description="the business service; with `bia`, one of that file"
    )
    bia: Path | None = Field(
        default=None, description="the business impact analysis with the service's objectives"
    )
    objectives: Objectives = Objectives()
    scope: Texts = Field(default=[], description="what the drill covers, for the report")
    exclusions: Texts = Field(default=[], description="what the drill leaves out, for the report")
    people: People
    held: Held | None = Field(
        default=None, description="for a tabletop that is recorded afterwards"
    )
    clusters: dict[str, Any] = Field(default={}, description="as in a fleet file")
    fleet: Path | None = Field(default=None, description="a fleet file, instead of `clusters`")
    impact: Literal["observe", "rehearse", "exercise", "disrupt"] = Field(
        default="observe",
        description="the highest impact of a step; it never raises a cluster's ceiling",
    )
    failover: str = Field(
        default="", description="a failover plan, or `example` for the bundled example service"
    )
    standby: Annotated[Standby | Literal["excluded"] | None, _by_form(_standby_form)] = Field(
        default=None, description="the Services that show whether the standby is cold, warm or hot"
    )
    values: dict[str, str] = Field(
        default={}, description="fill `${name}` in the manifests of apply steps"
    )
    probe: Probe | None = Field(default=None, description="measures the outage, and so the RTO")
    ledger: Ledger | None = Field(
        default=None, description="measures the lost data, and so the RPO"
    )
    abort: Texts = Field(
        default=[], description="conditions such as 'downtime > 2m' or 'error_rate > 50% over 30s'"
    )
    setup: list[DrillStep] = Field(default=[], description="steps before the measurement starts")
    steady_state: list[DrillStep] = Field(
        default=[], description="steps that must pass before and after `steps`"
    )
    steps: list[DrillStep] = Field(min_length=1)
    notify: Texts = Field(
        default=[],
        description="receivers of the start, abort and verdict, each as env:VARIABLE or file:PATH",
    )
    improvements: Path | None = Field(
        default=None, description="the file in which findings are opened as improvements"
    )
    verifies: Texts = Field(
        default=[], description="ids of the improvements that this drill closes if it passes"
    )
    scheduled: str = Field(
        default="", description="the drill's name in the calendar, where it differs"
    )
    next_date: Date | None = Field(default=None, description="the day of the next drill")
    retention: str = Field(default="", description="how long the evidence is kept")

    @property
    def is_discussion(self) -> bool:
        """Whether it is a tabletop that only asks the questions of ``steps``."""
        others = [self.clusters, self.fleet, self.probe, self.ledger, self.setup, self.steady_state]
        if self.type != "tabletop" or any(others):
            return False
        return all(step.manual and not step.rollback for step in self.steps)


def walk(
    parent: DrillSpec | DrillStep, location: Location = ()
) -> Iterator[tuple[Location, DrillStep]]:
    """Yields every step below ``parent`` with its location in the file, in start order."""
    for key in STEP_LISTS:
        for index, step in enumerate(getattr(parent, key, None) or ()):
            yield (*location, key, index), step
            yield from walk(step, (*location, key, index))


def step_id(location: Location) -> str:
    """Returns a step's id: ``2``, ``2.1`` (inside step 2), ``2.rollback.1``, ``setup.1``, or ``before.1`` and
    ``after.1`` for the steady state."""
    parts = []
    for part in location:
        if isinstance(part, int):
            parts.append(str(part + 1))
        elif part not in {"steps", "parallel", "during"}:
            parts.append(part.replace("steady_state", "before"))
    return ".".join(parts)
