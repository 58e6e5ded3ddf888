"""Selects the members of a workload that a fault of a test hits."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from functools import cache
from typing import TYPE_CHECKING, Any

from pytest_k8sha.clusters.verbs.pods import has_pod_template, own_pods
from pytest_k8sha.core.errors import Inconclusive, UsageError, WaitTimeout
from pytest_k8sha.core.kubernetes.objects import group_of, name_of
from pytest_k8sha.core.kubernetes.pod_status import is_serving, restart_count
from pytest_k8sha.core.runtime import user_functions
from pytest_k8sha.core.wait import eventually
from pytest_k8sha.experiments.databases.selection import pods_behind
from pytest_k8sha.experiments.faults import leaders, preflight
from pytest_k8sha.experiments.faults.experiment import running_on
from pytest_k8sha.experiments.faults.selection import Choice

if TYPE_CHECKING:
    from pytest_k8sha.clusters.cluster import ConnectedCluster
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.experiments.databases.database import Database

__tracebackhide__ = True  # pytest shows the test's line, not this module's frames

type Members = int | str | Sequence[str] | Callable[[Any], object]
"""The argument ``members`` of a fault."""

_ALLOWED = (
    "a number",
    "minority",
    "majority",
    "all",
    "leader",
    "followers",
    "a label selector such as role=primary",
    "a list of pod names",
    "a function that returns pod names",
)
_KEYWORDS = frozenset({"minority", "majority", "all", "leader", "followers"})


def validate(members: object) -> None:
    """Raises `UsageError` for a value that cannot select members."""
    match members:
        case bool():
            is_valid = False
        case int():
            is_valid = members > 0
        case str():
            is_valid = members in _KEYWORDS or "=" in members or "(" in members
        case list() | tuple():
            is_valid = bool(members)
        case _:
            is_valid = members is None or callable(members)

    if not is_valid:
        raise UsageError("`members` selects no pods", value=repr(members), allowed=_ALLOWED)


@dataclass
class WorkloadMembers:
    """The pods of a workload or a custom resource. ``databases`` returns those of its namespace."""

    cluster: ConnectedCluster
    workload: Object
    databases: Callable[[], Sequence[Database]] = tuple

    def __post_init__(self) -> None:
        self.databases = cache(
            self.databases
        )  # the search runs commands in pods, which a fault may prevent

    def __str__(self) -> str:
        return f"{self.workload['kind'].lower()}/{name_of(self.workload)}"

    def pods(self) -> list[Object]:
        """Returns all members, the last of a StatefulSet first."""
        current = self.cluster.get(self.workload)
        if group_of(current) in {"", "apps", "batch"} or has_pod_template(current):
            pods = own_pods(self.cluster.client, current)[::-1]
        else:
            pods = pods_behind(self.cluster, current)
        return list(filter(preflight.runs, pods))

    def ready(self) -> list[Object]:
        """Returns the ready members, when there is one."""
        return eventually(
            lambda: list(filter(is_serving, self.pods())),
            what=f"{self} has a ready pod for the fault to hit",
        )

    def select(self, members: Members) -> list[Object]:
        """Returns the pods that ``members`` stands for. Raises `UsageError` or `Inconclusive` if there are none."""
        # An enclosing fault can make every pod unready.
        if not running_on(self.cluster):
            self.ready()

        if callable(members):
            return self._named(self._ask(members))
        if isinstance(members, int) or members in ("minority", "majority"):
            return self._some(Choice.model_validate({"count": members}))
        if not isinstance(members, str):
            return self._named(members)

        pods = [pod for pod in self.pods() if not self._is_down(pod)]
        if members in {"leader", "followers"}:
            pods = leaders.with_role(members, pods, self.databases())
        elif members != "all":
            return self._labelled(members)

        if not pods:
            raise Inconclusive(f"no running pod of {self} is among the members", value=members)
        return pods

    def successor_test(self, members: Members | None, names: Collection[str]) -> Callable[[], bool]:
        """Returns a function that tells whether another pod than ``names`` has the role by which ``members`` has
        selected them. A number or a list of names is no role."""
        databases = self.databases() if members == "leader" else ()
        namespace = self.workload["metadata"]["namespace"]

        def holders() -> list[str]:
            if callable(members):
                return list(map(name_of, self._named(self._ask(members))))
            if isinstance(members, str) and members not in _KEYWORDS:
                labelled = self.cluster.resource("v1", "Pod").list(namespace, labels=members)
                # A pod that an enclosing fault has stopped keeps the label of its former role.
                running = [pod for pod in self.pods() if not self._is_down(pod)]
                return list({*map(name_of, labelled)} & {*map(name_of, running)})
            # A leader that is cut off may still claim its role, beside its successor.
            hit = [each for each in databases if not set(each.members()).isdisjoint(names)]
            return [name for database in hit for name in database.primaries()]

        def has_successor() -> bool:
            try:
                return not set(holders()) <= set(names)
            except Exception:  # noqa: BLE001 - during an election, a test's client may raise anything
                return False

        return has_successor

    def _some(self, choice: Choice) -> list[Object]:
        """Prefers pods that are ready and have no other fault, and then takes turns."""
        pods = self.pods()
        size = choice.size(len(pods))
        candidates = [pod for pod in pods if not self._is_down(pod)]
        if not 0 < size <= len(candidates):
            raise UsageError(
                f"{self} has too few running pods for these members: {len(candidates)}",
                value=choice.count,
                remedy="select fewer members, or run more replicas; a minority needs three",
            )

        hit = {target.uid for each in running_on(self.cluster) for target in each.report.targets}
        candidates.sort(
            key=lambda pod: (not is_serving(pod), pod["metadata"]["uid"] in hit, restart_count(pod))
        )
        return candidates[:size]

    def _labelled(self, selector: str) -> list[Object]:
        """Waits for the label, which an operator sets some time after an election."""
        resource = self.cluster.resource("v1", "Pod")
        namespace = self.workload["metadata"]["namespace"]

        def matching() -> list[Object]:
            names = set(map(name_of, resource.list(namespace, labels=selector)))
            return [pod for pod in self.pods() if name_of(pod) in names and not self._is_down(pod)]

        try:
            return eventually(matching, what=f"a pod of {self} has the labels {selector}")
        except WaitTimeout:
            problem = f"no running pod of {self} has these labels"
            raise Inconclusive(problem, value=selector, remedy="check the selector") from None

    def _ask(self, function: Callable[[Any], object]) -> Iterable[object]:
        """Calls the function until it names a pod, since there is no leader during an election."""
        try:
            answer = eventually(
                lambda: user_functions.call(
                    function, self.cluster, timeout=leaders.ELECTION_TIMEOUT
                ),
                what="the function `members` returns a pod's name",
                timeout=leaders.ELECTION_TIMEOUT,
            )
        except WaitTimeout as error:
            raise Inconclusive(str(error)) from error

        is_several = isinstance(answer, Iterable) and not isinstance(answer, (str, dict, bytes))
        return answer if is_several else [answer]

    def _named(self, names: Iterable[object]) -> list[Object]:
        by_name = {name_of(pod): pod for pod in self.pods()}
        selected = {}
        for item in names:
            name = name_of(item) if isinstance(item, dict) else str(item).removeprefix("pod/")
            if name not in by_name:
                raise UsageError(f"{self} has no such pod", value=name, allowed=sorted(by_name))
            selected[name] = by_name[name]

        if not selected:
            raise Inconclusive(f"the function `members` returned no pod of {self}")
        return list(selected.values())

    def _is_down(self, pod: Object) -> bool:
        """Whether an enclosing fault has stopped the pod or its node."""
        places = {("Pod", name_of(pod)), ("Node", pod["spec"].get("nodeName"))}
        for experiment in running_on(self.cluster):
            for target in (
                experiment.report.targets if experiment.spec.spec.action == "stop" else ()
            ):
                is_here = target.namespace in {"", pod["metadata"]["namespace"]}
                if is_here and (target.kind, target.name) in places:
                    return True
        return False
