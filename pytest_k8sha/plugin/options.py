"""Declares the options of the command line and the ini file, and combines them.

The command line overrides the ini file. A relative path starts from the working directory if it is on the command
line, and from the folder of the ini file if it is in that file.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    import pytest

    from pytest_k8sha.core.model import Impact
    from pytest_k8sha.models.tenants.resource_usage.prices import Prices
    from pytest_k8sha.models.tenants.resource_usage.usage import Thresholds

MARKERS = (
    (
        "k8sha_impact(level): what the test may do to a cluster: observe, rehearse, exercise or disrupt; it is not "
        "evaluated on a cluster with a lower impact ceiling"
    ),
    (
        "k8sha_requires(*capabilities): what a cluster must be able to do, such as 'nodes:real' or 'zones>=2'; the "
        "test is not evaluated on one that cannot"
    ),
    (
        "chaos(*files, objective=None, abort=None): runs Chaos Mesh or K8shaExperiment files in the test's "
        "namespace, under its traffic; `objective` applies to that traffic; `abort`, such as 'error_rate > 50%', ends "
        "a fault early"
    ),
    "k8sha_clusters(count): the number of clusters that the test needs at once, through the fixture `fleet`",
    (
        "k8sha_search(required=None, namespaces=None, budget=100, max_timeout=30, recover_within=60): repeats the test "
        "with faults on the calls between its workloads, and reports those that fail it"
    ),
)
DEFAULT_CLUSTER = "local=local"
KEEP = ("never", "failure", "always")
REUSE = ("auto", "never")
SLO = 1.0
"""The default of ``--k8sha-slo``, in seconds."""
FLOOD = 48
"""The default of ``--k8sha-flood``, in concurrent requests."""
QUOTA = (80.0, 90.0)
"""The default of ``--k8sha-quota``: the percentages at which the report warns and the check fails."""
IMPACTS = ("observe", "rehearse", "exercise", "disrupt")
SELECTION_MARKERS = {
    **dict.fromkeys(
        ("tenancy", "availability", "failover", "restore"),
        "with -m, selects the checks and scenarios of this k8sha suite",
    ),
    **dict.fromkeys(
        IMPACTS,
        "with -m, selects the k8sha checks of this impact, and tests with this k8sha_impact",
    ),
    **dict.fromkeys(
        ("critical", "high", "medium", "low"), "with -m, selects the k8sha checks of this severity"
    ),
}
"""The markers that `pytest_k8sha.plugin.collection.selection` adds, with their descriptions."""


def add_options(parser: pytest.Parser) -> None:
    """Declares all options, without reading any file."""
    group = parser.getgroup("k8sha", "Kubernetes clusters (pytest-k8sha)")

    def add_repeatable(name: str, metavar: str, text: str) -> None:
        group.addoption(name, action="append", default=[], metavar=metavar, help=text)

    add_repeatable(
        "--k8sha-cluster",
        "NAME=PROVIDER[:ARG][,KEY=VALUE...]",
        "a cluster of the fleet, such as east=local,members=3,nodes=9,zones=3 or prod=context:prod-eu; may be "
        f"given several times (default: {DEFAULT_CLUSTER}; for the bundled suites alone, an example cluster)",
    )
    group.addoption(
        "--k8sha-fleet",
        metavar="FILE",
        help="a fleet file (YAML) instead of --k8sha-cluster; see `k8sha schema fleet`",
    )
    group.addoption(
        "--k8sha-impact",
        metavar="LEVEL",
        choices=IMPACTS,
        help="the highest impact of this run on any cluster: observe, rehearse, exercise or disrupt; it lowers a "
        "cluster's own ceiling and never raises it; checks that need more are not evaluated",
    )
    group.addoption(
        "--k8sha-api-only",
        action="store_true",
        help="connect to nothing but the Kubernetes API, download nothing, and lower the impact to at most rehearse; "
        "what needs more does not pass",
    )
    add_repeatable(
        "--k8sha-namespace",
        "NAME",
        "check the workloads of this namespace, and omit the findings of other namespaces in all suites; "
        "repeatable (default: all except system namespaces)",
    )
    add_repeatable(
        "--k8sha-team",
        "NAME",
        "check the workloads of this team, and omit the findings of other teams in all suites; repeatable",
    )
    add_repeatable(
        "--k8sha-team-label",
        "KEY",
        "the label that names the team of an object or namespace; repeatable (default: team, owner or similar)",
    )
    group.addoption(
        "--k8sha-slo",
        metavar="SECONDS",
        help="the limit for the 99th percentile of a tenant's request latency while its neighbour floods the API "
        f"server or uses up the CPU (default: {SLO})",
    )
    group.addoption(
        "--k8sha-flood",
        metavar="COUNT",
        help="concurrent requests of that flood to each API server; enough to overflow the priority level of the "
        f"neighbour (default: {FLOOD})",
    )
    group.addoption(
        "--k8sha-quota",
        metavar="WARN,FULL",
        help="percentages of a quota at which the report warns and the check fails (default: 80,90)",
    )
    group.addoption(
        "--k8sha-prices",
        metavar="FILE",
        help="a price file; the report then shows the cost of each tenant (its schema: `k8sha schema prices`)",
    )
    add_repeatable(
        "--k8sha-goal",
        "NAME=TIME",
        "a threshold for the control plane, such as election=3s or certificate=60d; may be given several times "
        "(docs/control-plane.md lists names, defaults and their sources)",
    )
    group.addoption(
        "--k8sha-restore",
        metavar="FILE",
        help="the restore plan (YAML) of clusters whose fleet file names none; see `k8sha schema restore`",
    )
    group.addoption(
        "--k8sha-federation",
        metavar="FILE",
        help="the federation plan (YAML) of the fleet: equal objects, shared services, propagation of changes; "
        "see `k8sha schema federation`",
    )
    group.addoption(
        "--k8sha-failover",
        metavar="FILE",
        help="the failover plan (YAML) of a fleet whose file names none; see `k8sha schema failover`",
    )
    group.addoption(
        "--k8sha-monitoring",
        metavar="FILE",
        help="the monitoring plan (YAML): the server that sees all clusters; see `k8sha schema monitoring`",
    )
    add_repeatable(
        "--k8sha-objective",
        "TRIAL: OBJECTIVE",
        # argparse formats help texts with %, so a percent sign is doubled.
        "objective of an experiment, such as 'update: error_rate <= 0.1%%' or 'drain within 300s'; may be given "
        "several times (docs/availability.md lists experiments and defaults)",
    )
    group.addoption(
        "--k8sha-chaos-control",
        action="store_true",
        help="before the experiments of a test that uses `chaos`, probe the service without a fault; the "
        "report compares both, and a service that misses its objective without a fault is inconclusive",
    )
    group.addoption(
        "--k8sha-search",
        action="store_true",
        help="run each selected test as if it had the marker k8sha_search",
    )
    add_repeatable(
        "--k8sha-break",
        "FAULT",
        "run each selected test with this fault on a call, such as 'api -> db hang', instead of a search; repeatable",
    )
    add_repeatable(
        "--k8sha-standby",
        "STANDBY[=PRIMARY]",
        "this cluster takes over the workloads of the other one if that is lost; repeatable",
    )
    add_repeatable(
        "--k8sha-check-registry",
        "HOST",
        "ask this registry whether the running images still exist; `all` asks every registry; repeatable",
    )
    group.addoption(
        "--k8sha-chart-cases",
        metavar="FILE",
        help="the upgrades to test, as `k8sha chart` passes them; in a test, use helm.check",
    )
    group.addoption(
        "--k8sha-out",
        metavar="DIR",
        help="write the record (record.jsonl) and the report (index.html) into DIR; a record there is continued",
    )
    group.addoption(
        "--k8sha-record",
        metavar="FILE",
        help="write the record to FILE; an intact record there is continued",
    )
    add_repeatable(
        "--k8sha-compare",
        "RECORD",
        "compare the report with this record of an earlier run, or with the record*.jsonl of a folder; may "
        "be given several times, for the shards of one run",
    )
    group.addoption(
        "--k8sha-reuse",
        choices=REUSE,
        help="auto (the default): use a cluster that `k8sha up` keeps if its name and options match; never: create "
        "every cluster",
    )
    group.addoption(
        "--k8sha-keep",
        choices=KEEP,
        help="keep the clusters after the run, as `k8sha up` does: never (the default), when something failed, or "
        "always; `k8sha down NAME` deletes one",
    )
    group.addoption(
        "--k8sha-traceback",
        action="store_true",
        help="show the Python traceback of failed checks as well",
    )

    def add_text(name: str, text: str, default: str = "") -> None:
        parser.addini(name, text, default=default)

    def add_list(name: str, text: str) -> None:
        parser.addini(name, text, type="linelist")

    add_list("k8sha_clusters", "clusters of the fleet, one per line, as --k8sha-cluster")
    add_text("k8sha_fleet", "a fleet file, relative to the ini file")
    add_list("k8sha_namespaces", "namespaces, one per line, as --k8sha-namespace")
    add_list("k8sha_teams", "teams, one per line, as --k8sha-team")
    add_list("k8sha_team_labels", "label keys, one per line, as --k8sha-team-label")
    add_text("k8sha_slo", "as --k8sha-slo")
    add_text("k8sha_flood", "as --k8sha-flood")
    add_text("k8sha_quota", "as --k8sha-quota")
    add_text("k8sha_prices", "a price file, relative to the ini file")
    add_list("k8sha_goals", "goals, one per line, as --k8sha-goal")
    add_text("k8sha_restore", "a restore plan, relative to the ini file")
    add_text("k8sha_federation", "as --k8sha-federation, relative to the ini file")
    add_text("k8sha_failover", "a failover plan, relative to the ini file")
    add_text("k8sha_monitoring", "as --k8sha-monitoring, relative to the ini file")
    add_list("k8sha_objectives", "objectives of experiments, one per line, as --k8sha-objective")
    add_text("k8sha_impact", "as --k8sha-impact")
    add_text("k8sha_reuse", "as --k8sha-reuse", default="auto")
    add_text("k8sha_keep", "as --k8sha-keep", default="never")


def named(config: pytest.Config) -> bool:
    """Returns whether the user gave an option that must be validated or applied before collection."""
    option = config.option
    return bool(
        names_clusters(config) or option.k8sha_out or option.k8sha_record or option.k8sha_api_only
    )


def names_clusters(config: pytest.Config) -> bool:
    """Returns whether the command line or the ini file names the clusters of the run."""
    return bool(
        config.option.k8sha_cluster
        or config.option.k8sha_fleet
        or config.getini("k8sha_clusters")
        or config.getini("k8sha_fleet")
    )


@dataclass(frozen=True)
class Options:
    """The user's options; the value of the fixture `k8sha_options`. ``impact`` is the upper limit of the run, or None.

    For example::

        if k8sha_options.out:
            (k8sha_options.out / "notes.txt").write_text("the report is in this folder")
    """

    clusters: tuple[str, ...]
    fleet: Path | None
    impact: Impact | None
    record: Path | None
    out: Path | None
    compare: tuple[Path, ...]
    reuse: bool
    keep: str
    traceback: bool
    slo: float = SLO
    flood: int = FLOOD
    restore: Path | None = None
    federation: Path | None = None
    failover: Path | None = None
    quota: tuple[float, float] = QUOTA
    price_file: Path | None = None
    chaos_control: bool = False
    monitoring: Path | None = None
    teams: tuple[str, ...] = ()
    namespaces: tuple[str, ...] = ()
    team_labels: tuple[str, ...] = ()
    whatif: Any = None
    """What to rehearse on a copy; None unless an option such as ``--k8sha-whatif`` asks for that."""
    check_registry: tuple[str, ...] = ()

    @property
    def filtered(self) -> bool:
        """Whether the run is limited to some teams or namespaces."""
        return bool(self.teams or self.namespaces)

    @property
    def thresholds(self) -> Thresholds:
        """The thresholds of `--k8sha-quota`."""
        from fractions import Fraction

        from pytest_k8sha.models.tenants.resource_usage.usage import Thresholds

        # Through str(), 80.1 becomes exactly 801/10 instead of the nearest binary fraction.
        return Thresholds(*(Fraction(str(percent)) / 100 for percent in self.quota))

    @property
    def prices(self) -> Prices | None:
        """The parsed price file. Raises `FileProblems`."""
        if not self.price_file:
            return None
        from pytest_k8sha.models.tenants.resource_usage import prices

        return prices.read(self.price_file)

    @classmethod
    def of(cls, config: pytest.Config) -> Options:
        """Reads the options; the command line overrides the ini file. Raises `pytest_k8sha.core.errors.UsageError`."""
        from pytest_k8sha.core.durations import seconds_or_number
        from pytest_k8sha.core.network.registry_hosts import registries
        from pytest_k8sha.experiments.probes.control_plane_thresholds import (
            read as read_goals,
        )

        option = config.option
        clusters, fleet = _clusters_or_fleet(config)
        # A fixture reads the goals later. An invalid one must end the run before a cluster is touched.
        read_goals(option.k8sha_goal or config.getini("k8sha_goals"))

        slo = seconds_or_number(_value(config, "k8sha_slo") or str(SLO))
        flood = _value(config, "k8sha_flood") or str(FLOOD)
        out, record = _out_and_record(config)
        compare = [config.invocation_params.dir / path for path in option.k8sha_compare]
        return cls(
            clusters=clusters,
            fleet=fleet,
            impact=_impact(config),
            record=record,
            out=out,
            compare=tuple(compare),
            reuse=_choice(config, "k8sha_reuse", REUSE) == "auto",
            keep=_choice(config, "k8sha_keep", KEEP),
            traceback=option.k8sha_traceback,
            slo=_parse_number("k8sha_slo", str(slo), 0.01, 60),
            quota=_percentages(config, "k8sha_quota"),
            price_file=_file(config, "k8sha_prices"),
            chaos_control=option.k8sha_chaos_control,
            teams=_values(config, "k8sha_team"),
            namespaces=_values(config, "k8sha_namespace"),
            team_labels=_label_keys(config),
            flood=int(_parse_number("k8sha_flood", flood, 1, 2000)),
            restore=_file(config, "k8sha_restore"),
            federation=_file(config, "k8sha_federation"),
            monitoring=_file(config, "k8sha_monitoring"),
            failover=_file(config, "k8sha_failover"),
            whatif=config.hook.pytest_k8sha_whatif(config=config),
            check_registry=registries(option.k8sha_check_registry),
        )


def _value(config: pytest.Config, name: str) -> str:
    """Returns an option from the command line, else from the ini file."""
    value: str = config.getoption(name) or config.getini(name)
    return value


def _impact(config: pytest.Config) -> Impact | None:
    """Returns the upper limit of the run's impact, if it has one."""
    from pytest_k8sha.core.model import Impact
    from pytest_k8sha.core.network import api_only

    value = _value(config, "k8sha_impact")
    limits = [Impact.parse(value)] if value else []
    # Above this, pods make connections too, and undoing a fault may need one.
    if api_only.is_enforced():
        limits.append(Impact.REHEARSE)
    return min(limits, default=None)


