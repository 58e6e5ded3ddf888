"""The block ``from`` of an experiment: the other side of a network fault."""

from __future__ import annotations

from pydantic import Field, model_validator

from pytest_k8sha.experiments.faults.selection import Model, Pods


class OtherSide(Model):
    """What the targets of a partition can no longer reach, and be reached by.

    Clients and kubelet probes still reach the targets. TCP connections from each target must succeed before the fault,
    and time out during it. The addresses are resolved once, so a pod that is recreated meanwhile is on neither side.
    Pods with `hostNetwork` are refused.

    On kind, iptables rules are added to the pod's network namespace. Other clusters need Chaos Mesh, which ends the
    partition after one hour if the run cannot. There the measurement needs `pods/exec`, and in the pod `bash` with
    `timeout`, `nc`, `python3` or `agnhost`. An open watch on the API server can then receive one more event.
    """

    pods: Pods | None = Field(None, description="all pods that match, except the targets")
    api_server: bool = Field(
        default=False, description="the Kubernetes API server", alias="apiServer"
    )

    @model_validator(mode="after")
    def _not_empty(self) -> OtherSide:
        if self.pods is None and not self.api_server:
            raise ValueError("give pods, apiServer: true, or both")
        if self.pods and (self.pods.count or self.pods.percent or self.pods.container):
            raise ValueError(
                "the other side is all pods that match: leave out count, percent and container"
            )
        return self
