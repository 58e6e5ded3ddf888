"""Where an object has the template of its pods.

Source: the fields of the type ``PodTemplateSpec`` in k8s.io/api.
"""

from __future__ import annotations

from pytest_k8sha.core.kubernetes.objects import Object, group_of, value_at

_USUAL_PATH = ("spec", "template")
_CRON_JOB_PATH = ("spec", "jobTemplate", "spec", "template")

TEMPLATE_PATHS: dict[tuple[str, str], tuple[str, ...]] = {
    ("", "Pod"): (),
    ("apps", "Deployment"): _USUAL_PATH,
    ("apps", "StatefulSet"): _USUAL_PATH,
    ("apps", "DaemonSet"): _USUAL_PATH,
    ("apps", "ReplicaSet"): _USUAL_PATH,
    ("batch", "Job"): _USUAL_PATH,
    ("batch", "CronJob"): _CRON_JOB_PATH,
}
"""By group and kind. A pod is its own template."""


def template_of(obj: Object) -> Object:
    """Returns the pod template of a workload, or a pod itself; empty if there is none.

    Custom workloads usually have it where a Deployment or a CronJob does. Other custom resources can have something
    else there, so use `built_in_template` for an object that may be no workload.
    """
    if obj.get("kind") == "Pod":
        return obj

    for path in (_USUAL_PATH, _CRON_JOB_PATH):
        template = value_at(obj, ".".join(path))
        if template and isinstance(template, dict):
            return template
    return {}


def built_in_template(obj: Object) -> Object:
    """Returns the pod template of an object whose kind is in `TEMPLATE_PATHS`; empty for any other."""
    is_built_in = (group_of(obj), obj.get("kind")) in TEMPLATE_PATHS
    return template_of(obj) if is_built_in else {}


def pod_spec_of(obj: Object) -> Object:
    """Returns the spec in `template_of`; empty if there is none."""
    spec = template_of(obj).get("spec")
    return spec if isinstance(spec, dict) else {}