def _values(config: pytest.Config, name: str) -> tuple[str, ...]:
    """Like `_value`, for a repeatable option. Its name in the ini file is the plural."""
    return tuple(config.getoption(name) or config.getini(f"{name}s"))


def _clusters_or_fleet(config: pytest.Config) -> tuple[tuple[str, ...], Path | None]:
    """Returns the clusters or the fleet file. Either of them on the command line overrides both in the ini file."""
    from pytest_k8sha.core.errors import UsageError

    clusters = config.option.k8sha_cluster
    fleet = config.option.k8sha_fleet
    base = config.invocation_params.dir
    if not clusters and not fleet:
        clusters = config.getini("k8sha_clusters")
        fleet = config.getini("k8sha_fleet")
        base = _ini_folder(config)

    if clusters and fleet:
        problem = "--k8sha-cluster and --k8sha-fleet are mutually exclusive"
        raise UsageError(problem, value=fleet, remedy="put all clusters into the fleet file")

    if fleet:
        return (), base / fleet
    return tuple(clusters or [DEFAULT_CLUSTER]), None


def _out_and_record(config: pytest.Config) -> tuple[Path | None, Path | None]:
    """Returns the output folder, and the record, which by default is in that folder."""
    start = config.invocation_params.dir
    out = None
    record = None
    if config.option.k8sha_out:
        out = start / config.option.k8sha_out
        record = out / "record.jsonl"
    if config.option.k8sha_record:
        record = start / config.option.k8sha_record
    return out, record


