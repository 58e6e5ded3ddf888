"""The only module that starts programs, and the only one that ends them."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess  # noqa: TID251 - this is the one place
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core import clock, commands
from pytest_k8sha.core.errors import ProgramFailed, ProgramUnavailable
from pytest_k8sha.core.network import api_only
from pytest_k8sha.core.runtime import preexec, signals
from pytest_k8sha.core.runtime.signal_forwarding import SignalForwarder

if TYPE_CHECKING:
    from pwd import struct_passwd

_WATCH_EVERY = 1.0
_LINUX = sys.platform.startswith("linux")


def usable_cores() -> int:
    """Returns the number of cores that this process may use. A container may have fewer than its machine."""
    return os.process_cpu_count() or 1


def raise_priority() -> None:
    """Gives the calling thread real-time priority and raises the priority of its process, where permitted. Threads and
    programs that it starts later get normal priority, since they may be CPU-heavy."""
    with contextlib.suppress(OSError):
        os.setpriority(os.PRIO_PROCESS, 0, -10)

    # With autogrouping, the nice value applies only within a session (sched(7), "autogroup").
    if os.getsid(0) == os.getpid():
        with contextlib.suppress(OSError):
            Path("/proc/self/autogroup").write_text("-10")

    raise_thread_priority()


def raise_thread_priority() -> None:
    """Like `raise_priority`, but leaves the other threads of the process as they are."""
    if _LINUX:
        with contextlib.suppress(OSError):
            os.sched_setscheduler(0, os.SCHED_RR | os.SCHED_RESET_ON_FORK, os.sched_param(1))


@dataclass(frozen=True)
class Completed:
    """How a program ended. A negative ``code`` is the signal that ended it."""

    code: int
    stdout: str
    stderr: str


@dataclass(frozen=True)
class ProcessId:
    """A process that cannot be mistaken for a later one with the same number.

    ``created`` is the start time in seconds, which distinguishes two processes with the same pid. On Linux it counts
    from boot, so that setting the system clock does not change it.
    """

    pid: int
    created: float

    @classmethod
    def of(cls, pid: int) -> ProcessId | None:
        """Returns the identity of a running process; None if it does not exist or is a zombie."""
        if _LINUX:
            try:
                state, created = _stat(pid)
            except OSError:
                return None
            return None if state == "Z" else cls(pid, created)

        import psutil

        try:
            process = psutil.Process(pid)
            if process.status() == psutil.STATUS_ZOMBIE:
                return None
            return cls(pid, process.create_time())
        except psutil.NoSuchProcess:
            return None

    @classmethod
    def own(cls) -> ProcessId:
        identity = cls.of(os.getpid())
        assert identity is not None  # noqa: S101 - this process runs
        return identity

    @property
    def alive(self) -> bool:
        return ProcessId.of(self.pid) == self

    def signal(self, number: int) -> bool:
        """Sends a signal if the process is still the same one; true when it was sent."""
        if not self.alive:
            return False

        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, number)
            return True
        return False

    def end(self, grace: float) -> bool:
        """SIGTERM, SIGKILL after ``grace`` seconds; true when the process is gone."""
        if self.signal(signal.SIGTERM) and not self.wait(grace):
            self.signal(signal.SIGKILL)
        return self.wait(5.0)

    def collect(self) -> None:
        """Reaps a child that `Program.forget` released, so that no zombie remains."""
        with contextlib.suppress(ChildProcessError):
            os.waitpid(self.pid, os.WNOHANG)

    def wait(self, seconds: float) -> bool:
        """Waits for the end of a process that need not be a child; true when it is gone."""
        deadline = clock.Deadline(seconds)
        while self.alive:
            if deadline.passed:
                return False
            clock.pause(0.02)
        return True


def _stat(pid: int) -> tuple[str, float]:
    """The state of a process, and when it began in seconds since the system's start: fields 3 and 22 of
    ``/proc/PID/stat`` (proc_pid_stat(5)). The name in field 2 may hold spaces and brackets. Raises `OSError` when there
    is no such process."""
    fields = Path("/proc", str(pid), "stat").read_text(errors="replace").rpartition(")")[2].split()
    return fields[0], int(fields[19]) / os.sysconf("SC_CLK_TCK")


def processes_by_path(path: Path, *, programs: Sequence[str]) -> list[ProcessId]:
    """The processes whose command line has a path at or below ``path``, and an argument that ends with one of
    ``programs``. This finds a program whose process id was never written down."""
    import psutil

    prefix = str(path)
    processes = []
    for process in psutil.process_iter(["cmdline"]):
        arguments = process.info["cmdline"] or []
        has_path = any(argument == prefix or f"{prefix}/" in argument for argument in arguments)
        if not has_path or process.pid == os.getpid():
            continue
        if not any(argument.endswith(tuple(programs)) for argument in arguments):
            continue

        process_id = ProcessId.of(process.pid)
        if process_id:  # it may have ended meanwhile
            processes.append(process_id)
    return processes


class Watchdog:
    """Kills a program and its descendants if this process dies first, even by SIGKILL. It is a shell that reads from a
    pipe, which the kernel closes when this process dies. Create it before the program."""

    _SCRIPT = 'read -r program && ! read -r released && exec "$WATCHDOG_PYTHON" -Pm "$WATCHDOG_MODULE" $program'

    def __init__(self) -> None:
        # The names are in variables, so that `pkill -f k8sha` does not kill the watchdog too.
        path = os.pathsep.join(
            filter(None, [str(Path(__file__).parents[3]), os.environ.get("PYTHONPATH")])
        )
        env = {
            name: text
            for name, text in os.environ.items()
            if name.startswith(("PYTHON", "LD_", "DYLD_", "HOME"))
        }
        env |= {
            "WATCHDOG_PYTHON": sys.executable,
            "WATCHDOG_MODULE": "pytest_k8sha.core.runtime.watchdog",
            "PYTHONPATH": path,
        }
        self._shell: subprocess.Popen[bytes] | None = None
        with contextlib.suppress(OSError):  # an image may have no shell
            self._shell = subprocess.Popen(
                ["/bin/sh", "-c", self._SCRIPT],
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                env=env,
                cwd="/",
                start_new_session=True,
            )

        self._pipe = self._shell.stdin if self._shell else None

    def watch(self, pid: int) -> None:
        """Tells the watchdog which program to kill."""
        program = ProcessId.of(pid) or ProcessId(pid, 0.0)
        if self._pipe:
            with contextlib.suppress(OSError):
                self._pipe.write(f"{program.pid} {program.created!r}\n".encode())

    def close(self) -> None:
        """Ends the watchdog, and leaves the program alone."""
        if self._shell:
            with self._shell:
                self._shell.kill()


class Program:
    """A program that this process started and that still runs, or has ended.

    ``hostname`` is the host name that it was given; None if it sees the name of this machine.
    """

    def __init__(
        self,
        popen: subprocess.Popen[bytes],
        name: str,
        watchdog: Watchdog | None = None,
        hostname: str | None = None,
    ) -> None:
        self._popen = popen
        self._watchdog = watchdog
        self.name = name
        self.hostname = hostname
        self.id = ProcessId.of(popen.pid) or ProcessId(popen.pid, 0.0)  # one that has ended already

    @property
    def pid(self) -> int:
        return self._popen.pid

    @property
    def code(self) -> int | None:
        """The exit code, negative for a signal; None while it runs."""
        code = self._popen.poll()
        if code is not None and self._watchdog:
            self._watchdog.close()
        return code

    def forget(self) -> None:
        """Lets the program run on without this object; see `ProcessId.collect`."""
        # Popen warns of a program that runs when it is thrown away, and would wait for it.
        self._popen.returncode = 0

    def signal(self, number: int) -> None:
        if self.code is None:
            self._popen.send_signal(number)

    def wait(self, seconds: float) -> int | None:
        """The exit code, or None when it still runs after ``seconds``."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._popen.wait(seconds)
        return self.code

    def end(self, grace: float) -> int | None:
        """SIGTERM (and SIGCONT, should it be stopped), SIGKILL after ``grace`` seconds; the exit code."""
        self.signal(signal.SIGTERM)
        self.signal(signal.SIGCONT)
        if self.wait(grace) is None:
            self.signal(signal.SIGKILL)
        return self.wait(5.0)


