"""A tenant and its personas: the users and service accounts that act for it, each with real credentials."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Protocol

from pytest_k8sha.clusters.verbs.timeouts import READY_TIMEOUT
from pytest_k8sha.core.assertions import caller
from pytest_k8sha.core.assertions.answers import AccessResult, ReachResult
from pytest_k8sha.core.errors import Inconclusive, NotEvaluated, UsageError
from pytest_k8sha.core.kubernetes.objects import name_of
from pytest_k8sha.core.lazy import cached_property
from pytest_k8sha.core.model import ObjectRef, nonce
from pytest_k8sha.models.rbac import denials, request_names
from pytest_k8sha.models.rbac.members import Membership
from pytest_k8sha.models.rbac.rbac_rules import account_groups
from pytest_k8sha.models.rbac.request_names import AccessRequest
from pytest_k8sha.models.tenants import credentials
from pytest_k8sha.models.tenants.promises import PROMISES

if TYPE_CHECKING:
    from pydantic import BaseModel

    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.clusters.expectations import Expectations
    from pytest_k8sha.clusters.kube.client import Client
    from pytest_k8sha.clusters.kube.resources import Resource
    from pytest_k8sha.clusters.spec import TenantSpec
    from pytest_k8sha.clusters.verbs.references import Reference
    from pytest_k8sha.core.kubernetes.objects import Object


class Persona:
    """An identity of a tenant, with which a test sends requests or asks what the tenant may do.

    A `Tenant` has one for each role::

        def test_developers_cannot_list_the_pods_of_a_neighbour(tenant, neighbour):
            with pytest.raises(ApiError) as error:
                tenant.developer.resource("v1", "Pod").list(neighbour.namespace)
            assert error.value.status == 403

    It is a user with groups, a service account, or the user that ``connect`` logs in as.
    ``user`` and ``groups`` are what the authorizer sees, including the groups that the API server adds. If only the
    server knows them, they are requested once.
    """

    def __init__(
        self,
        cluster: ConnectedCluster,
        role: str,
        *,
        user: str = "",
        groups: tuple[str, ...] = (),
        account: str = "",
        namespace: str = "",
        connect: Callable[[Persona], Client] | None = None,
    ) -> None:
        self.cluster = cluster
        self.role = role
        self.account = account
        self.namespace = namespace
        self.home = namespace
        """The namespace of a service account, or else the default namespace of the tenant."""
        self.home_namespaces: tuple[str, ...] = (namespace,)
        """The namespaces of its tenant."""
        self._membership: Callable[[], Membership] | None = None
        self._user = user
        self._own_groups = groups
        self._connect = connect

    def __str__(self) -> str:
        return f"{self.role} ({self.user})"

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef.for_name(str(self))

    @cached_property
    def user(self) -> str:
        """The user name that the authorizer sees."""
        if self.account:
            return f"system:serviceaccount:{self.namespace}:{self.account}"
        return self._user or str(self._seen["username"])

    @cached_property
    def groups(self) -> tuple[str, ...]:
        """The groups that the authorizer sees."""
        if self.account:
            return account_groups(self.namespace)
        if self._user:
            return (*self._own_groups, "system:authenticated")
        return tuple(self._seen.get("groups") or ())

    @property
    def identity(self) -> tuple[str, tuple[str, ...]]:
        return self.user, self.groups

    @property
    def impersonated(self) -> bool:
        """Whether the administrator impersonates this persona, so that no authenticator ever identifies it."""
        return self.client.impersonates

    @property
    def has_kubeconfig(self) -> bool:
        """Whether only the server knows who this persona is. Its kubeconfig may name a proxy, and may impersonate."""
        return not (self.account or self._user)

    @property
    def has_own_login(self) -> bool:
        """Whether reviews and requests have the attributes that the authenticator gives this user."""
        if not self.has_kubeconfig:
            return False
        return bool(self._seen.get("extra")) or not self.impersonated

    @cached_property
    def _seen(self) -> dict[str, Any]:
        """The identity that the server sees."""
        return credentials.seen(self.client)

    @cached_property
    def client(self) -> Client:
        """A client with this persona's credentials (a client certificate, a service account token or a kubeconfig), or
        the administrator's client impersonating it. Raises `ActingFailed`."""
        return credentials.proved(self.role, self._credentials)

    def _credentials(self) -> Client:
        if self._connect:
            return self._connect(self)
        if self.account:
            return self.cluster.service_account(self.account, self.namespace)
        return self.cluster.user(self.user, self._own_groups)

    def resource(self, api_version: str, kind: str) -> Resource:
        """Returns the operations on one kind, as this persona::

            pods = tenant.viewer.resource("v1", "Pod").list(tenant.namespace)

        A request that the persona may not send raises `ApiError`.
        """
        return self.client.resource(api_version, kind)

    def request(self, verb: str, obj: Mapping[str, Any], **query: Any) -> Any:
        """Sends one request about an object, as this persona::

            quota = {
                "apiVersion": "v1",
                "kind": "ResourceQuota",
                "metadata": {"name": "more", "namespace": tenant.namespace},
            }
            with pytest.raises(ApiError):
                tenant.admin.request("create", quota, dryRun="All")

        ``verb`` is get, list, watch, create, update, patch, delete or deletecollection, and ``query`` has the
        parameters of the URL. A list asks for one item, and a patch changes nothing. A watch ends at its first event,
        or after one second. Raises `ApiError` and `TransportError`.
        """
        meta = obj["metadata"]
        kind = self.client.discovery.find(obj["apiVersion"], obj["kind"])
        collection = kind.path(meta.get("namespace", ""))
        path = kind.path(meta.get("namespace", ""), meta.get("name", ""))
        match verb:
            case "get":
                return self.client.request("GET", path, query=query)
            case "list":
                return self.client.request("GET", collection, query={"limit": 1, **query})
            case "watch":
                watching = {"watch": "true", "timeoutSeconds": 1, "resourceVersion": "0", **query}
                return next(self.client.stream(collection, query=watching), None)
            case "create":
                return self.client.request("POST", collection, query=query, body=dict(obj))
            case "update":
                return self.client.request("PUT", path, query=query, body=dict(obj))
            case "patch":
                return self.client.request("PATCH", path, query=query, body={"metadata": {}})
            case "delete":
                return self.client.request("DELETE", path, query=query)
            case "deletecollection":
                return self.client.request("DELETE", collection, query=query)

        raise UsageError("unknown verb", value=verb, allowed=request_names.VERBS)

    def review(
        self,
        verb: str,
        *,
        group: str = "",
        resource: str,
        subresource: str = "",
        namespace: str = "",
        name: str = "",
    ) -> Object:
        """Returns the body of the SubjectAccessReview that `may` sends::

            body = tenant.viewer.review("get", resource="secrets", namespace=tenant.namespace)
            assert body["spec"]["user"] == tenant.viewer.user

        It has this persona's user **and** groups. If the identity came from the server, its other attributes are
        included: the authorizers of GKE and EKS use ``extra``.
        """
        target = {"group": group, "resource": resource, "subresource": subresource, "name": name}
        attributes = {"verb": verb, "namespace": namespace, **target}
        identity = self._seen if self.has_kubeconfig else {}
        return {
            "apiVersion": "authorization.k8s.io/v1",
            "kind": "SubjectAccessReview",
            "spec": {
                **{key: identity[key] for key in ("uid", "extra") if identity.get(key)},
                "user": self.user,
                "groups": list(self.groups),
                "resourceAttributes": {k: v for k, v in attributes.items() if v},
            },
        }

    def may(
        self,
        verb: str,
        kind: str = "",
        *,
        group: str = "",
        resource: str = "",
        subresource: str = "",
        namespace: str = "",
        name: str = "",
    ) -> AccessResult:
        """Asks the authorizers whether this persona may send a request, without sending it::

            assert tenant.admin.may("create", "pods/exec", namespace=tenant.namespace)
            assert not tenant.admin.may("get", "secrets", namespace=neighbour.namespace)

        ``kind`` is a name that kubectl takes, such as ``deploy`` or ``deployments.apps``, with an optional subresource.
        If it is namespaced, it needs ``namespace``; ``"*"`` asks about all namespaces at once. ``name`` selects one
        object. With ``resource=`` in place of ``kind``, a missing namespace means ``"*"``.

        Admission control is not asked. Raises `UsageError` for an unknown verb, resource or namespace. Raises
        `Inconclusive` if an authorizer failed, and if it denies the request but allows a part of it or an equivalent,
        such as getting one Secret by name or listing them all. Outside the tenant's namespaces, it also does if a
        member of the tenant has the access, and `Tenant.people` has no persona for that member.
        """
        __tracebackhide__ = True
        if bool(kind) == bool(resource):
            raise UsageError("`may` takes one resource", remedy='such as may("list", "nodes")')

        written = AccessRequest(verb, kind or resource, group, subresource, namespace, name)
        request = request_names.resolve(self.cluster.client, written)
        is_everywhere = request.namespace == request_names.ALL
        if is_everywhere and not namespace:
            problem = f"{request.resource} are namespaced, and `may` got no namespace"
            remedy = 'pass namespace=…, or namespace="*" to ask about all namespaces at once'
            if kind:
                raise UsageError(problem, remedy=remedy)
            caller.warn(f"{problem}; {remedy}")

        attributes = replace(request, namespace="") if is_everywhere else request
        allowed, reason = authorize(self, **vars(attributes))
        if not allowed:
            denials.require_complete(self, request)
            if self._membership:
                denials.require_of_members(self, request, self._membership())

        summary = f"{self} {'may' if allowed else 'may not'} {request}"
        result = AccessResult(allowed, summary, reason)
        self.cluster._note_result(result)  # noqa: SLF001 - not for tests
        return result


