"""Keeps a ConfigMap with the text of each Banner."""

from kubernetes import client, watch

GROUP, VERSION, PLURAL = "example.com", "v1", "banners"


def reconcile(api, banner):
    meta = banner["metadata"]
    name, namespace = meta["name"], meta["namespace"]
    owner = {"apiVersion": banner["apiVersion"], "kind": "Banner", "name": name, "uid": meta["uid"]}
    body = {
        "metadata": {"name": name, "ownerReferences": [owner]},
        "data": {"text": banner["spec"]["text"]},
    }
    try:
        client.CoreV1Api(api).create_namespaced_config_map(namespace, body)
    except client.ApiException as error:
        if error.status != 409:
            raise
        client.CoreV1Api(api).replace_namespaced_config_map(name, namespace, body)
    status = {"status": {"observedGeneration": meta["generation"]}}
    client.CustomObjectsApi(api).patch_namespaced_custom_object_status(
        GROUP, VERSION, namespace, PLURAL, name, status
    )


def run(api, namespace, stop):
    """Until the event ``stop`` is set."""
    banners = client.CustomObjectsApi(api).list_namespaced_custom_object
    while not stop.is_set():
        try:
            for event in watch.Watch().stream(
                banners, GROUP, VERSION, namespace, PLURAL, timeout_seconds=1
            ):
                if event["type"] != "DELETED":
                    reconcile(api, event["object"])
        except client.ApiException as error:
            if (
                error.status != 429
            ):  # sent while the API server fills its cache of a new kind, or is overloaded
                raise
            stop.wait(0.5)
