"""Correct manifests of tenant operators, and mistakes in them."""

from __future__ import annotations

from pathlib import Path

GOOD = (Path(__file__).parents[1] / "data/lint/tenants.yaml").read_text()
ACCOUNT = "{kind: ServiceAccount, name: robot, namespace: shop}"
# The rule, severity and cause code; a text in the line of the finding; the old and the new text.
MISTAKES = [
    (
        "LNT-080 error resource-outside-scope:PriorityClass",
        "scopeSelector",
        'pods: "2"',
        'services: "2"',
    ),
    ("LNT-080 error unknown-resource:jobs", "hard", "count/jobs.batch", "jobs"),
    ("LNT-080 error limits-out-of-order:cpu", "default:", 'max: {cpu: "2"}', "max: {cpu: 200m}"),
    ("LNT-080 error defaults-exceed-ratio:cpu", "Ratio", "400m", "500m"),
    (
        "LNT-080 error invalid-pod-security-label:enforce",
        "labels",
        "enforce: baseline",
        "enforce: strict",
    ),
    ("LNT-080 note pod-security-not-enforced", "labels", "enforce: baseline", "audit: baseline"),
    (
        "LNT-081 warning namespace-name-label:kube-system",
        "kube-system",
        "kubernetes.io/metadata.name",
        "name",
    ),
    ("LNT-081 note namespace-name-label:payments", "payments", "serves:", "name:"),
    (
        "LNT-081 warning selectors-not-combined",
        "kube-dns",
        "      podSelector: {m",
        "    - podSelector: {m",
    ),
    ("LNT-081 warning dns-without:TCP", "UDP", ", {protocol: TCP, port: 53}", ""),
    ("LNT-081 warning all-namespaces:egress", "to: [", "{matchLabels: {serves: payments}}", "{}"),
    ("LNT-081 warning rules-ignored:egress", "egress:", "[Egress]", "[Ingress]"),
    ("LNT-082 warning viewer-reads-secrets", '["*"], verbs', "[pods, deployments]", '["*"]'),
    (
        "LNT-082 note reads-secrets",
        "secrets",
        "[configmaps], verbs: [get, patch]",
        "[secrets], verbs: [list]",
    ),
    ("LNT-082 warning writes-endpoints", "endpoints", "[configmaps]", "[endpoints]"),
    ("LNT-082 warning writes-limits", "resourcequotas", "[configmaps]", "[resourcequotas]"),
    (
        "LNT-082 warning runs-as-stronger-account:robot",
        "[jobs]",
        "name: kim}",
        f"name: kim}}, {ACCOUNT}",
    ),
    (
        "LNT-083 warning no-such-resource:deployments",
        "deployments",
        '["", apps], resources',
        '[""], resources',
    ),
    ("LNT-083 warning no-such-resource:job", "[job]", "[jobs]", "[job]"),
    ("LNT-084 error unknown-field", "teir", "tier: gold", "teir: gold"),
    ("LNT-084 error invalid-value", "bronze", "tier: gold", "tier: bronze"),
    ("LNT-084 error missing-field", "tier: gold", "seats: 4, ", ""),
    ("LNT-084 error invalid-value", "example.com/v2", "example.com/v1", "example.com/v2"),
    ("LNT-085 error wrong-name", "team.example", "teams.example", "team.example"),
    ("LNT-085 error storage-versions", "versions", "storage: true", "storage: false"),
    ("LNT-085 warning no-status-subresource", "phase", "    subresources: {status: {}}\n", ""),
    ("LNT-085 note defined-in-same-file", "kind: Team", "  # k8sha: allow LNT-085", ""),
    (
        "LNT-086 error name-differs-from-kind",
        "trusted-images",
        "name: trustedimages",
        "name: trusted-images",
    ),
    ("LNT-086 warning unknown-parameter:host", "{host:", "parameters: {hosts", "parameters: {host"),
    ("LNT-086 note deprecated-function:any", "any(", "not trusted(c)", "not any([trusted(c)])"),
    (
        "LNT-087 warning containers-not-checked:initContainers",
        "spec.containers",
        "spec.initC",
        "spec.c",
    ),
    ("LNT-087 warning open-prefix", "parameters", "example.com/]", "example.com]"),
    ("LNT-087 note short-names-denied", "parameters", "images.example.com/", "docker.io/library/"),
    ("LNT-087 note not-enforced", "dryrun", "Action: deny", "Action: dryrun"),
    ("LNT-087 note workloads-not-matched", "[Pod]", "Pod, Deployment", "Pod"),
    ("LNT-087 warning namespace-not-covered", "[shop]", "[shop, mail]", "[shop]"),
]
