"""The block ``from`` of an experiment: the other side of a network fault."""

from __future__ import annotations

from pydantic import Field, model_validator

from pytest_k8sha.experiments.faults.selection import Model, Nodes, Pods


class OtherSide(Model):
    """The other side of a partition, a delay or packet loss: `pods` and `apiServer` for pods, and `nodes` or `cluster`
    for nodes. Without it, that is the other pods of the targets' workloads; if there are none, the fault is between the
    targets. For a delay or loss of nodes, it is all other nodes.

    Clients and kubelet probes still reach the targets. A Service counts as part of a side if it selects one of its
    pods. A pod that replaces another takes its side, and gets the fault about a second after it starts. Pods with
    `hostNetwork` are refused. The effect is measured with TCP handshakes, which must work without the fault.

    On kind, a partition adds iptables rules to the pod's network namespace. Other clusters need Chaos Mesh, which ends
    the partition after one hour if the run cannot. There the measurement needs `pods/exec`, and in the pod `bash` with
    `timeout`, `nc`, `python3`, `wget` or `agnhost`. An open watch on the API server can then receive one more event.

    A delay, packet loss and, outside kind, a partition in one direction start a privileged pod on each node, as faults
    on calls do. They need no netem. Faults between nodes or clusters need kind.
    """

    pods: Pods | None = Field(None, description="all pods that match, except the targets")
    api_server: bool = Field(
        default=False, description="the Kubernetes API server", alias="apiServer"
    )
    nodes: Nodes | None = Field(None, description="all nodes that match, except the targets")
    cluster: str = Field("", description="another cluster of the test or drill, by name")

    @model_validator(mode="after")
    def _validate(self) -> OtherSide:
        kinds = [self.pods or self.api_server, self.nodes, self.cluster]
        if sum(map(bool, kinds)) != 1:
            raise ValueError("give pods, apiServer: true, or both; or else nodes, or cluster")

        selection = self.pods or self.nodes
        given = selection.model_dump(exclude_defaults=True) if selection else {}
        unused = sorted(given.keys() - {"namespaces", "names", "selector", "zone"})
        if unused:
            raise ValueError(f"the other side is all that match: leave out {', '.join(unused)}")
        return self

    @property
    def block(self) -> str:
        """The block with which the targets must be selected."""
        return "pods" if self.pods or self.api_server else "nodes"
