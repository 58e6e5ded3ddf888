"""A model of the filters of kube-scheduler: which nodes may run a pod.

The rules about spread, replacements, updates and restarts ask this package. It needs only the objects of an
inventory, and creates no findings. It does not model scoring, so the scheduler may choose any node that passes the
filters. Where the model cannot tell, a rule refers to `k8sha whatif`, which asks the real scheduler.

Each filter is written once:

| plugin of the scheduler | module |
|---|---|
| NodeAffinity | `core/kubernetes/node_affinity` |
| TaintToleration | `taints` |
| NodeName, NodeUnschedulable, and the two above for all nodes at once | `node_filters` |
| VolumeBinding, VolumeZone, VolumeRestrictions | `volumes` |
| NodeResourcesFit, NodeVolumeLimits, and preemption | `resources` |
| PodTopologySpread, InterPodAffinity, NodePorts | `spread_terms` reads the terms, and `pod_filters` applies them |

Two modules combine the filters. `topology` gives the nodes and zones of a workload, and `search` places its pods in
every order that the filters allow, after a restart, a drain or the loss of a zone.

The rules ask two different questions, and the arguments of `NodeFilters.feasible` say which one:

- *Can a pod start now?* Restarts and updates take the nodes as they are, with all their taints.
- *Is the workload laid out to survive a loss?* Spread and replacements ignore the taints that only reflect the state
  of a node, so that a node under pressure or on its way out is not reported as a fault of the workload. They also
  count the nodes that are down or cordoned, as the scheduler does when it computes the skew.

Free resources are never combined with the filters that depend on other pods. A rule that would need both does not
pass the workload.
"""
