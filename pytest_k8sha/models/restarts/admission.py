"""Whether admission control would accept the next pod of a workload.

The rules of admission are evaluated here first, from the objects of the cluster. If the impact ceiling allows it, a
dry run then asks the API server, which also knows its exemptions and calls the webhooks.

A denial has three states throughout this module: a text is the reason, ``""`` means admitted, and None means
unknown.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pytest_k8sha.core import clock, commands
from pytest_k8sha.core.errors import ApiError, Inconclusive
from pytest_k8sha.core.kubernetes import pod_quotas
from pytest_k8sha.core.kubernetes.conditions import conditions_of
from pytest_k8sha.core.kubernetes.objects import Object, labels_of, value_at
from pytest_k8sha.core.kubernetes.versions import pod_security_minor
from pytest_k8sha.models.admission import admission_requests, match_conditions
from pytest_k8sha.models.restarts import pod_security, resource_bounds
from pytest_k8sha.models.workloads.objects import age, newest

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.models.admission.admission_requests import Request
    from pytest_k8sha.models.restarts.lookup import Lookup
    from pytest_k8sha.models.restarts.next_pods import NextPod

ENFORCE = "pod-security.kubernetes.io/enforce"
POLICY = "ValidatingAdmissionPolicy"
DRY_RUN_TIMEOUT = 240
"""Seconds for all dry runs of a check. A webhook that hangs delays each of them."""
LABEL_DELAY = 60
"""Seconds after which every API server is assumed to enforce a new namespace label."""

# Matches: admission webhook "check.example.com" denied the request: MESSAGE
_DENIER = re.compile(
    rf"""({POLICY}|webhook) ['"]([^'"]+)['"].*? denied (?:the )?request:? ?(.*)""", re.DOTALL
)
_WITHHELD = "its message is not recorded, because it can quote secret values"
_READS_USER = re.compile(r"\b(userInfo|authorizer)\b")
_ANY = [{"apiGroups": ["*"], "operations": ["*"], "resources": ["*"]}]


@dataclass
class Admission:
    """The admission control of a cluster with version 1.``minor``. ``dry_run`` submits a pod without storing it; it is
    None if the impact ceiling does not allow that."""

    lookup: Lookup
    minor: int
    dry_run: Callable[[Object], Object] | None = None
    is_copy: bool = False
    relaxed: Collection[str] = ()
    """The policies that a copy does not enforce, because they read values that it lacks."""
    _deadline: clock.Deadline = field(
        default_factory=lambda: clock.Deadline(DRY_RUN_TIMEOUT), init=False
    )

    def built_in(self, pod: NextPod) -> Iterator[Finding]:
        """Check Pod Security, LimitRanges and ResourceQuotas."""
        rejections = [*self._pod_security(pod), *_limit_ranges(pod)]
        if rejections and not self.is_copy and self._server_denial(pod) == "":
            rejections = []  # the server knows its exemptions, and what webhooks inject today

        quotas = self.lookup.by_name("ResourceQuota", pod.namespace).values()
        removed = [newest(pod.pods)] if pod.pods else []
        by_quota = pod_quotas.find_rejection(quotas, pod.pod, removed)
        if by_quota:
            remedy = "set that value in the pod template"
            if by_quota.is_exceeded:
                remedy = "raise that quota"
            message = f"a replacement pod is rejected: {by_quota.reason}"
            rejections.append(pod.failed("quota", message, remedy))

        for rejection in rejections:
            yield self._unless_mutated(pod, rejection)

        if not rejections:
            yield pod.passed("Pod Security, LimitRanges and ResourceQuotas admit a replacement pod")

    def configured(self, pod: NextPod) -> Iterator[Finding]:
        """Checks ValidatingAdmissionPolicies and validating webhooks. Those that cannot be evaluated are named."""
        denials = self._denials(pod)
        for name, reason in denials.items():
            if not reason:
                continue

            code = f"denied:{name.replace(' ', '/')}"
            observation = f"{name} denies a new pod: {reason}"
            command = _message_command(pod) if reason == _WITHHELD else ""
            remedy = f"make the pod template comply with {name}{command}"
            yield self._unless_mutated(pod, pod.failed(code, observation, "", remedy))

        undecided = sorted(name for name, reason in denials.items() if reason is None)
        if undecided:
            yield pod.skipped(f"cannot evaluate {', '.join(undecided)}; {self.hint}")
        elif not denials:
            yield pod.passed("no admission policy applies to its pods")
        elif not any(denials.values()):
            yield pod.passed(f"admitted by {', '.join(denials)}")

    def _denials(self, pod: NextPod) -> dict[str, str | None]:
        """Returns why each policy and webhook denies a pod: empty if it admits the pod, and None if that is unknown."""
        request = self._request(pod)
        enforced = bound(self.lookup, POLICY, request, self.relaxed)
        policies = {f"{POLICY} {policy['metadata']['name']}": policy for policy in enforced}
        webhooks = self._webhooks("Validating", request)
        if self.dry_run and not self.is_copy:  # an injector can reject a pod too
            webhooks += self._webhooks("Mutating", request)

        denials = {name: denial(policy, request) for name, policy in policies.items()}
        denials |= dict.fromkeys(webhooks)
        if denials:
            denials |= self._dry_run_denials(pod, policies, denials)

        # No webhook runs on a copy, and its relaxed policies differ from those of the source.
        if self.is_copy:
            redacted = policies.keys() & {f"{POLICY} {name}" for name in self.relaxed}
            denials |= dict.fromkeys([*redacted, *webhooks])
        return denials

    def _dry_run_denials(
        self, pod: NextPod, policies: dict[str, Object], denials: dict[str, str | None]
    ) -> dict[str, str]:
        """Returns those of the ``denials`` that the API server decides. It names only the first one that denies."""
        # A dry run is not sent by the pod's controller, so it cannot decide policies that depend on the user.
        by_user = {name for name, policy in policies.items() if reads_user(policy)}
        answer = self._server_denial(pod)
        if answer == "":
            return dict.fromkeys(denials.keys() - by_user, "")

        match = _DENIER.search(answer or "")
        if not match:
            return {}

        denier_kind, denier_name, server_text = match.groups()
        name = f"{denier_kind} {denier_name}"
        if name in by_user:
            return {}

        # The server's text is shown only if it is a fixed message of the policy.
        for validation in value_at(policies.get(name), "spec.validations") or ():
            text = message(validation)
            if text == server_text.strip():
                return {name: text}
        return {name: denials.get(name) or _WITHHELD}

    def unasked_mutators(self, pod: NextPod) -> list[str]:
        """The mutating webhooks that may deny the pod, and that no dry run calls."""
        if self.dry_run and not self.is_copy:
            return []
        return self._webhooks("Mutating", self._request(pod))

    def mutators(self, pod: NextPod) -> list[str]:
        """The webhooks and policies that may change the pod."""
        request = self._request(pod)
        policies = bound(self.lookup, "MutatingAdmissionPolicy", request)
        return [
            *self._webhooks("Mutating", request),
            *(policy["metadata"]["name"] for policy in policies),
        ]

    def admitted_spec(self, pod: NextPod) -> Object | None:
        """The spec that mutating admission produces today; None if no dry run shows it."""
        if self.dry_run is None or self.is_copy or self._deadline.passed:
            return None
        try:
            return dict(self.dry_run(_submitted(pod, mutated=False))["spec"])
        except ApiError:
            return None

    @property
    def hint(self) -> str:
        """What the user can do about a result that only a dry run decides."""
        if self.dry_run and not self.is_copy:
            return "a dry run as this user did not decide it"
        return f"with ceiling=rehearse{' on the source' if self.is_copy else ''}, the API server decides in a dry run"

    def _namespace(self, pod: NextPod) -> Object:
        namespace = self.lookup.find("Namespace", pod.namespace)
        if namespace:
            return namespace
        raise Inconclusive(f"namespace {pod.namespace} was not found")

    def _request(self, pod: NextPod) -> Request:
        request = admission_requests.to_create(pod.pod, self._namespace(pod))
        # Only the name is unknown, so has() can decide whether labels and annotations exist.
        if request.obj:
            name = pod.sample["metadata"]["name"] if pod.sample else f"{pod.workload.name}-0"
            request.obj["metadata"] = {**pod.pod["metadata"], "name": name, "uid": pod.workload.uid}
        return request

    def _webhooks(self, phase: str, request: Request) -> list[str]:
        """Returns the webhooks that may be called for a request. ``phase`` is ``Validating`` or ``Mutating``."""
        return [
            f"webhook {webhook['name']}"
            for configuration in self.lookup.by_name(f"{phase}WebhookConfiguration").values()
            for webhook in configuration.get("webhooks") or ()
            if request.matched_by(webhook) is not False
        ]

    def _unless_mutated(self, pod: NextPod, result: Finding) -> Finding:
        """Returns the result, or an inconclusive one if mutating admission may correct the violation.

        That is known only from a pod of the current template, from a FailedCreate condition, or from a dry run.
        """
        conditions = conditions_of(pod.workload.obj)
        if (
            pod.sample
            or not result.is_failed
            or any(c.get("reason") == "FailedCreate" for c in conditions)
        ):
            return result

        mutators = self.mutators(pod)
        if not mutators or (not self.is_copy and self._server_denial(pod)):
            return result

        return pod.unknown(
            f"unless {' or '.join(mutators)} changes the pod, {result.seen}; {self.hint}"
        )

    def _server_denial(self, pod: NextPod) -> str | None:
        """Why admission rejects a dry run: empty if it admits the pod, None if it did not decide."""
        if self.dry_run is None:
            return None
        if self._deadline.passed:
            raise Inconclusive(
                f"the dry runs took more than {DRY_RUN_TIMEOUT} s; select fewer namespaces"
            )

        try:
            self.dry_run(_submitted(pod, mutated=self.is_copy))
        except ApiError as error:
            # quotas are checked last, and the old pod still counts.
            if "exceeded quota" in error.message:
                return ""

            is_built_in = re.search(
                "violates PodSecurity|failed quota| per (Container|Pod) is", error.message
            )
            if is_built_in or _DENIER.search(error.message):
                return error.message
            if error.status not in {400, 403, 422}:
                # The rest can quote its response.
                call = re.search(r'failed calling webhook "[\w.-]+"', error.message)
                raise Inconclusive(
                    f"the dry run got status {error.status}{f': {call[0]}' if call else ''}"
                ) from None
            return None
        return ""

    def _pod_security(self, pod: NextPod) -> Iterator[Finding]:
        namespace = self._namespace(pod)
        labels = labels_of(namespace)
        level = labels.get(ENFORCE, "privileged")
        version = labels.get(f"{ENFORCE}-version", "latest")
        pinned = pod_security_minor(version)
        # A version newer than the server counts as "latest".
        minor = self.minor if pinned is None else min(pinned, self.minor)
        unmet = pod_security.violations(pod.pod, level, minor)
        if not unmet:
            return

        # An upgrade of the server can tighten "latest", so only a violation of the first stable version proves this.
        is_under_label = pod.sample and _created_under_label(pod.sample, namespace)
        if is_under_label and pod_security.violations(pod.pod, level, min(minor, 25)):
            reason = f"a pod that violates Pod Security {level} was admitted under that label, so it is exempt"
            yield pod.skipped(reason)
            return

        yield pod.failed(
            f"pod-security:{level}",
            f"Pod Security {level}:{version} of namespace {pod.namespace} rejects a new pod: {'; '.join(unmet)}",
            "",
            "set these fields in the pod template, or in the injector of a sidecar, after testing that the image runs "
            f"with them; until then, only a lower {ENFORCE} label on the namespace lets pods start",
        )


def reads_user(policy: Object) -> bool:
    """Whether the decision of a policy can depend on who sends the request."""
    return bool(_READS_USER.search(str(policy["spec"])))


def _limit_ranges(pod: NextPod) -> Iterator[Finding]:
    for limit_range in pod.limit_ranges:
        unmet = "; ".join(resource_bounds.violations(limit_range, pod.spec))
        if unmet:
            name = limit_range["metadata"]["name"]
            observation = f"LimitRange {name} rejects a new pod: {unmet}"
            yield pod.failed(
                f"limit-range:{name}",
                observation,
                f"widen LimitRange {name}",
                "set resources within it",
            )


def _message_command(pod: NextPod) -> str:
    """Returns the end of a remedy, which tells the user how to read a denial's message that is not recorded."""
    if not pod.sample:
        return (
            "; to read the message, pass a pod of the template to `kubectl create --dry-run=server`"
        )
    source = commands.command(
        "kubectl get pod {} -n {} -o json", pod.sample["metadata"]["name"], pod.namespace
    )
    return f"; to read the message, run `{source} | kubectl create --dry-run=server -f -`"


