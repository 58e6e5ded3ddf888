"""What keeps running, and what cannot come back, while something that a restart depends on is down.

No container, webhook or autoscaler runs on a copy, so the effects follow from its objects.

Start with `model`.
"""
