"""API discovery: every kind with its verbs and subresources, always read from the server and never hard-coded."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

from pytest_k8sha.clusters.kube.schemas import Schemas
from pytest_k8sha.core.commands import command
from pytest_k8sha.core.errors import ApiError, KindNotServed
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.safety.guard import Guard, escape

__tracebackhide__ = True  # pytest shows the line of the test, and not what it called here

AGGREGATED = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,application/json"

TIMEOUT = 30.0
"""The default request timeout in seconds."""


class Requests(Protocol):
    """The part of `pytest_k8sha.clusters.kube.client.Client` that discovery, watches and resource operations need."""

    guard: Guard

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        body: Any = None,
        content_type: str | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: float = TIMEOUT,
    ) -> Any: ...

    def get(self, path: str, **query: Any) -> Any: ...

    def stream(
        self, path: str, *, query: Mapping[str, Any], timeout: float = TIMEOUT
    ) -> Iterator[bytes]: ...

    @property
    def discovery(self) -> Discovery: ...


@dataclass(frozen=True)
class Kind:
    """One kind in one API version, as the server's discovery describes it::

        kind = cluster.resource("apps/v1", "Deployment").kind
        assert kind.qualified == "deployments.apps"
        assert "patch" in kind.subresources["scale"]

    ``subresources`` maps a name such as ``status`` to its verbs; ``short`` has its short names, such as ``deploy``.
    """

    group: str
    version: str
    kind: str
    plural: str
    namespaced: bool
    verbs: frozenset[str]
    subresources: dict[str, frozenset[str]] = field(default_factory=dict, compare=False)
    short: frozenset[str] = field(default=frozenset(), compare=False)

    @property
    def api_version(self) -> str:
        if not self.group:
            return self.version
        return f"{self.group}/{self.version}"

    @property
    def qualified(self) -> str:
        """``deployments.apps``; for the core group just the plural."""
        if not self.group:
            return self.plural
        return f"{self.plural}.{self.group}"

    def path(self, namespace: str = "", name: str = "", subresource: str = "") -> str:
        """The URL path of the collection, of one object, or of its subresource."""
        base = f"/apis/{self.group}/{self.version}" if self.group else f"/api/{self.version}"
        middle = f"/namespaces/{escape(namespace)}" if self.namespaced and namespace else ""
        return "/".join(
            filter(None, [f"{base}{middle}/{self.plural}", name and escape(name), subresource])
        )


class Discovery:
    """Reads discovery once, on first use: two requests with aggregated discovery, otherwise one per group version."""

    def __init__(self, client: Requests) -> None:
        self._client = client
        self.unavailable: dict[str, str] = {}
        """Group versions that the server lists and could not describe, with its reason."""

    @cached_property
    def schemas(self) -> Schemas:
        return Schemas(self._client.get)

    def forget(self) -> None:
        """Clears the cache, such as after a CustomResourceDefinition was applied."""
        for name in ("kinds", "preferred", "_index"):
            self.__dict__.pop(name, None)
        self.unavailable.clear()

    @cached_property
    def kinds(self) -> list[Kind]:
        """Every kind in every version, the server's preferred version of a group first."""
        kinds: list[Kind] = []
        for root in ("/api", "/apis"):
            answer = self._client.request("GET", root, headers={"Accept": AGGREGATED})
            is_aggregated = answer.get("kind") == "APIGroupDiscoveryList"
            kinds += self._aggregated(answer) if is_aggregated else self._legacy(root, answer)
        return kinds

    @cached_property
    def preferred(self) -> list[Kind]:
        """Each resource once, in the version that the server prefers."""
        preferred: dict[tuple[str, str], Kind] = {}
        for kind in self.kinds:
            preferred.setdefault((kind.group, kind.plural), kind)
        return list(preferred.values())

    @cached_property
    def _index(self) -> dict[tuple[str, str], Kind]:
        return {
            (kind.api_version, kind.kind): kind
            for kind in reversed(self.kinds)
            if "/" not in kind.plural
        }

    def find(self, api_version: str, kind: str) -> Kind:
        """Returns a kind in one API version. Raises `KindNotServed` when the server does not offer
        it.
        """
        found = self._index.get((api_version, kind))
        if found:
            return found

        problem = f"the cluster does not offer {api_version} {kind}"

        if api_version in self.unavailable:
            group, _, version = api_version.partition("/")
            describe = command("kubectl describe apiservice {}", f"{version}.{group}")
            raise KindNotServed(
                f"{problem}, because the API is unavailable: {self.unavailable[api_version]}",
                value=kind,
                remedy=f"see why with `{describe}`",
            )

        elsewhere = next((k.api_version for k in self.kinds if k.kind == kind), None)
        if elsewhere:
            raise KindNotServed(problem, value=kind, remedy=f"it is served as {elsewhere}")

        near = [k.kind for k in self.kinds if k.api_version == api_version]
        remedy = None if near else "install its CustomResourceDefinition"
        raise KindNotServed(problem, value=kind, allowed=near or None, remedy=remedy)

    def by_plural(self, group: str, plural: str) -> Kind | None:
        """Returns the preferred version of a resource, or None."""
        return next((k for k in self.preferred if k.group == group and k.plural == plural), None)

    @property
    def groups(self) -> set[str]:
        return {kind.group for kind in self.kinds}

    def _aggregated(self, answer: dict[str, Any]) -> Iterable[Kind]:
        """Yields the kinds of an aggregated discovery document, and notes its stale group versions."""
        for group in answer.get("items", []):
            name = group.get("metadata", {}).get("name", "")
            for version in group.get("versions", []):
                if version.get("freshness") == "Stale":
                    self.unavailable[f"{name}/{version['version']}"] = (
                        "its discovery document is marked stale"
                    )

                for res in version.get("resources", []):
                    kind = res["responseKind"]["kind"] if res.get("responseKind") else ""
                    plural = res["resource"]
                    namespaced = res.get("scope") == "Namespaced"
                    verbs = frozenset(res.get("verbs", []))
                    short = frozenset(res.get("shortNames", []))
                    subs = {
                        sub["subresource"]: frozenset(sub.get("verbs", []))
                        for sub in res.get("subresources", [])
                    }
                    yield Kind(
                        name, version["version"], kind, plural, namespaced, verbs, subs, short
                    )

    def _legacy(self, root: str, answer: dict[str, Any]) -> Iterable[Kind]:
        """Yields the kinds of a server without aggregated discovery, with one request for each
        group version.
        """
        if root == "/api":
            versions = [("", v) for v in answer.get("versions", [])]
        else:
            versions = []
            for group in answer.get("groups", []):
                first = group.get("preferredVersion", {}).get("version")
                names = sorted(
                    (v["version"] for v in group.get("versions", [])), key=lambda v: v != first
                )
                versions += [(group["name"], name) for name in names]

        for group_name, version in versions:
            path = f"{root}/{group_name}/{version}" if group_name else f"{root}/{version}"
            try:
                listed = self._client.get(path).get("resources", [])
            except ApiError as error:
                self.unavailable[path.removeprefix("/apis/")] = error.message
                continue

            verbs = {res["name"]: frozenset(res.get("verbs", [])) for res in listed}
            for res in (res for res in listed if "/" not in res["name"]):
                plural = res["name"]
                namespaced = bool(res.get("namespaced"))
                short = frozenset(res.get("shortNames", []))
                subs = {
                    name.partition("/")[2]: verbs[name]
                    for name in verbs
                    if name.startswith(f"{plural}/")
                }
                yield Kind(
                    group_name, version, res["kind"], plural, namespaced, verbs[plural], subs, short
                )