def _created_under_label(pod: Object, namespace: Object) -> bool:
    """Whether a pod was created after the last change of its namespace's Pod Security label had taken effect."""
    entries = namespace["metadata"].get("managedFields") or ()
    ages = [
        age(entry["time"])
        for entry in entries
        if "time" in entry and ENFORCE in str(entry.get("fieldsV1"))
    ]
    return bool(ages) and age(pod["metadata"]["creationTimestamp"]) + LABEL_DELAY < min(ages)


def _submitted(pod: NextPod, *, mutated: bool) -> Object:
    """The pod that the controller would send. A copy calls no webhook, so it gets the ``mutated`` pod."""
    source = pod.pod if mutated else pod.template
    # Admission computes the first three, and rejects other values. A new pod cannot have ephemeral containers.
    computed = {"priority", "preemptionPolicy", "overhead", "ephemeralContainers"}
    spec = {key: value for key, value in source["spec"].items() if key not in computed}
    # The StatefulSet controller adds a volume for each claim template.
    claims = [
        {"name": name, "persistentVolumeClaim": {"claimName": name}} for name in pod.claim_templates
    ]
    spec["volumes"] = list(
        {volume["name"]: volume for volume in (*claims, *(spec.get("volumes") or ()))}.values()
    )
    return pod.manifest(
        {"metadata": {**(source.get("metadata") or {}), "labels": labels_of(pod.pod)}}, spec
    )


