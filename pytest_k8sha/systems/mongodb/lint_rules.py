"""What ``k8sha lint`` knows of MongoDB's official image, its key file, and a common sidecar."""

from collections.abc import Iterator

from pytest_k8sha.extension import Container, Finding, Image, LintRules, lint_rule, value_at
from pytest_k8sha.lint.containers import memory
from pytest_k8sha.lint.containers.kubectl import allows, granted_rules
from pytest_k8sha.lint.containers.settings import setting
from pytest_k8sha.lint.declarations import ALL_IMAGES
from pytest_k8sha.lint.for_systems.mistakes import FORBIDDEN, MEMBERS, VERSIONS
from pytest_k8sha.lint.for_systems.system_rules import Dump, Server, base_lacks, server_of

PROGRAMS = ("mongod", "mongo", "mongosh", "mongodump", "mongorestore")
SIDECAR = "cvallance/mongo-k8s-sidecar"
COPY_KEY = "copy it to an emptyDir in an init container, with owner 999 and mode 0400"


def _lacks(container: Container) -> dict[str, str]:
    shells = {"mongo": "mongosh"} if container.version >= (6,) else {}
    return (
        base_lacks(container)
        | shells
        | ({"mongosh": "mongo"} if () < container.version < (4, 4) else {})
    )


def _data_directory(container: Container) -> str | None:
    option = setting(container, "dbpath")
    if option:
        return option.value
    if setting(container, "config", "f"):
        return None
    return "/data/db"


@lint_rule(MEMBERS, images=["mongo"])
def _key_file(server: Container) -> Iterator[Finding]:
    """Reports a key file from a Secret or ConfigMap that mongod refuses or cannot read."""
    option = setting(server, "keyFile") if server_of(server) else None
    if not option or not option.value:
        return

    path = option.value
    mount = server.mount_of(path)
    if not mount:
        return
    source = mount.volume.get("secret") or mount.volume.get("configMap")
    if not source or any("mode" in item for item in source.get("items") or []):
        return

    mode = source.get("defaultMode", 0o644)
    context = server.pod.spec.get("securityContext") or {}
    own_context = server.spec.get("securityContext") or {}
    user = (context | own_context).get("runAsUser")
    if mode & 0o077:
        problem = f"has the mode {mode:04o}, which mongod refuses as too open"
    elif "fsGroup" in context:
        problem = "is readable by the pod's fsGroup, which mongod refuses as too open"
    elif user or not value_at(server.spec, "command"):
        # The files of a Secret belong to root, and the entrypoint runs the server as another user.
        problem = "can be read only by root, and mongod runs as another user"
    else:
        return

    message = f"the key file {path} {problem}"
    yield MEMBERS.failed("key-file-mode", mount.location, message, COPY_KEY)


@lint_rule(FORBIDDEN, VERSIONS, images=["mongo"])
def _sidecar(server: Container) -> Iterator[Finding]:
    for sidecar in (
        other
        for other in server.pod.containers
        if other.repository == SIDECAR and not server.is_init
    ):
        if server.version >= (5, 1):
            message = f"its driver sends OP_QUERY, which {server.image} refuses, so it never initiates the replica set"
            remedy = "remove the sidecar, and run rs.initiate() from a Job or use an operator"
            yield VERSIONS.failed("old-driver", sidecar.location / "image", message, remedy)

        rules = granted_rules(server.pod)
        if rules is not None and not allows(rules, "list", "pods"):
            message = "it lists pods to find the members, and no manifest allows its service account to do that"
            remedy = "bind a Role with the verb list on pods to the pod's service account"
            yield FORBIDDEN.failed(
                "missing-permission:list,pods", sidecar.location / "name", message, remedy
            )


@lint_rule(memory.MEMORY, images=ALL_IMAGES)
def _memory(container: Container) -> Iterator[Finding]:
    """Reports a cache for which the memory limit has no room, in an image of any registry."""
    found = memory.server_setting(
        container,
        "mongo(db)?",
        "wiredTigerCacheSizeGB",
        "cacheSizeGB",
        files=r"/mongodb?\.conf$",
        unit=2**30,
    )
    if found:
        yield from memory.above_limit(container, found, share=0.5)


_SERVER = Server(
    programs=("mongod",),
    data_directory=_data_directory,
    image_volume=lambda _: "/data/db",
    entrypoint_variables=r"MONGO_INITDB_\w+",
    entrypoint_note=f"; mongod then runs as user 999, so if it has a key file, {COPY_KEY}",
    config_files={r"mongo(d|db)?\.conf": "add --config {path} to args"},
    replication="replSet|--config| -f|shardsvr",
)
_IMAGE = Image(
    repositories=("mongo",),
    programs=PROGRAMS,
    lacks=_lacks,
    variables="MONGO_(MAJOR|VERSION|PACKAGE|REPO)",
    server=_SERVER,
)
_DUMP = Dump(programs=("mongodump",), output=("-o", "--out", "--archive"))
LINT_RULES = [LintRules.of(__name__, programs=PROGRAMS, images=[_IMAGE], dumps=(_DUMP,))]
