"""Three tenants with generated RBAC objects, and an authorizer that names a random one of overlapping bindings."""

from __future__ import annotations

from copy import deepcopy
from itertools import product
from types import SimpleNamespace

from pytest_k8sha.checks.tenancy.forbidden_requests import forbid_rights
from pytest_k8sha.checks.tenancy.rbac import access_matrix, bound_subjects, public_bindings
from pytest_k8sha.clusters.kube.discovery import Kind
from pytest_k8sha.core.model import ObjectRef
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.models.rbac.access_types import Pair
from pytest_k8sha.models.rbac.authorizers import RULES
from pytest_k8sha.models.tenants.tenant import Persona, Tenant
from tests.unit.checks.tenancy.test_public_bindings import DISCOVERY, USERS, binding, rbac
from tests.unit.uncached import uncached

TEAMS = ("bank", "lab", "shop")
VERBS = ("get", "list", "delete")
RESOURCES = ("secrets", "configmaps", *(f"things{letter}" for letter in "abcdefghijklm"))
"""More than the twelve that a message lists."""
SUBJECTS = ("Group bank", "User ann-of-bank", "Group lab", USERS)


def generated(rng):
    """Returns roles and bindings that overlap."""

    def some(values, most):
        return ["*"] if rng.random() < 0.15 else rng.sample(values, rng.randint(1, most))

    def rule():
        names = ["ca", "key"][: rng.choice([0, 0, 0, 1, 2])]
        resources = some(RESOURCES, rng.choice([2, len(RESOURCES)]))
        return {
            "verbs": some(VERBS, 3),
            "apiGroups": [""],
            "resources": resources,
            "resourceNames": names,
        }

    objects = [
        rbac("ClusterRole", f"role-{n}", rules=[rule() for _ in range(rng.randint(1, 3))])
        for n in range(3)
    ]
    for number in range(rng.randint(3, 6)):
        one = binding(
            rng.choice(SUBJECTS),
            f"role-{rng.randrange(3)}",
            rng.choice(["", "shop", "shop", "lab"]),
        )
        one["metadata"]["name"] = f"binding-{number}"
        one["subjects"] += binding(rng.choice(SUBJECTS))["subjects"] * rng.randint(0, 1)
        objects.append(one)
    return objects


def closed(objects, rng):
    """Returns a copy without one binding, subject, rule, verb, resource or name, or with a narrower wildcard."""
    objects = deepcopy(objects)
    rules = [rule for obj in objects for rule in obj.get("rules", [])]
    lists = [objects, *(obj.get("subjects") or obj.get("rules") for obj in objects)]
    lists += [
        rule[key]
        for rule in rules
        for key in ("verbs", "resources", "resourceNames")
        if rule[key][1:]
    ]
    wildcards = [
        (rule, key) for rule in rules for key in ("verbs", "resources") if rule[key] == ["*"]
    ]
    if wildcards and rng.random() < 0.2:
        rule, key = rng.choice(wildcards)
        rule[key] = rng.sample(VERBS if key == "verbs" else RESOURCES, 2)
        return objects
    bindings = [obj for obj in objects if "subjects" in obj]
    if bindings and rng.random() < 0.4:
        objects.remove(rng.choice(bindings))
        return objects
    chosen = rng.choice([entries for entries in lists if entries])
    del chosen[rng.randrange(len(chosen))]
    return objects


