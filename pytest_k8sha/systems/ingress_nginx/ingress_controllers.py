"""ingress-nginx: its Service, its certificates and its retry settings.

- https://kubernetes.github.io/ingress-nginx/user-guide/nginx-configuration/configmap/#proxy-next-upstream
- https://kubernetes.github.io/ingress-nginx/user-guide/tls/
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from pytest_k8sha.clusters.kube import changes
from pytest_k8sha.core.kubernetes.flags import command_line, parse_flags
from pytest_k8sha.core.safety.redact import MASK
from pytest_k8sha.extension import (
    Finding,
    Fix,
    IngressController,
    RequestError,
    annotations_of,
    redact_text,
)
from pytest_k8sha.models.routes.ingress_classes import CLASS, RULE, Controllers, controller_of
from pytest_k8sha.models.workloads.model import subject

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Object

# The words that proxy-next-upstream accepts. Any other word is masked in findings.
_CONDITION = re.compile(r"error|timeout|denied|invalid_header|http_\d{3}|non_idempotent|off")
NGINX = "ingress-nginx"
"""The suffix of ``spec.controller`` in its IngressClasses. Matches ``k8s.io/ingress-nginx``, and usually a second
instance too."""

PROGRAM, CLASS_BY_DEFAULT = "/nginx-ingress-controller", f"k8s.io/{NGINX}"
"""The controller's binary, and the default of ``--controller-class`` (``pkg/flags/flags.go``)."""


@dataclass(frozen=True)
class Nginx:
    """The settings of an ingress-nginx that apply to all its Ingresses. ``settings`` is the data of its ConfigMap, or
    None if that is unknown."""

    prefix: str = "nginx.ingress.kubernetes.io"
    settings: Mapping[str, str] | None = None


def _read_settings(cluster: ConnectedCluster, controllers: Controllers) -> Controllers:
    instances = {
        name: _read_instance(cluster, name) for name in controllers.names if name.endswith(NGINX)
    }
    return replace(controllers, nginx=instances)


def _infer_settings(ingresses: Sequence[Object], controllers: Controllers) -> Controllers:
    """Assumes that ingress-nginx serves an Ingress with its annotations, whatever the name of the class."""
    classes = dict(controllers.kinds)
    for ingress in ingresses:
        annotations = annotations_of(ingress)
        name = str(ingress["spec"].get("ingressClassName") or annotations.get(CLASS) or "")
        if name and any(key.startswith(f"{Nginx.prefix}/") for key in annotations):
            classes.setdefault(
                name, {"metadata": {"name": name}, "spec": {"controller": CLASS_BY_DEFAULT}}
            )

    return replace(controllers, kinds=classes, nginx={CLASS_BY_DEFAULT: Nginx()})


def _read_instance(cluster: ConnectedCluster, controller: str) -> Nginx:
    """Finds the settings of an ingress-nginx by the command-line flags of its workload."""
    for kind in ("Deployment", "DaemonSet"):
        for workload in cluster.snapshot.list("apps/v1", kind):
            for container in workload["spec"]["template"]["spec"]["containers"]:
                arguments = command_line(container)
                flags = {flag.name.lstrip("-"): flag.value for flag in parse_flags(arguments)}
                default = CLASS_BY_DEFAULT if PROGRAM in arguments else ""
                if flags.get("controller-class", default) == controller:
                    namespace = workload["metadata"]["namespace"]
                    config_map = flags.get("configmap", "").replace("$(POD_NAMESPACE)", namespace)
                    return Nginx(
                        flags.get("annotations-prefix", Nginx.prefix),
                        _read_config_map(cluster, config_map),
                    )
    return Nginx()


def _read_config_map(cluster: ConnectedCluster, config_map: str) -> Mapping[str, str] | None:
    """Returns the data of the ConfigMap ``NAMESPACE/NAME``: empty if there is none, None if it cannot be read."""
    namespace, _, name = config_map.partition("/")
    try:
        settings = cluster.resource("v1", "ConfigMap").find(name, namespace) if name else None
    except RequestError:
        return None
    return (settings or {}).get("data") or {}


def _check_retries(ingress: Object, controllers: Controllers) -> Finding | None:
    """Checks that an Ingress retries on another pod, but never repeats a write. None for another controller.

    By default ingress-nginx makes three attempts after an error or a time-out, and never repeats a
    non-idempotent request that was sent.
    """
    nginx: Nginx | None = controllers.nginx.get(controller_of(ingress, controllers.kinds))
    if nginx is None:
        return None

    annotations = annotations_of(ingress)
    config = nginx.settings or {}
    if annotations.get(f"{nginx.prefix}/canary") == "true":
        return Finding.not_applicable(ingress, "a canary uses the settings of its main Ingress")

    def setting(name: str, default: str) -> str:
        return str(annotations.get(f"{nginx.prefix}/{name}") or config.get(name) or default)

    when = setting("proxy-next-upstream", "error timeout")
    tries = setting("proxy-next-upstream-tries", "3")
    code = ""
    conditions = [name if _CONDITION.fullmatch(name) else MASK for name in when.split()]
    remedy = ""
    observation = f"proxy-next-upstream {' '.join(conditions)}, proxy-next-upstream-tries {redact_text(tries, 'value')}"
    if "off" in conditions or "error" not in conditions or tries == "1":
        observation += ": a request to an unreachable pod is not retried"
        code = "no-retry"
        remedy = f"leave both at their defaults, error timeout and 3: annotations {nginx.prefix}/…, or the ConfigMap"
    elif "non_idempotent" in conditions or config.get("retry-non-idempotent") == "true":
        observation += ", non-idempotent requests too: a POST whose response is lost is sent twice"
        code = "retries-non-idempotent"
        remedy = "remove non_idempotent from proxy-next-upstream, and retry-non-idempotent from the ConfigMap"
    elif nginx.settings is None:
        observation += (
            ", unless the controller's ConfigMap overrides this; "
            "that ConfigMap was not found or is not readable"
        )
        return Finding.inconclusive(ingress, observation)

    return Finding.that(
        not remedy,
        ingress,
        observation,
        rule=RULE,
        remedy=remedy,
        field="metadata.annotations",
        code=code,
        fix=_fix(ingress, nginx, conditions, tries) if code else None,
    )


def _fix(ingress: Object, nginx: Nginx, conditions: list[str], tries: str) -> Fix | None:
    """Annotates the Ingress. The controller's ConfigMap stays as it is, because it applies to all Ingresses."""
    if (
        nginx.settings is None
        or nginx.settings.get("retry-non-idempotent") == "true"
        or MASK in conditions
    ):
        return None

    if "off" in conditions:
        kept = ["timeout"]
    else:
        kept = [name for name in conditions if name != "non_idempotent"]
    annotations = {f"{nginx.prefix}/proxy-next-upstream": " ".join(dict.fromkeys(["error", *kept]))}
    if tries == "1":
        annotations[f"{nginx.prefix}/proxy-next-upstream-tries"] = "3"

    summary = f"Let {subject(ingress)} retry on another pod after an error, but never repeat a write that was sent."
    return Fix(
        summary, (changes.patch(ingress, {"metadata": {"annotations": annotations}}, "merge"),)
    )


INGRESS_CONTROLLERS = [
    IngressController(
        CLASS_BY_DEFAULT,
        service_labels="app.kubernetes.io/name=ingress-nginx,app.kubernetes.io/component=controller",
        serves_secrets=(NGINX,),
        read_settings=_read_settings,
        infer_settings=_infer_settings,
        check_retries=_check_retries,
    )
]
