"""RST-CLU-002 finds the policies and settings that would stop a recovery."""

from functools import partial

import pytest
import yaml
from click.testing import CliRunner

from pytest_k8sha.checks.restore.rebuild.checks import check_recovery
from pytest_k8sha.cli.app import app
from pytest_k8sha.clusters.providers.twin.redaction import redact
from tests.unit.addon_clusters import config_map, resource
from tests.unit.checks.restore.rebuild import sample
from tests.unit.checks.restore.rebuild.sample import FLUX, PROBLEM, SUGGESTION, velero, workload

INSTANCES = {"cnpg.io/podRole": "instance"}
RECOVERY = {"cnpg.io/jobRole": "full-recovery"}
DNS = "{ports: [{port: 53, protocol: UDP}]}"
API = "{to: [{ipBlock: {cidr: 10.0.0.1/32}}], ports: [{port: 443}, {port: 6443}]}"
INTERNET = "{to: [{ipBlock: {cidr: 0.0.0.0/0}}], ports: [{port: 443}]}"
STORE = workload("objects/s3")
IN_CLUSTER = "http://s3.objects.svc:3000"
NO_STORE = {("connection-denied:store", PROBLEM)}
NOT_RESTRICTED = {("pod-rejected:pod-security:restricted", PROBLEM)}
RESTRICTED = resource(
    "Namespace", "shop", labels={"pod-security.kubernetes.io/enforce": "restricted"}
)
NON_ROOT = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}
HARDENED = {**NON_ROOT, "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
SKIP_CHECK = {"cnpg.io/skipEmptyWalArchiveCheck": "enabled"}


def failures(*objects):
    return {(code, rank) for _, code, rank in sample.failures(check_recovery, *objects)}


def database(endpoint="", recovery=None, server_name="db", **metadata):
    store = {"destinationPath": "s3://orders/", "endpointURL": endpoint}
    spec = {"imageName": "postgresql:17", "backup": {"barmanObjectStore": store}}
    if recovery is not None:
        spec["bootstrap"] = {"recovery": recovery}
        spec["externalClusters"] = [
            {"name": "origin", "barmanObjectStore": {**store, "serverName": server_name}}
        ]
    return resource("Cluster.postgresql.cnpg.io", "shop/db", spec, **metadata)


recovered = partial(database, recovery={"source": "origin"})


def egress(labels, *rules, namespace="shop"):
    spec = {
        "podSelector": {"matchLabels": labels},
        "policyTypes": ["Egress"],
        "egress": list(map(yaml.safe_load, rules)),
    }
    name = "-".join(["from", *labels.values()])
    return resource("NetworkPolicy.networking.k8s.io", f"{namespace}/{name}", spec)


def cilium(labels, *rules):
    spec = {"endpointSelector": {"matchLabels": labels}, "egress": list(map(yaml.safe_load, rules))}
    name = "-".join(["from", *labels.values()])
    return resource("CiliumNetworkPolicy.cilium.io", f"shop/{name}", spec)


def volsync(kind, **settings):
    return resource(
        f"Replication{kind}.volsync.backube",
        "shop/files",
        {"restic": {"repository": "restic", **settings}},
    )


def copied_pod():
    _, pod, _ = workload("shop/web", securityContext=HARDENED)
    pod["metadata"]["annotations"] = {"backup.velero.io/backup-volumes": "data"}
    return pod


@pytest.mark.parametrize(
    ("endpoint", "rule"),
    [
        (IN_CLUSTER, "{to: [{namespaceSelector: {}}], ports: [{port: 3000}]}"),
        ("", INTERNET),
        ("https://nas.example.com:9000", "{to: [{ipBlock: {cidr: 10.9.0.0/24}}]}"),
        ("https://10.9.0.5", "{to: [{ipBlock: {cidr: 10.9.0.0/24}}]}"),
    ],
)
def test_a_rule_for_instances_does_not_cover_the_recovery_job(endpoint, rule):
    objects = [database(endpoint), *STORE, egress({}, DNS, API), egress(INSTANCES, rule)]

    assert failures(*objects) == NO_STORE
    assert not failures(*objects, egress(RECOVERY, rule))


@pytest.mark.parametrize(
    ("endpoint", "rule"),
    [
        (IN_CLUSTER, "toEndpoints: [{matchLabels: {io.kubernetes.pod.namespace: objects}}]"),
        ("", "{toFQDNs: [{matchPattern: '*.amazonaws.com'}], toPorts: [{ports: [{port: '443'}]}]}"),
    ],
)
def test_the_policies_of_cilium_are_evaluated(endpoint, rule):
    objects = [
        database(endpoint),
        *STORE,
        cilium({}, "toEntities: [kube-apiserver]"),
        cilium(INSTANCES, rule),
    ]

    assert failures(*objects) == NO_STORE
    assert not failures(*objects, cilium(RECOVERY, rule))


def test_a_job_that_no_policy_selects_is_not_restricted():
    assert not failures(database(), cilium(INSTANCES, "toEntities: [world]"))
    assert not failures(database(), egress(INSTANCES, INTERNET))


def test_the_store_may_admit_only_instances():
    peer = {"namespaceSelector": {}, "podSelector": {"matchLabels": INSTANCES}}
    policy = resource(
        "NetworkPolicy.networking.k8s.io",
        "objects/s3",
        {"podSelector": {}, "ingress": [{"from": [peer]}]},
    )
    assert failures(database(IN_CLUSTER), *STORE, policy) == NO_STORE


@pytest.mark.parametrize(("shared", "own", "code"), [(API, DNS, "dns"), (DNS, API, "api-server")])
def test_the_job_needs_dns_and_the_api_server(shared, own, code):
    policies = [egress({}, shared, "ports: [{port: 3000}]"), egress(INSTANCES, own)]
    found = failures(database(IN_CLUSTER), *STORE, *policies)
    assert found == {(f"connection-denied:{code}", PROBLEM)}


def test_the_recovery_job_fits_a_restricted_namespace_whose_quota_is_full_today():
    quota = resource("ResourceQuota", "shop/pods", "hard: {pods: '3'}")
    quota["status"] = {"hard": {"pods": "3"}, "used": {"pods": "3"}}

    found = sample.findings(check_recovery, database(), RESTRICTED, quota)

    assert {finding.is_passed for finding in found} == {True}


def test_a_policy_that_requires_probes_rejects_the_recovery_job():
    rule = {
        "apiGroups": [""],
        "apiVersions": ["v1"],
        "operations": ["CREATE"],
        "resources": ["pods"],
    }
    validation = {"expression": "object.spec.containers.all(c, has(c.readinessProbe))"}
    group = "admissionregistration.k8s.io"
    policy = resource(
        f"ValidatingAdmissionPolicy.{group}",
        "probes",
        {"matchConstraints": {"resourceRules": [rule]}, "validations": [validation]},
    )
    binding = resource(
        f"ValidatingAdmissionPolicyBinding.{group}",
        "probes",
        "{policyName: probes, validationActions: [Deny]}",
    )

    found = failures(database(), policy, binding)

    assert found == {("pod-rejected:denied:ValidatingAdmissionPolicy/probes", PROBLEM)}


@pytest.mark.parametrize("copy", [dict, redact])
@pytest.mark.parametrize(
    ("cluster", "expected"),
    [
        # https://github.com/cloudnative-pg/cloudnative-pg/issues/5778
        (database(labels=FLUX), {("starts-empty", PROBLEM)}),
        (database(), set()),
        (recovered(), {("archive-not-empty", PROBLEM)}),
        (recovered(labels=FLUX, annotations=SKIP_CHECK), set()),
        # https://github.com/Smana/cloud-native-ref/pull/1904
        (
            recovered(server_name="seed", ownerReferences=[{"kind": "SQLInstance", "name": "db"}]),
            {("outdated-source", PROBLEM)},
        ),
        (recovered(server_name="db-v1"), {("outdated-source", SUGGESTION)}),
        (
            database(recovery={"backup": {"name": "last"}}, labels=FLUX),
            {("outdated-source", PROBLEM)},
        ),
        (
            database(
                recovery={"source": "origin", "recoveryTarget": {"targetLSN": "0/1"}},
                labels=FLUX,
                annotations=SKIP_CHECK,
            ),
            {("outdated-source", PROBLEM)},
        ),
    ],
)
def test_what_a_recreated_database_would_do(cluster, expected, copy):
    assert failures(copy(cluster)) == expected


def test_a_replica_cluster_reads_another_archive_on_purpose():
    replica = recovered(server_name="primary", labels=FLUX)
    replica["spec"]["replica"] = {"enabled": True, "source": "origin"}
    assert not failures(replica)


@pytest.mark.parametrize("copy", [dict, redact])
def test_a_volsync_destination_needs_the_security_context_of_its_source(copy):
    source = copy(volsync("Source", moverSecurityContext=NON_ROOT))

    assert not failures(RESTRICTED, source)
    assert failures(RESTRICTED, source, copy(volsync("Destination"))) == NOT_RESTRICTED


@pytest.mark.parametrize("copy", [dict, redact])
def test_a_volsync_destination_needs_the_labels_of_its_source(copy):
    labels = {"egress": "store"}
    objects = [
        copy(volsync("Source", moverPodLabels=labels)),
        egress({}, DNS),
        egress(labels, INTERNET),
    ]

    assert not failures(*objects, copy(volsync("Destination", moverPodLabels=labels)))
    assert failures(*objects, copy(volsync("Destination"))) == NO_STORE


@pytest.mark.parametrize("copy", [dict, redact])
def test_a_k8up_restore_needs_the_pod_config_of_the_backups(copy):
    template = {"spec": {"containers": [{"name": "k8up", "securityContext": HARDENED}]}}
    config = copy(resource("PodConfig.k8up.io", "shop/hardened", {"template": template}))
    schedule = resource(
        "Schedule.k8up.io", "shop/files", "backup: {podConfigRef: {name: hardened}}"
    )
    restore = resource("Restore.k8up.io", "shop/files")

    assert not failures(RESTRICTED, config, schedule)
    assert failures(RESTRICTED, config, schedule, restore) == NOT_RESTRICTED


@pytest.mark.parametrize(
    ("version", "settings", "expected"),
    [
        ("v1.15.0", {}, NOT_RESTRICTED),
        ("v1.15.0", {"secCtx": yaml.safe_dump(HARDENED)}, set()),
        ("v1.15.1", {}, set()),
        ("v1.18.1", {"secCtxRunAsUser": "1000"}, NOT_RESTRICTED),
    ],
)
def test_the_restore_helper_of_velero_must_be_admitted(version, settings, expected):
    helper = config_map("velero/helper", settings)
    assert failures(RESTRICTED, copied_pod(), helper, *velero(version)) == expected


def test_a_rule_for_uploads_does_not_cover_the_downloads_of_velero():
    uploads = {"velero.io/exposer-pod-group": "snapshot-exposer"}
    policies = [
        egress({}, DNS, "ports: [{port: 6443}]", namespace="velero"),
        egress(uploads, INTERNET, namespace="velero"),
    ]
    assert failures(*velero(snapshotMoveData=True), *policies) == NO_STORE


@pytest.mark.parametrize(
    ("version", "expected"), [("v1.15.2", set()), ("v1.16.0", {("restore-fails", PROBLEM)})]
)
def test_velero_needs_its_usual_name_to_restore(version, expected):
    """As in https://github.com/k0rdent/kcm/issues/1645."""
    assert failures(*velero(version, name="kcm-velero")) == expected


@pytest.mark.parametrize(
    ("objects", "is_reported"),
    [
        ([recovered()], True),
        ([recovered(server_name="db-v1")], False),
        ([database(), egress({}, DNS, API), egress(INSTANCES, INTERNET)], True),
        ([RESTRICTED, volsync("Destination")], True),
        ([database(recovery="not a map")], False),
    ],
)
def test_the_linter_reports_what_manifests_show(tmp_path, objects, is_reported):
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(objects))

    result = CliRunner().invoke(app, ["lint", str(tmp_path)], catch_exceptions=False)

    assert ("RST-CLU-002" in result.output) is is_reported, result.output