class World:
    """A cluster with these objects. ``rng`` decides the order of lists, and which binding a review names."""

    name = "x"
    ref = ObjectRef.for_name(name, "Cluster")
    kinds = tuple(Kind("", "v1", name, name, True, frozenset(VERBS)) for name in RESOURCES)

    def __init__(self, objects, rng):
        own = rbac(
            "ClusterRole",
            "own",
            rules=[{"verbs": ["get"], "apiGroups": [""], "resources": ["configmaps"]}],
        )
        defaults = [DISCOVERY, binding(USERS, "system:discovery"), own]
        self.objects = [
            *defaults,
            *(binding(f"Group {team}", "own", team) for team in TEAMS),
            *objects,
        ]
        self.rng = rng
        self.client = self._client("root", ())
        self.tenants = [
            Tenant(
                self,
                team,
                (team,),
                {"developer": Persona(self, "developer", user=f"ann-of-{team}", groups=(team,))},
            )
            for team in TEAMS
        ]
        uncached(self)

    def resource(self, _, kind):
        def listed(namespace="", **_):
            found = [
                o
                for o in self.objects
                if o["kind"] == kind and namespace in {"", o["metadata"].get("namespace")}
            ]
            return sorted(
                found, key=lambda o: (o["metadata"].get("namespace", ""), o["metadata"]["name"])
            )

        def find(name, _):
            return next((o for o in listed() if o["metadata"]["name"] == name), None)

        return SimpleNamespace(list=listed, find=find)

    def _client(self, user, groups):
        def request(_, path, body):
            spec = body.get("spec", {})
            if path == RULES:
                rules = [rule for _, rule in self._rules(user, groups, spec["namespace"])]
                return {"status": {"resourceRules": self.rng.sample(rules, len(rules))}}
            if "resourceAttributes" not in spec:
                return {"status": {"userInfo": {"username": user}}}
            reasons = self.reasons(spec["user"], spec["groups"], **spec["resourceAttributes"])
            first = [reason for reason in reasons if "ClusterRoleBinding" in reason] or reasons
            return {"status": {"allowed": True, "reason": self.rng.choice(first)} if first else {}}

        discovery = SimpleNamespace(kinds=self.kinds, unavailable={})
        return SimpleNamespace(request=request, impersonate=self._client, discovery=discovery)

    def _rules(self, user, groups, namespace):
        roles = {obj["metadata"]["name"]: obj["rules"] for obj in self.objects if "rules" in obj}
        for obj in self.objects:
            where, name = obj["metadata"].get("namespace"), obj["metadata"]["name"]
            subject = next(
                (s for s in obj.get("subjects", []) if s["name"] in {user, *groups}), None
            )
            if subject and where in {None, namespace}:
                role, quoted = obj["roleRef"]["name"], f"{name}/{where}" if where else name
                reason = f'RBAC: allowed by {obj["kind"]} "{quoted}" of ClusterRole "{role}" to {subject["kind"]}'
                yield from (
                    (f'{reason} "{subject["name"]}"', r)
                    for r in roles.get(role, [])
                    if "resources" in r
                )

    def reasons(self, user, groups, verb, resource, namespace="", name="", **_):
        return [
            reason
            for reason, rule in self._rules(user, groups, namespace)
            if {verb, "*"} & {*rule["verbs"]} and {resource, "*"} & {*rule["resources"]}
            if name in (rule.get("resourceNames") or [name])
        ]

    def access(self):
        """Returns all that a user may do in the namespace of another tenant."""
        return {
            (team, *request)
            for team in TEAMS
            for request in product(VERBS, RESOURCES, {*TEAMS} - {team}, ("", "ca", "key"))
            if self.reasons(f"ann-of-{team}", (team, "system:authenticated"), *request)
        }

    def findings(self):
        """Returns the findings of the access checks, by check."""
        judges = {
            check: Judge() for check in ("TEN-ACC-001", "TEN-ACC-005", "TEN-ACC-010", "TEN-ACC-011")
        }
        access_matrix.judge_neighbours(judges["TEN-ACC-001"], self, self.tenants)
        questions = [(tenant.persona("developer"), TEAMS) for tenant in self.tenants]
        forbid_rights(
            judges["TEN-ACC-005"], questions, [Pair(verb, "", "secrets") for verb in VERBS]
        )
        bound_subjects.judge_members(judges["TEN-ACC-010"], self, self.tenants)
        public_bindings.judge_public(judges["TEN-ACC-011"], self)
        return {check: judge.findings for check, judge in judges.items()}
