"""What a rebuild of the cluster would lack, and what would stop its recoveries. Start with `support`.

For RST-CLU-001, `origins` says what recreates an object. `unmanaged` applies that to workloads and their
configuration, and `prerequisites` to keys and servers. For RST-CLU-002, `pod_admission` and `pod_network` judge the
pods of a recovery, the latter with `egress`.
"""