def authorize(persona: Persona, verb: str, *, resource: str, **attributes: str) -> tuple[bool, str]:
    """Like `Persona.may`, for exactly these attributes, which are those of `Persona.review`. The bundled checks also
    ask about resources and namespaces that do not exist."""
    body = persona.review(verb, resource=resource, **attributes)
    answer = persona.cluster.client.request(
        "POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", body=body
    )
    status = answer["status"]
    if status.get("evaluationError") and not status.get("allowed"):
        raise Inconclusive(
            f"an authorizer could not decide whether {persona} may {verb} {resource}: {status['evaluationError']}",
            remedy="check for an authorization webhook that does not respond",
        )

    return bool(status.get("allowed")), str(status.get("reason") or "")


class Tenant:
    """A tenant of one cluster: its namespaces, and a `Persona` for each role of its users.

    The fixtures ``tenant``, ``neighbour`` and ``tenants`` provide them::

        def test_secrets_stay_with_their_tenant(tenant, neighbour):
            for namespace in neighbour.namespaces:
                assert not tenant.admin.may("get", "secrets", namespace=namespace)
    """

    def __init__(
        self,
        cluster: ConnectedCluster,
        name: str,
        namespaces: tuple[str, ...],
        personas: Mapping[str, Persona],
        *,
        spec: TenantSpec | None = None,
        model: TenancyModel | None = None,
    ) -> None:
        self.cluster = cluster
        self.name = name
        self.namespaces = namespaces
        self.personas = dict(personas)
        for persona in self.personas.values():
            self._admit(persona)

        self.neighbours: tuple[Tenant, ...] = ()
        """The other tenants of the fixture ``tenants``."""
        self.spec = spec
        """The tenant's spec, with its template rendered."""
        self.model = model
        """The model that created it and can create another; None for a tenant without a model."""

    def _admit(self, persona: Persona) -> None:
        persona.home = persona.home or self.namespace
        persona.home_namespaces = self.namespaces
        persona._membership = self._membership  # noqa: SLF001 - not for tests

    def _membership(self) -> Membership:
        neighbours = tuple(map(own_membership, self.neighbours))
        return replace(own_membership(self), neighbours=neighbours)

    def __repr__(self) -> str:
        return f"<Tenant {self.name} on {self.cluster.name}: {', '.join(self.namespaces)}>"

    def __str__(self) -> str:
        return f"tenant {self.name}"

    @property
    def ref(self) -> ObjectRef:
        return ObjectRef.for_name(self.name, "Tenant")

    @property
    def namespace(self) -> str:
        """The first of ``namespaces``, which is the default for the tenant's objects."""
        return self.namespaces[0]

    def persona(self, role: str) -> Persona:
        """Returns the persona with a role, which can be any name that the tenant declares::

            pods = tenant.persona("viewer").resource("v1", "Pod").list(tenant.namespace)

        Raises `NotEvaluated` if the tenant has none. ``admin``, ``developer``, ``viewer`` and ``workload`` do the same
        for the usual roles.
        """
        try:
            return self.personas[role]
        except KeyError:
            raise NotEvaluated(
                f"tenant {self.name} has no {role}", value=role, allowed=self.personas
            ) from None

    def accounts(self) -> list[Persona]:
        """Returns a persona for every service account of the tenant's namespaces::

            for account in tenant.accounts():
                assert not account.may("list", "nodes")

        A user who runs pods in a namespace may act as any of its accounts.
        """
        personas = [
            Persona(self.cluster, "service account", account=name_of(account), namespace=namespace)
            for namespace in self.namespaces
            for account in self.cluster.snapshot.current("v1", "ServiceAccount", namespace)
        ]
        for persona in personas:
            self._admit(persona)
        return personas

    def people(self) -> list[Persona]:
        """Returns everybody who acts for the tenant: the personas, and then its other service accounts::

            for persona in tenant.people():
                assert not persona.may("list", "pods", namespace=neighbour.namespace)

        The service accounts are read from the cluster.
        """
        users = {persona.user for persona in self.personas.values()}
        return [
            *self.personas.values(),
            *(account for account in self.accounts() if account.user not in users),
        ]

    @property
    def expects(self) -> Expectations:
        """The rules that the tenant's pods are declared to follow; empty if none were declared."""
        from pytest_k8sha.clusters.expectations import Expectations

        return (self.spec.expects if self.spec else None) or Expectations()

    @property
    def promises(self) -> frozenset[str]:
        """The promised isolation, from `models.tenants.promises.PROMISES`; all of it if none is specified."""
        return frozenset((self.spec.promises if self.spec else None) or PROMISES)

    @property
    def aliases(self) -> frozenset[str]:
        """Further names by which objects of the cluster refer to the tenant."""
        return frozenset()

    @property
    def owned(self) -> bool:
        """Whether this run created the tenant, so that checks may create objects in it."""
        return all(self.cluster.guard.owns(namespace) for namespace in self.namespaces)

    @property
    def admin(self) -> Persona:
        return self.persona("admin")

    @property
    def developer(self) -> Persona:
        return self.persona("developer")

    @property
    def viewer(self) -> Persona:
        return self.persona("viewer")

    @property
    def workload(self) -> Persona:
        """The service account that the tenant's pods run as."""
        return self.persona("workload")

    def can_reach(
        self,
        target: Reference,
        namespace: str = "",
        *,
        port: int | str = 0,
        timeout: float = READY_TIMEOUT,
    ) -> ReachResult:
        """Opens TCP connections from new pods of this tenant to a Service, a workload or a pod::

            cluster.apply("shop.yaml", neighbour.namespace)
            assert not tenant.can_reach("service/shop", neighbour.namespace)

        The result is true if any connection succeeds: from any of the tenant's namespaces, with any labels that a
        policy admits, to any port of the Service or of its pods. ``port`` selects one port, by number or name. The
        target has ``timeout`` seconds to become ready.

        Raises `Inconclusive` if the target answers nobody, if the tenant's pods cannot send, or if an Ingress, a load
        balancer or a host port exposes the target.
        """
        __tracebackhide__ = True
        return self.cluster._probe_reach(self, target, namespace, port=port, timeout=timeout)  # noqa: SLF001 - not for tests

    def create_secret(self, value: str, *, name: str = "") -> Object:
        """Creates a Secret in the tenant's namespace, as the cluster's administrator::

            secret = neighbour.create_secret("for the neighbour only")
            with pytest.raises(ApiError):
                tenant.admin.request("get", secret)

        ``value`` is stored under the key ``value``, and is masked in the run's records.
        """
        self.cluster.run.secrets.add(value)
        body = {"metadata": {"name": name or nonce("secret")}, "stringData": {"value": value}}
        return self.cluster.resource("v1", "Secret").create(body, self.namespace)


