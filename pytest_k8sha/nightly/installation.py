"""The objects that run `k8sha nightly` in a cluster. The Helm chart in ``templates/chart`` renders the same ones."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pytest_k8sha.core.catalogue import permissions
from pytest_k8sha.core.durations import HOUR

if TYPE_CHECKING:
    from pytest_k8sha.core.kubernetes.objects import Object

FLEET = "fleet.yaml"
TENANTS = "tenants.yaml"
USER = 65532
DEADLINE = 6 * HOUR
"""Seconds after which Kubernetes terminates a Job, so that a hung Job does not block the next run."""
KEEP = 500
"""The nights that the volume keeps: a year, and the months until its evidence is packed."""
GIB_PER_CLUSTER = 5
"""That is 10 MiB for each of these nights."""
_AT_MOST_DAILY = re.compile(r"[0-9]+ +[0-9]+ .*|@(daily|midnight|weekly|monthly|yearly|annually)")
_SCRATCH = "/tmp"  # noqa: S108 - an emptyDir of the pod


@dataclass(frozen=True)
class Installation:
    """The settings of the CronJob. ``files`` are placed in its working folder. If they include `FLEET`, the job checks
    other clusters through a kubeconfig, and has no permissions in its own."""

    image: str
    schedule: str
    time_zone: str
    name: str
    namespace: str
    cluster: str
    rules: Sequence[Object] = ()
    bucket: str = ""
    shards: int = 1
    metrics_port: int = 0
    args: Sequence[str] = ()
    files: Mapping[str, str] = field(default_factory=dict)
    openshift: bool = False
    cluster_count: int = 1

    def prerequisites(self) -> Iterator[Object]:
        """Yields the objects whose deletion would delete the records."""
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        yield {
            "apiVersion": "v1",
            "kind": "Namespace",
            "metadata": {"name": self.namespace, "labels": labels},
        }
        if not self.bucket:
            claim = {
                "accessModes": ["ReadWriteOnce"],
                "resources": {"requests": {"storage": f"{GIB_PER_CLUSTER * self.cluster_count}Gi"}},
            }
            yield self._object("v1", "PersistentVolumeClaim", spec=claim)

    def objects(self) -> Iterator[Object]:
        """Yields the other objects, in the order in which to apply them."""
        yield self._object("v1", "ServiceAccount", automountServiceAccountToken=False)
        if FLEET not in self.files:
            role = permissions.cluster_role(
                f"{self.namespace}:{self.name}", (("", rule) for rule in self.rules)
            )
            yield role
            yield {
                "apiVersion": role["apiVersion"],
                "kind": "ClusterRoleBinding",
                "metadata": role["metadata"],
                "roleRef": {
                    "apiGroup": "rbac.authorization.k8s.io",
                    "kind": "ClusterRole",
                    **role["metadata"],
                },
                "subjects": [
                    {"kind": "ServiceAccount", "name": self.name, "namespace": self.namespace}
                ],
            }

        yield self._object("v1", "ConfigMap", data=dict(self.files))

        schedule = {
            "schedule": self.schedule,
            "timeZone": self.time_zone,
            "concurrencyPolicy": "Forbid",
        }
        history = {"startingDeadlineSeconds": HOUR, "failedJobsHistoryLimit": 3}
        yield self._object(
            "batch/v1",
            "CronJob",
            spec={**schedule, **history, "jobTemplate": {"spec": self._job()}},
        )

    def _object(self, api_version: str, kind: str, **fields: Any) -> Object:
        """Returns an object with the name and namespace of the installation."""
        metadata = {"name": self.name, "namespace": self.namespace}
        return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}

    def _job(self) -> Object:
        """Returns the spec of the Job: one pod, or one for each shard and one that reports."""
        labels = {"app.kubernetes.io/name": "k8sha", "app.kubernetes.io/instance": self.name}
        job = {
            "activeDeadlineSeconds": DEADLINE,
            "template": {"metadata": {"labels": labels}, "spec": self._pod()},
        }
        if self.shards == 1:
            return {"backoffLimit": 0, **job}

        # The last index reports. With a per-index backoff limit, a failed shard does not stop the others.
        pods = self.shards + 1
        return {
            "completionMode": "Indexed",
            "completions": pods,
            "parallelism": pods,
            "backoffLimitPerIndex": 0,
            **job,
        }

    def _pod(self) -> Object:
        # The files share a folder, so that a mapping finds its kubeconfigs as it does on the user's machine.
        sources = [
            {"configMap": {"name": self.name}},
            {"secret": {"name": f"{self.name}-files", "optional": True}},
        ]
        volumes: dict[str, Object] = {
            _SCRATCH: {"name": "tmp", "emptyDir": {}},
            "/config": {"name": "config", "projected": {"sources": sources}},
        }
        if not self.bucket:
            volumes["/records"] = {
                "name": "records",
                "persistentVolumeClaim": {"claimName": self.name},
            }

        if FLEET in self.files:
            volumes["/kube"] = {
                "name": "kubeconfig",
                "secret": {"secretName": f"{self.name}-kubeconfig"},
            }

        mounts = [{"name": volume["name"], "mountPath": path} for path, volume in volumes.items()]

        # OpenShift assigns ids from the namespace's range, and refuses others. Elsewhere the volume needs fsGroup.
        identity = (
            {} if self.openshift else dict.fromkeys(("runAsUser", "runAsGroup", "fsGroup"), USER)
        )
        return {
            "serviceAccountName": self.name,
            "automountServiceAccountToken": FLEET not in self.files,
            "enableServiceLinks": False,
            "restartPolicy": "Never",
            "securityContext": {
                "runAsNonRoot": True,
                **identity,
                "seccompProfile": {"type": "RuntimeDefault"},
            },
            "containers": [{**self._container(), "volumeMounts": mounts}],
            "volumes": list(volumes.values()),
        }

    def _container(self) -> Object:
        """Returns the container, without its volume mounts."""
        # The Job's name and UID name the night, so that all of its pods use the same one.
        labels = {"JOB": "job-name", "JOB_UID": "controller-uid"}
        env: list[Object] = [
            {
                "name": name,
                "valueFrom": {
                    "fieldRef": {"fieldPath": f"metadata.labels['batch.kubernetes.io/{label}']"}
                },
            }
            for name, label in labels.items()
        ]
        env.append({"name": "HOME", "value": _SCRATCH})
        if FLEET in self.files:
            env.append({"name": "KUBECONFIG", "value": "/kube/config"})

        return {
            "name": "k8sha",
            "image": self.image,
            "workingDir": "/config",
            "args": list(self._args()),
            "env": env,
            "envFrom": [{"secretRef": {"name": self.name, "optional": True}}],
            **(
                {"ports": [{"name": "metrics", "containerPort": self.metrics_port}]}
                if self.metrics_port
                else {}
            ),
            "resources": {
                "requests": {"cpu": "100m", "memory": "512Mi"},
                "limits": {"memory": "2Gi"},
            },
            "securityContext": {
                "allowPrivilegeEscalation": False,
                "readOnlyRootFilesystem": True,
                "capabilities": {"drop": ["ALL"]},
            },
        }

    def _args(self) -> Iterator[str]:
        """Yields the arguments of `k8sha nightly`. Kubernetes replaces ``$(NAME)`` with that environment variable."""
        yield from ("nightly", "--night=$(JOB)-$(JOB_UID)", f"--out={_SCRATCH}/out")
        yield f"--records={self.bucket or '/records'}"
        # The user's own options come later, and replace these.
        yield "--fail-on=problems"

        # A bucket does not fill up, and with several runs a day that number would not cover a year.
        if not self.bucket and _AT_MOST_DAILY.fullmatch(self.schedule):
            yield f"--keep={KEEP}"

        if FLEET in self.files:
            yield f"--fleet={FLEET}"
        else:
            tenants = f",tenants=existing:{TENANTS}" if TENANTS in self.files else ""
            yield f"--cluster={self.cluster}=context:in-cluster{tenants}"

        if self.shards > 1:
            yield f"--shard=$(JOB_COMPLETION_INDEX)/{self.shards}"
        if self.metrics_port:
            yield f"--listen=:{self.metrics_port}"

        yield from self.args
