"""Runs an input with one version, and keeps the outputs in the cache."""

from __future__ import annotations

import gzip
import json
import os
import resource
import signal
import subprocess  # noqa: TID251 - the package is what is compared, so its helpers cannot be used
import tempfile
import time  # noqa: TID251 - as above
from dataclasses import asdict
from pathlib import Path

from ci.comparison.differences import NoResult, facts_of
from ci.comparison.model import Input, Output, Step
from ci.comparison.versions import CACHE, Version

TIMEOUT = 1200
"""The seconds that one command may take."""

PASSED_ON = (
    *("HOME", "LANG", "LC_ALL", "TMPDIR", "USER", "XDG_CACHE_HOME"),
    *("K8SHA_BIN_DIR", "K8SHA_CACHE", "K8SHA_MIRROR"),
)
"""Other variables could name a real cluster, a receiver of notifications, or the code of this checkout."""


def outputs_of(version: Version, given: Input, *, again: bool = False) -> list[Output]:
    """Returns the output of each step. Raises `NoResult`, which is never cached."""
    cached = CACHE / "results" / version.digest / f"{given.digest()[:16]}.json.gz"
    if cached.exists() and not again:
        return [Output(**fields) for fields in json.loads(gzip.decompress(cached.read_bytes()))]

    with tempfile.TemporaryDirectory(prefix="compare-") as folder:
        outputs = _run_steps(given, version.environment(), Path(folder))

    # The first result stays, so that every later version is compared with the same one.
    if not cached.exists():
        cached.parent.mkdir(parents=True, exist_ok=True)
        partial = cached.with_suffix(f".{os.getpid()}")
        partial.write_bytes(gzip.compress(json.dumps(list(map(asdict, outputs))).encode(), 1))
        partial.replace(cached)
    return outputs


def _run_steps(given: Input, environment: Path, folder: Path) -> list[Output]:
    for name, content in given.files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)

    outputs = []
    try:
        for step in given.steps:
            output = _run(step, environment, folder)
            facts_of(step, output)  # later steps depend on this one
            outputs.append(output)
    finally:
        if any(folder.glob("state/*/*")):
            _run(Step("k8sha down --all --force; k8sha recover"), environment, folder)
    return outputs


def _run(step: Step, environment: Path, folder: Path) -> Output:
    variables = {name: os.environ[name] for name in PASSED_ON if name in os.environ}
    variables["PATH"] = f"{environment / 'bin'}:{os.environ['PATH']}:/usr/sbin"
    variables["K8SHA_STATE"] = str(folder / "state")
    variables["KUBECONFIG"] = str(folder / "state" / "fleets" / "lab" / "kubeconfig")

    logged_before = len(_log(step, folder))
    cpu_before = _cpu_seconds()
    started = time.monotonic()
    with subprocess.Popen(
        ["/bin/sh", "-c", step.command],
        cwd=folder,
        env=variables,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        process_group=0,
    ) as process:
        try:
            stdout, stderr = process.communicate(timeout=TIMEOUT)
        except subprocess.TimeoutExpired as error:
            raise NoResult(f"`{step.command}` did not end within {TIMEOUT} s") from error
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)

    return Output(
        code=process.returncode,
        wall_seconds=time.monotonic() - started,
        cpu_seconds=_cpu_seconds() - cpu_before,
        stdout=stdout.replace(str(folder), ".").replace(environment.name, "ENVIRONMENT"),
        stderr=stderr,
        requests=_log(step, folder)[logged_before:],
    )


def _log(step: Step, folder: Path) -> str:
    files = sorted(folder.glob(step.log.pattern)) if step.log else []
    return "".join(file.read_text() for file in files)


def _cpu_seconds() -> float:
    """The time of the programs that were waited for. That excludes a cluster that `k8sha up` keeps."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
