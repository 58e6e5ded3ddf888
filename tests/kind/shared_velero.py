"""A real Velero in each of several kind clusters, with one store that they share."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from pytest_k8sha import Cluster
from pytest_k8sha.clusters.providers.kind.engine import Engine
from pytest_k8sha.clusters.verbs.images import containers
from pytest_k8sha.core.kubernetes.objects import Object
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.wait import parallel_map
from pytest_k8sha.experiments.backups.plan import ObjectStorePlan
from pytest_k8sha.systems.velero import server
from pytest_k8sha.systems.velero.archive import API
from tests.integration.helpers import s3, velero_rig

NAMESPACE = "velero"


@contextmanager
def shared_velero(clusters: Sequence[Cluster], folder: Path) -> Iterator[ObjectStorePlan]:
    """Runs Velero's server and node agent in each cluster, and yields their store, which this process serves.
    Meanwhile, the default StorageClass provisions ``local`` volumes, because Velero skips ``hostPath`` volumes.

    Skips the test, with the reason, where this machine has no Velero.
    """
    programs = Path(velero_rig.provided())
    engine = Engine(clusters[0].state.details["engine"])
    image = image_with_plugin(engine, programs, folder)
    manifests = _manifests(programs, image, clusters[0], folder)

    with s3.service() as url, ExitStack() as stack:
        endpoint = f"http://{gateway(engine)}:{urlsplit(url).port}"
        store = ObjectStorePlan(
            name="velero", bucket="bare", prefix="velero/", endpoint=endpoint, region=s3.REGION
        )
        stack.callback(parallel_map, _uninstall, clusters, workers=None)
        parallel_map(lambda cluster: _install(cluster, manifests, store), clusters, workers=None)
        yield store


def gateway(engine: Engine) -> str:
    """This machine's address as the nodes see it."""
    words = ("network", "inspect", "kind", "--format", "{{json .IPAM.Config}}")
    found = [str(one.get("Gateway", "")) for one in json.loads(engine.run(*words).stdout)]
    return next(address for address in found if "." in address)


def image_with_plugin(engine: Engine, programs: Path, folder: Path) -> str:
    """Returns Velero's image with the plugin for S3, so that the plugin needs no image of its own."""
    base = velero_rig.provided("image")
    image = f"localhost/k8sha/velero:{base.rpartition(':')[2]}"
    if not engine.has_image(image):
        context = folder / "image"
        context.mkdir()
        shutil.copy(shutil.which(server.PLUGIN) or programs / server.PLUGIN, context)
        (context / "Dockerfile").write_text(
            f"FROM {base}\nCOPY {server.PLUGIN} /bundled-plugins/\n"
        )
        engine.build(image, context, timeout=600)
    return image


def _manifests(programs: Path, image: str, cluster: Cluster, folder: Path) -> list[Object]:
    keys = folder / "keys"
    lines = [f"{name} = {value}" for name, value in s3.KEYS.items()]
    keys.write_text("\n".join(["[default]", *lines, ""]))

    command: list[str | Path] = [programs / server.SERVER, "install", "--dry-run", "-o", "yaml"]
    command += ["--kubeconfig", cluster.state.kubeconfig, "--secret-file", keys]
    command += ["--image", image, "--plugins", "none/none:1", "--use-node-agent"]
    command += ["--no-default-backup-location", "--use-volume-snapshots=false"]
    command += ["--velero-pod-cpu-request=100m", "--velero-pod-cpu-limit=0"]
    manifests: list[Object] = yaml.safe_load(processes.run(command, timeout=60).stdout)["items"]

    for manifest in manifests:
        if manifest["kind"] == "Deployment":
            pod = manifest["spec"]["template"]["spec"]
            del pod["initContainers"]
            pod["containers"][0]["args"].append("--plugin-dir=/bundled-plugins")
        for container in containers(manifest):
            container["env"].append({"name": "AWS_EC2_METADATA_DISABLED", "value": "true"})
    return manifests


def _install(cluster: Cluster, manifests: list[Object], store: ObjectStorePlan) -> None:
    # The server exits if a definition is missing.
    definitions = [obj for obj in manifests if obj["kind"] == "CustomResourceDefinition"]
    cluster.await_kinds(cluster.apply(definitions))

    location = {
        "apiVersion": API,
        "kind": "BackupStorageLocation",
        "metadata": {"name": "default", "namespace": NAMESPACE},
        "spec": server.spec_of(store),
    }
    others = [obj for obj in manifests if obj not in definitions]
    cluster.apply([*others, location])
    _set_volume_type(cluster, "local")

    cluster.wait("deployment/velero", namespace=NAMESPACE)
    cluster.wait("daemonset/node-agent", namespace=NAMESPACE)
    cluster.wait(location, ".status.phase=Available")


def _uninstall(cluster: Cluster) -> None:
    _set_volume_type(cluster, None)

    # First, because only a running Velero removes the finalizers of its objects.
    definitions = cluster.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
    for definition in definitions.list(labels="component=velero"):
        cluster.delete(definition)

    bindings = cluster.resource("rbac.authorization.k8s.io/v1", "ClusterRoleBinding")
    bindings.delete("velero", missing_ok=True)
    if cluster.guard.owns(NAMESPACE):
        cluster.delete_namespace(NAMESPACE)


def _set_volume_type(cluster: Cluster, volume_type: str | None) -> None:
    patch = {"metadata": {"annotations": {"defaultVolumeType": volume_type}}}
    cluster.resource("storage.k8s.io/v1", "StorageClass").patch("standard", patch)
