"""Argo CD as a federation engine: an ApplicationSet with an element of a list generator for each cluster."""

from collections.abc import Sequence

from pytest_k8sha.experiments.federation.git_engine import GitEngine
from pytest_k8sha.experiments.federation.hub import Placement, hub_object
from pytest_k8sha.extension import Object, value_at


class ArgoCD(GitEngine):
    """The project must allow the repository, and the namespaces ``k8sha-*`` of each member."""

    name = "argo-cd"
    marks = ("argocd.argoproj.io/", "app.kubernetes.io/instance", "kubectl.kubernetes.io/")
    hub_resource = "applicationsets.argoproj.io"

    def render(self, objects: Sequence[Object], placement: Placement) -> list[Object]:
        source = self.source
        order = list(self.clusters)
        patches = {
            cluster: self.patches(objects, placement, cluster) for cluster in placement.clusters
        }

        # One template serves all clusters, so each cluster passes the text of its patches as parameters.
        elements = []
        for cluster in placement.clusters:
            element = {"cluster": self.id_of(cluster), "number": str(order.index(cluster))}
            for index, patch in enumerate(patches[cluster]):
                element[f"patch{index}"] = patch["patch"]
            elements.append(element)

        templates = []
        for index, patch in enumerate(patches[placement.clusters[0]]):
            templates.append({**patch, "patch": "{{.patch" + str(index) + "}}"})

        application = {
            "project": source.project,
            "source": {
                "repoURL": source.repository,
                "targetRevision": source.revision,
                "path": source.path,
                "kustomize": {"namespace": self.namespace, "patches": templates},
            },
            "destination": {"name": "{{.cluster}}", "namespace": self.namespace},
            "syncPolicy": {"automated": {"prune": True, "selfHeal": True}},
        }
        spec = {
            "goTemplate": True,
            "generators": [{"list": {"elements": elements}}],
            "template": {
                "metadata": {"name": self.namespace + "-{{.number}}"},
                "spec": application,
            },
        }
        namespace = source.namespace or "argocd"
        return [
            hub_object("argoproj.io/v1alpha1", "ApplicationSet", self.namespace, namespace, spec)
        ]

    def untracked(self, cluster: str) -> str:
        """Until its cache has a new object, Argo CD applies that again, and so undoes even an edit that it ignores."""
        name = f"{self.namespace}-{list(self.clusters).index(cluster)}"
        applications = self.hub.resource("argoproj.io/v1alpha1", "Application")
        application = applications.find(name, self.source.namespace or "argocd")

        resources = value_at(application, "status.resources") or []
        if not resources or any(resource.get("status") != "Synced" for resource in resources):
            return f"Application {name} does not list its objects as Synced"
        if value_at(application, "operation"):
            return f"a sync of Application {name} has not ended"
        return ""


FEDERATION_ENGINES = [ArgoCD]
