"""Rehearses failures, changes and upgrades on a copy of a cluster, with the real scheduler and eviction API.

A *scenario* loses or drains some nodes. `sweep` runs the scenarios one after the other on one copy:

1. `replicas` reads the pods of the source cluster, and `bare_copy` starts the copy.
2. `losses` or `drains` removes pods. The copy runs no workload controllers, so `rescheduling` creates the
   replacements, and the scheduler of the copy places them.
3. If pods stay Pending, `capacity` finds out whether more nodes would help. `service_endpoints` counts what is left
   of each Service.
4. `placement` resets the copy. What remains is a `ScenarioOutcome`, which only counts replicas and names causes.
5. `verdicts` judges the outcomes, and `findings` records the worst one for each object.

`rehearsals` lets the scenarios and the patches of a run share one control plane, which `resettable_copy` resets.
`change` applies manifests and patches to a copy, and `upgrade` finds what a newer version of Kubernetes would break.
`standby` rehearses the loss of a whole cluster, on a copy of its standby.

In a read-only run, `plugin.copy_lifecycle` starts the copy in a thread while the other checks run, and
`plugin.patch_rehearsal` then tries the patch of each problem on it. A process runs one copy at a time, and under xdist
the controller rehearses the patches. So with several clusters, the patches can need a second control plane.
"""
