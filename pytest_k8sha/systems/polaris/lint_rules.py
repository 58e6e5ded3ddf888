"""Finds what the Polaris webhook lets through, from its command line, its configuration file and its registration."""

from __future__ import annotations

import re
from collections.abc import Iterator
from difflib import get_close_matches
from typing import TYPE_CHECKING

from pytest_k8sha.core import yaml_io
from pytest_k8sha.core.kubernetes.flags import boolean_flag, flag_value
from pytest_k8sha.core.kubernetes.image_names import program_of
from pytest_k8sha.extension import (
    Container,
    FieldPath,
    Finding,
    LintRules,
    Object,
    Scope,
    lint_rule,
)
from pytest_k8sha.lint.tenants.rules import POLICY_GAP, POLICY_NOT_LOADED
from pytest_k8sha.models.admission.admission_rules import WORKLOADS, AdmissionRule
from pytest_k8sha.systems.polaris import EXEMPT, WEBHOOK

if TYPE_CHECKING:
    from pytest_k8sha.lint.containers.pods import File

SEVERITIES = ("danger", "warning", "ignore")
ISOLATING = {
    **dict.fromkeys(
        ("runAsPrivileged", "dangerousCapabilities", "hostIPCSet", "hostPIDSet", "hostNetworkSet"),
        "danger",
    ),
    **dict.fromkeys(("hostPathSet", "hostPortSet", "hostProcess", "procMount"), "warning"),
}
"""The checks that keep a pod away from its node, each with its severity in the default configuration."""
DEFAULT_EXEMPTIONS = [
    {"controllerNames": ["kube2iam", "kube-flannel-ds"], "rules": ["runAsPrivileged"]}
]
"""The widest of the default configuration's exemptions that apply in every namespace."""
_FLAG_ONLY = {
    "disallowExemptions": "--disallow-exemptions",
    "disallowConfigExemptions": "--disallow-config-exemptions",
    "disallowAnnotationExemptions": "--disallow-annotation-exemptions",
}
"""The keys of the configuration file that the command line always overwrites."""


def webhooks_of(deployment: Object, scope: Scope) -> list[Container]:
    """Returns the containers that run ``polaris webhook``."""
    spec = deployment["spec"]["template"]["spec"]
    if not any("polaris" in container.get("image", "") for container in spec["containers"]):
        return []

    webhooks = []
    for pod in scope.pods:
        if pod.owner is not deployment:
            continue
        for container in pod.containers:
            if program_of(container.spec) == "polaris" and "webhook" in container.argv:
                webhooks.append(container)
    return webhooks


def _is_on(container: Container, *names: str) -> bool:
    """Whether one of the boolean flags is given, and is not set to false."""
    return any(boolean_flag(container.argv, name) for name in names)


def config_path(container: Container) -> str | None:
    return flag_value(container.argv, "--config", "-c")


def config_file(container: Container) -> File | None:
    """Returns the mounted file that ``--config`` names, or None if it is not known."""
    return next((file for file in container.files if file.path == config_path(container)), None)


def container_mistakes(container: Container) -> Iterator[Finding]:
    """Yields what a webhook container lets through, by its flags and its configuration."""
    at = container.location / ("args" if container.spec.get("args") else "command")
    if boolean_flag(container.argv, "--validate") is False:
        message = "with --validate=false, Polaris denies nothing"
        remedy = "first correct what polaris audit reports, then remove it"
        yield POLICY_GAP.failed("not-validating", at, message, remedy)
        return

    if not _is_on(container, "--disallow-exemptions", "--disallow-annotation-exemptions"):
        message = f"a workload with the annotation {EXEMPT.key}=true skips all checks, and its author can set it"
        yield POLICY_GAP.failed("annotation-exempts", at, message, EXEMPT.remedy)

    defaults: Object = {"checks": ISOLATING, "exemptions": DEFAULT_EXEMPTIONS}
    if config_path(container) is None:
        yield from _gaps(container, defaults, at, "")
    elif file := config_file(container):
        try:
            config = yaml_io.load(file.text)
        except yaml_io.InvalidYaml:
            config = None

        if not isinstance(config, dict):
            message = "Polaris does not start, because its configuration is not a YAML mapping"
            yield POLICY_NOT_LOADED.failed(
                "invalid-configuration", file.location, message, "correct the file"
            )
            return

        yield from _settings(container, config, file)
        if _is_on(container, "--merge-config", "-m"):
            config = defaults | config | {"checks": ISOLATING | (config.get("checks") or {})}
        yield from _gaps(container, config, file.location, file.text)


def _line_of(at: FieldPath, text: str, key: str) -> FieldPath:
    """Returns the location of the first line of ``text`` that sets ``key``, or else ``at``."""
    match = re.search(rf"^[ -]*{re.escape(key)}:", text, re.MULTILINE)
    if not match:
        return at
    return at.at_line(text.count("\n", 0, match.start()))


