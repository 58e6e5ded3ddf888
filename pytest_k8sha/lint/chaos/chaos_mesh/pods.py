"""Rules for faults inside containers: PodChaos, StressChaos, TimeChaos and KernelChaos."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pytest_k8sha.experiments.faults.chaos_mesh import value_formats
from pytest_k8sha.lint.chaos.chaos_mesh import timing
from pytest_k8sha.lint.chaos.chaos_mesh.rule_context import Subject, strings_at
from pytest_k8sha.lint.engine.finding import Rule
from pytest_k8sha.lint.engine.structure import short

if TYPE_CHECKING:
    from pytest_k8sha.core.yaml_io.tree import Node
    from pytest_k8sha.lint.engine.finding import Report

CONTAINERS = Rule(
    "CHL-501",
    "error",
    "container-kill without containerNames",
    "The webhook rejects it; the other actions default to the first container.",
    "write containerNames",
)
GRACE = Rule(
    "CHL-502",
    "warning",
    "A field that the action does not use",
    "gracePeriod is for pod-kill, containerNames for container-kill. On another action the field has no effect, which "
    "is misleading.",
    "remove the field",
)
NO_STRESSOR = Rule(
    "CHL-520",
    "error",
    "A StressChaos without stressors",
    "There is nothing to inject; the webhook rejects it.",
    "write stressors.cpu or stressors.memory",
)
NO_WORKERS = Rule(
    "CHL-521",
    "error",
    "workers: 0",
    "It is admitted, reported as injected, and stresses nothing.",
    "write at least one worker",
)
NO_LOAD = Rule(
    "CHL-522",
    "error",
    "A load or size of zero",
    "It is admitted, reported as injected, and stresses nothing.",
    "write a load or size above zero",
)
SIZE = Rule(
    "CHL-523",
    "error",
    "A size that does not parse",
    'The size of memory is a number with KB, MB, GB, … ("256MB") or a percentage of the memory ("50%").',
    'write a size such as "256MB" or "50%"',
)
TWO_STRESSORS = Rule(
    "CHL-524",
    "warning",
    "stressors combined with stressngStressors",
    "stressngStressors takes precedence; stressors has no effect.",
    "keep one of the two",
)
OFFSET = Rule(
    "CHL-530",
    "error",
    "A timeOffset that does not parse",
    "timeOffset is a Go duration with a sign, such as -10m.",
    "write a Go duration, such as -10m",
)
NO_OFFSET = Rule(
    "CHL-531",
    "error",
    "A timeOffset of zero",
    "It is admitted, reported as injected, and changes no clock.",
    "write an offset other than zero",
)
CLOCK = Rule(
    "CHL-532",
    "error",
    "A clock that Linux does not have",
    "clockIds are names of clock_gettime(2), such as CLOCK_REALTIME; an unknown one makes every injection attempt "
    "fail.",
    "write CLOCK_REALTIME, CLOCK_MONOTONIC or another Linux clock",
)
CHANCE = Rule(
    "CHL-560",
    "error",
    "A KernelChaos that never fails a call",
    "A probability of zero is admitted, reported as injected, and fails nothing.",
    "write a probability from 1 to 100",
)
CALLCHAIN = Rule(
    "CHL-561",
    "warning",
    "A KernelChaos without callchain",
    "Every allocation or I/O of the kernel that the pod causes may fail, not only those of one call.",
    "write callchain with the intended function",
)

CLOCKS = frozenset(
    """CLOCK_REALTIME CLOCK_MONOTONIC CLOCK_PROCESS_CPUTIME_ID CLOCK_THREAD_CPUTIME_ID CLOCK_MONOTONIC_RAW
    CLOCK_REALTIME_COARSE CLOCK_MONOTONIC_COARSE CLOCK_BOOTTIME CLOCK_REALTIME_ALARM
    CLOCK_BOOTTIME_ALARM""".split()  # noqa: SIM905
)


def pod(subject: Subject) -> None:
    """Lints a PodChaos."""
    report = subject.report
    spec = subject.spec
    action = subject.action
    names = spec.entries.get("containerNames")
    is_missing = names is None or not names.value
    # The rule for the containerName of 1.x may have explained that already.
    is_excused = (id(spec), "containerNames") in report.excused
    if action == "container-kill" and is_missing and not is_excused:
        report.add(CONTAINERS, names or spec.get("action"), "it needs containerNames")
    if action == "pod-kill" and names is not None:
        report.add(GRACE, names, "pod-kill deletes the whole pod", key=True)

    grace = spec.get("gracePeriod")
    if grace is not None and action in {"pod-failure", "container-kill"}:
        report.add(GRACE, grace, f"{action} does not use it", key=True)


def stress(subject: Subject) -> None:
    """Lints a StressChaos."""
    report = subject.report
    spec = subject.spec
    stressors = spec.get("stressors")
    raw = spec.get("stressngStressors")

    # vm is the name of 1.x for memory, which `legacy` reports.
    has_stressor = any(spec.get("stressors", name) for name in ("cpu", "memory", "vm"))
    has_none = not has_stressor and (raw is None or raw.value == "")
    # The schema check reports stressors of another type.
    if has_none and (stressors is None or isinstance(stressors.value, dict)):
        report.add(NO_STRESSOR, stressors or spec, "there is no stressor", key=True)
    if has_stressor and raw is not None and raw.value:
        report.add(TWO_STRESSORS, stressors, "stressngStressors is used instead", key=True)

    for name in ("cpu", "memory"):
        workers = spec.get("stressors", name, "workers")
        if workers is not None and isinstance(workers.value, int) and workers.value <= 0:
            report.add(NO_WORKERS, workers, f"{workers.raw} workers stress nothing")

    load = spec.get("stressors", "cpu", "load")
    if load is not None and load.value == 0 and load.value is not False:
        report.add(NO_LOAD, load, "a load of zero")

    memory = spec.get("stressors", "memory")
    if memory is not None:
        _check_memory_size(report, memory)


def _check_memory_size(report: Report, memory: Node) -> None:
    size = memory.get("size")
    if size is None or size.value == "":
        if memory.get("options") is None:
            report.add(NO_LOAD, size or memory, "without size no memory is allocated", key=True)
        return
    if not isinstance(size.value, str):
        return

    percent = value_formats.percent_of_memory(size.value)
    if percent is not None and 0 < percent <= 100:
        return

    is_size = value_formats.is_size(size.value)
    has_only_zeros = not size.value.strip("0. kKmMgGtTpPiIbB")
    if percent == 0 or (is_size and has_only_zeros):
        report.add(NO_LOAD, size, f"{size.value!r} allocates no memory")
    elif percent is not None or not is_size:
        report.add(
            SIZE, size, f"{short(size.value)!r} is not a size or a percentage from 1% to 100%"
        )


def time(subject: Subject) -> None:
    """Lints a TimeChaos."""
    report = subject.report
    spec = subject.spec
    if timing.parsed(report, spec.get("timeOffset"), OFFSET) == 0:
        report.add(NO_OFFSET, spec.get("timeOffset"), "an offset of zero changes no clock")

    for node in strings_at(spec, "clockIds"):
        if node.value not in CLOCKS:
            report.add(CLOCK, node, f"{short(node.value)!r} is not a Linux clock")


def kernel(subject: Subject) -> None:
    """Lints a KernelChaos."""
    report = subject.report
    request = subject.spec.get("failKernRequest")
    if request is None or not isinstance(request.value, dict):
        return
    if request.number("probability") == 0:
        report.add(CHANCE, request.get("probability"), "a probability of zero fails nothing")

    chain = request.get("callchain")
    if chain is None or not chain.value:
        report.add(CALLCHAIN, chain or request, "every call of the pod may fail", key=True)
