"""Declared references, claims, limits and quorums are reported when the files show a mistake, and only then."""

from __future__ import annotations

import json
from functools import cache

import pytest

from pytest_k8sha.core.errors import EnvironmentFailure
from pytest_k8sha.core.registry import systems
from pytest_k8sha.lint import linter, reference
from pytest_k8sha.lint.relations import paths, schema
from pytest_k8sha.lint.sources import files
from tests import third_party

FILES = [
    file for system in systems() if (file := system.fixtures.with_name(schema.FILE_NAME)).is_file()
]
VERSIONS = {
    "Deployment": "apps/v1",
    "ClusterRoleBinding": "rbac.authorization.k8s.io/v1",
    "Kustomization": "kustomize.toolkit.fluxcd.io/v1",
    "HelmRelease": "helm.toolkit.fluxcd.io/v2",
    "MariaDB": "k8s.mariadb.com/v1alpha1",
    "KafkaNodePool": "kafka.strimzi.io/v1",
    "HorizontalPodAutoscaler": "autoscaling/v2",
    "IngressRoute": "traefik.io/v1alpha1",
    "BGPPeer": "metallb.io/v1beta2",
    "CronJob": "batch/v1",
    "Kafka": "kafka.strimzi.io/v1",
    "Rollout": "argoproj.io/v1alpha1",
    "ScaledObject": "keda.sh/v1alpha1",
    "ExternalSecret": "external-secrets.io/v1",
    **dict.fromkeys(
        ["ClusterPropagationPolicy", "ClusterOverridePolicy"], "policy.karmada.io/v1alpha1"
    ),
    **dict.fromkeys(["Schedule", "Restore"], "velero.io/v1"),
    **dict.fromkeys(["Cluster", "ScheduledBackup"], "postgresql.cnpg.io/v1"),
    **dict.fromkeys(["Application", "AppProject"], "argoproj.io/v1alpha1"),
    **dict.fromkeys(["Certificate", "Issuer", "ClusterIssuer"], "cert-manager.io/v1"),
}


def obj(kind, name, namespace="shop", labels=None, **fields):
    metadata = {"name": name, "labels": labels or {}} | (
        {"namespace": namespace} if namespace else {}
    )
    return {"apiVersion": VERSIONS.get(kind, "v1"), "kind": kind, "metadata": metadata, **fields}


def web(**container):
    pod = {
        "serviceAccountName": "web",
        "containers": [{"name": "web", "image": "web:1", **container}],
    }
    template = {"metadata": {"labels": {"app": "web"}}, "spec": pod}
    return obj(
        "Deployment",
        "web",
        spec={"selector": {"matchLabels": {"app": "web"}}, "template": template},
    )


def reads(*names, **more):
    sources = [
        {"valueFrom": {"secretKeyRef": {"name": name, "key": "token", **more}}} for name in names
    ]
    return web(env=[{"name": f"T{index}", **source} for index, source in enumerate(sources)])


def secret(name, namespace="shop", key="token"):
    return obj("Secret", name, namespace, stringData={key: "x"})


def certificate(name="site", **spec):
    return obj(
        "Certificate", name, spec={"secretName": name, "issuerRef": {"name": "acme"}, **spec}
    )


