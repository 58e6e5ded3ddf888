"""What admission must refuse: privileged pods, violations of policies, and pods on reserved nodes.

Start with ``test_pod_security.py``.
"""
