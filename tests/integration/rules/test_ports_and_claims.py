"""Target ports, endpoints, image tags and claims: our answers beside those of the control plane."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product
from random import Random

import pytest

from pytest_k8sha.core.kubernetes import endpoints, storage
from pytest_k8sha.core.kubernetes.default_classes import is_default_class
from pytest_k8sha.core.kubernetes.image_names import split_image
from pytest_k8sha.core.kubernetes.objects import Object, name_of
from pytest_k8sha.core.kubernetes.ports import target_port_number
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.wait import eventually
from tests.integration.rules.helpers.control_plane import (
    CONTAINER,
    DEADLINE,
    READY,
    ControlPlane,
    manifest,
    workload,
)

NAMES = ("http", "dns", "admin")
PROTOCOLS = ({}, {"protocol": "UDP"})
LABELS = {"app": "web"}
CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def random_container(random: Random, name: str) -> Object:
    ports = [
        {"name": port, "containerPort": random.randint(1024, 65535), **random.choice(PROTOCOLS)}
        for port in random.sample(NAMES, random.randint(0, 2))
    ]
    return {**CONTAINER, "name": name, "ports": ports}


def create_random_pod(plane: ControlPlane, random: Random, namespace: str, number: int) -> Object:
    """Returns the manifest, without defaults. Some pods are not ready, and some have no labels."""
    sidecar = random_container(random, "sidecar") | {"restartPolicy": "Always"}
    pod = manifest(
        "Pod",
        f"web-{number}",
        namespace,
        LABELS if number % 7 else {},
        containers=[random_container(random, "first"), random_container(random, "second")],
        initContainers=[random_container(random, "init"), sidecar],
        nodeName=namespace,
    )
    plane.create([pod])

    address = f"10.244.0.{number + 1}"
    status = {**(READY if number % 5 else {}), "podIP": address, "podIPs": [{"ip": address}]}
    plane.patch(pod, {"status": status}, subresource="status")
    return pod | {"status": status}


@pytest.fixture
def namespace_with_node(plane: ControlPlane) -> Iterator[str]:
    """The name of a namespace and of a cordoned node. The controller leaves out pods whose node does not exist."""
    name = plane.namespace()
    plane.create([manifest("Node", name, unschedulable=True)])
    yield name
    plane.resource("Node").delete(name)


def test_the_ready_endpoints_and_their_ports(
    plane: ControlPlane, random: Random, namespace_with_node: str
) -> None:
    """For each Service and pod, the EndpointSlice controller publishes the port that we expect, or none."""
    namespace = namespace_with_node
    pods = [create_random_pod(plane, random, namespace, number) for number in range(30)]
    services = []
    for number, (target, protocol) in enumerate(product((*NAMES, 8080, 0, None), PROTOCOLS)):
        port = {"port": 80, "targetPort": target, **protocol}
        services.append(
            manifest("Service", f"web-{number}", namespace, selector=LABELS, ports=[port])
        )
    plane.create(services)

    cases = list(product(services, pods))
    ours = []
    for service, pod in cases:
        target = target_port_number(service["spec"]["ports"][0], pod["spec"])
        ours.append(target if endpoints.serving_pods(service, [pod]) else None)

    def observe() -> list[int | None]:
        published = {}
        for item in plane.cluster.resource("discovery.k8s.io/v1", "EndpointSlice").list(namespace):
            for endpoint, port in product(endpoints.ready_endpoints([item]), item["ports"] or ()):
                key = (endpoints.service_name_of(item), endpoint["targetRef"]["name"])
                published[key] = port["port"]
        return [published.get((name_of(service), name_of(pod))) for service, pod in cases]

    plane.compare("target ports of ready endpoints", cases, ours, observe)


def test_which_images_mean_latest(plane: ControlPlane) -> None:
    """Their imagePullPolicy defaults to Always."""
    repositories = ("web", "shop/web", "registry:5000/web", "registry.example.com/latest")
    digest = f"@sha256:{'a' * 64}"
    images = list(map("".join, product(repositories, ("", ":latest", ":1", digest, f":1{digest}"))))
    containers = [{"name": f"c{number}", "image": image} for number, image in enumerate(images)]
    pod = manifest("Pod", "web", plane.namespace(), containers=containers)

    stored = plane.resource("Pod").create(pod, dry_run=True)["spec"]["containers"]

    always = [container["imagePullPolicy"] == "Always" for container in stored]
    ours = [split_image(image).is_latest for image in images]
    plane.compare("images that mean latest", images, ours, lambda: always)


def test_the_names_of_the_claims_of_a_stateful_set(plane: ControlPlane) -> None:
    """The controller mounts a claim for each template."""
    namespace = plane.namespace()
    templates = [{"metadata": {"name": name}, "spec": CLAIM} for name in ("data", "logs")]
    stateful_set = workload("StatefulSet", "db", namespace, volumeClaimTemplates=templates)
    plane.create([stateful_set])

    pod = eventually(lambda: plane.by_name("Pod", namespace).get("db-0"), timeout=DEADLINE)

    names = storage.claim_template_names(stateful_set["spec"])
    assert set(storage.claims_of(pod)) == {storage.stateful_set_claim(n, "db-0") for n in names}


@pytest.mark.parametrize("prefix", ["storageclass", "storageclass.beta"])
def test_either_annotation_marks_the_default_storage_class(
    plane: ControlPlane, prefix: str
) -> None:
    """Admission gives that class to a claim, unless the claim's annotation names another."""
    name = nonce("class")
    metadata = {"name": name, "annotations": {f"{prefix}.kubernetes.io/is-default-class": "true"}}
    namespace = plane.namespace()
    claims = [manifest("PersistentVolumeClaim", "data", namespace, **CLAIM) for _ in range(2)]
    claims[1]["metadata"]["annotations"] = {"volume.beta.kubernetes.io/storage-class": "other"}

    def observe() -> list[bool]:
        stored = [plane.resource(claim["kind"]).create(claim, dry_run=True) for claim in claims]
        return [claim["spec"].get("storageClassName") == name for claim in stored]

    classes = plane.cluster.resource("storage.k8s.io/v1", "StorageClass")
    created = classes.create({"metadata": metadata, "provisioner": "example.com/disk"})
    try:
        is_default = is_default_class("StorageClass", created)
        ours = [is_default and not storage.storage_class_of(claim) for claim in claims]
        plane.compare("default StorageClass", claims, ours, observe)
    finally:
        classes.delete(name)
