"""The rules of ``k8sha lint`` for Longhorn's default settings, storage classes and backup jobs."""

import re
from collections.abc import Iterator
from difflib import get_close_matches

from pytest_k8sha.extension import FieldPath, Finding, LintRules, Object, Scope, lint_rule, value_at
from pytest_k8sha.lint.for_systems.mistakes import IGNORED, INCOMPLETE_BACKUP, STORAGE

SETTINGS = "longhorn-default-setting"
SETTINGS_KEY = "default-setting.yaml"
REPLACED = {
    **dict.fromkeys(
        (
            "guaranteed-engine-manager-cpu",
            "guaranteed-replica-manager-cpu",
            "guaranteed-engine-cpu",
        ),
        "guaranteed-instance-manager-cpu",
    ),
    **dict.fromkeys(
        ("backup-target", "backup-target-credential-secret", "backupstore-poll-interval"),
        "the ConfigMap longhorn-default-resource",
    ),
    "allow-node-drain-with-last-healthy-replica": "node-drain-policy",
    "disable-replica-rebuild": "concurrent-replica-rebuild-per-node-limit",
    "mkfs-ext4-parameters": "mkfsParams in the StorageClass",
}
"""Settings of earlier releases that 1.10 does not have."""
PARAMETERS = re.findall(
    r"\w+",
    """numberOfReplicas staleReplicaTimeout dataLocality replicaAutoBalance diskSelector
nodeSelector recurringJobSelector replicaSoftAntiAffinity replicaZoneSoftAntiAffinity replicaDiskSoftAntiAffinity
backupTargetName fromBackup encrypted migratable dataEngine disableRevisionCounter""",
)
"""Common parameters of a StorageClass. Only a name that nearly matches one is reported, since releases add more."""
_SHARED_NODE = "lets all replicas of a volume be on one node"


@lint_rule(IGNORED, STORAGE, kinds=[("", "ConfigMap")])
def _settings(config_map: Object, _: Scope) -> Iterator[Finding]:
    """Reports the default settings that Longhorn ignores, or that let replicas share a node."""
    if config_map["metadata"]["name"] != SETTINGS:
        return

    data = config_map.get("data") or {}
    at = FieldPath(config_map, ("data",))
    settings = [(key, value, at / key) for key, value in data.items() if key != SETTINGS_KEY]
    if settings:
        message = (
            f"Longhorn reads only the key {SETTINGS_KEY}, and ignores the other {len(settings)}"
        )
        remedy = f"write the settings as YAML text under the key {SETTINGS_KEY}"
        yield IGNORED.failed("settings-not-read", at, message, remedy)

    for number, line in enumerate(data.get(SETTINGS_KEY, "").split("\n")):
        # Matches `default-replica-count: "3"`. The text is read by line, so that each finding has its line number.
        match = re.match(r"([\w-]+): *[\"']?([^\"'\s]*)", line)
        if match:
            settings.append((match[1], match[2], (at / SETTINGS_KEY).at_line(number)))

    for name, value, location in settings:
        if value and name in REPLACED:
            message = f"Longhorn 1.10 and later have no setting {name}"
            yield IGNORED.failed(
                f"removed-setting:{name}", location, message, f"use {REPLACED[name]}", "warning"
            )
        elif re.fullmatch(r"[a-z0-9]+([A-Z]\w*)", name):  # such as defaultReplicaCount
            remedy = "write the name of the setting, in lower case with hyphens, and not that of the Helm value"
            yield IGNORED.failed(
                f"unknown-setting:{name}", location, f"Longhorn has no setting {name}", remedy
            )
        elif (name, value) == ("replica-soft-anti-affinity", "true"):
            yield STORAGE.failed(
                "replicas-may-share-node", location, f"{name} {_SHARED_NODE}", 'set it to "false"'
            )


@lint_rule(IGNORED, STORAGE, kinds=[("storage.k8s.io", "StorageClass")])
def _storage_class(storage_class: Object, scope: Scope) -> Iterator[Finding]:
    """Reports misspelled parameters, replicas that may share a node, and a class that Longhorn replaces."""
    if storage_class["provisioner"] != "driver.longhorn.io":
        return

    at = FieldPath(storage_class, ("parameters",))
    for name, value in (storage_class.get("parameters") or {}).items():
        if name not in PARAMETERS and (
            near := get_close_matches(name, PARAMETERS, n=1, cutoff=0.88)
        ):
            message = f"Longhorn ignores the parameter {name}"
            yield IGNORED.failed(
                f"unknown-parameter:{name}", at / name, message, f"write {near[0]}", "warning"
            )
        elif (name, value) == ("replicaSoftAntiAffinity", "enabled"):
            yield STORAGE.failed(
                "replicas-may-share-node", at / name, f"{name} {_SHARED_NODE}", "set it to disabled"
            )

    if storage_class["metadata"]["name"] == "longhorn" and _has_settings(scope):
        message = "Longhorn replaces the class of this name with the one in the ConfigMap longhorn-storageclass"
        at = FieldPath(storage_class, ("metadata", "name"))
        remedy = "give the class another name, or edit that ConfigMap"
        yield IGNORED.failed("class-replaced", at, message, remedy, "warning")


def _has_settings(scope: Scope) -> bool:
    """Whether the manifests configure the installation, and so would be expected to have its backup target."""
    return any(obj["metadata"]["name"] == SETTINGS for obj in scope.objects("", "ConfigMap"))


@lint_rule(INCOMPLETE_BACKUP, kinds=[("longhorn.io", "RecurringJob")])
def _recurring_job(job: Object, scope: Scope) -> Iterator[Finding]:
    """Reports a backup job in manifests that configure Longhorn without a backup target."""
    is_backup = value_at(job, "spec.task") in ("backup", "backup-force-create")
    if not is_backup or not _has_settings(scope):
        return

    texts = (
        f"{k}: {text}"
        for obj in scope.objects("", "ConfigMap")
        for k, text in (obj.get("data") or {}).items()
    )
    has_target = any(re.search(r"backup-target: *[\"']?\w", text) for text in texts)
    if not (
        has_target
        or scope.objects("longhorn.io", "BackupTarget")
        or scope.objects("longhorn.io", "Setting")
    ):
        message = "the manifests configure Longhorn without a backup target, and a backup fails without one"
        remedy = "set backup-target under the key default-resource.yaml of the ConfigMap longhorn-default-resource"
        yield INCOMPLETE_BACKUP.failed(
            "no-backup-target", FieldPath(job, ("spec", "task")), message, remedy
        )


LINT_RULES = [LintRules.of(__name__)]
