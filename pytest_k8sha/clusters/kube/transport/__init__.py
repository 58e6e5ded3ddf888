"""How a request of `clusters.kube.client` reaches the API server, and how the response is read.

Start with `connection`.
"""
