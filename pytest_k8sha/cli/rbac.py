"""``k8sha rbac``: the ClusterRole that a run on an existing cluster needs."""

from __future__ import annotations

import re
from pathlib import Path

import click

from pytest_k8sha.cli import console, options
from pytest_k8sha.core.errors import UsageError

API_GROUP = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)+")
"""Excludes the core group, whose subresources give access to pods, and ``*``, which includes that group."""

secrets_option = click.option(
    "--secrets/--no-secrets",
    default=None,
    help="Whether the role may read Secrets (default: if a chosen suite reads them). Without this permission, missing "
    "Secrets and keys, and the expiry of Ingress certificates, are unknown.",
)


@click.command("rbac")
@click.option("--impact", default="observe", show_default=True, help="The highest impact of the run's checks.")
@click.option(
    "--suite", multiple=True, metavar="NAME[,NAME]", help="A bundled suite (default: all of them). Repeatable."
)
@click.option(
    "--tenants",
    type=click.Path(path_type=Path, dir_okay=False),
    help="A mapping file: the role may impersonate the users, groups and accounts of its tenants, and no other.",
)
@click.option(
    "--api-group",
    "api_groups",
    multiple=True,
    metavar="NAME[,NAME]",
    help="An API group of custom resources that a manifest backup or a plan compares. Repeatable.",
)
@click.option("--name", default="k8sha-observe", show_default=True, help="The name of the ClusterRole.")
@secrets_option
@options.as_json
@options.debug
def rbac(
    impact: str,
    suite: tuple[str, ...],
    tenants: Path | None,
    api_groups: tuple[str, ...],
    name: str,
    *,
    secrets: bool | None,
    as_json: bool,
) -> None:
    """Print the ClusterRole that a run with `--impact observe` needs, as a manifest.

    No cluster is contacted. `k8sha rbac | kubectl apply -f -` creates the role. Its rules cover the checks of the
    chosen suites, and name no subresource.
    """
    from pytest_k8sha.core.model import Impact
    from pytest_k8sha.rules import permissions
    from pytest_k8sha.rules.tenancy import mapping

    if Impact.parse(impact) > Impact.OBSERVE:
        raise UsageError(
            "a role can be generated only for the impact observe",
            value=impact,
            allowed=[str(Impact.OBSERVE)],
            remedy="run on a test cluster with the role cluster-admin",
        )
    chosen, groups = options.suites(suite), options.split(api_groups)
    for group in groups:
        if not API_GROUP.fullmatch(group):
            raise UsageError(
                "an API group of custom resources must be a domain name", value=group, remedy="e.g. cache.example.com"
            )
    identities = mapping.impersonated(mapping.read(tenants)) if tenants else None
    labelled_rules = list(permissions.rules(chosen, identities, groups, secrets=secrets))
    if as_json:
        console.dump(permissions.cluster_role(name, labelled_rules))
    else:
        console.say(permissions.as_yaml(name, labelled_rules).rstrip())