def start(
    argv: Sequence[str | Path],
    *,
    log: Path | None = None,
    env: Mapping[str, str] | None = None,
    cwd: Path | None = None,
    die_with_parent: bool = False,
    detached: bool = False,
    hostname: str | None = None,
    pass_fds: Sequence[int] = (),
    user: struct_passwd | None = None,
) -> Program:
    """Starts a program in the background; both its outputs are appended to ``log``.

    ``die_with_parent``: it gets a `Watchdog`. ``detached``: a session of its own, out of reach of the terminal's
    Ctrl-C. With both, Linux also kills it when the calling *thread* ends, so call it from a thread that lives long.
    ``hostname``: the host name that the program sees, where the system allows it (see `Program.hostname`).
    ``pass_fds``: open files that the program inherits under the same numbers.
    ``user``: the account that it runs as, which only root may choose.
    Raises `ProgramUnavailable` when there is no such program.
    """
    api_only.admit_program(argv)
    arguments = [str(argument) for argument in argv]
    with contextlib.ExitStack() as stack:
        out: Any = stack.enter_context(log.open("ab")) if log else subprocess.DEVNULL
        watchdog = Watchdog() if die_with_parent else None

        def launch(name: str | None) -> subprocess.Popen[bytes]:
            return subprocess.Popen(
                arguments,
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=out,
                env=dict(env) if env is not None else None,
                cwd=cwd,
                start_new_session=detached,
                preexec_fn=preexec.function(
                    die_with_parent=die_with_parent and detached, hostname=name
                ),
                pass_fds=tuple(pass_fds),
                user=user.pw_uid if user else None,
                group=user.pw_gid if user else None,
                extra_groups=[] if user else None,
            )

        own_hostname = hostname if _LINUX and hostname else None
        try:
            try:
                popen = launch(own_hostname)
            except subprocess.SubprocessError:
                # The host name was refused, and the child has ended before it ran the program.
                own_hostname = None
                popen = launch(None)
        except OSError as error:
            if watchdog:
                watchdog.close()
            raise ProgramUnavailable(
                f"{arguments[0]} could not be started ({error.strerror})",
                remedy="see `k8sha doctor`",
            ) from error

    if watchdog:
        watchdog.watch(popen.pid)

    return Program(popen, arguments[0], watchdog, own_hostname)


