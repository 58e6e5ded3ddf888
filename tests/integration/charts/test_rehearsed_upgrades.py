"""`k8sha whatif --change` predicts what the real Helm 3 and Helm 4 then do."""

from __future__ import annotations

from dataclasses import dataclass, field

import pytest
import yaml

from pytest_k8sha.core.kubernetes.object_keys import Key
from pytest_k8sha.core.kubernetes.objects import is_being_deleted, value_at
from pytest_k8sha.core.model import Impact, Verdict
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.results import load
from tests.integration.helpers.federation_rig import obj, open_crd
from tests.integration.systems.test_helm_fixes import find_helm, home  # noqa: F401

SCALED = 3
HOOK = {"helm.sh/hook": "pre-install,pre-upgrade"}
OUTCOMES = {
    "not-in-release": "refused",
    "replicas-conflict": "refused",
    "replicas-reset": "scaled down",
}


@dataclass
class Case:
    """One object in two versions of a chart. Each version has it by the name of its folder."""

    before: dict
    after: dict
    outcome: str
    others: list = field(default_factory=list)
    """The objects that are created without Helm."""

    @property
    def subject(self):
        (manifest,) = (self.after or self.before).values()
        return manifest


def cases_for(major, namespace):
    def definition(name, before, after, outcome, annotations=()):
        crd = open_crd(f"{name}.{namespace}.example.com", "Queue", "Namespaced")
        crd["metadata"]["annotations"] = dict(annotations)
        return Case({before: crd}, {after: crd} if after else {}, outcome)

    def service(name, **metadata):
        manifest = obj("v1", "Service", name, namespace, spec={"ports": [{"port": 80}]})
        manifest["metadata"] |= metadata
        return manifest

    def existing(name, release, outcome):
        owner = {"meta.helm.sh/release-name": release, "meta.helm.sh/release-namespace": namespace}
        live = service(name, annotations=owner, labels={"app.kubernetes.io/managed-by": "Helm"})
        return Case({}, {"templates": service(name)}, outcome, [live])

    def hook(name, before, after, outcome):
        old = service(name, annotations=before)
        new = service(name, annotations=after)
        return Case({"templates": old}, {"templates": new}, outcome)

    def autoscaled(name, outcome, **spec):
        pod = {"containers": [{"name": "app", "image": "app:1"}]}
        spec["selector"] = {"matchLabels": {"app": name}}
        spec["template"] = {"metadata": {"labels": {"app": name}}, "spec": pod}
        chart = {"templates": obj("apps/v1", "Deployment", name, namespace, spec=spec)}

        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": name}
        limits = {"scaleTargetRef": target, "maxReplicas": 5}
        autoscaler = obj("autoscaling/v2", "HorizontalPodAutoscaler", name, namespace, spec=limits)
        return Case(chart, chart, outcome, [autoscaler])

    keep = {"helm.sh/resource-policy": "keep"}
    return {
        "to-crds": definition("to-crds", "templates", "crds", "deleted"),
        "protected": definition("protected", "templates", "crds", "kept", keep),
        "from-crds": definition("from-crds", "crds", "templates", "refused"),
        "dropped": definition("dropped", "crds", None, "kept"),
        "foreign": existing("foreign", "dropped", "refused"),
        "adopted": existing("adopted", "adopted", "kept"),
        "from-hook": hook("from-hook", HOOK, {}, "refused"),
        "to-hook": hook("to-hook", {}, HOOK, "deleted"),
        "kept-hook": hook("kept-hook", {}, HOOK | keep, "kept"),
        "late-hook": hook("late-hook", {}, {"helm.sh/hook": "post-upgrade"}, "kept"),
        "fewer": autoscaled("fewer", {3: "scaled down", 4: "refused"}[major], replicas=1),
        "more": autoscaled("more", {3: "kept", 4: "refused"}[major], replicas=4),
        "equal": autoscaled("equal", "kept", replicas=SCALED),
        "omitted": autoscaled("omitted", "kept"),
    }


