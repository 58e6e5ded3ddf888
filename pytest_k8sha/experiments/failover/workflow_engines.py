"""The extension point for systems that run a team's incident response workflow."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.registry import ExtensionPoint

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object


@dataclass(frozen=True)
class WorkflowStatus:
    """The state of one run of a workflow::

        running = WorkflowStatus(succeeded=None, message="step 2 of 3")
        failed = WorkflowStatus(succeeded=False, message="the standby refused the promotion")

    ``succeeded`` is None until the run has ended. ``message`` is its progress, or why it failed.
    """

    succeeded: bool | None
    message: str


@dataclass(frozen=True, kw_only=True)
class WorkflowEngine:
    """Tells a drill how to start a workflow, and how to read its result::

        def new_run(runbook, parameters):
            spec = {**runbook["spec"], "arguments": dict(parameters)}
            return {"apiVersion": "acme.example/v1", "kind": "Run", "metadata": {}, "spec": spec}

        engine = WorkflowEngine(
            api_group="acme.example",
            kinds=("Runbook",),
            parameters=lambda runbook, cluster: runbook["spec"]["parameters"],
            new_run=new_run,
            status=lambda run: WorkflowStatus(value_at(run, "status.succeeded"), ""),
        )

    A *definition* is an object of one of the ``kinds``, from a file or from the cluster. Deleting a run must stop
    it.
    """

    api_group: str
    kinds: tuple[str, ...]
    parameters: Callable[[Object, ConnectedCluster | None], Collection[str] | None]
    """Returns the parameter names of a definition with a namespace; None if that needs a cluster and there is none."""
    new_run: Callable[[Object, Mapping[str, str]], Object]
    """Returns the object that runs a definition once with these parameters. The drill sets its name and namespace."""
    status: Callable[[Object], WorkflowStatus]


WORKFLOW_ENGINES: ExtensionPoint[WorkflowEngine] = ExtensionPoint(
    "FailoverTool.workflow_engines", WorkflowEngine
)


def engine_for(obj: Object) -> WorkflowEngine | None:
    """Returns the engine that runs this object; None if it is no workflow."""
    group = obj["apiVersion"].partition("/")[0]
    for engine in WORKFLOW_ENGINES:
        if engine.api_group == group and obj["kind"] in engine.kinds:
            return engine
    return None


def select(
    objects: list[Object], parameters: Collection[str], cluster: ConnectedCluster | None
) -> tuple[Object, WorkflowEngine]:
    """Returns the only definition among the objects, and its engine.

    Raises `UsageError` unless there is exactly one, and it has all ``parameters``. With a misspelled parameter, a
    workflow would act on its default target.
    """
    workflows = []
    for obj in objects:
        engine = engine_for(obj)
        if engine:
            workflows.append((obj, engine))

    if len(workflows) != 1:
        kinds: list[str] = []
        for engine in WORKFLOW_ENGINES:
            kinds += engine.kinds
        raise UsageError(f"exactly one workflow is expected, not {len(workflows)}", allowed=kinds)

    definition, engine = workflows[0]
    try:
        names = engine.parameters(definition, cluster)
    except (AttributeError, LookupError, TypeError) as error:
        problem = "the workflow has a missing field or one of the wrong type"
        raise UsageError(problem, remedy="run k8sha lint") from error

    for name in parameters:
        if names is not None and name not in names:
            raise UsageError(
                "the workflow has no such parameter", value=name, allowed=sorted(names)
            )
    return definition, engine
