"""``k8sha install``: the manifests of a CronJob that runs `k8sha nightly`."""

from __future__ import annotations

import json
from pathlib import Path

import click

from pytest_k8sha import __version__
from pytest_k8sha.cli import console, options
from pytest_k8sha.cli.checks import run
from pytest_k8sha.cli.production.rbac import secrets_option
from pytest_k8sha.core.errors import UsageError
from pytest_k8sha.runs import inputs

IMAGE = f"localhost/k8sha:{__version__}"
"""It includes a host, so that no node pulls it from a public registry."""


_EPILOG = """
Files and arguments that seem to have a credential are refused, because the role `view` can read a ConfigMap
and a CronJob. In an argument, refer to a key of the job's Secret as $(KEY), such as --push '$(PUSH_URL)'. For
--bucket, add AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and any AWS_ENDPOINT_URL to that Secret.

The Helm chart in templates/chart has these options as the values bucket, openshift, shards, metricsPort and
args. Files go into `files`, such as files."exceptions.yaml"; a tenant mapping also needs `rules`. The values
for teams are teamPages, teamReceivers, teamLink and teamLabels.

With shards, the reporting pod holds all records in memory. Allow about one minute and 300 MB for each cluster
that is being checked. Split a larger fleet into installations of 100 clusters, each with its own bucket
prefix and Pushgateway job (--push URL/metrics/job/NAME). These figures are untested estimates.
"""


@click.command(
    "install",
    epilog=_EPILOG,
    cls=run.WithRest,
    options_metavar="[OPTIONS] [-- OPTIONS OF k8sha nightly]",
    context_settings={"show_default": True},
)
@click.option("--schedule", default="0 2 * * *", metavar="CRON", help="When the job runs.")
@click.option("--time-zone", default="Etc/UTC", help="The time zone of the schedule.")
@click.option("--image", default=IMAGE, help="The image, built from ci/Containerfile.")
@click.option("--name", default="k8sha", help="The name of the CronJob and its objects.")
@click.option(
    "--namespace",
    default="k8sha",
    help="A dedicated namespace; it enforces Pod Security `restricted`.",
)
@click.option("--cluster-name", default="prod", help="The cluster's name in findings.")
@options.repeatable("--suite", metavar="NAME[,NAME]", help="A bundled suite (default: all).")
@click.option(
    "--tenants",
    type=options.EXISTING_FILE,
    help="A mapping file. The job may impersonate its personas, and no other.",
)
@click.option("--exceptions", type=options.EXISTING_FILE, help="The file of accepted findings.")
@click.option(
    "--fleet",
    type=options.EXISTING_FILE,
    help="Check this fleet with the kubeconfig in the Secret NAME-kubeconfig instead.",
)
@options.repeatable(
    "--file",
    "further_files",
    type=options.EXISTING_FILE,
    help="A file without credentials for the job's folder.",
)
@click.option(
    "--bucket", metavar="s3://BUCKET/PREFIX", help="Keep the records there instead of on a volume."
)
@click.option(
    "--shards",
    type=click.IntRange(min=1),
    default=1,
    metavar="N",
    help="Pods that share the fleet.",
)
@click.option(
    "--metrics-port",
    type=click.IntRange(1024, 65535),
    metavar="PORT",
    help="Serve /metrics after each run.",
)
@click.option(
    "--openshift",
    is_flag=True,
    help="Leave the user and group ids to OpenShift, which refuses fixed ones.",
)
@click.option(
    "--prerequisites",
    is_flag=True,
    help="Print the namespace and the volume claim instead. Deleting them deletes the records.",
)
@secrets_option
def install(
    *,
    schedule: str,
    time_zone: str,
    image: str,
    name: str,
    namespace: str,
    cluster_name: str,
    suite: tuple[str, ...],
    tenants: Path | None,
    exceptions: Path | None,
    fleet: Path | None,
    further_files: tuple[Path, ...],
    bucket: str | None,
    shards: int,
    metrics_port: int | None,
    secrets: bool | None,
    openshift: bool = False,
    prerequisites: bool = False,
) -> None:
    """Print the manifests of a CronJob that runs `k8sha nightly`, with its role.

    No cluster is contacted. Apply the output of `k8sha install --prerequisites` first, and then that of
    `k8sha install`, with the same options. Deleting the latter keeps the records.

    The job's environment, such as K8SHA_NOTIFY and the credentials of a bucket, comes from a Secret with the job's
    name. The job runs with `--fail-on problems`; `-- --fail-on new` makes it fail only on the night on which something
    is new.

    On a volume, a job that runs at most once a day has `--keep 500`. Any other job keeps every night.

    Files with credentials, such as the kubeconfig of a persona, come from the Secret NAME-files.
    """
    from pytest_k8sha.cli.production import install_files
    from pytest_k8sha.core import yaml_io
    from pytest_k8sha.core.catalogue import permissions
    from pytest_k8sha.models.tenants.discovery import mapping
    from pytest_k8sha.nightly.installation import FLEET, TENANTS, Installation

    _check_schedule(schedule, time_zone)
    _check_names(name, namespace, cluster_name)
    suites = options.suites(suite)
    if bucket:
        _check_bucket(bucket)
    if shards > 1 and not (bucket and fleet):
        raise UsageError(
            "shards share a fleet and a bucket", value=shards, remedy="add --fleet and --bucket"
        )

    if fleet and tenants:
        raise UsageError(
            "a fleet file names the tenants of its clusters",
            remedy="add each mapping file with --file",
        )
    if exceptions:
        inputs.read_exceptions(exceptions)

    identities: dict[str, set[str]] = {}
    if tenants:
        mapped = mapping.read_file(tenants, load_kubeconfigs=False)
        identities = mapping.impersonated(mapped.tenants)

    rules = [rule for _, rule in permissions.rules(suites, identities, secrets=secrets)]
    paths = [(FLEET, fleet), (TENANTS, tenants), (inputs.EXCEPTIONS.name, exceptions)]
    paths += [(path.name, path) for path in further_files]
    files = install_files.read(paths, name, namespace)

    installation = Installation(
        image=image,
        schedule=schedule,
        time_zone=time_zone,
        name=name,
        namespace=namespace,
        cluster=cluster_name,
        rules=rules,
        bucket=bucket or "",
        shards=shards,
        metrics_port=metrics_port or 0,
        args=[*options.split(suite), *_nightly_arguments()],
        files=files,
        openshift=openshift,
        cluster_count=install_files.cluster_count(files),
    )
    printed = installation.prerequisites() if prerequisites else installation.objects()

    # The round trip copies the parts that objects share, which would become YAML anchors.
    objects = json.loads(json.dumps(list(printed)))
    console.say(yaml_io.dump_all(objects, default_flow_style=None, width=110).rstrip())
    if prerequisites:
        return

    console.note(
        "on the first installation, run this command with --prerequisites, and apply its output first"
    )
    kubeconfigs = install_files.secret_keys(installation.files)
    if kubeconfigs:
        command = install_files.secret_command(name, namespace, kubeconfigs)
        console.note(f"the job reads its kubeconfigs from a Secret; create it with `{command}`")
    if image == IMAGE:
        console.note(
            f"the nodes need the image {IMAGE}: build it from ci/Containerfile, or name yours with --image"
        )


