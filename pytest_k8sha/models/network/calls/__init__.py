"""Whether the network policies allow the connections that a cluster's objects declare.

`network` has the pods, Services and policies. `declared` lists the calls, `decisions` evaluates one, and `findings`
reports those that are denied. `peers` explains a selector that misses its pods.
"""
