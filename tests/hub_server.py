"""A read-only API server for a small cluster with any number of large Argo CD Applications or Argo Workflows."""

import gzip
import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple
from urllib.parse import parse_qsl, urlsplit

from pytest_k8sha.clusters.kube.kubeconfig import single_context
from pytest_k8sha.core.text import plural_of

ARGO = "argoproj.io/v1alpha1"
NUMBER = "@NUMBER@"
"""Stands for the number of an object in a template."""

# A star marks a kind without a namespace.
KINDS = {
    "v1": "*Namespace *Node *PersistentVolume ConfigMap Event LimitRange PersistentVolumeClaim Pod"
    " ReplicationController ResourceQuota Secret Service ServiceAccount",
    "admissionregistration.k8s.io/v1": "*MutatingWebhookConfiguration *ValidatingWebhookConfiguration",
    "apiextensions.k8s.io/v1": "*CustomResourceDefinition",
    "apiregistration.k8s.io/v1": "*APIService",
    "apps/v1": "ControllerRevision DaemonSet Deployment ReplicaSet StatefulSet",
    "autoscaling/v2": "HorizontalPodAutoscaler",
    "batch/v1": "CronJob Job",
    "coordination.k8s.io/v1": "Lease",
    "discovery.k8s.io/v1": "EndpointSlice",
    "networking.k8s.io/v1": "*IngressClass Ingress NetworkPolicy",
    "policy/v1": "PodDisruptionBudget",
    "rbac.authorization.k8s.io/v1": "*ClusterRole *ClusterRoleBinding Role RoleBinding",
    "scheduling.k8s.io/v1": "*PriorityClass",
    "storage.k8s.io/v1": "*CSIDriver *CSINode *StorageClass",
    ARGO: "Application ApplicationSet Workflow",
}
READY = [{"type": "Ready", "status": "True"}]
CREATED = "2025-01-01T00:00:00Z"


def resource(name, namespace=None, metadata=None, **fields):
    identity = {"name": name, "uid": name, "creationTimestamp": CREATED}
    if namespace:
        identity["namespace"] = namespace
    return {"metadata": identity | (metadata or {}), **fields}


def owned_by(api_version, kind, name):
    owner = {"apiVersion": api_version, "kind": kind, "name": name, "uid": name, "controller": True}
    return {"ownerReferences": [owner]}


def application():
    """Returns the template of an Application of 19 kB, which deploys to another cluster."""
    common = {"group": "apps", "version": "v1", "kind": "Deployment", "namespace": "shop"}
    deployed = [{**common, "name": f"web-{n}-{NUMBER}", "status": "Synced"} for n in range(60)]
    phases = {"syncPhase": "Sync", "hookPhase": "Running"}
    results = [
        {**entry, **phases, "message": f"deployment.apps/{entry['name']} configured"}
        for entry in deployed
    ]
    spec = {
        "project": "default",
        "source": {"repoURL": "https://git.example.com/shop", "path": f"sites/{NUMBER}"},
        "destination": {"name": f"site-{NUMBER}", "namespace": "shop"},
    }
    status = {
        "health": {"status": "Healthy"},
        "sync": {"status": "Synced"},
        "resources": deployed,
        "operationState": {"phase": "Succeeded", "syncResult": {"resources": results}},
    }
    owner = owned_by(ARGO, "ApplicationSet", "sites")
    return resource(f"site-{NUMBER}", "shop", owner, spec=spec, status=status)


def workflow():
    """Returns the template of a Workflow of 19 kB."""
    finished = {"phase": "Succeeded", "startedAt": CREATED, "finishedAt": CREATED}
    steps = {}
    for n in range(60):
        name = f"run-{NUMBER}-{n}"
        outputs = {"exitCode": "0", "artifacts": [{"name": "logs", "s3": {"key": f"{name}/log"}}]}
        identity = {"id": name, "name": name, "templateName": "step", "type": "Pod"}
        steps[name] = {**identity, **finished, "outputs": outputs}

    spec = {"workflowTemplateRef": {"name": "report"}}
    return resource(f"run-{NUMBER}", "shop", spec=spec, status={**finished, "nodes": steps})


TEMPLATES = {"Application": application, "Workflow": workflow}


def definition(kind):
    plural = f"{kind.lower()}s"
    names = {"kind": kind, "listKind": f"{kind}List", "plural": plural, "singular": kind.lower()}
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    version = {"name": "v1alpha1", "served": True, "storage": True, "schema": schema}
    spec = {"group": "argoproj.io", "scope": "Namespaced", "names": names, "versions": [version]}
    return resource(f"{plural}.argoproj.io", spec=spec)


def node(name):
    room = {"cpu": "4", "memory": "8Gi", "pods": "110"}
    status = {"conditions": READY, "allocatable": room, "capacity": room}
    status["nodeInfo"] = {"kubeletVersion": "v1.34.3"}
    labels = {"labels": {"kubernetes.io/hostname": name}}
    return resource(name, metadata=labels, spec={}, status=status)


