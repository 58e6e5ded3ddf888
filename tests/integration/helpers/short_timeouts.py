"""A plugin for `pytest -p`: a request that hangs costs two seconds instead of thirty."""

from pytest_k8sha.clusters.kube import client

client.TIMEOUT = 2.0
for method in (client.Client.request, client.Client.answer, client.Client.stream):
    method.__kwdefaults__["timeout"] = client.TIMEOUT
