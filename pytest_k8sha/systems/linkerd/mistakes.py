"""The rules of ``k8sha lint`` for Linkerd."""

from pytest_k8sha.rules.lint.engine.finding import Rule

PAGE = "docs/meshes.md#linkerd"

REJECTED = Rule(
    "LNT-040",
    "error",
    "A Linkerd object that the API server or Linkerd's webhook rejects",
    "The object is not created, so its policy, route or link does not exist.",
    "correct the field",
    page=PAGE,
)
NOT_MIRRORED = Rule(
    "LNT-041",
    "error",
    "A Linkerd Link or export that mirrors no Service",
    "The other cluster's Service never appears or never becomes ready, so no traffic can move to it.",
    "generate the Link with `linkerd multicluster link-gen`, and export Services with a label",
    page=PAGE,
)
INEFFECTIVE_POLICY = Rule(
    "LNT-042",
    "warning",
    "A Linkerd policy that does not apply",
    "The port keeps the default policy, or the intended clients are refused.",
    "make the Server, its pods and its authorizations agree",
    page=PAGE,
)
INEFFECTIVE_ROUTE = Rule(
    "LNT-043",
    "warning",
    "A traffic split, route or profile that Linkerd does not apply as written",
    "Requests fail, or go to other backends than intended.",
    "route with one HTTPRoute whose backends exist",
    page=PAGE,
)
IGNORED_SETTING = Rule(
    "LNT-044",
    "warning",
    "A Linkerd annotation that has no effect",
    "The pods run without a proxy, or with another inbound policy than intended.",
    "annotate the pod template or the namespace with a valid value",
    page=PAGE,
)
