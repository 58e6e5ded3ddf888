"""Applies the rules by which a cluster's checks predict a rejected pod to the pod templates of manifests."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.image_names import is_valid_image
from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.lint.declarations import lint_rule
from pytest_k8sha.lint.tenants.limits import REJECTED
from pytest_k8sha.models.restarts import kubelet
from pytest_k8sha.models.restarts.lookup import Lookup
from pytest_k8sha.models.restarts.next_pods import NextPod
from pytest_k8sha.models.workloads.workload import Workload

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.lint.whole_set import WholeSet

_IMAGE_PLACEHOLDER = re.compile(
    r"""
      [^\w./:@+-]                # a variable, such as ${IMAGE} or <image>
    | [A-Z]{3} | __ | @\w[\w.]*@ # a word to replace, such as IMAGE_TAG, __image__ or @version@
    | \.\.\.                     # an abbreviated example
    | ^(?!https?:)\w+://         # a reference for a build tool, such as ko://
    | ^[^:]*$ | ^[\w-]+:[\w.-]+$ # a name for kustomize or Skaffold: without a tag, or a single word
    | ^[:/] | /: | [:@]$         # a value of a chart that is not set yet
    """,
    re.VERBOSE,
)


@lint_rule(REJECTED, manifests="security contexts")
def rejected_by_kubelet(whole_set: WholeSet) -> Iterator[Finding]:
    """Reports what AVL-STA-006 finds without nodes."""
    for pod in whole_set.scope.pods:
        if not pod.containers:
            continue

        for finding in kubelet.rejections(pod.owner, {"spec": pod.spec}, nodes=()):
            if finding.is_failed and "$" not in finding.code:
                at = pod.location / "spec" / "securityContext"
                yield REJECTED.failed(finding.code, at, finding.seen, finding.remedy)


@lint_rule(REJECTED, manifests="image names")
def invalid_images(whole_set: WholeSet) -> Iterator[Finding]:
    """Reports the image names that the kubelet cannot parse. It is a warning, because a tool may replace them."""
    for pod in whole_set.scope.pods:
        for container in pod.containers:
            if is_valid_image(container.image) or _IMAGE_PLACEHOLDER.search(container.image):
                continue

            # The name is not quoted, because a URL may contain a password.
            yield REJECTED.failed(
                f"kubelet-rejects:image:{container.name}",
                container.location / "image",
                "the kubelet cannot parse the image name, so the container does not start (InvalidImageName)",
                "write [REGISTRY/]PATH[:TAG][@DIGEST], with a lowercase path, a complete digest, and only letters, "
                "digits, periods, hyphens and underscores in the tag",
                "warning",
            )


@lint_rule(REJECTED, manifests="ValidatingAdmissionPolicies")
def denied_by_policies(whole_set: WholeSet) -> Iterator[Finding]:
    """Reports what AVL-STA-005 finds. It is a warning, because defaults and webhooks change a pod before that."""
    scope = whole_set.scope
    if not scope.objects("admissionregistration.k8s.io", "ValidatingAdmissionPolicyBinding"):
        return

    from pytest_k8sha.models.restarts.admission import Admission  # few inputs need it

    admission = Admission(Lookup(scope.objects), minor=0)  # only Pod Security needs the version
    for pod in scope.pods:
        # A policy selects namespaces by their labels.
        if not pod.containers or pod.namespace not in scope.by_name("", "Namespace"):
            continue

        template = value_at(pod.owner, ".".join(map(str, pod.location.path))) or pod.owner
        limits = list(scope.by_name("", "LimitRange", pod.namespace).values())
        next_pod = NextPod(Workload(pod.owner), template, None, [], limits)
        try:
            findings = list(admission.configured(next_pod))
        except KeyError:  # a policy or binding lacks a required field, which LNT-002 reports
            return

        for finding in findings:
            if finding.is_failed:
                at = pod.location / "spec"
                yield REJECTED.failed(finding.code, at, finding.seen, finding.remedy, "warning")
