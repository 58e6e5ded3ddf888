"""The built-in chaos engines, for control plane members, nodes and pods.

`registry` chooses the engine for an experiment.
"""