class User:
    """Has one version of Helm, and a release for each case."""

    def __init__(self, major, user_home):
        self.program = find_helm(major)
        self.home = user_home
        self.cluster = user_home.kept("c", Impact.DISRUPT)
        self.namespace = f"helm{major}"
        self.folder = user_home.work / self.namespace
        self.env = {"HOME": str(self.folder), "KUBECONFIG": str(self.cluster.state.kubeconfig)}

    def helm(self, verb, name, version, *options, check=True):
        chart = self.folder / version / name
        command = [self.program, verb, name, chart, "--namespace", self.namespace, *options]
        return processes.run(command, env=self.env, timeout=120, check=check)

    def render(self, name, version, manifests):
        """Writes a chart with a ConfigMap that differs in each version, and appends its output to a file."""
        chart = self.folder / version / name
        settings = obj("v1", "ConfigMap", name, self.namespace, data={"version": version})
        files = {f"{folder}/subject.yaml": manifest for folder, manifest in manifests.items()}
        files["Chart.yaml"] = {"apiVersion": "v2", "name": name, "version": "0.1.0"}
        files["templates/settings.yaml"] = settings

        for path, content in files.items():
            (chart / path).parent.mkdir(parents=True, exist_ok=True)
            (chart / path).write_text(yaml.safe_dump(content))

        with (self.folder / f"{version}.yaml").open("a") as output:
            output.write(self.helm("template", name, version, "--include-crds").stdout)

    def install(self, name, case):
        self.helm("install", name, "old", "--create-namespace")
        if case.others:
            self.cluster.apply(case.others)

        if case.subject["kind"] == "Deployment":  # as the autoscaler does under load
            path = f"/apis/apps/v1/namespaces/{self.namespace}/deployments/{name}/scale"
            body = {"spec": {"replicas": SCALED}}
            media_type = "application/merge-patch+json"
            self.cluster.client.request("PATCH", path, body=body, content_type=media_type)

    def predict(self):
        """Returns the outcome for each object that has a failed or inconclusive finding."""
        files = ["--base", self.folder / "old.yaml", "--change", self.folder / "new.yaml"]
        options = ["--cluster=x=context:c", "--skip=AVL-CHG-006", "--out", self.folder / "out"]
        self.home.run("whatif", *files, *options, KUBECONFIG=self.env["KUBECONFIG"])

        outcomes = {}
        for result in load([self.folder / "out" / "record.jsonl"]).results:
            for finding in result.findings:
                if finding.verdict in {Verdict.FAILED, Verdict.INCONCLUSIVE}:
                    outcomes[finding.subject] = OUTCOMES.get(finding.code, finding.code)
        return outcomes

    def upgrade(self, name, case):
        """Returns what the upgrade does to the object."""
        if self.helm("upgrade", name, "new", check=False).code:
            return "refused"

        key = Key.of(case.subject)
        resource = self.cluster.resource(case.subject["apiVersion"], key.kind)
        live = resource.find(key.name, key.namespace)
        if not live or is_being_deleted(live):
            return "deleted"

        replicas = value_at(live, "spec.replicas") or SCALED
        return "scaled down" if replicas < SCALED else "kept"


@pytest.mark.parametrize("major", [3, 4])
def test_the_prediction_is_what_helm_then_does(home, major):  # noqa: F811
    user = User(major, home)
    cases = cases_for(major, user.namespace)
    for name, case in cases.items():
        user.render(name, "old", case.before)
        user.render(name, "new", case.after)
        user.install(name, case)

    predicted = user.predict()
    actual = {name: user.upgrade(name, case) for name, case in cases.items()}

    harmful = [case for case in cases.values() if case.outcome != "kept"]
    assert actual == {name: case.outcome for name, case in cases.items()}
    assert predicted == {str(Key.of(case.subject)): case.outcome for case in harmful}
