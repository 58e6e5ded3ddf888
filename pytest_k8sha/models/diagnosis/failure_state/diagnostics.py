"""Captures the state of a cluster right after a check failed: short lines by section, limited in time and size.

It only reads, with several requests in parallel. A part that does not respond within the time budget is reported as
missing. For Secrets, ConfigMaps, environment variables and annotations only names are reported, and their values are
redacted wherever else they appear, such as in a log.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from pytest_k8sha.core import clock
from pytest_k8sha.core.errors import K8shaError
from pytest_k8sha.core.kubernetes.events import last_seen
from pytest_k8sha.core.safety.secret_masks import Masks
from pytest_k8sha.core.text import shorten
from pytest_k8sha.models.diagnosis.failure_state import container_logs, object_summary
from pytest_k8sha.models.diagnosis.failure_state.object_reader import Reader
from pytest_k8sha.models.rbac import grants

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.finding import Finding
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.models.tenants.tenant import Persona

LIMIT = 64 * 1024
"""The maximum total size of all lines, in bytes."""
BUDGET = 4.5
"""Seconds for the collection. Anything not collected by then is reported as missing."""
WORKERS = 3
NAMESPACES = 6
"""The maximum number of namespaces that are read."""
LINE = 400
"""The maximum length of a line, in characters."""
EVENTS = 30
"""The number of latest events that are shown for a namespace."""
BRIEF = 15
"""The maximum number of anomalous lines in `Diagnosis.brief`."""
HALF = 5
"""The maximum number of anomalous lines, and of log lines, in `Diagnosis.with_log`."""
FORWARDED_PODS = 2
"""The maximum number of pods whose logs come first because a port was forwarded to them."""
FORWARDED_LINES = 10
"""The maximum number of log lines in `Diagnosis.with_log` for each container of such a pod."""


@dataclass
class Diagnosis:
    """The state of a cluster after a failure. ``data`` maps a section to its lines, and ``notable``
    has the anomalous ones.
    """

    data: dict[str, list[str]] = field(default_factory=dict)
    notable: list[str] = field(default_factory=list)
    size: int = 0
    forwarded: Sequence[tuple[str, str]] = ()
    """The namespace and name of the pods that the test forwarded a port to."""

    @property
    def brief(self) -> str:
        """The first anomalous lines, or the number of lines in each section if nothing is anomalous."""
        if not self.notable:
            return "\n".join(f"{name}: {len(lines)}" for name, lines in self.data.items())

        lines = self.notable[:BRIEF]
        if len(self.notable) > BRIEF:
            lines.append(f"and {len(self.notable) - BRIEF} more")
        return "\n".join(lines)

    @property
    def with_log(self) -> str:
        """The first anomalous lines, and the ends of the logs of the `forwarded` pods and the least healthy pod."""
        of_forwarded: list[str] = []
        of_least_healthy: list[str] = []
        for (namespace, pod, _), log in self._logs().items():
            if (namespace, pod) in self.forwarded:
                of_forwarded += log[-FORWARDED_LINES:]
            elif not of_least_healthy:
                of_least_healthy = log[-HALF:]

        if of_forwarded and not self.notable:  # all other pods are healthy
            of_least_healthy = []

        log_lines = [f"log of {line}" for line in [*of_forwarded, *of_least_healthy]]
        return "\n".join([*self.notable[:HALF], *log_lines])

    def _logs(self) -> dict[tuple[str, str, str], list[str]]:
        """Returns the log lines by namespace, pod and container. Each starts with ``POD/CONTAINER:``."""
        logs: dict[tuple[str, str, str], list[str]] = {}
        for section, lines in self.data.items():
            if not section.startswith("logs of "):
                continue

            namespace = section.removeprefix("logs of ")
            for line in lines:
                source = line.partition(":")[0]
                pod, _, container = source.partition("/")
                logs.setdefault((namespace, pod, container), []).append(line)
        return logs

    def add(self, section: str, line: str, *, notable: bool = False) -> None:
        """Adds a shortened line to a section, unless the diagnosis has reached `LIMIT`."""
        text = shorten(" ".join(line.split()), LINE)
        self.size += len(text.encode()) + 8
        if self.size > LIMIT:
            self.data.setdefault("left out", ["the rest, because of the size limit"])
            return

        self.data.setdefault(section, []).append(text)
        if notable:
            self.notable.append(f"{section}: {text}")


def collect(
    cluster: ConnectedCluster,
    namespaces: Iterable[str],
    *,
    findings: Iterable[Finding] = (),
    personas: Iterable[Persona] = (),
    forwarded: Sequence[tuple[str, str]] = (),
) -> Diagnosis:
    """Returns the state of the namespaces and nodes, and the bindings of the findings' subjects. Anything that cannot
    be read within the budget is reported as missing, without raising an error.

    ``forwarded`` has the namespace and name of the pods that the test forwarded a port to. Their logs are read first.
    """
    deadline = clock.Deadline(BUDGET)
    forwarded = forwarded[:FORWARDED_PODS]
    forwarded_namespaces = [namespace for namespace, _ in forwarded]
    names = list(dict.fromkeys([*forwarded_namespaces, *namespaces]))

    # A read-only run reads the same namespaces only after its first failed check.
    masks, finished = cluster.snapshot.derived(
        (Diagnosis, *names[:NAMESPACES]), lambda: (Masks(), list[Reader]())
    )
    findings = list(findings)
    personas = list(personas)

    def new_job(read: Callable[[Reader], None]) -> _Job:
        return _Job(Reader(cluster, deadline, masks), read)

    jobs = []
    if findings:
        jobs.append(new_job(lambda reader: grants.tell(reader, findings, personas)))

    if finished:
        state_jobs = [_Job(reader, lambda _: None) for reader in finished]
    else:
        state_jobs = [
            new_job(partial(_read_namespace, name=name, forwarded=forwarded))
            for name in names[:NAMESPACES]
        ]
        state_jobs.append(new_job(_read_nodes))
    jobs += state_jobs

    pool = ThreadPoolExecutor(WORKERS)
    futures = [pool.submit(job.read, job.reader) for job in jobs]
    late = wait(futures, timeout=deadline.left).not_done
    pool.shutdown(wait=False, cancel_futures=True)

    # Only a complete state is kept for the next failed check.
    if not (finished or late or deadline.passed or any(future.exception() for future in futures)):
        finished.extend(job.reader for job in state_jobs)

    diagnosis = Diagnosis(forwarded=forwarded)
    missing: list[str] = []
    for job, future in zip(jobs, futures, strict=True):
        for section, line, notable in list(job.reader.lines):  # a late job may still add lines
            diagnosis.add(section, masks.text(line), notable=notable)
        missing += _missing_parts(job.reader, future, is_late=future in late)

    if len(names) > NAMESPACES:
        missing.append(f"{len(names) - NAMESPACES} more namespaces")

    for line in missing:
        diagnosis.data.setdefault("left out", []).append(masks.text(line)[:LINE])
    return diagnosis


def _missing_parts(reader: Reader, future: Future[None], *, is_late: bool) -> Iterator[str]:
    yield from reader.missing
    if is_late:
        yield f"{reader.at or 'a part that was not started'} and the remaining parts: timed out"
    elif future.exception() is not None:
        yield f"{reader.at}: {future.exception()}"


class _Job(NamedTuple):
    """One part of the collection. ``read`` adds its lines to ``reader``."""

    reader: Reader
    read: Callable[[Reader], None]


def _read_namespace(reader: Reader, name: str, forwarded: Sequence[tuple[str, str]]) -> None:
    listed: dict[str, list[Object] | None] = {}
    reader.at = f"namespace {name}"
    try:
        line, notable = object_summary.namespace(reader.get(f"/api/v1/namespaces/{name}"))
        reader.tell("namespaces", line, notable=notable)
    except K8shaError as error:
        reader.missing.append(f"namespace {name}: {error}")

    for section, path, _ in object_summary.NAMESPACED:
        listed[section] = reader.list(f"{section} of {name}", path.format(name))

    # Messages and logs may quote a secret, and can be masked only if all Secrets were read.
    readable = listed["secrets"] is not None and f"secrets of {name}" not in reader.partly
    reader.masks.learn(*(listed[section] or () for section in ("secrets", "config maps", "pods")))
    for section, _, summarize in object_summary.NAMESPACED:
        items = listed[section] or []
        if section == "events":
            items = sorted(items, key=last_seen)[-EVENTS:]

        for item in items:
            line, notable = summarize(item if readable else object_summary.without_messages(item))
            reader.tell(f"{section} of {name}", line, notable=notable)

    if readable:
        first = [pod for namespace, pod in forwarded if namespace == name]
        container_logs.tell(reader, name, listed["pods"] or [], first)
    else:
        reader.missing.append(
            f"logs of {name}: its secrets could not be read, so they cannot be masked"
        )


def _read_nodes(reader: Reader) -> None:
    for node in reader.list("nodes", "/api/v1/nodes") or []:
        line, notable = object_summary.node(node)
        reader.tell("nodes", line, notable=notable)
