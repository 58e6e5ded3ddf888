"""Plants a different canary in each string field of manifests, except the fields that the manual says can appear."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

import yaml

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.registry import systems

ROOT = Path(__file__).parents[1]
CANARY = re.compile(r"zq\d+jx", re.IGNORECASE)
"""Valid in a DNS name, and with no sign that it is a secret."""
MESSAGES = re.compile(r"(?i).*(message|error|errors|failure|failureReason)")
TIMES = {
    "now": "2026-01-05T00:00:00Z",
    "yesterday": "2026-01-04T01:00:00Z",
    "old": "2026-01-02T00:00:00Z",
}


@cache
def documented_fields():
    table = (
        (ROOT / "docs/reports.md")
        .read_text()
        .partition("| content | fields |")[2]
        .partition("\n\n")[0]
    )
    return re.findall(r"`([^`]+)`", table)


@cache
def is_documented(key, *, with_content=False):
    patterns = [name for name in documented_fields() if name.endswith(".*") or not with_content]
    return any(fnmatchcase(key, pattern.removesuffix(".*")) for pattern in patterns)


def _unhealthy(obj):
    """Gives a custom resource the conditions by which operators usually report a problem."""
    if "." not in obj["apiVersion"] or not isinstance(status := obj.get("status") or {}, dict):
        return obj
    states = {
        "Ready": "False",
        "Valid": "False",
        "Synced": "False",
        "Degraded": "True",
        "SpecError": "True",
    }
    common = {"reason": "Failed", "lastTransitionTime": TIMES["old"]}
    conditions = [{"type": name, "status": state, **common} for name, state in states.items()]
    return {
        **obj,
        "status": {**status, "conditions": [*conditions, *(status.get("conditions") or [])]},
    }


def _key(parent, name):
    """The keys of these mappings are chosen by their users, so they say nothing about the values."""
    if parent == "annotations" and is_documented(name.rpartition("/")[2]):
        return name.rpartition("/")[2]
    return "text" if parent in {"annotations", "data", "stringData", "parameters"} else name


@dataclass
class Canaries:
    """With ``keep_valid``, only free text gets a canary, in a way that keeps its meaning, so that the same rules fire.
    Otherwise every other string gets one as a suffix too, and custom resources are unhealthy, which reaches the
    messages about invalid values and statuses."""

    keep_valid: bool = True
    fields: dict[str, str] = field(default_factory=dict)

    def plant(self, objects):
        return [
            self._value(obj if self.keep_valid else _unhealthy(obj), "", obj["kind"])
            for obj in objects
        ]

    def leaks(self, output):
        """Returns the fields whose canaries are in an output, each with the text around it."""
        return {
            self.fields[match[0].lower()]: output[max(0, match.start() - 100) : match.end() + 30]
            for match in CANARY.finditer(output)
        }

    def new(self, path):
        canary = f"zq{len(self.fields)}jx"
        self.fields[canary] = path
        return canary

    def _value(self, value, key, path):
        if is_documented(key, with_content=True) or key == "openAPIV3Schema":
            return value
        if isinstance(value, dict):
            return self._mapping(value, key, path)
        if isinstance(value, list):
            items = [self._value(item, key, path) for item in value]
            is_sleep = "sleep" in str(value)  # its arguments are durations
            return (
                [*items, self.new(path)]
                if key in {"command", "args"} and items and not is_sleep
                else items
            )
        if not isinstance(value, str) or is_documented(key):
            return value
        return self._string(value, key, path)

    def _mapping(self, fields, key, path):
        result = {
            name: self._value(item, _key(key, str(name)), f"{path}.{name}")
            for name, item in fields.items()
        }
        if key == "metadata":
            applied = json.dumps(
                {"apiVersion": "v1", "spec": {"value": self.new(f"{path}.last-applied")}}
            )
            result["annotations"] = {
                "example.com/note": self.new(f"{path}.annotations"),
                "kubectl.kubernetes.io/last-applied-configuration": applied,
                **(result.get("annotations") or {}),
            }
        if key in {"containers", "initContainers"}:
            result["env"] = [
                *(result.get("env") or []),
                {"name": "NOTE", "value": self.new(f"{path}.env")},
            ]
        if key == "conditions":
            result["message"] = self._string(
                fields.get("message") or "failed", "message", f"{path}.message"
            )
        # A container's probes share their canaries, so that identical probes stay identical.
        if key == "httpGet":
            shared = path.rpartition(".httpGet")[0].rpartition(".")[0]
            query, header = (
                self._shared(f"{shared}.probe query"),
                self._shared(f"{shared}.probe header"),
            )
            result["path"] = f"{fields.get('path', '/')}?key={query}"
            result["httpHeaders"] = [{"name": "X-Note", "value": header}]
        if (
            key == "exec"
            and "command" in fields
            and path.endswith("Probe.exec")
            and self.keep_valid
        ):
            result["command"] = [
                *fields["command"],
                self._shared(f"{path.rsplit('.', 2)[0]}.probe command"),
            ]
        return result

    def _shared(self, path):
        return next(
            (canary for canary in reversed(self.fields) if self.fields[canary] == path), None
        ) or self.new(path)

    def _string(self, text, key, path):
        if MESSAGES.fullmatch(key):
            return f'{text}: {self.new(path)} "{self.new(path)}" https://u:{self.new(path)}@host/?k={self.new(path)}'
        if key in {"command", "args", "source", "text"} and ("\n" in text or " -" in text):
            return self._script(text, key, path)
        if re.fullmatch(r"https?://[^\s@?]+", text) and not self.keep_valid:
            return f"{text.replace('://', f'://user:{self.new(path)}@')}?key={self.new(path)}"
        if key in {"path", "paths", "command", "args", "value"} and text.startswith("/"):
            return text if self.keep_valid else f"{text}?key={self.new(path)}"
        # It may be the program.
        if self.keep_valid or (key == "command" and re.fullmatch(r"[\w./-]+", text)):
            return text
        return (
            f"{text} {self.new(path)}"
            if key in {"command", "args", "expr"}
            else text + self.new(path)
        )

    def _script(self, text, key, path):
        """Adds an argument to each command that has a flag, and a comment."""
        if key != "text" or text.startswith("#!"):
            command = r"(?m)^( *(?!set |if |for |while |until |exec |trap |read )[a-z][\w-]*)(?= -)"
            text = re.sub(command, lambda match: f"{match[1]} --note={self.new(path)}", text)
        return text if text.lstrip().startswith("{") else f"{text}\n# {self.new(path)}\n"


@cache
def read(path):
    files = sorted(path.glob("*.yaml")) if path.is_dir() else [path]
    documents = [doc for file in files for doc in yaml.load_all(file.read_text(), yaml.CSafeLoader)]
    return [
        doc for doc in documents if isinstance(doc, dict) and "kind" in doc and "metadata" in doc
    ]


def filled(objects, **values):
    """Gives each variable of a fixture a value; by default its name."""
    text = json.dumps(objects, default=str)
    return json.loads(
        re.sub(
            r"\$\{([a-z][a-z-]*)\}", lambda match: (TIMES | values).get(match[1], match[1]), text
        )
    )


def _changed(mutant, folders):
    """The objects of a mutant. Its base is a file or a folder; those of trials are built by their own tests."""
    for path in (
        folder / name for folder in folders for name in (f"{mutant.base}.yaml", mutant.base)
    ):
        if path.exists():
            try:
                return mutant.changed(read(path))
            except ValueError, LookupError:  # the base of another suite has the same name
                continue
    return mutant.overlay


@cache
def set_ups():
    """Returns the objects and the checks of each good set-up and each mutant that changes objects, by name."""
    core = ROOT / "fixtures"
    owners = {
        "core": (
            [core / "workloads", core / "tenants", core / "restore"],
            mutants.load([core / "mutants"]),
        )
    }
    for system in systems():
        if system.built_in and system.fixtures.is_dir():
            folders = [system.fixtures, core / "workloads"]
            owners[system.package.rpartition(".")[2]] = (folders, mutants.of_system(system))
    result = {}
    for owner, (folders, by_name) in owners.items():
        checks = sorted({check for mutant in by_name.values() for check in mutant.checks})
        own = folders if owner == "core" else folders[:1]
        for path in sorted(path for folder in own for path in folder.iterdir()):
            if path.stem not in {"crd", "mutants", "__pycache__"} and (objects := read(path)):
                result[f"{owner}/{path.stem}{'' if path.is_file() else '/'}"] = (
                    filled(objects),
                    checks,
                )
        for name, mutant in by_name.items():
            is_tenant = owner == "core" and mutant.suite in {
                "tenancy",
                "escapes",
                "network",
                "tenant-crd",
            }
            if (mutant.patch or mutant.overlay) and (
                objects := _changed(mutant, folders[is_tenant:])
            ):
                result[f"{owner}/{name}"] = (filled(objects), mutant.checks)
    return result
