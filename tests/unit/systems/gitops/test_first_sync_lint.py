"""LNT-125 follows Flux and Argo CD through a repository, from an empty cluster."""

from pathlib import Path

import pytest
import yaml

from pytest_k8sha.lint import linter
from pytest_k8sha.lint.sources import files
from tests.unit.systems.gitops.sync_objects import (
    EXTERNAL_SECRET,
    HEALTH_CHECK,
    QUEUE,
    QUEUE_CRD,
    SECRET,
    SKIP_DRY_RUN,
    annotated,
    application,
    helm_release,
    in_wave,
    kustomization,
    make,
    workload,
)

ISSUER = make("cert-manager.io/v1", "ClusterIssuer", "public")
WITH_CRDS = {"crds": {"enabled": True}}
NAMESPACE = make("v1", "Namespace", "shop", "")
IN_NAMESPACE = make("v1", "ConfigMap", "settings", "shop")
ORDERED_ROOT = [application("root"), HEALTH_CHECK]


@pytest.fixture(autouse=True)
def _repository(tmp_path, monkeypatch):
    """An empty repository, without helm and kustomize: none of the results may need them."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", "")
    Path(".git").mkdir()


def write(name, *documents):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(yaml.safe_dump_all(documents))


def result_of(**folders):
    for folder, objects in folders.items():
        write(f"{folder}/objects.yaml", *objects)
    return linter.lint(files.read([Path()]))


def lint(**folders):
    """Returns the severity, sync and cause code of each finding about a repository with these folders."""
    result = result_of(**folders)
    assert "LNT-125" not in {rule for rule, _, _ in result.unknown}
    findings = [finding for finding in result.findings if finding.rule.id == "LNT-125"]
    assert all(finding.broken == (finding.severity == "error") for finding in findings)
    return sorted(f"{each.severity} {each.object.name} {each.code}" for each in findings)


def remedy_of(**folders):
    (finding,) = [each for each in result_of(**folders).findings if each.rule.id == "LNT-125"]
    return finding.remedy


def test_a_resource_beside_the_release_with_its_crd_is_broken():
    write("charts/broker/Chart.yaml", {"apiVersion": "v2", "name": "broker", "version": "1.0.0"})
    write("charts/broker/crds/queue.yaml", QUEUE_CRD)
    found = lint(cluster=[kustomization("apps")], apps=[helm_release("charts/broker"), QUEUE])
    assert found == ["error apps crd-too-late:broker"]


def test_flux_applies_a_crd_before_the_resource_beside_it():
    assert lint(cluster=[kustomization("apps")], apps=[QUEUE, QUEUE_CRD]) == []


@pytest.mark.parametrize(
    ("release", "resource", "expected"),
    [
        (
            helm_release("cert-manager", values=WITH_CRDS),
            ISSUER,
            ["error apps crd-too-late:cert-manager"],
        ),
        (helm_release("cert-manager"), ISSUER, []),
        (helm_release("queues-operator"), QUEUE, ["warning apps crd-too-late:queues-operator"]),
        (helm_release("queues", values=WITH_CRDS), QUEUE, ["error apps crd-too-late:queues"]),
        (helm_release("queues", values={"installCRDs": False}), QUEUE, []),
        (helm_release("web"), QUEUE, []),
    ],
)
def test_the_crds_of_a_remote_chart_follow_from_its_name_and_values(release, resource, expected):
    assert lint(cluster=[kustomization("apps")], apps=[release, resource]) == expected


@pytest.mark.parametrize(
    ("command", "severity"),
    [("helm install", "note"), ("# helm install", "error"), ("echo", "error")],
)
def test_what_a_script_installs_is_only_a_note(command, severity):
    Path("setup.sh").write_text(f"{command} certs jetstack/cert-manager\n")
    apps = [helm_release("cert-manager", values=WITH_CRDS), ISSUER]
    assert lint(cluster=[kustomization("apps")], apps=apps) == [
        f"{severity} apps crd-too-late:cert-manager"
    ]


@pytest.mark.parametrize(
    ("after", "expected"), [("", []), ("apps", ["error apps crd-too-late:base"])]
)
def test_a_retry_finds_a_crd_unless_its_provider_waits(after, expected):
    cluster = [kustomization("apps"), kustomization("base", after)]
    assert lint(cluster=cluster, apps=[QUEUE], base=[QUEUE_CRD]) == expected


def test_a_crd_in_another_cluster_is_no_provider():
    base = kustomization("base", "apps", kubeConfig={"secretRef": {"name": "west"}})
    assert lint(cluster=[kustomization("apps"), base], apps=[QUEUE], base=[QUEUE_CRD]) == []


def test_the_folder_that_flux_bootstraps_is_applied_as_a_whole():
    cluster = [kustomization("cluster"), kustomization("base"), IN_NAMESPACE]
    assert lint(cluster=cluster, base=[NAMESPACE]) == ["error cluster namespace-too-late:base"]


def test_the_remedy_moves_what_needs_the_namespace_of_a_child():
    """A new child with the namespace would not be applied either."""
    cluster = [kustomization("cluster"), kustomization("base")]
    remedy = remedy_of(cluster=[*cluster, IN_NAMESPACE], base=[NAMESPACE])

    assert "ConfigMap shop/settings" in remedy
    assert lint(cluster=[*cluster, kustomization("new", "base")], new=[IN_NAMESPACE]) == []


@pytest.mark.parametrize("secret", [SECRET, EXTERNAL_SECRET])
@pytest.mark.parametrize(
    "waiting",
    [
        {},
        {"wait": True},
        {"healthChecks": [{"kind": "Deployment", "name": "web", "namespace": "default"}]},
    ],
)
def test_a_late_secret_blocks_only_a_kustomization_that_waits(secret, waiting):
    cluster = [kustomization("apps", **waiting), kustomization("base", "apps")]
    found = lint(cluster=cluster, apps=[workload()], base=[secret])
    assert found == (["error apps object-too-late:base"] if waiting else [])


@pytest.mark.parametrize(
    ("wait", "expected"), [(False, []), (True, ["error apps waits-for-itself:base"])]
)
def test_a_child_cannot_depend_on_a_parent_that_waits(wait, expected):
    cluster = [kustomization("base", wait=wait)]
    assert lint(cluster=cluster, base=[kustomization("apps", "base")], apps=[SECRET]) == expected


@pytest.mark.parametrize(
    ("optional", "expected"), [(True, []), (False, ["error apps object-too-late:apps"])]
)
def test_a_kustomization_cannot_create_its_own_variables(optional, expected):
    reference = {"kind": "ConfigMap", "name": "variables", "optional": optional}
    cluster = [kustomization("apps", postBuild={"substituteFrom": [reference]})]
    assert (
        lint(cluster=cluster, apps=[make("v1", "ConfigMap", "variables", "flux-system")])
        == expected
    )


def test_a_release_needs_its_values():
    release = helm_release("web", valuesFrom=[{"kind": "Secret", "name": "login"}])
    cluster = [kustomization("apps", wait=True), kustomization("base", "apps")]
    assert lint(cluster=cluster, apps=[release], base=[SECRET]) == [
        "error web object-too-late:base"
    ]


def test_two_syncs_that_need_each_other_are_one_finding():
    cluster = [kustomization("apps"), kustomization("base")]
    apps = [helm_release("queues", values=WITH_CRDS), ISSUER]
    base = [helm_release("cert-manager", values=WITH_CRDS), QUEUE]
    assert lint(cluster=cluster, apps=apps, base=base) == ["error apps crd-too-late:cert-manager"]


@pytest.mark.parametrize(
    ("policy", "expected"), [("Ignore", []), ("Fail", ["error apps webhook-too-early:apps"])]
)
def test_a_webhook_before_its_server_refuses_that_server(policy, expected):
    webhook = {
        "name": "check.example.com",
        "failurePolicy": policy,
        "clientConfig": {"service": {"namespace": "default", "name": "web"}},
        "rules": [{"apiGroups": ["apps"], "operations": ["CREATE"], "resources": ["deployments"]}],
    }
    configuration = make(
        "admissionregistration.k8s.io/v1", "ValidatingWebhookConfiguration", "check"
    )
    cluster = [kustomization("base"), kustomization("apps", "base")]
    apps = [workload(), make("v1", "Service", "web", selector={"app": "web"})]
    assert (
        lint(cluster=cluster, base=[configuration | {"webhooks": [webhook]}], apps=apps) == expected
    )


@pytest.mark.parametrize(
    ("hook", "expected"),
    [("PreSync", ["error apps object-too-late:apps"]), ("PostSync", []), ("Skip", [])],
)
def test_a_presync_hook_cannot_use_the_service_account_of_the_sync(hook, expected):
    job = annotated(workload("Job", serviceAccountName="web"), "hook", hook)
    assert (
        lint(cluster=[application("apps")], apps=[job, make("v1", "ServiceAccount", "web")])
        == expected
    )


def test_the_remedy_moves_a_presync_hook_to_the_phase_of_what_it_needs():
    """No phase is earlier than PreSync, and waves order only the objects of one phase."""
    job = workload("Job", serviceAccountName="web")
    account = make("v1", "ServiceAccount", "web")
    remedy = remedy_of(
        cluster=[application("apps")], apps=[annotated(job, "hook", "PreSync"), account]
    )

    assert "Sync" in remedy.split()
    assert lint(apps=[in_wave(1, annotated(job, "hook", "Sync")), account]) == []


def test_argo_cd_moves_namespaces_and_crds_forward():
    apps = [QUEUE, IN_NAMESPACE, in_wave(1, QUEUE_CRD), in_wave(1, NAMESPACE)]
    assert lint(cluster=[application("apps")], apps=apps) == []


@pytest.mark.parametrize(("wave", "expected"), [(0, []), (-1, ["error apps claim-too-early:apps"])])
def test_a_claim_that_waits_for_a_pod_blocks_its_wave(wave, expected):
    storage = make("storage.k8s.io/v1", "StorageClass", "local") | {
        "volumeBindingMode": "WaitForFirstConsumer"
    }
    claim = make("v1", "PersistentVolumeClaim", "data", storageClassName="local")
    user = workload(volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])
    assert (
        lint(cluster=[application("apps"), storage], apps=[in_wave(wave, claim), user]) == expected
    )


@pytest.mark.parametrize(
    ("options", "expected"), [("", ["error root crd-too-late:base"]), (SKIP_DRY_RUN, [])]
)
def test_the_dry_run_covers_later_waves(options, expected):
    root = [application("base"), annotated(in_wave(1, QUEUE), "sync-options", options)]
    assert lint(cluster=[application("root")], root=root, base=[QUEUE_CRD]) == expected


@pytest.mark.parametrize(
    ("settings", "policy", "expected"),
    [
        ([HEALTH_CHECK], {}, ["error apps crd-too-late:base"]),
        ([HEALTH_CHECK], {"syncOptions": [SKIP_DRY_RUN]}, ["warning apps crd-too-late:base"]),
        ([], {}, ["warning apps retries-may-run-out:base"]),
        ([], {"retry": {"limit": -1}}, []),
    ],
)
def test_a_child_blocks_later_waves_only_with_a_health_check(settings, policy, expected):
    root = [application("apps", **policy), in_wave(1, application("base"))]
    found = lint(
        cluster=[application("root"), *settings], root=root, apps=[QUEUE], base=[QUEUE_CRD]
    )
    assert found == expected


@pytest.mark.parametrize(
    ("wave", "expected"),
    [
        (1, ["warning web crd-too-late:metrics"]),
        (2, ["warning web retries-may-run-out:metrics"]),
        (3, []),
    ],
)
def test_the_monitor_of_a_chart_needs_a_wave_after_the_set_with_its_crd(wave, expected):
    write(
        "addons/metrics/kustomization.yaml",
        {"helmCharts": [{"name": "kube-prometheus-stack", "includeCRDs": True}]},
    )
    generators = [{"git": {"directories": [{"path": "addons/*"}]}}]
    template = application("{{ .path.basename }}", {"path": "{{ .path.path }}"})
    addons = make(
        "argoproj.io/v1alpha1",
        "ApplicationSet",
        "addons",
        "argocd",
        generators=generators,
        template=template,
    )
    web = application(
        "web", {"chart": "web", "helm": {"values": "serviceMonitor: {enabled: true}"}}
    )

    assert lint(cluster=ORDERED_ROOT, root=[in_wave(wave, web), in_wave(2, addons)]) == expected


@pytest.mark.parametrize(("wave", "expected"), [(-1, []), (1, ["error backup crd-too-late:certs"])])
def test_a_known_remote_manifest_needs_cert_manager_first(wave, expected):
    write(
        "backup/kustomization.yaml",
        {"resources": ["https://git.invalid/plugin-barman-cloud/manifest.yaml"]},
    )
    certs = application("certs", {"chart": "cert-manager", "helm": {"valuesObject": WITH_CRDS}})
    assert (
        lint(cluster=ORDERED_ROOT, root=[application("backup"), in_wave(wave, certs)]) == expected
    )


@pytest.mark.parametrize(
    ("order", "expected"),
    [(["base", "apps"], []), (["apps", "base"], ["error apps crd-too-late:base"])],
)
def test_a_rolling_sync_waits_for_each_step(order, expected):
    template = application("{{name}}")
    template["metadata"]["labels"] = {"step": "{{name}}"}
    steps = [
        {"matchExpressions": [{"key": "step", "operator": "In", "values": [name]}]}
        for name in order
    ]
    spec = {
        "generators": [{"list": {"elements": [{"name": name} for name in order]}}],
        "strategy": {"type": "RollingSync", "rollingSync": {"steps": steps}},
    }
    cluster = [
        make("argoproj.io/v1alpha1", "ApplicationSet", "all", "argocd", template=template, **spec)
    ]

    assert lint(cluster=cluster, apps=[QUEUE], base=[QUEUE_CRD]) == expected


def test_a_field_of_the_wrong_type_is_reported_as_unknown():
    result = result_of(cluster=[kustomization("apps", healthChecks=["web"])], apps=[SECRET])
    assert "LNT-125" in {rule for rule, _, _ in result.unknown}


def test_the_credentials_of_a_source_are_not_shown():
    write(
        "base/kustomization.yaml",
        {"resources": ["https://me:hunter2@git.invalid/queues/all.yaml?token=hunter2"]},
    )
    result = result_of(cluster=[kustomization("apps"), kustomization("base", "apps")], apps=[QUEUE])

    (finding,) = (each for each in result.findings if each.rule.id == "LNT-125")
    assert "hunter2" not in finding.message + finding.remedy


def test_a_store_that_renews_its_own_credentials_is_not_broken():
    provider = {"vault": {"auth": {"tokenSecretRef": {"name": "login", "key": "token"}}}}
    store = make("external-secrets.io/v1", "SecretStore", "vault", provider=provider)
    secret = make(
        "external-secrets.io/v1", "ExternalSecret", "login", secretStoreRef={"name": "vault"}
    )
    assert lint(cluster=[kustomization("apps")], apps=[store, secret]) == [
        "warning apps object-too-late:apps"
    ]


def test_a_source_needs_its_credentials():
    source = make(
        "source.toolkit.fluxcd.io/v1", "HelmRepository", "charts", secretRef={"name": "login"}
    )
    cluster = [kustomization("apps", wait=True), kustomization("base", "apps")]
    assert lint(cluster=cluster, apps=[source], base=[SECRET]) == [
        "warning apps object-too-late:base"
    ]