@api_only.exempt()
def can_set_hostname() -> bool:
    """Returns whether `start` can give a program its own host name on this machine."""
    program = start([sys.executable, "-I", "-S", "-c", ""], hostname="k8sha")
    program.end(grace=0)
    return program.hostname is not None


def run(
    argv: Sequence[str | Path],
    *,
    timeout: float,
    env: Mapping[str, str] | None = None,
    cwd: Path | None = None,
    stdin: bytes | None = None,
    check: bool = True,
    whole: bool = False,
    terminal: bool = False,
    die_with_parent: bool = False,
    watch: Callable[[str], object] | None = None,
) -> Completed:
    """Runs a program to completion and returns its output as text. The program always has a
    `Watchdog`.

    * ``timeout`` is in seconds.
    * With ``whole`` it runs in its own session, and its process group is killed on a timeout or an
      interruption. A program started during teardown also gets its own session, so that a closed
      terminal or a second Ctrl-C does not reach it.
    * With ``terminal`` it reads this process's standard input.
    * With ``whole`` and ``die_with_parent``, Linux kills it without waiting for the watchdog.
    * ``watch`` is called every second with the program's standard error so far.

    Raises `ProgramFailed` when it does not end in time or, with ``check``, when its exit code is
    not 0, and `ProgramUnavailable` when there is no such program.
    """
    api_only.admit_program(argv)
    whole = whole or signals.held()
    arguments = [str(argument) for argument in argv]
    pipes: dict[str, Any] = dict.fromkeys(
        ("stdout", "stderr", *([] if terminal else ["stdin"])), subprocess.PIPE
    )
    watchdog = Watchdog()
    try:
        popen = subprocess.Popen(
            arguments,
            env=dict(env) if env is not None else None,
            cwd=cwd,
            start_new_session=whole,
            preexec_fn=preexec.function(die_with_parent=die_with_parent and whole, hostname=None),
            **pipes,
        )
    except OSError as error:
        watchdog.close()
        raise ProgramUnavailable(
            f"{arguments[0]} could not be started ({error.strerror})"
        ) from error

    with contextlib.closing(watchdog), popen:
        try:
            watchdog.watch(popen.pid)
            out, err = _outputs(popen, stdin or b"", timeout, watch)
        except BaseException as error:
            if whole:  # kill before reaping: until then the process group id cannot be reused
                with contextlib.suppress(ProcessLookupError, PermissionError):
                    os.killpg(popen.pid, signal.SIGKILL)

            popen.kill()
            if isinstance(error, subprocess.TimeoutExpired):
                raise ProgramFailed(
                    f"{arguments[0]} did not end within {timeout:g} s",
                    value=commands.join(arguments),
                ) from error
            raise

    result = Completed(
        popen.returncode, out.decode("utf-8", "replace"), err.decode("utf-8", "replace")
    )
    if check and result.code != 0:
        raise ProgramFailed(
            f"{arguments[0]} ended with {result.code}: {result.stderr.strip()[-2000:]}"
        )
    return result


