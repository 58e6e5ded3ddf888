"""Probes that measure a running cluster or service: availability, and the state of the control plane.

Start with `availability`, which sends requests at a fixed rate. A `target` says what to request, the `sender`
process writes one `sample` for each request, `outage` computes the downtime from the samples, and an `objective`
limits it.

A `source` is any series of samples, and `recovery` says when one has recovered. A `function_target` is the test's own
client. `pytest_k8sha.experiments.traffic` follows sources through faults.

A measured time is an `interval`, because the true value lies between two samples. It passes only if both bounds meet
the objective, and fails only if neither does.
"""
