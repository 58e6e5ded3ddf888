"""The group `mutants`: one run of the linter, and one cluster."""

from __future__ import annotations

import copy
import json
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

from ci.comparison import facts, mutants
from ci.comparison.model import Input, RequestLog, Skipped, Step
from ci.comparison.mutants import DoesNotApply, Manifest, Mutant, as_file, filled, objects_in

AUDIT_LOG = "state/fleets/lab/**/audit/member-0.log"

FILL_TIMES = (
    'sed -i -e "s/\\${now}/$(date -u +%FT%TZ)/g"'
    ' -e "s/\\${yesterday}/$(date -u -d yesterday +%FT%TZ)/g"'
    ' -e "s/\\${old}/2020-01-01T00:00:00Z/g"'
)

# Pods get random names and nodes, which two runs would not share. The dumps and the snapshots have pods.
CONTROLLERS = (
    "clusterrole-aggregation-controller",
    "node-lifecycle-controller",
    "root-ca-certificate-publisher-controller",
    "serviceaccount-controller",
)
LAB = {
    "provider": "local",
    "sealed": True,
    "controller_manager_args": [f"controllers={','.join(CONTROLLERS)}"],
    # These would refuse objects depending on the moment at which they notice a policy.
    "admission_off": ["ValidatingAdmissionPolicy", "ResourceQuota", "PodSecurity", "LimitRanger"],
}

APPLIED = 0.8
"""The share of the objects that the API server must accept."""


def inputs(sources: Path) -> Iterator[Input | Skipped]:
    every = list(mutants.load(sources))
    usable = [mutant for mutant in every if mutant.changes_objects]
    others = [mutant for mutant in every if not mutant.changes_objects]

    yield _skipped(others, "they change a control plane, a plan or a backup, and no object")
    yield from _linted(usable)
    yield from _checked(usable, sources)


def _skipped(left_out: list[Mutant], reason: str) -> Skipped:
    names = " ".join(mutant.name for mutant in left_out)
    return Skipped(f"{len(left_out)} mutants", f"{reason}: {names}")


def _linted(usable: list[Mutant]) -> Iterator[Input | Skipped]:
    files = {}
    without_base = []
    for number, mutant in enumerate(usable):
        try:
            objects = filled(mutant.applied_to(objects_in(mutant.base)))
        except DoesNotApply:
            without_base.append(mutant)
        else:
            files[f"mutants/{mutant.name}.yaml"] = as_file(mutants.moved(objects, str(number)))

    yield _skipped(without_base, "a test builds the set-up that they change")
    steps = [
        Step(f"find mutants -type f -exec {FILL_TIMES} {{}} +"),
        Step("k8sha lint mutants --format json", facts.answer("findings"), codes=(0, 1, 2)),
    ]
    yield Input(f"lint of {len(files)} mutants", steps, files)


def _checked(usable: list[Mutant], sources: Path) -> Iterator[Input | Skipped]:
    """A mutant of workloads gets a namespace of its own. The others change their set-up one after the other."""
    apart = []
    sharing: dict[Path | None, list[Mutant]] = defaultdict(list)
    for mutant in usable:
        if _has_own_namespace(mutant):
            apart.append(mutant)
        else:
            sharing[mutant.base].append(mutant)

    tenant = sources / "fixtures" / "tenants" / "good"
    objects = filled(objects_in(tenant), tenant="neighbour")
    left_out = []
    for base, members in sharing.items():
        set_up = objects_in(base)
        for mutant in members:
            if mutant.deletes_objects:
                left_out.append(mutant)
                continue
            try:
                set_up = mutant.applied_to(set_up)
            except DoesNotApply:
                left_out.append(mutant)
        objects += filled(set_up)

    for number, mutant in enumerate(apart):
        objects += mutants.moved(filled(mutant.applied_to(objects_in(mutant.base))), str(number))

    yield _skipped(left_out, "not on the cluster, where they conflict with other mutants")
    yield _cluster(f"checks of {len(usable) - len(left_out)} mutants", objects, sources)


def _has_own_namespace(mutant: Mutant) -> bool:
    if not mutant.base or mutant.base.parent.name != "workloads" or mutant.owner != "core":
        return False
    try:
        objects = mutant.applied_to(objects_in(mutant.base))
    except DoesNotApply:
        return False

    namespaced = [each for each in objects if each["kind"] != "Namespace"]
    return all(each["metadata"].get("namespace") == "shop" for each in namespaced)


def _cluster(name: str, objects: list[Manifest], sources: Path) -> Input:
    definitions: list[Manifest] = []
    for file in sorted(sources.glob("pytest_k8sha/**/fixtures/crd.yaml")):
        definitions += map(_with_writable_status, objects_in(file))

    namespaces = []
    for namespace in sorted(mutants.namespaces_of(objects)):
        namespaces.append(
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}
        )

    # The API server would wait for the Service of an APIService in each discovery.
    kept = [each for each in objects if each.get("kind") != "APIService" and "apiVersion" in each]
    ordered = mutants.distinct([*namespaces, *kept])
    ordered.sort(key=lambda each: each["kind"] != "Namespace")

    tenants = []
    for tenant in ("tenant", "neighbour"):
        personas = {
            "developer": {"user": f"{tenant}-developer", "groups": [f"{tenant}:developers"]},
            "workload": {"serviceAccount": "workload"},
        }
        tenants.append({"name": tenant, "namespaces": [tenant], "personas": personas})

    files = {
        "fleet.yaml": json.dumps({"clusters": {"lab": LAB}}).encode(),
        "tenants.yaml": json.dumps({"tenants": tenants}).encode(),
        "definitions.yaml": as_file(mutants.distinct(definitions)),
        "objects.yaml": as_file(ordered),
    }
    apply = "kubectl apply --server-side --force-conflicts --validate=false -f"
    steps = [
        Step("k8sha up --fleet fleet.yaml"),
        Step(f"{apply} definitions.yaml && kubectl wait crd --all --for condition=Established"),
        # Some mutants are invalid on purpose, or need a kind that only their test defines.
        Step(f"{FILL_TIMES} objects.yaml && {apply} objects.yaml > applied", codes=(0, 1)),
        Step(f"wc -l applied && test $(wc -l < applied) -ge {int(len(ordered) * APPLIED)}"),
        Step(
            "k8sha run --cluster prod=context:lab,tenants=existing:tenants.yaml --api-only --json",
            facts.run_report,
            codes=(0, 1),
            log=RequestLog(AUDIT_LOG, facts.audited_requests),
        ),
    ]
    return Input(name, steps, files)


def _with_writable_status(definition: Manifest) -> Manifest:
    """No operator runs, so the status that a mutant has must be stored with its object."""
    result = copy.deepcopy(definition)
    for version in result["spec"]["versions"]:
        version.pop("subresources", None)
    return result
