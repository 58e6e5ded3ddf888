"""The proxy that runs on a node, in a privileged pod.

It uses only the standard library and hpack. The source of both packages is mounted into the pod.
"""