def _label_keys(config: pytest.Config) -> tuple[str, ...]:
    from pytest_k8sha.core.errors import UsageError
    from pytest_k8sha.core.model import LABEL_KEY

    keys = _values(config, "k8sha_team_label")
    for key in keys:
        if not LABEL_KEY.fullmatch(key):
            remedy = "give a key such as example.com/team"
            raise UsageError("the team label is not a label key", value=key, remedy=remedy)
    return keys


def _choice(config: pytest.Config, name: str, allowed: tuple[str, ...]) -> str:
    from pytest_k8sha.core.errors import UsageError

    value = _value(config, name)
    if value not in allowed:
        raise UsageError(f"unknown value of {name}", value=value, allowed=allowed)
    return value


def _parse_number(name: str, value: str, least: float, most: float) -> float:
    from pytest_k8sha.core.errors import UsageError

    try:
        number = float(value)
    except ValueError:
        number = None

    if number is None or not least <= number <= most:
        raise UsageError(f"{name} must be a number from {least:g} to {most:g}", value=value)
    return number


def _percentages(config: pytest.Config, name: str) -> tuple[float, float]:
    """Parses two ascending percentages."""
    from pytest_k8sha.core.errors import UsageError

    value = _value(config, name)
    if not value:
        return QUOTA

    first, comma, second = value.partition(",")
    if not comma:
        raise UsageError(f"{name} must be two numbers", value=value, allowed=["80,90"])

    warn = _parse_number(name, first.strip(), 1, 100)
    full = _parse_number(name, second.strip(), 1, 100)
    if warn > full:
        problem = f"{name}: the first number is above the second"
        raise UsageError(problem, value=value, allowed=["80,90"])
    return warn, full


def _file(config: pytest.Config, name: str) -> Path | None:
    """Resolves a command-line path against the working directory, or an ini path against the ini file's folder."""
    argument: str | None = config.getoption(name)
    if argument:
        return config.invocation_params.dir / argument

    written: str = config.getini(name)
    return _ini_folder(config) / written if written else None


def _ini_folder(config: pytest.Config) -> Path:
    return config.inipath.parent if config.inipath else config.invocation_params.dir
