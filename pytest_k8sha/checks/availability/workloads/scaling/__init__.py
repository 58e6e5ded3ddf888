"""The number of replicas: autoscalers, and the workloads that must not be scaled.

Start with `autoscalers`.
"""
