"""The rules for what a pod spec declares: containers, probes, ports, images and the objects that it references.

Start with `containers`.
"""
