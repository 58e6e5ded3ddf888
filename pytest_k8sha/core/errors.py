"""All errors that a user can encounter.

    K8shaError
    ├── UsageError            invalid arguments or input (exit code 2)
    │   └── FileProblems      all errors in one or more files, each with path, line and field
    ├── EnvironmentFailure    this machine or cluster cannot do it (exit code 3)
    │   ├── ProgramUnavailable
    │   ├── ChecksumMismatch
    │   ├── StartFailed       a program or a cluster did not come up; carries the tails of its logs
    │   └── ProgramFailed     a program ended with an error
    ├── ImpactRefused         a request above the cluster's ceiling; nothing was sent
    ├── RequestError          a request that did not succeed
    │   ├── ActingFailed      the identity that should send it could not be assumed
    │   ├── ApiError          the server answered with a Status of 400 or more
    │   └── TransportError    no usable response: refused, reset, timed out, truncated
    │       └── ClusterLost   the test has frozen the cluster; nothing was sent
    ├── WaitTimeout           a deadline passed; carries what was last seen
    ├── WaitFailed            the condition can no longer be met, such as for a pod without its image
    ├── Inconclusive          a check could neither pass nor fail
    └── NotEvaluated          a check does not apply here; carries the reason
        ├── KindNotServed     the server does not offer the kind
        └── NodesSimulated    pods do not run on the nodes of the cluster

An error says what was wrong, with which value, what is allowed, and the remedy.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from pytest_k8sha.core.text import noun_for


class K8shaError(Exception):
    """The root of all errors of this project.

    ``problem`` is one sentence; ``value``, ``allowed`` and ``remedy`` are added to the message where they are given::

        raise K8shaError("unknown tier", value=tier, allowed=["gold", "silver"], remedy="correct the label")
    """

    exit_code = 3
    retryable = False
    """Whether a wait may try again after this error (see `pytest_k8sha.core.wait`)."""

    def __init__(
        self,
        problem: str,
        *,
        value: object = None,
        allowed: Iterable[str] | None = None,
        remedy: str | None = None,
    ) -> None:
        self.problem = problem
        self.value = value
        self.allowed = sorted(allowed) if allowed is not None else None
        self.remedy = remedy
        super().__init__(self._message())

    def _message(self) -> str:
        parts = [self.problem if self.value is None else f"{self.problem}: {self.value!r}"]
        if self.allowed is not None:
            choices = ", ".join(self.allowed) or "nothing"
            parts.append(f"{_suggestion(self.value, self.allowed)}allowed: {choices}")
        if self.remedy:
            parts.append(f"remedy: {self.remedy}")
        return "; ".join(parts)

    def __reduce__(self) -> tuple[Any, ...]:
        # Errors cross process borders (xdist); keyword arguments would be lost by the default.
        return _rebuild, (type(self), self.args, self.__dict__.copy())


def _suggestion(value: object, allowed: list[str]) -> str:
    """Returns ``did you mean …? `` if the value looks like a misspelling of an allowed one."""
    if value is None:
        return ""
    closest = get_close_matches(str(value), allowed, n=1)
    return f"did you mean {closest[0]!r}? " if closest else ""


def _rebuild(cls: type[K8shaError], args: tuple[Any, ...], state: dict[str, Any]) -> K8shaError:
    error = cls.__new__(cls)
    Exception.__init__(error, *args)
    error.__dict__.update(state)
    return error


class UsageError(K8shaError):
    """The arguments or input files are invalid. Nothing has been changed.

    For example::

        if mode not in ("sync", "async"):
            raise UsageError("unknown replication mode", value=mode, allowed=["sync", "async"])
    """

    exit_code = 2


@dataclass(frozen=True)
class FileProblem:
    """One error in a file. ``line`` counts from 1; 0 means that the line is unknown."""

    path: str
    line: int
    field: str
    message: str

    def __str__(self) -> str:
        where = f"{self.path}:{self.line}" if self.line else self.path
        if self.field:
            return f"{where}: {self.field}: {self.message}"
        return f"{where}: {self.message}"


class FileProblems(UsageError):
    """All errors in one or more files, reported together before any cluster is touched.

    Each of its ``problems`` has a ``path``, a ``line``, a ``field`` and a ``message``::

        try:
            source.rules_in_file(path)
        except FileProblems as error:
            for problem in error.problems:
                print(problem.path, problem.line, problem.message)
    """

    def __init__(self, problems: Iterable[FileProblem]) -> None:
        self.problems = list(problems)
        count = len(self.problems)
        noun = noun_for(count, "error")
        lines = "\n".join(f"  {problem}" for problem in self.problems)
        super().__init__(f"{count} {noun} in the input; nothing was changed\n{lines}")


class EnvironmentFailure(K8shaError):
    """This machine or this cluster cannot do what was asked.

    For example::

        if shutil.which("examplectl") is None:
            raise EnvironmentFailure("examplectl is not installed", remedy="add it to PATH")
    """


@contextmanager
def write_errors(path: Path, remedy: str | None = None) -> Iterator[None]:
    """Turns an ``OSError`` of the block into an `EnvironmentFailure` that names the file or folder."""
    try:
        yield
    except OSError as error:
        raise EnvironmentFailure(
            f"{path} cannot be written ({error.strerror})", remedy=remedy
        ) from error


class ProgramUnavailable(EnvironmentFailure):
    """A binary is in none of the documented locations."""


class ChecksumMismatch(EnvironmentFailure):
    """A downloaded file is not the one that was published."""


LOG = "\n--- the end of "
"""Begins the last lines of a log in the message of a `StartFailed`."""


class StartFailed(EnvironmentFailure):
    """A program or cluster did not start in time. ``logs`` maps a log file's path to its last lines; ``left`` is true
    if the cleanup left something behind."""

    def __init__(
        self,
        problem: str,
        *,
        logs: Mapping[Path, str] | None = None,
        remedy: str | None = None,
        left: bool = False,
    ) -> None:
        self.left = left
        self.logs = {str(path): tail for path, tail in (logs or {}).items()}
        super().__init__(problem, remedy=remedy)

    def _message(self) -> str:
        return super()._message() + "".join(
            f"{LOG}{path}\n{tail}" for path, tail in self.logs.items()
        )


class ProgramFailed(EnvironmentFailure):
    """A program ended with an error or did not end in time."""


class ImpactRefused(K8shaError):
    """A request above the ceiling of its cluster. It was not sent."""


class RequestError(K8shaError):
    """A request to the API server did not succeed. This includes an `ApiError`, and a request without a response.

    For example::

        try:
            deployment = cluster.get("deployment/web", "shop")
        except RequestError as error:
            judge.inconclusive("Deployment shop/web", f"it cannot be read: {error}")
    """


class ActingFailed(RequestError):
    """The request was not sent, because the identity that should send it could not be assumed."""


LOGIN_REMEDY = "log in again or create a new kubeconfig: the token or client certificate has expired or was revoked"


class ApiError(RequestError):
    """The server's answer had a status of 400 or more. ``reason`` and ``message`` are those of its Status object.

    For example::

        try:
            cluster.get("deployment/web", "shop")
        except ApiError as error:
            if error.status != 404:
                raise
            judge.failed("Deployment shop/web", "it does not exist", code="missing")
    """

    def __init__(
        self,
        status: int,
        *,
        method: str,
        path: str,
        reason: str = "",
        message: str = "",
        details: Mapping[str, Any] | None = None,
        retry_after: float | None = None,
        login_remedy: str = LOGIN_REMEDY,
    ) -> None:
        self.status = status
        self.method = method
        self.path = path
        self.reason = reason
        self.message = message
        self.details = dict(details or {})
        self.retry_after = retry_after
        # 404 and 409 are what a cluster says while it converges; 429 and 5xx while it is busy or half up.
        self.retryable = status in {404, 409, 429} or status >= 500

        # An admission policy that answers with 401 gives causes. Behind a proxy path, the 401 may be the service's.
        is_login_rejected = (
            status == 401 and not self.details.get("causes") and "proxy" not in path.split("/")
        )
        remedy = login_remedy if is_login_rejected else None
        super().__init__(
            f"{method} {path} was answered with {status} {reason}: {message}", remedy=remedy
        )

    @property
    def why(self) -> str:
        """The causes that the server reports, such as the blocking PodDisruptionBudget, or else its message."""
        return (
            "; ".join(cause.get("message", "") for cause in self.details.get("causes") or [])
            or self.message
        )

    @staticmethod
    def suppress(*statuses: int) -> _SuppressedStatuses:
        """Like `contextlib.suppress`, for the errors with one of these statuses."""
        return _SuppressedStatuses(statuses)


@dataclass(frozen=True)
class _SuppressedStatuses:
    statuses: tuple[int, ...]

    def __enter__(self) -> None: ...

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        return isinstance(error, ApiError) and error.status in self.statuses


class TransportError(RequestError):
    """No usable response arrived. ``kind`` is one of refused, reset, timeout, truncated, tls, other."""

    retryable = True

    def __init__(self, kind: str, *, method: str, path: str, cause: str) -> None:
        self.kind = kind
        self.method = method
        self.path = path
        super().__init__(f"{method} {path} got no answer ({kind}): {cause}")


class ClusterLost(TransportError):
    """A request was not sent, because the test has frozen its cluster."""

    retryable = False

    def __init__(self, cluster: str, *, method: str, path: str) -> None:
        self.kind = "other"
        self.method = method
        self.path = path
        K8shaError.__init__(
            self,
            f"cluster {cluster} cannot be used while it is lost",
            remedy="use another cluster here, or move this call out of the block of cluster_lost()",
        )


class WaitTimeout(K8shaError):
    """A deadline passed. ``last`` is the last observation, as text.

    For example::

        try:
            cluster.wait("deployment/web", namespace="shop", timeout=60)
        except WaitTimeout as error:
            judge.failed("Deployment shop/web", f"it is not ready: {error.last}", code="not-ready")
    """

    def __init__(self, what: str, *, waited: float, attempts: int, last: str) -> None:
        self.what = what
        self.waited = waited
        self.attempts = attempts
        self.last = last
        super().__init__(
            f"{what}: timed out after {waited:.1f} s and {attempts} attempts; last seen: {last or 'nothing'}"
        )


class WaitFailed(K8shaError):
    """A wait failed before its deadline, because its condition can no longer be met. ``log`` has a line that names the
    failing container, then its last log lines."""

    def __init__(self, problem: str, *, remedy: str | None = None, log: Iterable[str] = ()) -> None:
        self.log = list(log)
        super().__init__(problem, remedy=remedy)

    def _message(self) -> str:
        parts = [self.problem, f"remedy: {self.remedy}" if self.remedy else "", *self.log]
        return "\n".join(filter(None, parts))


class Inconclusive(K8shaError):
    """Ends a check that found no evidence that the promise holds, and none that it is broken::

        if not samples:
            raise Inconclusive("the service reported no metrics")

    The run does not pass. If the check has already recorded a violation, it fails.
    """


class NotEvaluated(K8shaError):
    """Ends a check that does not apply to this cluster, or may not run on it::

        if not ingresses:
            raise NotEvaluated("there is no Ingress")

    pytest counts the check as skipped, with the message as the reason.
    """


class KindNotServed(NotEvaluated):
    """The server does not serve the kind. A check of that kind does not apply; in any other test it is an error."""


class SystemAbsent(NotEvaluated):
    """The system of a check is not on the cluster, which its API groups alone do not show. Reports omit the result."""


class RequirementUnknown(NotEvaluated):
    """It could not be read whether the cluster meets a requirement. Such a result counts for ``--fail-on new``, so that
    revoking a permission does not silence a check."""


class ConnectionDisabled(NotEvaluated):
    """``--api-only`` does not allow a connection. It is no `OSError`, so that nothing takes it for an outage."""


class NodesSimulated(NotEvaluated):
    """Pods do not run on the nodes of the cluster. A check that needs them does not apply; any other test needs the
    marker ``k8sha_requires`` to be skipped."""


def describe(error: Exception) -> str:
    """Returns the message for an error that ends a command."""
    if isinstance(error, K8shaError):
        return str(error)
    if isinstance(error, MemoryError):
        return "out of memory; raise the memory limit, or split the input"
    if not isinstance(error, OSError):
        return f"this is a bug in k8sha: {type(error).__name__}: {error} (more with --debug)"

    cause = error.strerror or str(error) or type(error).__name__
    if error.filename:
        return f"{error.filename2 or error.filename} cannot be used ({cause})"

    return f"the operating system reported an error: {cause} (--debug shows where)"
