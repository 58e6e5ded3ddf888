"""The ready endpoints of each Service before and after a change."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from pytest_k8sha.core.finding import Finding
from pytest_k8sha.core.grouping import grouped
from pytest_k8sha.core.kubernetes.endpoints import serving_pods
from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.ports import target_container
from pytest_k8sha.whatif.change.effects import harmful

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object
    from pytest_k8sha.whatif.change.states import Rehearsal, State


def effects(rehearsal: Rehearsal) -> Iterator[Finding]:
    """Yields the Services whose endpoints or ports change. The loss of more than half of the endpoints fails."""
    rehearsal.require("services")
    before = dict(_services(rehearsal.before))
    after = dict(_services(rehearsal.after))
    for key, (spec, pods) in after.items():
        if key not in before:
            yield Finding.passed(key, f"it is new, and has {len(pods)} endpoints")
            continue

        old_spec, old_pods = before[key]
        if old_spec.get("selector") and not spec.get("selector"):
            yield Finding.inconclusive(
                key, "it no longer has a selector, so Kubernetes does not update its endpoints"
            )
        elif len(pods) != len(old_pods):
            text = f"{len(old_pods)} → {len(pods)} endpoints"
            is_drop = _is_drop(len(old_pods), len(pods))
            yield harmful(key, text, "endpoints-lost") if is_drop else Finding.passed(key, text)

        if pods and old_pods and not _is_drop(len(old_pods), len(pods)):
            yield from _ports(key, before[key], after[key])


def _ports(
    key: Key, before: tuple[Object, list[Object]], after: tuple[Object, list[Object]]
) -> Iterator[Finding]:
    """Yields the ports of a Service that are removed, or whose target port the pods lack after the change."""
    old_spec, old_pods = before
    new_spec, new_pods = after
    ports = {(port["port"], port["protocol"]): port for port in new_spec.get("ports") or ()}
    for old in old_spec.get("ports") or ():
        number = old["port"]
        count = _declaring(old_pods, old)
        new = ports.get((number, old["protocol"]))
        if not new:
            yield Finding.inconclusive(
                key, f"port {number} is removed; the copy cannot tell whether clients use it"
            )
            continue

        # A named target port reaches only the pods that declare it. A number reaches every pod, declared or not.
        target = new["targetPort"]
        remaining = _declaring(new_pods, new)
        if isinstance(target, str):
            count = count if isinstance(old["targetPort"], str) else len(old_pods)
            if _is_drop(count, remaining):
                text = f"{count} → {remaining} endpoints on port {number}: pods lack a port named {target}"
                yield harmful(key, text, f"endpoints-lost:{number}")
        elif not remaining and (count or target != old["targetPort"]):
            yield Finding.inconclusive(
                key, f"port {number} leads to port {target}, which no pod declares"
            )


def _is_drop(before: int, after: int) -> bool:
    return 2 * after < before


def _declaring(pods: Iterable[Object], entry: Object) -> int:
    """Returns how many of the pods declare the target of a Service's port."""
    return sum(target_container(entry, pod["spec"]) is not None for pod in pods)


def _services(state: State) -> Iterator[tuple[Key, tuple[Object, list[Object]]]]:
    """Yields each Service with its spec and the pods that are its ready endpoints."""
    by_namespace = grouped((pod["metadata"]["namespace"], pod) for pod in state.snapshot["pods"])

    for service in state.snapshot["services"]:
        key = Key.of(service)
        yield key, (service["spec"], serving_pods(service, by_namespace.get(key.namespace, ())))
