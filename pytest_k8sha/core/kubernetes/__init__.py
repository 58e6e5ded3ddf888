"""The rules that Kubernetes itself defines, each written once.

Start with `objects`.
"""
