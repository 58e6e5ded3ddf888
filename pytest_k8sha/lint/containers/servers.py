"""Rules for servers in well-known images, and for the names by which the members of a StatefulSet find each other."""

from __future__ import annotations

import re
from collections.abc import Iterator
from copy import copy
from posixpath import basename, dirname
from typing import TYPE_CHECKING

from pytest_k8sha.core.kubernetes.objects import value_at
from pytest_k8sha.lint.containers.pods import Container, File, Mount, is_within
from pytest_k8sha.lint.declarations import ALL_IMAGES, lint_rule
from pytest_k8sha.lint.engine.finding import FieldPath, severity_of
from pytest_k8sha.lint.for_systems import mistakes
from pytest_k8sha.lint.for_systems.system_rules import Server, image_of, server_of

if TYPE_CHECKING:
    from pytest_k8sha.core.finding import Finding

INIT_SCRIPTS = "/docker-entrypoint-initdb.d"
"""Where the entrypoints of database images look for scripts."""

# Matches "db-0.db-headless" and "db-{0...3}.db-headless", and captures the StatefulSet, the ordinal and the
# Service.
_MEMBER = re.compile(
    r"(?<![\w.-])([a-z][a-z0-9-]{0,62})-(\d+|\{\d+\.\.\.\d+\})\.([a-z][a-z0-9-]*)(?![\w$({-])"
)


def has_unseen_init_scripts(container: Container) -> bool:
    """Whether the entrypoint may run scripts that the linter does not have."""
    for mount in container.mounts:
        is_seen = any(file.mount is mount for file in container.files)
        if is_within(mount.path, INIT_SCRIPTS) and not is_seen:
            return True
    return False


@lint_rule(mistakes.IGNORED, mistakes.DATA_DIRECTORY, mistakes.REPLICATION, images=ALL_IMAGES)
def servers(container: Container) -> Iterator[Finding]:
    """Applies the rules of the container's image, and the general ones if it runs the image's server."""
    server = server_of(container)
    if server:
        for rule in (_bypassed_entrypoint, _unread_files, _data_off_volume, _separate_servers):
            yield from rule(container, server)

    if image := image_of(container):
        for image_rule in image.rules:
            yield from image_rule(container)


def _bypassed_entrypoint(container: Container, server: Server) -> Iterator[Finding]:
    """Reports variables that only the image's entrypoint reads, in a container whose ``command`` replaces it."""
    program = ""
    if container.spec.get("command") and container.command_line:
        first_argument, _ = container.command_line[0]
        program = basename(first_argument)

    # A hook, or an init container with the same image, may do the entrypoint's work.
    if program not in server.programs or value_at(container.spec, "lifecycle.postStart"):
        return
    if any(
        other.is_init and other.repository == container.repository
        for other in container.pod.containers
    ):
        return

    names = [name for name in container.env if re.fullmatch(server.entrypoint_variables, name)]
    names = [name for name in names if f"$({name})" not in container.text]
    if names:
        at = container.location / "command"
        remedy = "move the command line from command to args"
        remedy += server.entrypoint_note
        message = f"command replaces the image's entrypoint, and only the entrypoint reads {', '.join(names)}"
        is_used = any(re.search(rf"\$\{{?{name}", container.text) for name in names)  # for a probe
        yield mistakes.IGNORED.failed(
            "entrypoint-bypassed", at, message, remedy, "warning" if is_used else None
        )


def _unread_files(container: Container, server: Server) -> Iterator[Finding]:
    """Reports a configuration file that is mounted where the server does not look for it."""
    if has_unseen_init_scripts(container):
        return

    directories = [*server.config_paths, INIT_SCRIPTS]
    data_directory = server.data_directory(container)
    if data_directory:
        directories.append(data_directory)

    for file in container.files:
        file_name = basename(file.path)
        remedy = _remedy_for_unread(server, file_name)
        if not remedy:
            continue
        if any(is_within(file.path, path) for path in directories) or _is_mentioned(
            container, file
        ):
            continue

        code = f"file-not-read:{file_name}"
        remedy = remedy.format(path=file.path)
        message = f"{file.path} is mounted, but the server does not read that path, and no argument names it"
        # A file or a variable that the linter cannot see may name it.
        is_uncertain = container.unseen_mounts or container.may_import("")
        yield mistakes.IGNORED.failed(
            code, file.mount.location, message, remedy, "warning" if is_uncertain else None
        )


def _remedy_for_unread(server: Server, file_name: str) -> str:
    """Returns an empty string if the name is not that of one of the server's configuration files."""
    for pattern, remedy in server.config_files.items():
        if re.fullmatch(pattern, file_name):
            return remedy
    return ""


def _is_mentioned(container: Container, file: File) -> bool:
    """Whether anything names the file or its directory, or another container may copy it."""
    if re.search(
        rf"{re.escape(basename(file.path))}|{re.escape(dirname(file.path))}/?(?![\w./-])",
        container.text,
    ):
        return True
    siblings = (other for other in container.pod.containers if other is not container)
    return any(mount.name == file.mount.name for other in siblings for mount in other.mounts)