def bound(
    lookup: Lookup, kind: str, request: Request, relaxed: Collection[str] = ()
) -> Iterator[Object]:
    """The policies of a kind that a binding enforces for the request. Warnings and audits do not count, except
    for the ``relaxed`` policies, which deny in the source of a copy."""
    for binding in lookup.by_name(f"{kind}Binding").values():
        spec = binding["spec"]
        enforced = (
            "Deny" in spec.get("validationActions", ["Deny"]) or spec["policyName"] in relaxed
        )
        policy = lookup.find(kind, spec["policyName"]) if enforced else None
        if not policy:
            continue

        # A binding can only narrow what its policy matches.
        selections = (policy["spec"].get("matchConstraints"), spec.get("matchResources"))
        if all(_matches(resources or {}, request) for resources in selections):
            yield policy


def denial(policy: Object, request: Request) -> str | None:
    """The message with which a bound policy denies the request: empty if it admits it, None if that is unknown. Only
    the subset of CEL that `match_conditions` supports is evaluated."""
    spec = policy["spec"]
    variables = {**request.variables(), "namespaceObject": request.namespace}
    variables = match_conditions.bind(spec.get("variables") or (), variables)

    def results(field: str) -> list[bool | None]:
        return [
            match_conditions.evaluate(rule["expression"], variables)
            for rule in spec.get(field) or ()
        ]

    applies = match_conditions.all_of(results("matchConditions"))
    valid = results("validations")
    if spec.get("paramKind"):  # the binding decides what happens if the parameters are missing
        return None
    if applies is False or all(valid):
        return ""
    if applies and False in valid:
        return message(spec["validations"][valid.index(False)])
    return None


def message(validation: Object) -> str:
    """The fixed message of a validation. Unlike a ``messageExpression``, it cannot quote the pod."""
    return str(
        validation.get("message") or f"failed expression: {validation['expression'].strip()}"
    ).strip()


def _matches(resources: Object, request: Request) -> bool:
    """Whether the ``matchConstraints`` of a policy, or the ``matchResources`` of a binding, select a request. Rules
    with ``resourceNames`` are ignored, because the name of the next pod is unknown."""

    def unnamed(rules: list[Object]) -> list[Object]:
        return [rule for rule in rules if not rule.get("resourceNames")]

    included = request.matched_by(
        {**resources, "rules": unnamed(resources.get("resourceRules") or _ANY)}
    )
    return bool(included) and not request.matched_by(
        {"rules": unnamed(resources.get("excludeResourceRules") or [])}
    )
