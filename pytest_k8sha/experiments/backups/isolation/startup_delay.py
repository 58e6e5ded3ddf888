"""An init container that delays a restored pod until its NetworkPolicy applies.

Some network plugins, such as kindnet and that of k3s, learn the address of a pod from its status. The kubelet reports
that only after it has started the first container, and a connection from that moment can stay open.
"""

from __future__ import annotations

import copy
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.pod_templates import built_in_template, pod_spec_of
from pytest_k8sha.experiments.connections.probing import probe_pods

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

NAME = "k8sha-await-isolation"
SECONDS = 10


def container(image: str) -> Object:
    """Returns the init container, for the probe ``image``. It has every default, so the API server adds nothing."""
    return {
        "name": NAME,
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        # agnhost's logs-generator serves as a sleep.
        "args": ["logs-generator", "--log-lines-total=2", f"--run-duration={SECONDS}s"],
        "securityContext": copy.deepcopy(probe_pods.SECURITY),
        "terminationMessagePath": "/dev/termination-log",
        "terminationMessagePolicy": "File",
    }


def added(obj: Object, image: str) -> Object:
    """Returns a copy of a pod or workload whose pods wait first. Returns any other object as it is."""
    if not built_in_template(obj) or not pod_spec_of(obj).get("containers"):
        return obj

    delayed = copy.deepcopy(removed(obj))
    spec = pod_spec_of(delayed)
    # With the resources of another container, the pod's requests and its QoS class stay the same.
    resources = spec["containers"][0].get("resources") or {}
    waiting = {**container(image), "resources": resources}
    spec["initContainers"] = [waiting, *(spec.get("initContainers") or ())]
    return delayed


def is_in(obj: Object) -> bool:
    """Whether a pod or workload has the init container."""
    if not built_in_template(obj):
        return False
    return any(each.get("name") == NAME for each in pod_spec_of(obj).get("initContainers") or ())


def removed(obj: Object) -> Object:
    """Returns an object without the init container, to compare it with the backup."""
    if not is_in(obj):
        return obj

    original = copy.deepcopy(obj)
    spec = pod_spec_of(original)
    others = [each for each in spec.pop("initContainers") if each["name"] != NAME]
    if others:
        spec["initContainers"] = others
    return original