def _outputs(
    popen: subprocess.Popen[bytes],
    stdin: bytes,
    timeout: float,
    watch: Callable[[str], object] | None,
) -> tuple[bytes, bytes]:
    """Waits for the program, and returns its standard output and error. Raises ``TimeoutExpired``."""
    deadline = clock.Deadline(timeout)
    while watch and deadline.left > _WATCH_EVERY:
        try:
            return popen.communicate(stdin, _WATCH_EVERY)
        except subprocess.TimeoutExpired as error:  # the next call returns the output so far again
            watch((error.stderr or b"").decode("utf-8", "replace"))
            stdin = b""  # already being sent

    return popen.communicate(stdin, deadline.left if watch else timeout)


LATE = 1.0
"""Seconds between a SIGINT that may have reached only this process and the SIGTERM sent to the program."""


def interactive(
    argv: Sequence[str | Path],
    *,
    env: Mapping[str, str] | None = None,
    stdout_to_stderr: bool = False,
    pass_fds: Sequence[int] = (),
    meanwhile: Callable[[], None] = lambda: None,
) -> tuple[int, bool]:
    """Runs a program on this process's own terminal; returns its exit code and whether this process was interrupted.

    A Ctrl-C reaches the program as well, and SIGTERM and SIGHUP are passed on; this waits for its end, so that its
    teardown is not cut short. A SIGINT that no terminal sent may have reached this process alone, as from a CI server:
    the program gets a SIGTERM `LATE` seconds after it, which does nothing to one that is ending already.
    With ``stdout_to_stderr`` the program's standard output goes to ours for errors. The program inherits the open
    files ``pass_fds``. ``meanwhile`` is called while it runs; an error of that function is raised only after the
    program has ended.
    """
    api_only.admit_program(argv)
    stdout = sys.stderr.fileno() if stdout_to_stderr else None

    # The handlers come first: the program can be running, and be interrupted, before its pid is known here.
    with contextlib.closing(Watchdog()) as watchdog, SignalForwarder(LATE) as forwarder:
        popen = subprocess.Popen(
            [str(argument) for argument in argv],
            env=env,
            stdout=stdout,
            pass_fds=tuple(pass_fds),
        )
        watchdog.watch(popen.pid)
        forwarder.forward_to(popen.send_signal)

        try:
            meanwhile()
        finally:
            code = popen.wait()
        return code, forwarder.interrupted