class TenancyModel(Protocol):
    """Creates one type of tenant. This ``conftest.py`` adds a model that makes three tenants from a template::

        class ThreeTeams(NamespaceModel):
            name = "three-teams"
            several = 3

        def pytest_k8sha_tenancy_models(config):
            return [ThreeTeams()]

    `NamespaceModel` is the default model.

    A model is stateless: everything about a tenant is in its spec (``order``) and in the cluster. A spec first goes
    through `prepare`, which reads files and sends no request. `create` and `describe` receive the result.
    """

    name: str
    options: type[BaseModel]
    """The model-specific keys that a tenant in a fleet file may set, with their defaults."""
    promises: frozenset[str]
    """Values from `PROMISES`."""
    argument: str
    """The key that the argument in ``tenants=MODEL:ARGUMENT`` sets."""

    @property
    def default(self) -> str:
        """The default for that argument; empty if there is none."""

    several: int
    """The number of tenants that ``tenants=MODEL`` requests."""

    def prepare(self, order: TenantSpec) -> list[TenantSpec]:
        """Returns the requested tenants, with name, namespaces, personas and promises filled in. Raises `FileProblems`
        with every error in every file, and `UsageError` for an invalid spec."""

    def create(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        """Creates the tenant with its namespaces and users, and returns when pods can run there. A model for existing
        tenants verifies that the tenant exists and that each persona can be used.

        Raises `UsageError`, without changing anything, if an object exists and is not from this run; `ApiError` if the
        cluster rejects a request; and `EnvironmentFailure` if it lacks a capability.
        """

    def describe(self, cluster: ConnectedCluster, order: TenantSpec) -> Tenant:
        """Returns the tenant that a spec describes. Sends no request."""

    def delete(self, tenant: Tenant) -> None:
        """Starts deleting the tenant and everything that belongs to it, without waiting."""


def own_membership(tenant: Tenant) -> Membership:
    """Returns who is known to belong to a tenant, without its neighbours."""
    subjects = set()
    for persona in tenant.personas.values():
        subjects.add(f"User {persona.user}")
        subjects.update(f"Group {group}" for group in persona.groups)

    listed = frozenset(tenant.expects.members)
    return Membership(tenant.cluster, tenant.name, tenant.namespaces, frozenset(subjects), listed)
