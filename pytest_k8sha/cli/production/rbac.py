"""``k8sha rbac``: the ClusterRole that a run on an existing cluster needs."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource

from pytest_k8sha.cli import console, options
from pytest_k8sha.core import commands, temporary
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.core.kubernetes.names import DNS_LABEL

API_GROUP = re.compile(rf"{DNS_LABEL}(\.{DNS_LABEL})+")
"""Excludes the core group, whose subresources give access to pods, and ``*``, which includes that group."""

secrets_option = click.option(
    "--secrets/--no-secrets",
    default=None,
    help="Whether the role may read Secrets (default: if a chosen suite reads them). Without this permission, missing "
    "Secrets and keys, and the expiry of Ingress certificates, are unknown.",
)


_EPILOG = """
--write-kubeconfig writes a file with mode 0600, and never overwrites one. Running it again with a new file
name replaces the role's rules and issues a new token. It changes nothing if objects of that name exist that
it did not create. Its --name must begin with k8sha-.

The checks take a namespace for k8sha's own, and not for a tenant, if its name is k8sha or begins with k8sha-;
it has no owner, Deployment, StatefulSet or DaemonSet; no user or group is bound in it; and its service
accounts have no RoleBinding, and only ClusterRoles for reads, access reviews and impersonation. The workload
checks skip namespaces with such a name, unless --namespace names them.
"""


@click.command("rbac", cls=options.Command, epilog=_EPILOG)
@click.option(
    "--first-look/--full",
    default=None,
    help="--first-look omits Secrets, and is the default with --write-kubeconfig. --full includes them, and lets the "
    "role act as any user, including an administrator.",
)
@click.option(
    "--write-kubeconfig",
    "path",
    type=options.FILE,
    help="Create the role and an account in the cluster, and write a new kubeconfig that is valid for 8 hours.",
)
@click.option(
    "--context",
    help="The context in which --write-kubeconfig creates them (default: the current one).",
)
@click.option(
    "--impact", default="observe", show_default=True, help="The highest impact of the run's checks."
)
@options.repeatable(
    "--suite", metavar="NAME[,NAME]", help="A bundled suite (default: all of them)."
)
@click.option(
    "--tenants",
    type=options.FILE,
    help="A mapping file: the role may impersonate the users, groups and accounts of its tenants, and no other.",
)
@options.repeatable(
    "--api-group",
    "api_groups",
    metavar="NAME[,NAME]",
    help="A further API group to list, for copies, manifest backups, plans and AVL-RUN-002.",
)
@click.option(
    "--name",
    default="k8sha-observe",
    show_default=True,
    help="The name of the ClusterRole. For a first look it is k8sha-first-look by default.",
)
@secrets_option
@options.as_json
def rbac(
    impact: str,
    suite: tuple[str, ...],
    tenants: Path | None,
    api_groups: tuple[str, ...],
    name: str,
    *,
    first_look: bool | None = None,
    path: Path | None = None,
    context: str | None = None,
    secrets: bool | None,
    as_json: bool,
) -> None:
    """Print the ClusterRole that a run with `--impact observe` needs, as a manifest.

    Only `--write-kubeconfig FILE` contacts a cluster: it creates a read-only login. `k8sha rbac | kubectl apply -f -`
    creates just the role. Its rules cover the checks of the chosen suites, and name no subresource. It may impersonate
    only with `--tenants` or `--full`.
    """
    from pytest_k8sha.core.catalogue import permissions
    from pytest_k8sha.core.model import Impact

    if Impact.parse(impact) > Impact.OBSERVE:
        problem = "a role can be generated only for the impact observe"
        remedy = "run on a test cluster with the role cluster-admin"
        raise UsageError(problem, value=impact, allowed=[str(Impact.OBSERVE)], remedy=remedy)

    chosen = options.suites(suite)
    groups = options.split(api_groups)
    for group in groups:
        if not API_GROUP.fullmatch(group):
            problem = "an API group of custom resources must be a domain name"
            raise UsageError(problem, value=group, remedy="e.g. cache.example.com")

    is_full = first_look is False
    first_look = bool(path) if first_look is None else first_look
    if (
        first_look
        and click.get_current_context().get_parameter_source("name") is ParameterSource.DEFAULT
    ):
        name = permissions.FIRST_LOOK

    identities: dict[str, set[str]] = {}
    if tenants:
        from pytest_k8sha.models.tenants.discovery import mapping

        identities = mapping.impersonated(mapping.read(tenants))

    secrets = bool(secrets) if first_look else secrets
    labelled_rules = list(
        permissions.rules(
            chosen, identities, groups, secrets=secrets, impersonate_anyone=is_full and not tenants
        )
    )
    if path:
        _write_kubeconfig(path, context, permissions.cluster_role(name, labelled_rules))
    elif as_json:
        console.dump(permissions.cluster_role(name, labelled_rules))
    else:
        console.say(permissions.as_yaml(name, labelled_rules).rstrip())


def _write_kubeconfig(path: Path, context_name: str | None, role: dict[str, Any]) -> None:
    """Creates the role and an account in the cluster, and writes a kubeconfig for that account to a new file."""
    from pytest_k8sha.clusters import login
    from pytest_k8sha.clusters.kube import kubeconfig

    name = role["metadata"]["name"]
    context = kubeconfig.load(None, context_name)
    if not re.fullmatch(r"k8sha-[a-z0-9-]{0,56}[a-z0-9]", name):
        raise UsageError(
            "the login needs a DNS label that begins with k8sha-",
            value=name,
            remedy="--name k8sha-audit",
        )

    # Create the file first, so that an unusable path is refused before the cluster is changed.
    try:
        path.touch(mode=0o600, exist_ok=False)
    except OSError as error:
        raise UsageError(
            f"cannot create {path}: {error.strerror}", remedy="name a new file"
        ) from error

    console.note(
        f"context {context.name}: creating Namespace, ServiceAccount, ClusterRole and binding {name}"
    )
    remove = commands.command("kubectl --context {} delete namespace {}", context.name, name)
    try:
        with temporary.folder() as private:
            config, expiry = login.create(context, role, private)
        path.write_text(json.dumps(config, indent=2, default=str))
    except BaseException:
        path.unlink()
        raise

    console.note(
        f"wrote {path}, valid until {expiry}. Next: `{commands.command('k8sha check --kubeconfig {}', path)}`"
    )
    console.note(f"`{remove}` removes all four objects, and revokes the token in the file")
