"""The linter reports a broken reference of a route only if the manifests show that it is broken."""

from __future__ import annotations

import random

import pytest

from pytest_k8sha.lint.manifest_rules import route_rules
from pytest_k8sha.lint.manifest_set import ManifestSet
from pytest_k8sha.lint.sources import objects
from pytest_k8sha.lint.sources.files import Text
from pytest_k8sha.models.routes.gateways import GatewayObjects
from tests import rewording

API = "gateway.networking.k8s.io/v1"


def document(api_version: str, kind: str, place: str, spec: str) -> str:
    namespace, _, name = place.rpartition("/")
    meta = f"{{name: {name}, namespace: {namespace}}}" if namespace else f"{{name: {name}}}"
    return f"---\napiVersion: {api_version}\nkind: {kind}\nmetadata: {meta}\nspec: {spec}\n"


def route(backend: str = "name: web", place: str = "shop/web", api_version: str = API) -> str:
    spec = f"{{parentRefs: [{{name: edge, namespace: infra}}], rules: [{{backendRefs: [{{{backend}, port: 80}}]}}]}}"
    return document(api_version, "HTTPRoute", place, spec)


def service(place: str) -> str:
    return document("v1", "Service", place, "{ports: [{port: 80}]}")


def gateway(name: str, namespaces: str) -> str:
    listener = (
        f"{{name: web, port: 80, protocol: HTTP, allowedRoutes: {{namespaces: {namespaces}}}}}"
    )
    return document(
        API, "Gateway", f"infra/{name}", f"{{gatewayClassName: envoy, listeners: [{listener}]}}"
    )


@pytest.mark.parametrize(
    ("text", "codes"),
    [
        (route(), []),
        (route() + service("shop/web"), []),
        (route() + service("shop/shop"), ["missing-service:shop/web"]),
        (route(api_version="policy.linkerd.io/v1beta3") + service("shop/shop"), []),
        (route("name: web, namespace: bank") + service("shop/web"), []),
        (
            route("name: web, namespace: bank") + service("bank/web"),
            ["missing-reference-grant:bank/web"],
        ),
        (route() + gateway("egde", "{from: All}"), ["missing-parent:infra/edge"]),
        (route() + gateway("edge", "{from: Same}"), ["route-not-allowed:infra/edge"]),
        (route(place="web") + gateway("edge", "{from: Same}"), []),
        (
            route() + gateway("edge", "{from: Selector, selector: {matchLabels: {public: 'yes'}}}"),
            [],
        ),
    ],
)
def test_only_what_the_manifests_show_fails(text: str, codes: list[str]) -> None:
    """The Gateway, the Service, the grant and the labels of the namespace may all be in other manifests."""
    applied = ManifestSet(objects.read(Text("routes.yaml", text)).manifests, "default")
    assert [result.code for result in route_rules.references(applied) if result.is_failed] == codes


def verdicts(text: str) -> list[str]:
    applied = ManifestSet(objects.read(Text("routes.yaml", text)).manifests, "default")
    findings = route_rules.references(applied)
    return [finding.verdict for finding in findings if finding.code.startswith("route-not-allowed")]


def test_the_verdict_for_a_route_without_namespace_does_not_depend_on_wording(monkeypatch) -> None:
    """Another namespace may be accepted. Another kind of route is refused in each, whatever the names are."""
    refuse = GatewayObjects.namespace_refusal
    words = rewording.random_words(random.Random(0))  # noqa: S311
    monkeypatch.setattr(GatewayObjects, "namespace_refusal", lambda *args: refuse(*args) and words)
    text = route(place="web") + gateway("edge", "{from: Same}")

    assert verdicts(text) == ["inconclusive"]
    other_kind = text.replace("protocol: HTTP", "protocol: TCP")
    assert verdicts(other_kind.replace("edge", "shared-namespace")) == ["failed"]