@pytest.mark.parametrize("copy", [dict, redact])
@pytest.mark.parametrize(
    ("context", "annotations", "rank"),
    [
        ({}, {}, PROBLEM),
        ({"runAsUser": 1000}, {}, SUGGESTION),
        ({}, {"openshift.io/sa.scc.uid-range": "1000/10"}, SUGGESTION),
        ({"runAsUser": 568}, {}, None),
        ({}, {"volsync.backube/privileged-movers": "true"}, None),
    ],
)
def test_a_volsync_destination_needs_the_user_of_its_source(copy, context, annotations, rank):
    objects = [
        resource("Namespace", "shop", annotations=annotations),
        volsync("Source", moverSecurityContext={"runAsUser": 568}),
        volsync("Destination", moverSecurityContext=context),
    ]

    assert failures(*map(copy, objects)) == ({("other-user", rank)} if rank else set())


@pytest.mark.parametrize("copy", [dict, redact])
@pytest.mark.parametrize(
    ("used", "expected"), [("bmV3", {("used-promotion-token", SUGGESTION)}), ("b2xk", set())]
)
def test_a_promotion_token_is_reported_once_it_was_used(copy, used, expected):
    promoted = database()
    promoted["spec"]["replica"] = {"primary": "db", "source": "east", "promotionToken": "bmV3"}
    promoted["status"] = {"lastPromotionToken": used}

    assert failures(copy(promoted)) == expected


def test_a_kind_that_the_role_lacks_is_skipped():
    objects = [volsync("Source"), volsync("Destination")]

    found = sample.findings(check_recovery, *objects, forbidden="ReplicationDestination")

    assert [str(finding.verdict) for finding in found] == ["not evaluated"]


@pytest.mark.parametrize("is_corrected", [False, True])
def test_a_rule_for_an_unusual_port_of_the_api_server_counts(is_corrected):
    labels = {"kubernetes.io/service-name": "kubernetes"}
    endpoints = resource("EndpointSlice.discovery.k8s.io", "default/kubernetes", labels=labels)
    endpoints |= {"ports": [{"port": 16443}], "endpoints": [{"addresses": ["10.0.0.1"]}]}

    policies = [egress({}, DNS, "ports: [{port: 3000}]"), egress(INSTANCES, API)]
    if is_corrected:
        policies.append(egress(RECOVERY, "ports: [{port: 16443}]"))

    found = failures(database(IN_CLUSTER), *STORE, endpoints, *policies)

    assert bool(found) is not is_corrected
