"""The checks for external-dns against the records that it writes to a simulated Route 53.

Needs ``external-dns`` on PATH. Two namespaces of one control plane stand in for two clusters.
"""

import itertools

import boto3
import pytest

from pytest_k8sha.checks import mutants
from pytest_k8sha.core.model import nonce
from pytest_k8sha.core.runtime import processes
from pytest_k8sha.core.verdicts.judge import Judge
from pytest_k8sha.extension import Scope
from pytest_k8sha.systems.external_dns import SYSTEM, checks, records
from pytest_k8sha.systems.external_dns.lint_rules import object_mistakes
from tests import detection
from tests.integration.helpers import s3
from tests.integration.helpers.federation_rig import obj, real_crds
from tests.integration.helpers.tenant_operators import control_plane, loopback_only
from tests.third_party import program

ADDRESSES = {"east": "10.30.0.1", "west": "10.31.0.1"}
FLAGS = ["--source=service", "--source=ingress", "--source=crd", "--provider=aws"]


class Zone:
    """A hosted zone, and the clusters that publish to it."""

    def __init__(self, rig, url):
        self.rig, self.url, self.name, self.objects = rig, url, f"{nonce('zone')}.test", {}
        self.route53 = boto3.client("route53", endpoint_url=url, region_name=s3.REGION, **s3.KEYS)
        self.id = self.route53.create_hosted_zone(Name=self.name, CallerReference=self.name)[
            "HostedZone"
        ]["Id"]

    def add(self, cluster, flags, objects):
        namespace = nonce(cluster)
        flags = [*FLAGS, f"--domain-filter={self.name}", f"--namespace={namespace}", *flags]
        pod = {
            "spec": {
                "containers": [{"name": "main", "image": "external-dns:v0.22.0", "args": flags}]
            }
        }
        self.rig.cluster.apply([obj("v1", "Namespace", namespace)])
        for manifest in objects:
            manifest["metadata"]["namespace"] = namespace
            resource = self.rig.cluster.resource(manifest["apiVersion"], manifest["kind"])
            resource.create(manifest, namespace)
            if manifest["kind"] == "Ingress" or manifest["spec"].get("type") == "LoadBalancer":
                manifest["status"] = {"loadBalancer": {"ingress": [{"ip": ADDRESSES[cluster]}]}}
                status = {"status": manifest["status"]}
                resource.patch(
                    manifest["metadata"]["name"], status, namespace, subresource="status"
                )
        self.objects[cluster] = [
            obj("apps/v1", "Deployment", "dns", namespace, spec={"template": pod}),
            *objects,
        ]

    def scope(self, cluster):
        return Scope(lambda _, kind: [o for o in self.objects[cluster] if o["kind"] == kind])

    def publisher(self, cluster):
        (controller,) = records.controllers(self.scope(cluster))
        return checks.Publisher(cluster, controller, [*controller.records(self.scope(cluster))])

    def reconcile(self, cluster):
        """Returns the A records after one pass of a cluster's controller: name, address and TTL."""
        env = {key.upper(): value for key, value in s3.KEYS.items()} | {
            "HOME": str(self.rig.folder)
        }
        env |= {
            "AWS_ENDPOINT_URL": self.url,
            "AWS_REGION": s3.REGION,
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        flags = [
            *self.publisher(cluster).controller.container.argv,
            f"--kubeconfig={self.rig.local.kubeconfig}",
        ]
        done = processes.run(
            [program("external-dns"), "--once", *flags], env=env, timeout=120, check=False
        )
        (self.rig.folder / f"{self.name}.log").write_text(done.stderr)
        return {
            (entry["Name"].removesuffix(f".{self.name}."), value["Value"], entry["TTL"])
            for entry in self.route53.list_resource_record_sets(HostedZoneId=self.id)[
                "ResourceRecordSets"
            ]
            for value in entry["ResourceRecords"]
            if entry["Type"] == "A"
        }

    def service(self, name, annotations=(), prefix=records.PREFIX, **spec):
        service = obj(
            "v1", "Service", name, spec={"type": "LoadBalancer", "ports": [{"port": 443}], **spec}
        )
        annotations = {"hostname": f"{name}.{self.name}", **dict(annotations)}
        service["metadata"]["annotations"] = {
            prefix + key: value for key, value in annotations.items()
        }
        return service


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    program("external-dns")
    crds = real_crds("external-dns")
    with loopback_only(), control_plane(tmp_path_factory.mktemp("dns")) as rig, s3.service() as url:
        rig.cluster.await_kinds(rig.cluster.apply(crds), 180)
        yield rig, url


@pytest.fixture
def zone(servers):
    zone = Zone(*servers)
    yield zone
    zone.route53.close()


def share(zone, owners, policy, names):
    """Returns the judge of FLT-XDN-002, and whether the zone keeps leading to both clusters."""
    for cluster in ADDRESSES:
        flags = {
            "same": [],
            "separate": [f"--txt-owner-id={cluster}"],
            "prefixes": [f"--txt-prefix={cluster}-"],
        }
        identifier = {"weighted": cluster, "copied": "east"}.get(names)
        annotations = {"set-identifier": identifier, "aws-weight": "50"} if identifier else {}
        service = zone.service(cluster if names == "separate" else "shop", annotations)
        zone.add(cluster, [f"--policy={policy}", *flags[owners]], [service])
    assert zone.reconcile("east")
    published = [
        {address for _, address, _ in zone.reconcile(cluster)} for cluster in ("west", "east")
    ]
    checks.judge_shared(judge := Judge(), [zone.publisher(cluster) for cluster in ADDRESSES])
    return judge, published == [{*ADDRESSES.values()}] * 2


@pytest.mark.parametrize(
    ("owners", "policy", "names"),
    list(
        itertools.product(
            ["same", "separate", "prefixes"],
            ["sync", "upsert-only"],
            ["separate", "shared", "weighted"],
        )
    ),
)
def test_two_clusters_pass_exactly_if_the_zone_keeps_the_records_of_both(
    zone, owners, policy, names
):
    """With the same owner and sync: https://github.com/kubernetes-sigs/external-dns/issues/1698 and 1862."""
    judge, keeps_both = share(zone, owners, policy, names)
    assert judge.conclude()[0] == ("passed" if keeps_both else "failed")


def test_a_copied_cluster_fails(zone):
    judge, keeps_both = share(zone, "same", "sync", "copied")
    assert not keeps_both
    detection.assert_detected(
        mutants.of_system(SYSTEM)["records/external-dns-copied-cluster"], {"FLT-XDN-002": judge}
    )


def test_the_predicted_names_and_ttls_are_published_and_every_ignored_name_is_reported(zone):
    ttls = ["30", "010", "1m", "1h30m", "1.5s", "500ms", "0", "-1", "1d", "30 s", "+45"]
    objects = [zone.service(f"ttl-{number}", {"ttl": ttl}) for number, ttl in enumerate(ttls)]
    objects += [
        zone.service("two", {"hostname": f"First.{zone.name}., second.{zone.name}"}),
        zone.service("old-prefix", prefix=records.ALPHA_PREFIX),
        zone.service("internal", type="ClusterIP"),
        zone.service("target", {"target": "10.30.0.7"}, type="ClusterIP"),
        zone.service("other-controller", {"controller": "other"}),
    ]
    rules = {"rules": [{"host": f"rule.{zone.name}"}], "tls": [{"hosts": [f"tls.{zone.name}"]}]}
    endpoint = {
        "dnsName": f"api.{zone.name}",
        "recordType": "A",
        "recordTTL": 20,
        "targets": ["10.30.0.2"],
    }
    objects.append(obj("networking.k8s.io/v1", "Ingress", "web", spec=rules))
    objects.append(
        obj("externaldns.k8s.io/v1alpha1", "DNSEndpoint", "api", spec={"endpoints": [endpoint]})
    )
    zone.add("east", ["--policy=sync"], objects)
    published = {name.lower(): ttl for name, _, ttl in zone.reconcile("east")}
    predicted = zone.publisher("east").records
    assert {
        record.name.split(".")[0]: record.ttl or records.DEFAULT_TTL for record in predicted
    } == published
    reported = {
        o["metadata"]["name"] for o in objects if list(object_mistakes(o, zone.scope("east")))
    }
    ignored_ttls = {
        name
        for name, ttl in published.items()
        if name.startswith("ttl") and ttl == records.DEFAULT_TTL
    }
    assert reported == {"old-prefix", "internal", *ignored_ttls}