def _settings(container: Container, config: Object, file: File) -> Iterator[Finding]:
    """Yields the settings of a configuration file that Polaris rejects or ignores."""
    checks = config.get("checks") or {}
    custom = config.get("customChecks") or {}
    for name, severity in checks.items():
        at = _line_of(file.location, file.text, name)
        if severity not in SEVERITIES:
            message = (
                f"{name} is never checked, because its severity is none of {', '.join(SEVERITIES)}"
            )
            yield POLICY_NOT_LOADED.failed(
                f"unknown-severity:{name}", at, message, "write danger to deny violations"
            )

        # Polaris has more checks than those listed here, so only a near miss counts as a misspelling.
        if name not in {*ISOLATING, *custom} and (
            near := get_close_matches(name, ISOLATING, n=1, cutoff=0.88)
        ):
            message = f"Polaris has no check {name}, and answers each request with an error"
            yield POLICY_NOT_LOADED.failed(f"unknown-check:{name}", at, message, f"write {near[0]}")

    for name in custom:
        if name in checks:
            continue
        message = f"Polaris does not start, because the custom check {name} has no severity"
        at = _line_of(file.location, file.text, name)
        yield POLICY_NOT_LOADED.failed(f"no-severity:{name}", at, message, "add it under checks")

    for key, flag in _FLAG_ONLY.items():
        if config.get(key) and not _is_on(container, flag):
            message = f"Polaris ignores {key} in its configuration file"
            at = _line_of(file.location, file.text, key)
            yield POLICY_NOT_LOADED.failed(
                f"ignored:{key}", at, message, f"pass {flag} instead", "warning"
            )


def _gaps(container: Container, config: Object, at: FieldPath, text: str) -> Iterator[Finding]:
    """Yields the `ISOLATING` checks that deny nothing, and the first exemption that applies in every namespace.

    ``text`` is the configuration file, and is empty for the default configuration.
    """
    checks = config.get("checks") or {}
    admitted = [name for name in ISOLATING if checks.get(name) != "danger"]
    if admitted:
        message = f"it admits pods that violate {', '.join(admitted)}: only the severity danger denies a request"
        remedy = "first correct the workloads that polaris audit reports, then set these checks to danger"
        yield POLICY_GAP.failed("only-warns", _line_of(at, text, "checks"), message, remedy)
    if _is_on(container, "--disallow-exemptions", "--disallow-config-exemptions"):
        return

    denying = {name for name in ISOLATING if name not in admitted}
    for exemption in config.get("exemptions") or []:
        names = exemption.get("controllerNames") or exemption.get("containerNames")
        # An exemption without rules covers all checks.
        rules = sorted(denying.intersection(exemption.get("rules") or denying))
        if rules and not exemption.get("namespace"):
            workloads = (
                f"any workload or container whose name starts with {names[0]}"
                if names
                else "every workload"
            )
            message = f"{workloads} is exempt from {', '.join(rules)}, in every namespace"
            remedy = "give each exemption the namespace of its workload, in a configuration file of your own"
            yield POLICY_GAP.failed(
                "name-exempts", _line_of(at, text, "exemptions"), message, remedy
            )
            return


@lint_rule(POLICY_GAP, kinds=[("admissionregistration.k8s.io", "ValidatingWebhookConfiguration")])
def registration_mistakes(configuration: Object, _: Scope) -> Iterator[Finding]:
    """Reports the kinds of workload that are not sent to the webhook.

    Polaris skips a pod whose owner exists and has the same containers, so it must see each kind of owner.
    """
    for index, webhook in enumerate(configuration.get("webhooks") or []):
        if webhook["name"] != WEBHOOK:
            continue

        rule = AdmissionRule(WEBHOOK, webhook, tuple(webhook.get("rules") or ()), "")
        owners = (*WORKLOADS, ("", "replicationcontrollers"))
        missing = [
            resource
            for group, resource in owners
            if "CREATE" not in rule.operations(group, resource)
        ]
        if missing:
            at = FieldPath(configuration, ("webhooks", index, "rules"))
            message = f"Polaris does not see {', '.join(missing)}, and skips the pods that they own"
            remedy = f"add {', '.join(missing)} to the rules, for CREATE and UPDATE"
            yield POLICY_GAP.failed(f"owner-not-validated:{','.join(missing)}", at, message, remedy)


@lint_rule(POLICY_NOT_LOADED, POLICY_GAP, kinds=[("apps", "Deployment")])
def _deployment(deployment: Object, scope: Scope) -> Iterator[Finding]:
    for container in webhooks_of(deployment, scope):
        yield from container_mistakes(container)


LINT_RULES = [LintRules.of(__name__)]
