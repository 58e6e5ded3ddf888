"""Connections to servers other than the Kubernetes API, whose client is in `clusters.kube`.

Start with `http_request`. `api_only` refuses all such connections under ``--api-only``.
"""
