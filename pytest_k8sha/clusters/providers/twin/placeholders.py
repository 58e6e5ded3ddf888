"""Replaces strings that may be secret: single values, command lines, annotations and URLs."""

from __future__ import annotations

import hashlib
import json
import re
import secrets
from typing import Any

from pytest_k8sha.core.safety.free_text import HARMLESS, PROGRAM, SENSITIVE
from pytest_k8sha.core.safety.free_text import PLACEHOLDER as PLACEHOLDER
from pytest_k8sha.core.safety.name_forms import is_name
from pytest_k8sha.core.safety.redact import is_credential
from pytest_k8sha.core.safety.urls import origin_of

_KEY = secrets.token_bytes(32)
"""Never stored, so a placeholder cannot be used to test guesses."""
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_TRAFFIC_PATH = "k8sha.dev/traffic-path"
_FLAG = re.compile(r"--[a-z][a-zA-Z0-9._-]{0,62}|-[a-zA-Z]|--")
_SLEEP = re.compile(r"(/usr)?(/bin/)?sleep( \d{1,5}s?| infinity)?")
# Flags that keep any value after their "=".
_PUBLIC_FLAG = re.compile(
    r"--((en|dis)able-admission-plugins|authorization-mode|feature-gates|features|runtime-config|nodes)"
)
# Flags of the API server that keep their list of plugins also if it is the next argument.
_PLUGIN_LIST = re.compile(r"--((en|dis)able-admission-plugins|authorization-mode) [A-Za-z,]+")
# Annotations whose value is kept if it matches `_WORDS`, is no URL, and the key is not sensitive.
_PUBLIC_ANNOTATION = re.compile(
    r"([^/]+\.)?(kubernetes\.io|k8s\.io|x-k8s\.io|k8sha\.dev)/.*"
    r"|(.*/)?(release-name|release-namespace|resource-policy|tracking-id|sync-options|hook|prune|ssa|inject|owner|team)"
    r"|.*/backup-volumes(-excludes)?|.*/(pvc-name|backupcommand-container|file-extension)"
)
# Annotations whose value is always kept.
_VERBATIM_ANNOTATION = re.compile(
    r"scheduler\.alpha\.kubernetes\.io/.*|kubernetes\.io/limit-ranger"
    r"|k8sha\.dev/(accept|copy-of|dependencies|not-enforced|owner)"
    r"|objectset\.rio\.cattle\.io/owner-(gvk|name)"
)
_WORDS = re.compile(r"[\w.,:/=*+-]{0,512}")


def placeholder(value: str) -> str:
    """Returns a replacement such as ``redacted-0123456789abcdef``. An empty value or a placeholder
    stays as it is.

    Within one process, equal values get equal placeholders, and different values get different
    ones.
    """
    if not value or PLACEHOLDER.fullmatch(value):
        return value
    return (
        "redacted-"
        + hashlib.blake2s(value.encode(errors="replace"), key=_KEY, digest_size=8).hexdigest()
    )


def command_line(arguments: list[str], *, has_program: bool) -> list[str]:
    """Redacts a command line. Keeps the program, the names of flags, and values such as ``true``
    and ``30s``.

    ``has_program`` is true for a container's ``command``, and false for its ``args``.
    """
    result = []
    keep: object
    for index, argument in enumerate(arguments):
        previous = arguments[index - 1] if index else ""
        flag, equals, value = argument.partition("=")
        if _PLUGIN_LIST.fullmatch(f"{previous} {argument}"):
            result.append(argument)
        elif _FLAG.fullmatch(previous) and is_credential(previous):
            result.append(placeholder(argument))
        elif _FLAG.fullmatch(flag):
            keep = _PUBLIC_FLAG.fullmatch(flag) or (
                HARMLESS.fullmatch(value) and not _is_secret_flag(flag)
            )
            result.append(argument if keep else flag + equals + placeholder(value))
        else:
            is_program = has_program and index == 0 and PROGRAM.fullmatch(argument)
            is_harmless = HARMLESS.fullmatch(argument) and not _is_secret_flag(previous)
            keep = is_program or _SLEEP.fullmatch(argument) or is_harmless
            result.append(argument if keep else placeholder(argument))
    return result


def _is_secret_flag(flag: str) -> bool:
    return flag in {"-p", "-a"} or flag.endswith("pass") or bool(SENSITIVE.search(flag))


def annotation(key: str, value: str) -> str:
    """Returns the value of an annotation if it is known to hold no secret, and else a replacement."""
    if key == _LAST_APPLIED:
        return _type_only(value)
    if _VERBATIM_ANNOTATION.fullmatch(key):
        return value
    if key == _TRAFFIC_PATH:
        return http_path(value)

    is_public = _PUBLIC_ANNOTATION.fullmatch(key) and _WORDS.fullmatch(value) and "://" not in value
    # The key of a security profile ends with the name of a container, and the API server validates the value.
    is_sensitive = SENSITIVE.search(key.rpartition("/")[2]) and not key.startswith("container.")
    if (is_public or HARMLESS.fullmatch(value)) and not is_sensitive:
        return value
    return placeholder(value)


def http_path(value: str) -> str:
    """Redacts the query of a path, and each segment that is not a name."""
    path, separator, query = value.partition("?")
    segments = [part if is_name(part) else placeholder(part) for part in path.split("/")]
    return "/".join(segments) + separator + placeholder(query)


def _type_only(manifest: str) -> str:
    """Reduces a manifest to its kind and its API version, which shows whether it survives an
    upgrade.
    """
    try:
        parsed: Any = json.loads(manifest)
        return json.dumps(
            {key: parsed[key] for key in ("apiVersion", "kind") if PROGRAM.fullmatch(parsed[key])}
        )
    except ValueError, TypeError, KeyError, RecursionError:
        return "{}"


def url(value: str) -> str:
    """Redacts a URL. Keeps the scheme, host and port, and replaces the rest with a placeholder."""
    parts = origin_of(value)
    if not parts:
        return placeholder(value)

    origin, rest = parts
    if "@" not in value and (not rest or PLACEHOLDER.fullmatch(rest[1:])):
        return value

    return f"{origin}/{placeholder(value)}"
