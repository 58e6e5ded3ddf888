"""What an upgrade to another minor version of Kubernetes would break.

Start with `plan`.
"""
