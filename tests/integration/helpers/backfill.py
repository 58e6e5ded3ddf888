"""A real Prometheus or VictoriaMetrics that scrapes nothing, and has series of the past."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

from pytest_k8sha.core import clock
from pytest_k8sha.core.network import http_request
from pytest_k8sha.core.runtime import processes
from tests.integration.helpers.monitoring_rig import Programs, program, responds

STEP = 120
DAY = 86400

Series = Mapping[str, Callable[[float], float | None]]
"""For each series, its value at an age in days; None where it does not exist. A counter gives its rate."""


@contextmanager
def prometheus(folder: Path, series: Series, days: int = 7) -> Iterator[str]:
    """Yields the URL."""
    with ExitStack() as stack:
        programs = Programs(folder / "prometheus", folder, stack)
        programs.add_prometheus({"global": {}})

        samples = programs.folder / "samples.txt"
        samples.write_text("".join(_lines(series, days)))
        command = [program("monitoring", "promtool"), "tsdb", "create-blocks-from"]
        command += ["--max-block-duration=500h", "openmetrics", samples, programs.folder / "series"]
        processes.run(command, timeout=300)

        programs.start()
        programs.wait(lambda: responds(f"{programs.url}/-/ready"), "Prometheus is ready")
        yield programs.url


@contextmanager
def victoria_metrics(folder: Path, series: Series, days: int = 7) -> Iterator[str]:
    """Yields the URL."""
    with ExitStack() as stack:
        programs = Programs(folder / "victoria-metrics", folder, stack)
        programs.commands["victoria-metrics"] = [
            str(program("victoria-metrics", "victoria-metrics")),
            f"-httpListenAddr={programs.addresses[0]}",
            f"-storageDataPath={programs.folder / 'series'}",
            "-search.disableCache",
        ]
        programs.start()
        programs.wait(lambda: responds(f"{programs.url}/health"), "VictoriaMetrics is ready")

        samples = "".join(_lines(series, days)).encode()
        url = f"{programs.url}/api/v1/import/prometheus"
        assert http_request.ask("POST", url, samples, timeout=60).status == 204

        assert responds(f"{programs.url}/internal/force_flush")
        programs.await_series(f'last_over_time({{__name__!=""}}[{days}d])', len(series))
        yield programs.url


def _lines(series: Series, days: int) -> Iterator[str]:
    now = int(clock.epoch())
    for name, value_at in series.items():
        total = 0.0
        # The series go on for an hour, so that they do not end during a slow test.
        for time in range(now - days * DAY, now + 3600, STEP):
            value = value_at((now - time) / DAY)
            if value is not None:
                total += value * STEP
                yield f"{name} {total if '_total{' in name else value} {time}\n"
    yield "# EOF\n"
