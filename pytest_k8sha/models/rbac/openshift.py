"""The permissions that OpenShift grants to all users, through ClusterRoles that its API server reconciles.

The RBAC checks do not report them. A resource is written as in `Pair.what`: ``deployments.apps/scale``.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

READ = frozenset({"get", "list", "watch"})

RIGHTS: Mapping[str, Mapping[str, frozenset[str]]] = {
    "basic-user": {
        "users.user.openshift.io '~'": frozenset({"get"}),
        "projectrequests.project.openshift.io": frozenset({"list"}),
        "projects.project.openshift.io": frozenset({"list", "watch"}),
        "clusterroles.authorization.openshift.io": frozenset({"get", "list"}),
        "clusterroles.rbac.authorization.k8s.io": READ,
    },
    "system:oauth-token-deleter": {
        "oauthaccesstokens.oauth.openshift.io": frozenset({"delete"}),
        "oauthauthorizetokens.oauth.openshift.io": frozenset({"delete"}),
    },
    "system:webhook": {"buildconfigs.build.openshift.io/webhooks": frozenset({"get", "create"})},
}
"""The verbs by role and resource (openshift/openshift-apiserver, ``pkg/bootstrappolicy/policy.go``). Users can read
their own user, their own projects and the list of roles; token names and webhook URLs are secret. Requesting a project
is not included: an administrator can revoke that permission, and a new project has no tenant quota."""

PATHS = frozenset({"oapi", "osapi", "swaggerapi", "swagger.json", "swagger-2.0.0.pb-v1"})
"""The first segment of the non-resource URLs that OpenShift adds to API discovery."""

_CREATE = frozenset({"create"})
_BUILD_STRATEGIES = ("docker", "optimizeddocker", "jenkinspipeline", "source")
_CONSOLE = (
    "clidownloads",
    "externalloglinks",
    "links",
    "notifications",
    "plugins",
    "quickstarts",
    "samples",
    "yamlsamples",
)
_IMAGES = ("imagestreams", "imagestreamtags", "imagestreamimages", "imagetags")

_ANONYMOUS = {
    **RIGHTS["system:oauth-token-deleter"],
    **RIGHTS["system:webhook"],
    "selfsubjectrulesreviews.authorization.openshift.io": _CREATE,
    "userextras.authentication.k8s.io/scopes.authorization.openshift.io": frozenset(
        {"impersonate"}
    ),
}
_AUTHENTICATED = {
    **_ANONYMOUS,
    **RIGHTS["basic-user"],
    **{f"builds.build.openshift.io/{strategy}": _CREATE for strategy in _BUILD_STRATEGIES},
    **{f"console{name}.console.openshift.io": READ for name in _CONSOLE},
    **{
        f"securitycontextconstraints.security.openshift.io 'restricted-v{n}'": frozenset({"use"})
        for n in (2, 3)
    },
    "helmchartrepositories.helm.openshift.io": READ,
    "projectrequests.project.openshift.io": frozenset({"create", "list"}),
    "useroauthaccesstokens.oauth.openshift.io": READ | {"delete"},
    "volumesnapshotclasses.snapshot.storage.k8s.io": READ,
}
_SHARED = {
    **_AUTHENTICATED,
    **{f"{name}.image.openshift.io": READ for name in _IMAGES},
    "imagestreams.image.openshift.io/layers": frozenset({"get"}),
    "templates.template.openshift.io": READ,
    "clusterserviceversions.operators.coreos.com": READ,
    "configmaps": frozenset({"get"}),
}
"""The default permissions of anonymous users, of authenticated users, and of the latter in the namespace ``openshift``
(openshift/origin, ``test/extended/authorization/rbac/groups_default_rules.go``)."""

_OPENSHIFT_GROUP = re.compile(r"\.\w+\.openshift\.io")

_REASON = re.compile(r'of ClusterRole "(?P<role>[^"]+)" to Group "system:(un)?authenticated"')


def is_default(verb: str, resource: str, reason: str) -> bool:
    """Returns whether the authorizer's reason names a default binding. The same permission from another one is not."""
    grant = _REASON.search(reason)
    return grant is not None and verb in RIGHTS.get(grant["role"], {}).get(resource, ())


def grants_by_default(verb: str, resource: str, namespace: str, *, anonymous: bool) -> bool:
    """Returns whether a new cluster grants this to all users. Its rules also list each resource in the core group."""
    defaults = _SHARED if namespace == "openshift" else _AUTHENTICATED
    if anonymous:
        defaults = _ANONYMOUS
    return any(
        verb in verbs and resource in {name, _OPENSHIFT_GROUP.sub("", name, 1)}
        for name, verbs in defaults.items()
    )
