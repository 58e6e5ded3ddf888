"""A database with the claim shop/data, and a cluster that serves the objects of a backup tool."""

import base64
from types import SimpleNamespace

from pytest_k8sha.checks.restore.coverage.changes import by_changes
from pytest_k8sha.checks.restore.coverage.survival import by_store
from pytest_k8sha.core.errors import ApiError
from pytest_k8sha.core.kubernetes.objects import group_of, name_of
from pytest_k8sha.models.backups.claims import Claim, Content
from pytest_k8sha.models.backups.objects import ClusterObjects
from tests.unit.models.diagnosis.test_health import DAY, ago, make

YEAR = 365 * DAY
MINIO_URL = "http://minio.shop.svc:9000"
MINIO = make("v1/Service", "minio", spec={"selector": {"app": "minio"}, "ports": [{"port": 9000}]})


def claim(
    *, age=YEAR, driver="ebs.csi.aws.com", mode="ReadWriteOnce", pod_annotations=None, **metadata
):
    spec = {"volumeName": "a", "accessModes": [mode]}
    pod_spec = {
        "nodeName": "node",
        "containers": [{"name": "db", "volumeMounts": [{"name": "files", "mountPath": "/db"}]}],
        "volumes": [{"name": "files", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    pod = make(
        "v1/Pod",
        "db-0",
        spec=pod_spec,
        status={"phase": "Running"},
        age=age,
        annotations=pod_annotations or {},
    )
    return Claim(
        make("v1/PersistentVolumeClaim", "data", spec=spec, age=age, **metadata),
        make("v1/PersistentVolume", spec={"csi": {"driver": driver}}),
        [pod],
        SimpleNamespace(name="db", obj=make("apps/v1/StatefulSet", "db", age=age)),
        Content.DATABASE,
    )


def secret(name, values):
    data = {key: base64.b64encode(value.encode()).decode() for key, value in values.items()}
    return {**make("v1/Secret", name), "data": data}


def condition(name, status, reason, age=0):
    return {
        "type": name,
        "status": status,
        "reason": reason,
        "message": "",
        "lastTransitionTime": ago(age),
    }


def cluster_of(objects, forbidden):
    def list_kind(api_version, kind):
        if kind in forbidden:
            raise ApiError(403, method="GET", path=kind)
        return [obj for obj in objects if (obj["apiVersion"], obj["kind"]) == (api_version, kind)]

    def find_secret(name, _namespace):
        return next((obj for obj in list_kind("v1", "Secret") if name_of(obj) == name), None)

    return SimpleNamespace(
        client=SimpleNamespace(discovery=SimpleNamespace(preferred=list(map(_kind_of, objects)))),
        snapshot=SimpleNamespace(
            client=None,
            list=list_kind,
            compressed=list_kind,
            once=lambda _, read: read(),
            derived=lambda *_: list_kind("v1", "Secret"),
        ),
        resource=lambda *_: SimpleNamespace(find=find_secret),
    )


def _kind_of(obj):
    plural = f"{obj['kind'].lower()}s"
    names = {"kind": obj["kind"], "plural": plural, "qualified": plural, "short": ()}
    return SimpleNamespace(group=group_of(obj), api_version=obj["apiVersion"], **names)


def best_answer(tools, objects, data=None, forbidden=()):
    """Returns a tool's best answer for the claim, judged by its store."""
    data = data or claim()
    cluster = cluster_of([make("v1/Namespace", "shop"), MINIO, data.obj, *objects], forbidden)
    (tool,) = tools
    answers = [by_store(answer, []) for answer in tool.coverage(ClusterObjects(cluster), [data])]
    answers = list(map(by_changes, answers))
    return min(answers, key=lambda answer: answer.state)


def egress_policy(ports, age):
    allowed = [{"port": port, "protocol": "UDP" if port == 53 else "TCP"} for port in ports]
    spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{"ports": allowed}]}
    return make("networking.k8s.io/v1/NetworkPolicy", spec=spec, age=age)
