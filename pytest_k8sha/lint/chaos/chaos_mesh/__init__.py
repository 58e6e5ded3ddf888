"""The rules of ``k8sha chaos lint`` for Chaos Mesh manifests.

Start with `objects`.
"""