def small_objects():
    """Returns the other objects by kind: two nodes, a StatefulSet, and a pod of the first Workflow."""
    labels = {"labels": {"app": "web"}}
    settings = [{"configMapRef": {"name": "settings"}}, {"secretRef": {"name": "login"}}]
    pod_spec = {"containers": [{"name": "web", "image": "web:1", "envFrom": settings}]}
    running = {"spec": {**pod_spec, "nodeName": "a"}}
    running["status"] = {"phase": "Running", "conditions": READY}
    web = {
        "replicas": 1,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": labels, "spec": pod_spec},
    }
    sites = {
        "spec": {"generators": [{"clusters": {}}], "template": {"metadata": {}, "spec": {}}},
        "status": {"conditions": [{"type": "ResourcesUpToDate", "status": "True"}]},
    }
    return {
        "Namespace": [resource(name) for name in ("default", "kube-system", "shop")],
        "Node": [node("a"), node("b")],
        "Pod": [
            resource("step", "shop", owned_by(ARGO, "Workflow", "run-00000"), **running),
            resource(
                "web-0", "shop", labels | owned_by("apps/v1", "StatefulSet", "web"), **running
            ),
        ],
        "StatefulSet": [
            resource("web", "shop", spec=web, status={"replicas": 1, "readyReplicas": 1})
        ],
        "ServiceAccount": [resource("default", "shop", {"uid": "account"})],
        "ConfigMap": [resource("settings", "shop", data={"MODE": "fast"})],
        "Secret": [resource("login", "shop", data={"USER": "d2Vi"})],
        "CustomResourceDefinition": [definition(kind) for kind in KINDS[ARGO].split()],
        "ApplicationSet": [resource("sites", "shop", **sites)],
    }


class ListRequest(NamedTuple):
    """The request for the first page of a list in all namespaces."""

    kind: str
    query: dict
    encoding: str


class HubServer(ThreadingHTTPServer):
    """Serves ``counts[kind]`` objects of each of `TEMPLATES`. A list by label or name is empty."""

    def __init__(self, counts):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.counts = counts
        self.objects = small_objects()
        self.lists = []
        self.kinds = {}
        self.documents = {
            "/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.3"},
            "/api": {"versions": ["v1"]},
            "/apis": {"groups": []},
        }
        for api_version, kinds in KINDS.items():
            self._add_group(api_version, kinds.split())
        for namespace in self.objects["Namespace"]:
            self.documents[f"/api/v1/namespaces/{namespace['metadata']['name']}"] = namespace

    def _add_group(self, api_version, kinds):
        group, _, version = api_version.rpartition("/")
        path = f"/apis/{api_version}" if group else "/api/v1"
        if group:
            self.documents["/apis"]["groups"].append(
                {"name": group, "versions": [{"version": version}]}
            )

        resources = []
        for marked in kinds:
            kind = marked.lstrip("*")
            plural = plural_of(kind).lower()
            resources.append(
                {
                    "name": plural,
                    "kind": kind,
                    "namespaced": kind == marked,
                    "verbs": ["get", "list"],
                }
            )
            self.kinds[f"{path}/{plural}"] = kind
        self.documents[path] = {"resources": resources}

    def cluster_option(self, folder):
        """Writes a kubeconfig, and returns the option of `k8sha` for this cluster."""
        path = folder / "kubeconfig"
        path.write_text(json.dumps(single_context("hub", {"server": self.url}, {})))
        return f"--cluster=hub=context:hub,kubeconfig={path},metadata_service=none"

    def page(self, kind, query):
        if kind not in self.counts:
            return json.dumps({"kind": "List", "items": self.objects.get(kind, [])})

        total = self.counts[kind]
        start = int(query.get("continue", 0))
        end = min(total, start + int(query.get("limit", total)))
        template = json.dumps(TEMPLATES[kind]())
        items = ",".join(template.replace(NUMBER, f"{n:05}") for n in range(start, end))
        metadata = json.dumps({"continue": str(end) if end < total else ""})
        return f'{{"kind":"List","metadata":{metadata},"items":[{items}]}}'


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        kind = self.server.kinds.get(url.path)
        is_whole = "labelSelector" not in query and "metadata.name" not in query.get(
            "fieldSelector", ""
        )
        if kind and is_whole and "continue" not in query:
            self.server.lists.append(ListRequest(kind, query, self.headers["Accept-Encoding"]))

        if kind and is_whole:
            self.send(200, self.server.page(kind, query))
        elif url.path in self.server.documents:
            self.send(200, json.dumps(self.server.documents[url.path]))
        elif "limit" in query:
            self.send(200, '{"items":[]}')
        else:
            self.send(404, '{"kind":"Status"}')

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send(201, '{"status":{"allowed":true}}')

    def send(self, status, text):
        body = text.encode()
        self.send_response(status)
        if self.headers["Accept-Encoding"] == "gzip":
            body = gzip.compress(body, compresslevel=1)
            self.send_header("Content-Encoding", "gzip")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass
