"""The rules of ``k8sha lint`` for Gatekeeper's ConstraintTemplates and their constraints. Rego is searched as text."""

import re
from collections.abc import Iterator
from difflib import get_close_matches

from pytest_k8sha.extension import (
    FieldPath,
    Finding,
    LintRules,
    Object,
    Scope,
    lint_rule,
    name_of,
    value_at,
)
from pytest_k8sha.lint.tenants.rules import POLICY_GAP, POLICY_NOT_LOADED
from pytest_k8sha.systems.gatekeeper.admission_engines import GROUP

TEMPLATES = "templates.gatekeeper.sh", "ConstraintTemplate"
_KIND = "spec.crd.spec.names.kind"
_COMMENT = re.compile(r"^\s*#.*$", re.MULTILINE)
# Such as "repo := input.parameters.repos[_]". The groups are the variable and the parameter.
_PREFIX_LIST = re.compile(r"(\w+) *:?= *input\.parameters\.(\w+)\[_\]")


@lint_rule(POLICY_NOT_LOADED, POLICY_GAP, kinds=[TEMPLATES])
def _template(template: Object, scope: Scope) -> Iterator[Finding]:
    """Checks a ConstraintTemplate, its Rego, and each of its constraints."""
    kind = value_at(template, _KIND)
    if not kind:
        return
    if name_of(template) != kind.lower():
        at = FieldPath(template, ("metadata", "name"))
        message = f"Gatekeeper rejects a template whose name is not its kind in lower case, so no {kind} can be created"
        yield POLICY_NOT_LOADED.failed(
            "name-differs-from-kind", at, message, f"write {kind.lower()}"
        )

    # The parameters that the Rego uses as lists of allowed image prefixes.
    prefix_lists: list[str] = []
    for index, target in enumerate(value_at(template, "spec.targets") or []):
        # Remove the comments but keep their line breaks, so that line numbers stay right.
        rego = _COMMENT.sub(lambda comment: "\n" * comment[0].count("\n"), target.get("rego") or "")
        at = FieldPath(template, ("spec", "targets", index, "rego"))
        yield from _rego_mistakes(rego, "".join(target.get("libs") or ()), at)
        for variable, parameter in _PREFIX_LIST.findall(rego):
            if re.search(rf"startswith\(\w+\.image, *{variable}\)", rego):
                prefix_lists.append(parameter)

        prefix_lists += re.findall(
            r"any_prefix_match\(\w+\.image, *input\.parameters\.(\w+)\)", rego
        )

    for constraint in scope.objects(GROUP, kind):
        yield from _unknown_parameters(constraint, template)
        yield from _match_mistakes(constraint, scope)
        for parameter in dict.fromkeys(prefix_lists):
            yield from _prefix_mistakes(constraint, parameter)


def _rego_mistakes(rego: str, libraries: str, at: FieldPath) -> Iterator[Finding]:
    """Finds a policy that skips init or ephemeral containers, and deprecated functions."""
    containers = re.search(r"spec\.containers\[", rego)
    missing = [
        field
        for field in ("initContainers", "ephemeralContainers")
        if field not in rego + libraries
    ]
    if containers and missing and re.search(r"\.(image|securityContext)\b", rego):
        line = at.at_line(rego.count("\n", 0, containers.start()))
        message = (
            f"the policy does not read {' or '.join(missing)}, so it admits any such container"
        )
        remedy = (
            "first check that the existing containers comply, including injected ones, then apply the same condition "
            f"to {' and '.join(f'spec.{field}' for field in missing)}"
        )
        yield POLICY_GAP.failed(
            f"containers-not-checked:{','.join(missing)}", line, message, remedy
        )

    call = re.search(r"(?<![\w.])(any|all|re_match)\(", rego)
    if call:
        line = at.at_line(rego.count("\n", 0, call.start()))
        message = f"{call[1]}() is deprecated, and does not compile as Rego v1"
        remedy = (
            "use regex.match()"
            if call[1] == "re_match"
            else "use a helper rule, or count() on a comprehension"
        )
        yield POLICY_NOT_LOADED.failed(
            f"deprecated-function:{call[1]}", line, message, remedy, "note"
        )


def _unknown_parameters(constraint: Object, template: Object) -> Iterator[Finding]:
    schema = value_at(template, "spec.crd.spec.validation.openAPIV3Schema") or {}
    declared = schema.get("properties") or {}
    if not declared:
        return
    if schema.get("x-kubernetes-preserve-unknown-fields") or schema.get("additionalProperties"):
        return

    for name in value_at(constraint, "spec.parameters") or {}:
        if name not in declared:
            at = FieldPath(constraint, ("spec", "parameters", name))
            message = (
                f"ConstraintTemplate {name_of(template)} does not declare the parameter {name}"
            )
            suggestions = get_close_matches(name, declared, n=1) or declared
            remedy = f"write {' or '.join(suggestions)}"
            code = f"unknown-parameter:{name}"
            yield POLICY_NOT_LOADED.failed(code, at, message, remedy, "warning")


def _match_mistakes(constraint: Object, scope: Scope) -> Iterator[Finding]:
    """Finds what a constraint does not deny because of its action and of the objects that it matches."""
    at = FieldPath(constraint, ("spec", "match"))
    match = value_at(constraint, "spec.match") or {}
    action = value_at(constraint, "spec.enforcementAction")
    if action in {"dryrun", "warn"}:
        message = f"with enforcementAction {action}, the constraint denies nothing"
        remedy = "first correct the violations in its status, then set deny"
        location = FieldPath(constraint, ("spec", "enforcementAction"))
        yield POLICY_GAP.failed("not-enforced", location, message, remedy, "note")

    kinds: set[str] = set()
    for entry in match.get("kinds") or []:
        kinds.update(entry.get("kinds") or [])

    if kinds == {"Pod"} and not scope.objects("expansion.gatekeeper.sh", "ExpansionTemplate"):
        message = (
            "it matches only pods: a Deployment that violates it is accepted, and then gets no pods"
        )
        remedy = (
            "add an ExpansionTemplate for the workload kinds, so that their authors see the denial"
        )
        yield POLICY_GAP.failed("workloads-not-matched", at / "kinds", message, remedy, "note")

    missing = ", ".join(sorted(_uncovered_namespaces(constraint["kind"], scope)))
    if missing:
        message = f"all other constraints also apply to {missing}, but no {constraint['kind']} does"
        remedy = f"first check that the workloads there comply, then add {missing}"
        yield POLICY_GAP.failed("namespace-not-covered", at / "namespaces", message, remedy)


def _uncovered_namespaces(kind: str, scope: Scope) -> set[str]:
    """Returns the namespaces that all constraints of other kinds list, and those of this kind do not."""
    of_others = []
    for template in scope.objects(*TEMPLATES):
        for other in scope.objects(GROUP, value_at(template, _KIND)):
            if other["kind"] != kind:
                of_others.append(set(value_at(other, "spec.match.namespaces") or ()))

    if len(of_others) < 2:
        return set()

    covered: set[str] = set()
    for constraint in scope.objects(GROUP, kind):
        namespaces = value_at(constraint, "spec.match.namespaces")
        if not namespaces:  # it is not limited to a list of namespaces
            return set()
        covered.update(namespaces)

    usual = set.intersection(*of_others)
    if covered < usual and not any("*" in name for name in covered):
        return usual - covered
    return set()


def _prefix_mistakes(constraint: Object, parameter: str) -> Iterator[Finding]:
    """Finds the image prefixes in a parameter of a constraint that allow too much or too little."""
    for index, prefix in enumerate(
        (value_at(constraint, "spec.parameters") or {}).get(parameter) or []
    ):
        at = FieldPath(constraint, ("spec", "parameters", parameter, index))
        if "/" not in prefix and "." in prefix and ":" not in prefix:
            message = f"the prefix {prefix} also matches any host that starts with it, such as {prefix}.example.org"
            remedy = "replace it with the full name of each matching registry that you use, followed by a slash"
            yield POLICY_GAP.failed("open-prefix", at, message, remedy)
        elif prefix.startswith("docker.io/"):
            message = "the policy compares image names as written, so it denies a short name such as nginx"
            remedy = "write the full name, with docker.io, in each pod"
            yield POLICY_GAP.failed("short-names-denied", at, message, remedy, "note")


LINT_RULES = [LintRules.of(__name__)]