def _nightly_arguments() -> list[str]:
    """Returns the arguments after ``--``. They are validated now, not in the first nightly run."""
    from pytest_k8sha.cli.production.nightly import nightly
    from pytest_k8sha.core.safety import written_credentials
    from pytest_k8sha.nightly.team_receivers import split

    arguments = run.pytest_arguments()
    parameters = nightly.make_context("k8sha nightly", list(arguments)).params
    if any("://" in split(text)[1] for text in parameters["notify_team"]):
        remedy = "put it into the job's Secret, and refer to its key: --notify-team TEAM=env:KEY"
        raise UsageError("the URL of a receiver is a secret", remedy=remedy)

    if any("://" in receiver for receiver in parameters["notify"]):
        raise UsageError(
            "the URL of a receiver is a secret",
            remedy="put it into the job's Secret as K8SHA_NOTIFY",
        )

    for position, argument in enumerate(arguments, 1):
        # Without a scheme and a port, only the option shows that this is a URL.
        is_push_url = parameters["push"] and argument.endswith(parameters["push"])
        url = f"http://{parameters['push']}" if is_push_url and "://" not in argument else ""
        if written_credentials.first_line_in(f"{argument}\n{url}"):
            problem = (
                f"argument {position} after -- has a credential, which the CronJob would expose"
            )
            remedy = "put it into the job's Secret, and refer to its key as '$(KEY)'"
            raise UsageError(problem, remedy=remedy)
    return arguments


def _check_bucket(bucket: str) -> None:
    """Raises `UsageError` for a bucket URL that is invalid or has a credential."""
    from pytest_k8sha.core.safety import written_credentials
    from pytest_k8sha.nightly.stores import split_bucket

    if written_credentials.first_line_in(bucket):
        remedy = "put AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY into the job's Secret"
        raise UsageError("--bucket has a credential, which the CronJob would expose", remedy=remedy)
    split_bucket(bucket)


def _check_schedule(schedule: str, time_zone: str) -> None:
    """Raises `UsageError` for a schedule that is invalid or never due, or for an unknown time zone."""
    from zoneinfo import available_timezones

    from pytest_k8sha.clusters.kube import cron

    try:
        if not schedule.startswith("@") and len(schedule.split()) != 5:
            raise cron.CronError("it needs five fields")
        if cron.parse(schedule).never:
            raise cron.CronError("its date never occurs")
    except cron.CronError as error:
        raise UsageError(
            f"invalid schedule ({error})", value=schedule, remedy='e.g. "0 2 * * *"'
        ) from error

    # A machine without a time zone database knows no zones, and then any is accepted.
    if time_zone != "Etc/UTC" and (zones := available_timezones()) and time_zone not in zones:
        raise UsageError("unknown time zone", value=time_zone, remedy="e.g. Europe/Berlin")


def _check_names(name: str, namespace: str, cluster: str) -> None:
    """Raises `UsageError` for an invalid name, or for a namespace that may be in use for something else."""
    from pytest_k8sha.clusters.spec import NAME

    for option, value in {
        "--name": name,
        "--namespace": namespace,
        "--cluster-name": cluster,
    }.items():
        if not NAME.fullmatch(value):
            raise UsageError(
                f"{option} takes a lower-case DNS label of at most 32 characters", value=value
            )

    if not namespace.startswith("k8sha"):
        problem = "the manifests restrict the pods of their namespace"
        remedy = "name one that begins with k8sha; the Helm chart installs into any namespace"
        raise UsageError(problem, value=namespace, remedy=remedy)