def binding(namespace):
    role = {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"}
    subjects = [{"kind": "ServiceAccount", "name": "web", "namespace": namespace}]
    return obj("ClusterRoleBinding", "web", "", roleRef=role, subjects=subjects)


def controllers(name, replicas):
    spec = {"replicas": replicas, "roles": ["controller"]}
    return obj("KafkaNodePool", name, labels={"strimzi.io/cluster": "events"}, spec=spec)


def project(*namespaces):
    return obj("AppProject", "team", "argocd", spec={"sourceNamespaces": namespaces})


def backup(**spec):
    return obj("ScheduledBackup", "nightly", spec={"cluster": {"name": "orders"}, **spec})


def route(port):
    return obj(
        "IngressRoute", "web", spec={"routes": [{"services": [{"name": "web", "port": port}]}]}
    )


def scaled(**counts):
    return obj(
        "ScaledObject",
        "web",
        spec={"scaleTargetRef": {"name": "web"}, "triggers": [{"type": "cron"}], **counts},
    )


def release(namespace, **spec):
    return obj("HelmRelease", "web", namespace, spec={"releaseName": "web", **spec})


def peer(**timers):
    return obj("BGPPeer", "router", spec=timers)


def cron_job(**spec):
    pod = {"restartPolicy": "Never", "containers": [{"name": "report", "image": "report:1"}]}
    job = {"spec": {"template": {"spec": pod}}}
    return obj("CronJob", "report", spec={"schedule": "0 3 * * *", "jobTemplate": job, **spec})


def lint(*objects, also=()):
    texts = [files.Text("app/a.yaml", "\n---\n".join(map(json.dumps, objects))), *also]
    return linter.lint(files.Texts(texts))


def found(result):
    ours = (f for f in result.findings if f.rule.id in {"LNT-115", "LNT-116", "LNT-117", "LNT-118"})
    return [f"{finding.severity} {finding.code}" for finding in ours]


APPLICATION = obj("Application", "web", spec={"project": "team"})
BACKUP = obj("ScheduledBackup", "nightly", spec={"cluster": {"name": "orders"}})
GALERA = {"replicas": 4, "galera": {"enabled": True}}
LEASE = "--leader-elect-lease-duration=20s"
WITH_PLUGIN = obj("Cluster", "orders", spec={"plugins": [{"name": "archive"}]})
WITH_STORE = obj(
    "Cluster", "orders", spec={"backup": {"barmanObjectStore": {"destinationPath": "s3://b"}}}
)
SERVICE = obj("Service", "web", spec={"ports": [{"name": "http", "port": 80, "targetPort": 8080}]})
TARGET = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
AUTOSCALER = obj(
    "HorizontalPodAutoscaler", "web", spec={"scaleTargetRef": TARGET, "maxReplicas": 4}
)

ONE_TRANSACTION_REPLICA = {"kafka": {"config": {"transaction.state.log.replication.factor": 1}}}
REMOTE = {"storageNamespace": "helm", "kubeConfig": {"secretRef": {"name": "kubeconfig"}}}

MISTAKES = [
    ("warning contradiction:stopDelay", obj("Cluster", "orders", spec={"stopDelay": 90})),
    (
        "warning contradiction:transaction.state.log.replication.factor",
        obj("Kafka", "events", spec=ONE_TRANSACTION_REPLICA),
    ),
    ("error contradiction:keepaliveTime", peer(holdTime="0s", keepaliveTime="10s")),
    ("error contradiction:holdTime", peer(holdTime="2s")),
    ("error contradiction:minReplicaCount", scaled(minReplicaCount=1, maxReplicaCount=0)),
    ("error contradiction:renewBefore", certificate(renewBefore="0s")),
    (
        "error contradiction:progressDeadlineSeconds",
        obj("Rollout", "web", spec={"progressDeadlineSeconds": 0}),
    ),
    ("warning contradiction:startingDeadlineSeconds", cron_job(startingDeadlineSeconds=0)),
    (
        "warning claimed-twice:web",
        release("shop", storageNamespace="helm"),
        release("bank", storageNamespace="helm"),
    ),
    ("warning claimed-twice:web", release("shop"), release("bank", storageNamespace="shop")),
    ("error missing-field:orders", BACKUP, WITH_PLUGIN),
    ("error missing-field:orders", backup(method="volumeSnapshot"), WITH_STORE),
    (
        "error missing-field:orders",
        backup(method="plugin", pluginConfiguration={"name": "archive"}),
        WITH_STORE,
    ),
    (
        "warning missing-member:orders",
        backup(method="plugin", pluginConfiguration={"name": "other"}),
        WITH_PLUGIN,
    ),
    ("warning missing-member:web", route(8080), SERVICE),
    ("note replicas-set", AUTOSCALER, web() | {"spec": web()["spec"] | {"replicas": 2}}),
    ("warning missing-target:payment", reads("payment"), secret("payments")),
    ("warning missing-target:payment", reads("payment"), secret("payment-7hg2k9bt5c")),
    ("warning other-namespace:payment", reads("payment"), secret("payment", "bank")),
    ("warning other-kind:payment", reads("payment"), obj("ConfigMap", "payment")),
    ("warning missing-key:payment", reads("payment"), secret("payment", key="password")),
    ("warning other-namespace:web", web(), obj("ServiceAccount", "web"), binding("bank")),
    ("warning other-kind:acme", certificate(), obj("ClusterIssuer", "acme", "")),
    ("warning missing-target:orders", BACKUP, obj("Cluster", "postgres")),
    (
        "warning other-kind:cache",
        obj("HelmRelease", "web", spec={"dependsOn": [{"name": "cache"}]}),
        obj("Kustomization", "cache"),
    ),
    ("error namespace-not-admitted:team", APPLICATION, project("bank")),
    ("warning claimed-twice:site", certificate(), certificate("other", secretName="site")),
    ("error contradiction:renewBefore", certificate(renewBefore="2200h")),
    (
        "warning contradiction:schedule",
        obj("Schedule", "s", spec={"schedule": "@weekly", "template": {"ttl": "72h"}}),
    ),
    ("warning contradiction:args", web(args=[LEASE, "--leader-elect-renew-deadline=20s"])),
    ("warning contradiction:args", web(args=[LEASE, "--leader-elect-renew-deadline", "20s"])),
    ("error even-quorum", obj("MariaDB", "db", spec=GALERA)),
    ("warning even-quorum", controllers("a", 3), controllers("b", 1)),
    (
        "warning namespace-not-admitted:team",
        obj("Application", "web", "default", spec={"project": "team"}),
        project(),
    ),
    (
        "warning other-namespace:team",
        obj("Application", "web", "argocd", spec={"project": "team"}),
        obj("AppProject", "team"),
    ),
    ("error contradiction:idleReplicaCount", scaled(idleReplicaCount=0)),
    (
        "error contradiction:minSyncReplicas",
        obj(
            "Cluster", "db", spec={"instances": 3, "storage": {"size": "1Gi"}, "minSyncReplicas": 1}
        ),
    ),
    (
        "warning missing-target:patch",
        obj("Restore", "r", spec={"resourceModifier": {"kind": "configmap", "name": "patch"}}),
        obj("ConfigMap", "patchs"),
    ),
    (
        "warning claimed-twice:web",
        *(
            obj("HelmRelease", name, spec={"releaseName": "web", "targetNamespace": name})
            for name in "ab"
        ),
    ),
]
CORRECT = {
    "BGP without keepalives": [peer(holdTime="0s", keepaliveTime="0s")],
    "releases in their own namespaces": [release("shop"), release("bank")],
    "releases behind two kubeconfigs": [release("shop", **REMOTE), release("bank", **REMOTE)],
    "the default backup method": [BACKUP, WITH_STORE],
    "a backup by a plugin": [
        backup(method="plugin", pluginConfiguration={"name": "archive"}),
        WITH_PLUGIN,
    ],
    "a backup method in a variable": [backup(method="${METHOD}"), WITH_PLUGIN],
    "a port by its number": [route(80), SERVICE],
    "a port by its name": [route("http"), SERVICE],
    "an autoscaler that owns the replicas": [AUTOSCALER, web()],
    "a Secret from elsewhere": [reads("payment"), secret("mail")],
    "a similar Secret that is in use": [reads("payment", "payments"), secret("payments")],
    "a numbered Secret": [reads("shard-1"), secret("shard-2")],
    "an optional key": [reads("payment", optional=True), secret("payment", key="password")],
    "a Secret that is filled in later": [reads("payment"), obj("Secret", "payment")],
    "a Secret that a controller creates": [reads("site"), secret("sites"), certificate()],
    "a namespace that is chosen later": [reads("payment"), secret("payment", "")],
    "a bound account": [web(), obj("ServiceAccount", "web"), binding("shop")],
    "a kind of another controller": [
        certificate(issuerRef={"name": "acme", "kind": "Vault"}),
        obj("Issuer", "acme"),
    ],
    "a variable": [
        certificate(issuerRef={"name": "${ISSUER}"}, renewBefore="${TIME}"),
        obj("Issuer", "acme"),
    ],
    "an admitted namespace": [APPLICATION, project("sh*")],
    "a lease that outlasts its deadline": [web(args=[LEASE, "--leader-elect-renew-deadline=15s"])],
    "an accepted even number": [
        obj("MariaDB", "db", spec=GALERA | {"replicasAllowEvenNumber": True})
    ],
    "a minimum that is written as zero": [scaled(idleReplicaCount=0, minReplicaCount=0)],
    "a patch that leaves out the other value": [
        obj("Certificate", "site", spec={"renewBefore": "2200h"})
    ],
    "a Secret that the operator generates": [
        obj("MariaDB", "db", spec={"rootPasswordSecretKeyRef": {"name": "root", "generate": True}}),
        secret("roots"),
    ],
    "a schedule of the lost cluster": [
        obj("Restore", "r", spec={"scheduleName": "daily"}),
        obj("Schedule", "dayly"),
    ],
    "a Secret that is merged": [
        obj(
            "ExternalSecret",
            name,
            spec={"target": {"name": "db", "creationPolicy": "CreateOrMerge"}},
        )
        for name in "ab"
    ],
    "an override for the whole cluster": [
        obj("ClusterPropagationPolicy", "all", "", spec={"dependentOverrides": ["images"]}),
        obj("ClusterOverridePolicy", "images", ""),
    ],
    "replicas that do not vote": [obj("MariaDB", "db", spec={"replicas": 2})],
    "pools that are odd together": [controllers("a", 2), controllers("b", 1)],
    "fields of other types": [
        certificate(issuerRef=[1], duration={}, secretName=[]),
        obj("MariaDB", "db", spec="x"),
    ],
}


@pytest.mark.parametrize("case", MISTAKES, ids=lambda case: case[0])
def test_a_mistake_is_reported_once(case):
    assert found(lint(*case[1:])) == [case[0]]


@pytest.mark.parametrize("name", CORRECT)
def test_correct_manifests_have_no_finding(name):
    assert found(lint(*CORRECT[name])) == []


@pytest.mark.parametrize(("start", "is_refused"), [("@hourly", True), ("0 * * * *", False)])
def test_keda_takes_no_cron_descriptor(start, is_refused):
    result = lint(
        scaled(triggers=[{"type": "cron", "metadata": {"start": start, "end": "30 * * * *"}}])
    )
    assert any(finding.rule.id == "LNT-120" for finding in result.findings) == is_refused


def test_two_autoscalers_are_reported_once_next_to_keda():
    """Kubernetes and KEDA both declare this claim, with different effects."""
    second = obj("HorizontalPodAutoscaler", "other", spec=AUTOSCALER["spec"])
    assert found(lint(AUTOSCALER, second, scaled(scaleTargetRef={"name": "worker"}))) == [
        "warning claimed-twice:web"
    ]


def test_a_target_without_a_sign_of_a_mistake_is_unknown():
    result = lint(BACKUP, obj("Cluster", "postgres", "bank"))
    assert (found(result), [entry[0] for entry in result.unknown]) == ([], ["LNT-115"])


def test_a_target_may_be_in_a_file_that_cannot_be_read():
    assert (
        found(lint(BACKUP, obj("Cluster", "postgres"), also=[files.Text("app/b.yaml", "kind: [")]))
        == []
    )


def test_a_target_may_be_in_a_folder_that_is_linted_separately():
    other = "\n---\n".join(json.dumps(obj("Cluster", name)) for name in ("postgres", "orders"))
    assert (
        found(lint(BACKUP, obj("Cluster", "postgres"), also=[files.Text("base/b.yaml", other)]))
        == []
    )


def test_only_the_files_of_mentioned_systems_are_parsed():
    assert schema.declared_for(set()) == schema.read(schema.KUBERNETES)
    groups = {group for kinds, _ in schema.declared_for({"velero.io"}) for group, _ in kinds}
    assert "velero.io" in groups
    assert "keda.sh" not in groups


def test_an_unknown_key_is_an_error(tmp_path):
    (file := tmp_path / schema.FILE_NAME).write_text(
        "A.example.com: {quorums: [{at: size, effect: x, odd: true}]}"
    )
    with pytest.raises(EnvironmentFailure):
        schema.read(file)


REMOVED = {"spec.kafka.replicas", "spec.zookeeper.replicas"}
"""Strimzi had these fields before node pools and KRaft replaced them."""


@cache
def crds():
    documents = (
        crd
        for file in third_party.data("crds").glob("*.yaml")
        for crd in third_party.documents(file)
    )
    return {
        (crd["spec"]["group"], crd["spec"]["names"]["kind"]): [
            version["schema"]["openAPIV3Schema"] for version in crd["spec"]["versions"]
        ]
        for crd in documents
    }


def has_path(node, steps):
    """Whether a schema has a path, and the fields of its conditions. A mapping without properties has any."""
    if not steps:
        return True
    if steps[0].startswith("["):
        item, condition = (
            node.get("items", node),
            steps[0][1:-1].removeprefix("!").partition("=")[0],
        )
        return has_path(item, paths.alternatives(condition)[0]) and has_path(item, steps[1:])
    if "properties" not in node:
        return node.get("type", "object") == "object"
    return (key := steps[0].strip("'")) in node["properties"] and has_path(
        node["properties"][key], steps[1:]
    )


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.parent.name)
def test_each_declared_path_is_in_the_crd(file):
    """A declaration for several kinds or versions needs each field name in one of them."""
    for kinds, relations in schema.read(file):
        schemas = [version for kind in kinds for version in crds().get(kind, ())]
        for relation in relations if schemas else ():
            assert not relation.rule or relation.rule in reference.descriptions()
            operands = [relation.less, relation.than] if isinstance(relation, schema.Limit) else []
            if isinstance(relation, schema.Reference) and relation.requires:
                targets = [
                    version
                    for kind in schema.kinds_in(relation.to)
                    for version in crds().get(kind, ())
                ]
                steps = paths.alternatives(relation.requires)[0]
                assert not targets or any(has_path(each, steps) for each in targets), (
                    relation.requires
                )
            for path in [
                relation.at,
                *(f"{relation.at}.{each}" for each in operands if not each[0].isdecimal()),
            ]:
                options = paths.alternatives(path)
                valid = [
                    steps for steps in options if any(has_path(each, steps) for each in schemas)
                ]
                assert valid or path in REMOVED, path
                if valid and all(kind in crds() for kind in kinds):
                    assert {step for steps in options for step in steps} == {
                        s for steps in valid for s in steps
                    }, path
