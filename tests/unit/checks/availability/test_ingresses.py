"""The class of an Ingress, and whether its controller tries again."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from ci.generators import systems
from pytest_k8sha.checks.availability.networking import ingresses
from pytest_k8sha.core.errors import ApiError, NotEvaluated
from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.kubernetes.default_classes import DEFAULT_INGRESS_CLASS
from pytest_k8sha.core.model import Verdict
from pytest_k8sha.models.routes import ingress_classes
from pytest_k8sha.models.routes.ingress_classes import Controllers
from pytest_k8sha.systems.ingress_nginx.ingress_controllers import Nginx
from pytest_k8sha.systems.traefik.ingress_controllers import MIDDLEWARES
from tests import detection
from tests.unit.workload_sample import thing


def kind(name: str, controller: str = "", **notes: str) -> dict[str, Any]:
    return {"metadata": {"name": name, "annotations": notes}, "spec": {"controller": controller}}


def ingress(of: str = "", **notes: str) -> dict[str, Any]:
    found = thing("Ingress", **({"ingressClassName": of} if of else {}))
    found["apiVersion"] = "networking.k8s.io/v1"
    found["metadata"]["annotations"] = notes
    return found


def test_the_class_of_an_ingress() -> None:
    """The field, the old annotation, the default class; one that is named and not there is none."""
    kinds = {"a": kind("a"), "b": kind("b", **{DEFAULT_INGRESS_CLASS: "true"})}
    for one, name in (
        (ingress("a"), "a"),
        (ingress(**{ingress_classes.CLASS: "a"}), "a"),
        (ingress(), "b"),
        (ingress("c"), None),
    ):
        found = ingress_classes.class_of(one, kinds)
        assert (found and found["metadata"]["name"]) == name


NGINX, TRAEFIK = systems.load("ingress-nginx"), systems.load("traefik")
WRITES, STATUS = TRAEFIK.each("writes")

KINDS = {
    "nginx": kind("nginx", NGINX["controller"]),
    "traefik": kind("traefik", TRAEFIK["controller"]),
    "other": kind("other", "haproxy.org/ingress-controller/haproxy"),
}


def judged(one: dict[str, Any], **more: Any) -> Finding:
    (seen,) = ingresses.retries([one], Controllers(KINDS, **more))
    return seen


def nginx(settings: dict[str, str] | None, **notes: str) -> Finding:
    """An Ingress of ingress-nginx, with annotations such as ``proxy_next_upstream``."""
    prefixed = {f"{Nginx.prefix}/{name.replace('_', '-')}": value for name, value in notes.items()}
    return judged(
        ingress("nginx", **prefixed), nginx={"k8s.io/ingress-nginx": Nginx(settings=settings)}
    )


@pytest.mark.parametrize(
    ("settings", "notes", "code"),
    [
        ({}, {}, ""),
        ({}, {"proxy_next_upstream": "error timeout http_503"}, ""),
        # What is nearer counts.
        ({"proxy-next-upstream": "off"}, {"proxy_next_upstream": "error"}, ""),
        ({}, {"proxy_next_upstream_tries": "0"}, ""),  # as many as there are
        ({}, {"proxy_next_upstream": "off"}, "no-retry"),
        ({}, {"proxy_next_upstream": "http_502"}, "no-retry"),
        ({}, {"proxy_next_upstream_tries": "1"}, "no-retry"),
        ({"proxy-next-upstream-tries": "1"}, {}, "no-retry"),
        ({}, {"proxy_next_upstream": "error non_idempotent"}, "retries-non-idempotent"),
        (
            {"retry-non-idempotent": "true"},
            {"proxy_next_upstream": "error"},
            "retries-non-idempotent",
        ),
        (None, {"proxy_next_upstream": "off"}, "no-retry"),  # whatever else its controller is told
    ],
)
def test_how_nginx_tries_again(
    settings: dict[str, str] | None, notes: dict[str, str], code: str
) -> None:
    """Annotations before the ConfigMap before the defaults; a write that may be sent twice cannot be taken back."""
    seen = nginx(settings, **notes)
    assert seen.verdict is (Verdict.FAILED if code else Verdict.PASSED)
    assert detection.codes([seen]) == ([code] if code else [])


@pytest.mark.parametrize(
    "flags",
    [
        [],
        [f"--controller-class={NGINX['controller']}"],
        ["--controller-class", NGINX["controller"]],
    ],
)
def test_the_settings_of_nginx_are_those_of_its_program(flags: list[str]) -> None:
    """Without the flag it serves the class of its default (ingress-nginx, pkg/flags/flags.go)."""
    arguments = ["/nginx-ingress-controller", "--configmap=$(POD_NAMESPACE)/settings", *flags]
    template = {"spec": {"containers": [{"args": ["--other"]}, {"args": arguments}]}}
    deployment = {"metadata": {"namespace": "ingress"}, "spec": {"template": template}}
    config_map = {"data": {"proxy-next-upstream": "off"}}

    def look(_: str, sort: str) -> list[dict[str, Any]]:
        return {"IngressClass": [KINDS["nginx"]], "Deployment": [deployment]}.get(sort, [])

    def find(*key: str) -> dict[str, Any] | None:
        return config_map if key == ("settings", "ingress") else None

    cluster: Any = SimpleNamespace(
        snapshot=SimpleNamespace(list=look), resource=lambda *_: SimpleNamespace(find=find)
    )
    (seen,) = ingresses.retries([ingress("nginx")], ingress_classes.read(cluster))
    assert seen.is_failed


def test_the_global_settings_of_nginx_may_not_be_known() -> None:
    """Then an Ingress that says nothing wrong leaves it open: the ConfigMap may."""
    seen = nginx(None)
    assert seen.is_inconclusive


def test_a_canary_has_no_retries_of_its_own() -> None:
    """ingress-nginx does not look at its other annotations."""
    seen = nginx({}, canary="true", proxy_next_upstream="off")
    assert seen.verdict is Verdict.NOT_EVALUATED


@pytest.mark.parametrize(
    ("retry", "verdict"),
    [
        ({"attempts": 3}, Verdict.PASSED),
        ({"attempts": 1}, Verdict.INCONCLUSIVE),  # the first one counts
        (
            {"attempts": 3, "disableRetryOnNetworkError": True, "status": ["503"]},
            Verdict.INCONCLUSIVE,
        ),
        ({"attempts": 3, WRITES: True, STATUS: ["500-599"]}, Verdict.FAILED),
        # it is only for answers with a status that is named
        ({"attempts": 3, WRITES: True}, Verdict.PASSED),
        (None, Verdict.INCONCLUSIVE),
    ],
)
def test_how_traefik_tries_again(retry: dict[str, Any] | None, verdict: Verdict) -> None:
    """By a Middleware that the Ingress names; without one it is open, as its entry point may have one. Without `status`
    only a request is sent again of which the pod has got nothing (traefik, pkg/middlewares/retry/retry.go)."""
    known = {"shop-again@kubernetescrd": {"spec": {"retry": retry} if retry else {"compress": {}}}}
    named = {MIDDLEWARES: "shop-gone@kubernetescrd, shop-again@kubernetescrd"}
    seen = judged(ingress("traefik", **named), middlewares=known)
    assert seen.verdict is verdict


@pytest.mark.parametrize(
    "error",
    [
        NotEvaluated("no such kind"),
        ApiError(403, method="GET", path="/apis/traefik.io", reason="Forbidden"),
    ],
)
def test_middlewares_that_are_not_shown_hide_no_breach(error: Exception) -> None:
    """Traefik's Ingresses stay open; one of ingress-nginx beside them is judged."""

    def look(_: str, kind: str) -> list[dict[str, Any]]:
        if kind == "Middleware":
            raise error
        return list(KINDS.values()) if kind == "IngressClass" else []

    known = ingress_classes.read(SimpleNamespace(snapshot=SimpleNamespace(list=look)))  # type: ignore[arg-type]
    named = ingress("traefik", **{MIDDLEWARES: "shop-again@kubernetescrd"})
    bad = ingress("nginx", **{f"{Nginx.prefix}/proxy-next-upstream": "off"})
    assert [seen.verdict for seen in ingresses.retries([named, bad], known)] == [
        Verdict.INCONCLUSIVE,
        Verdict.FAILED,
    ]


def test_other_controllers_are_not_judged() -> None:
    """It is unknown where they have their retries; and where there is no Ingress the rule is not evaluated."""
    for of in ("other", "gone"):
        seen = judged(ingress(of))
        assert seen.verdict is Verdict.NOT_EVALUATED
    with pytest.raises(NotEvaluated, match="no Ingress"):
        list(ingresses.retries([], Controllers(KINDS)))
