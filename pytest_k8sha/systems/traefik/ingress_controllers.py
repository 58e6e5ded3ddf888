"""Traefik: its Service, its certificates and its retry Middlewares.

- https://doc.traefik.io/traefik/reference/routing-configuration/http/middlewares/retry/
- https://doc.traefik.io/traefik/v2.2/routing/providers/kubernetes-ingress (TLS)
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from pytest_k8sha.extension import (
    Finding,
    IngressController,
    NotEvaluated,
    RequestError,
    annotations_of,
)
from pytest_k8sha.models.routes.ingress_classes import RULE, Controllers, controller_of

if TYPE_CHECKING:
    from pytest_k8sha.extension import ConnectedCluster, Object

TRAEFIK = "traefik.io/ingress-controller"
MIDDLEWARES = "traefik.ingress.kubernetes.io/router.middlewares"


def _read_settings(cluster: ConnectedCluster, controllers: Controllers) -> Controllers:
    middlewares = []
    if TRAEFIK in controllers.names:
        # Then only the Ingresses of Traefik are inconclusive.
        with suppress(NotEvaluated, RequestError):
            middlewares = cluster.snapshot.list("traefik.io/v1alpha1", "Middleware")

    by_name = {
        f"{m['metadata']['namespace']}-{m['metadata']['name']}@kubernetescrd": m
        for m in middlewares
    }
    return replace(controllers, middlewares=by_name)


def _check_retries(ingress: Object, controllers: Controllers) -> Finding | None:
    """Judges the retries of an Ingress.

    Traefik makes one attempt, unless a Middleware of the Ingress or of its entry point sets more.
    """
    if controller_of(ingress, controllers.kinds) != TRAEFIK:
        return None

    middlewares = controllers.middlewares
    rules = []
    for name in str(annotations_of(ingress).get(MIDDLEWARES, "")).split(","):
        middleware = middlewares.get(name.strip()) or {}
        rule = (middleware.get("spec") or {}).get("retry")
        if rule:
            rules.append(rule)

    # Without `status` Traefik retries only unsent requests (`pkg/middlewares/retry/retry.go`).
    repeats_writes = any(
        rule.get("retryNonIdempotentMethod") and rule.get("status") for rule in rules
    )
    retries = any(
        int(rule.get("attempts") or 0) > 1 and not rule.get("disableRetryOnNetworkError")
        for rule in rules
    )
    if repeats_writes:
        observation = "a POST whose response status is listed in spec.retry is sent twice"
    elif retries:
        observation = "a Middleware retries"
    else:
        observation = f"its annotation {MIDDLEWARES} names no readable Middleware with spec.retry.attempts of 2 or more"
        reason = f"{observation}; whether its entry point has one is not known"
        return Finding.inconclusive(ingress, reason)

    return Finding.that(
        not repeats_writes,
        ingress,
        observation,
        rule=RULE,
        remedy="remove retryNonIdempotentMethod from spec.retry of its Middleware",
        field="metadata.annotations",
        code="retries-non-idempotent",
    )


INGRESS_CONTROLLERS = [
    IngressController(
        TRAEFIK,
        service_labels="app.kubernetes.io/name=traefik",
        serves_secrets=(TRAEFIK,),
        read_settings=_read_settings,
        check_retries=_check_retries,
    )
]
