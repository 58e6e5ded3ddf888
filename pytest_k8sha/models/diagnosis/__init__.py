"""Finds what is broken now, from the status of objects of any kind and from their events.

`core.kubernetes.pod_diagnosis` says why one pod is down, from the pod alone. This package sees the whole cluster.
`state` holds the objects. `polarity`, `node_conditions` and `fields` interpret a status, and `unknown_status` finds
what they cannot. Each other module yields one kind of `symptom.Symptom`, and `findings` reports those that have lasted.
`results.problems.joining` then adds each finding to the problem that explains it.
"""