def data_outside_claim(container: Container) -> Finding | None:
    """Returns the mistake of a server that has a claim for its data, and may keep the data elsewhere.

    An image that only has the name of a well-known one, such as ``example/postgres``, is often a copy
    of it or built on it. It then has the same ``VOLUME``, but may have any other data directory.
    """
    original = copy(container)
    original.repository = basename(container.repository)
    is_well_known = image_of(container) is not None

    judged = container if is_well_known else original
    server = server_of(judged)
    for mistake in _data_off_volume(judged, server) if server else ():
        is_hidden_by_image_volume = severity_of(mistake) == "warning"
        if is_well_known or is_hidden_by_image_volume:
            return mistake
    return None


def _data_off_volume(container: Container, server: Server) -> Iterator[Finding]:
    """Reports a server that has a claim for its data, but keeps the data elsewhere."""
    claims = [mount for mount in container.mounts if _is_claim_for_data(container, mount)]
    directory = server.data_directory(container) if claims else None
    if not directory or "$" in directory or not directory.startswith("/"):
        return

    mount = container.mount_of(directory)
    volume = server.image_volume(container)
    is_in_image_volume = bool(volume) and is_within(directory, volume)
    if mount is None and not any(is_within(claim.path, directory) for claim in claims):
        message = f"the server keeps its data in {directory}, but the claim is mounted at {claims[0].path}"
    elif mount in claims and is_in_image_volume and not is_within(mount.path, volume):
        message = f"the image declares the volume {volume}, which containerd mounts over the claim at {mount.path}"
    else:
        return

    target = volume if is_in_image_volume else directory
    at = (mount or claims[0]).location
    message = f"{message}, so the data is not on the claim"
    remedy = f"dump any existing data first, then mount the claim at {target}, and restore the dump"
    yield mistakes.DATA_DIRECTORY.failed(
        "data-not-on-claim", at, message, remedy, "warning" if mount else None
    )


def _is_claim_for_data(container: Container, mount: Mount) -> bool:
    """Whether a mount is a claim whose path suggests that it is meant for the server's data."""
    if "persistentVolumeClaim" not in mount.volume:
        return False
    if re.search(r"backup|dump|log|conf|init|^/etc/", mount.path):
        return False
    return bool(re.search(rf"data|/lib/|db|{container.repository[:5]}", mount.path))


def _separate_servers(container: Container, server: Server) -> Iterator[Finding]:
    """Reports several replicas of a server for which nothing configures replication.

    Any other container except for an exporter, and any file that the linter does not have, may replicate.
    """
    pod = container.pod
    if (
        pod.replicas < 2
        or not server.replication
        or container.unseen_mounts
        or container.may_import("")
    ):
        return
    if any(other is not container and "exporter" not in other.image for other in pod.containers):
        return

    text = f"{pod.text}\n{pod.scope.job_text}"
    for file in container.files:  # naming a file is no sign if its text is known
        text = re.sub(rf"(?:(?:--config|-f)[ =])?{re.escape(file.path)}", "", text)

    if not re.search(server.replication, text, re.IGNORECASE):
        effect = f"its {pod.replicas} pods are separate servers that do not share writes"
        at = FieldPath(pod.owner, ("spec", "replicas"))
        message = f"nothing configures replication, so {effect}"
        remedy = (
            "configure replication or use an operator; for a single server, set spec.replicas: 1"
        )
        yield mistakes.REPLICATION.failed("no-replication", at, message, remedy)


@lint_rule(mistakes.MEMBERS, images=ALL_IMAGES)
def member_names(container: Container) -> Iterator[Finding]:
    """Reports the DNS name of a StatefulSet's pod that has the wrong Service.

    A pod of a StatefulSet has a DNS name only under the Service that ``serviceName`` names.
    """
    pod = container.pod
    stateful_sets = pod.scope.by_name("apps", "StatefulSet", pod.namespace)
    if not stateful_sets:
        return

    services = pod.scope.by_name("", "Service", pod.namespace)
    at = container.location
    spec = container.spec
    texts = [
        (at / "env" / i / "value", variable.get("value", ""))
        for i, variable in enumerate(spec.get("env") or [])
    ]
    texts += [
        (at / key / i, text)
        for key in ("command", "args")
        for i, text in enumerate(spec.get(key) or [])
    ]
    for location, text in texts:
        for match in _MEMBER.finditer(text):
            name, ordinal, service = match.groups()
            governing = value_at(stateful_sets.get(name), "spec.serviceName")
            is_own_service = f"{name}-{ordinal}" in services or service == pod.namespace
            if governing and service != governing and service in services and not is_own_service:
                code = f"member-name:{name}"
                line = location.at_line(text.count("\n", 0, match.start()))
                message = f"{match[0]} does not resolve, because StatefulSet {name} has serviceName: {governing}"
                yield mistakes.MEMBERS.failed(
                    code, line, message, f"write {name}-{ordinal}.{governing}"
                )
                return
