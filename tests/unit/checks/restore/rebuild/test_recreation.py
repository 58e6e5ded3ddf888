"""RST-CLU-001 names what nothing visible would recreate."""

from functools import partial

import pytest

from pytest_k8sha.checks.restore.rebuild.checks import check_recreation
from pytest_k8sha.clusters.kube.listing import data_keys
from pytest_k8sha.clusters.providers.twin.redaction import redact
from pytest_k8sha.core.errors import NotEvaluated
from tests.unit.addon_clusters import config_map, resource
from tests.unit.checks.restore.rebuild import sample
from tests.unit.checks.restore.rebuild.sample import FLUX, PROBLEM, SUGGESTION, velero, workload

failures = partial(sample.failures, check_recreation)
with_and_without_secrets = pytest.mark.parametrize("forbidden", ["", "Secret"])

USES_SECRET = [{"secretRef": {"name": "mail"}}]
WEB = workload("shop/web", labels=FLUX, envFrom=USES_SECRET)
SECRET = resource("Secret", "shop/mail")
HAND_MADE = {("Secret shop/mail", "unmanaged-configuration", SUGGESTION)}
KEY_LABELS = {"sealedsecrets.bitnami.com/sealed-secrets-key": "active"}
SEALING_KEY = "Secret kube-system/sealed-secrets-key*"


def kustomization(*applied, **spec):
    source = {"kind": "GitRepository", "name": "apps"}
    obj = resource(
        "Kustomization.kustomize.toolkit.fluxcd.io", "flux/apps", {"sourceRef": source, **spec}
    )
    entries = [{"id": name} for name in ("shop_web_apps_StatefulSet", *applied)]
    return obj | {"status": {"inventory": {"entries": entries}}}


def application(*resources, name="shop"):
    spec = "{source: {repoURL: 'https://git.example.com/a'}, destination: {name: in-cluster}}"
    return resource("Application.argoproj.io", f"argocd/{name}", spec) | {
        "status": {"resources": list(resources)}
    }


def sealed_secrets(*args):
    return [
        resource("SealedSecret.bitnami.com", "shop/mail", labels=FLUX),
        resource(
            "Secret",
            "kube-system/sealed-secrets-keyx7k2p",
            labels=KEY_LABELS,
            managedFields=[{"manager": "controller"}],
        ),
        *workload("kube-system/sealed-secrets-controller", "Deployment", args=list(args)),
    ]


def from_vault(server, **auth):
    return [
        resource(
            "ClusterSecretStore.external-secrets.io",
            "vault",
            {"provider": {"vault": {"server": server, "auth": auth}}},
        ),
        resource(
            "ExternalSecret.external-secrets.io",
            "shop/mail",
            "{secretStoreRef: {kind: ClusterSecretStore, name: vault}}",
            labels=FLUX,
        ),
        SECRET,
    ]


@with_and_without_secrets
def test_a_hand_made_secret_in_use_is_named(forbidden):
    unused = resource("Secret", "shop/old")
    assert failures(*WEB, SECRET, unused, kustomization(), forbidden=forbidden) == HAND_MADE


@with_and_without_secrets
@pytest.mark.parametrize(
    "origin",
    [
        [kustomization("shop_mail__Secret")],
        [application({"kind": "Secret", "name": "mail", "namespace": "shop"})],
        [resource("Certificate.cert-manager.io", "shop/tls", "{secretName: mail}", labels=FLUX)],
        from_vault("https://vault.example.com"),
        velero(includedNamespaces=["shop"]),
    ],
)
def test_a_secret_with_a_source_is_not_reported(origin, forbidden):
    assert not failures(*WEB, SECRET, kustomization(), *origin, forbidden=forbidden)


@pytest.mark.parametrize(
    "backup",
    [
        {"excludedResources": ["secrets"]},
        {"includedNamespaces": ["blog"]},
        {"labelSelector": {"matchLabels": {"app": "web"}}},
        {"completed": "2020-01-01T02:00:00Z"},
        {"location": {"config": {"s3Url": "http://web.shop.svc:3000"}}},
    ],
)
def test_a_backup_counts_only_if_recent_complete_and_outside(backup):
    assert failures(*WEB, SECRET, *velero(**backup)) == HAND_MADE


def test_a_secret_that_was_removed_from_git_is_named():
    tracked = resource("Secret", "shop/mail", labels={"argocd.argoproj.io/instance": "shop"})
    entry = {"kind": "Secret", "name": "mail", "namespace": "shop", "requiresPruning": True}
    assert failures(*WEB, tracked, application(entry)) == HAND_MADE


def test_an_unreadable_secret_of_a_chart_neither_fails_nor_passes():
    release = {key.replace("kustomize", "helm"): value for key, value in FLUX.items()}
    web = workload("shop/web", labels=release, envFrom=USES_SECRET)

    found = sample.findings(check_recreation, *web, forbidden="Secret")

    (secret,) = [finding for finding in found if finding.object.kind == "Secret"]
    assert (secret.is_failed, secret.is_passed) == (False, False)


def test_a_chart_installed_by_hand_beside_flux_is_named():
    """As in https://qtosw.statuspage.io/incidents/cvj3my0jrd4n."""
    longhorn = workload("longhorn-system/longhorn-manager", "DaemonSet")
    longhorn[0]["metadata"]["managedFields"] = [{"manager": "helm"}]
    expected = ("DaemonSet longhorn-system/longhorn-manager", "unmanaged-workload", SUGGESTION)
    assert failures(*WEB, *longhorn) == {expected}


def test_the_workloads_of_teams_beside_a_platform_from_terraform_are_named():
    platform = workload("ingress/proxy")
    platform[0]["metadata"]["managedFields"] = [{"manager": "terraform-provider-helm"}]
    expected = ("StatefulSet team/api", "unmanaged-workload", SUGGESTION)
    assert failures(*platform, *workload("team/api")) == {expected}


@pytest.mark.parametrize(("labels", "is_named"), [({}, True), (FLUX, False)])
def test_the_workload_of_an_operator_is_judged_by_its_owner(labels, is_named):
    broker = resource("Broker.example.com", "shop/queue", labels=labels, uid="1")
    queue = workload("shop/queue")
    owner = {"apiVersion": "example.com/v1", "kind": "Broker", "name": "queue", "uid": "1"}
    queue[0]["metadata"]["ownerReferences"] = [owner]

    assert bool(failures(*WEB, broker, *queue)) is is_named


def test_an_unreadable_secret_beside_an_unknown_generator_is_not_reported():
    sync = kustomization("shop_smtp_secrets.hashicorp.com_VaultStaticSecret")
    assert not failures(*WEB, sync, forbidden="Secret")


def test_a_cluster_without_any_visible_source_is_not_evaluated():
    assert not sample.findings(check_recreation, *workload("team/api"))


def test_the_settings_of_argo_cd_are_named():
    """As in https://github.com/argoproj/argo-cd/issues/9506. An empty ConfigMap loses nothing."""
    filled = config_map("argocd/argocd-cmd-params-cm", {"server.insecure": "true"})
    expected = ("ConfigMap argocd/argocd-cmd-params-cm", "unmanaged-configuration", SUGGESTION)
    assert failures(application(), filled, config_map("argocd/argocd-cm", {})) == {expected}


def test_an_application_that_no_other_applies_is_named():
    root = application({"kind": "Application", "name": "shop", "namespace": "argocd"}, name="root")
    expected = ("Application argocd/blog", "unmanaged-configuration", SUGGESTION)
    assert failures(root, application(), application(name="blog")) == {expected}


@with_and_without_secrets
def test_a_generated_sealing_key_is_a_problem(forbidden):
    objects = [*sealed_secrets(), *velero(excludedNamespaces=["kube-system"])]
    assert failures(*objects, forbidden=forbidden) == {(SEALING_KEY, "decryption-key", PROBLEM)}


@with_and_without_secrets
def test_a_sealing_key_in_a_backup_is_not_reported(forbidden):
    assert not failures(*sealed_secrets(), *velero(), forbidden=forbidden)


def test_a_sealing_key_that_a_user_may_have_brought_is_a_suggestion():
    found = failures(*sealed_secrets("--key-renew-period=0"), forbidden="Secret")
    assert found == {(SEALING_KEY, "decryption-key", SUGGESTION)}


@with_and_without_secrets
@pytest.mark.parametrize(
    "applied", [[], ["flux_age__Secret"]], ids=["by hand", "encrypted with itself"]
)
def test_a_sops_key_is_named(applied, forbidden):
    sync = kustomization(*applied, decryption={"secretRef": {"name": "age"}})
    found = failures(sync, resource("Secret", "flux/age"), forbidden=forbidden)
    assert found == {("Secret flux/age", "decryption-key", SUGGESTION)}


def test_the_token_of_a_secret_store_is_named():
    token = {"name": "token", "key": "token", "namespace": "eso"}
    found = failures(
        *from_vault("https://vault.example.com", tokenSecretRef=token), forbidden="Secret"
    )
    assert found == {("Secret eso/token", "credentials", SUGGESTION)}


@pytest.mark.parametrize(
    ("writer", "is_named"), [("kubectl-create", True), ("velero-server", False)]
)
def test_a_backup_does_not_save_its_own_password(writer, is_named):
    key = resource("Secret", "velero/velero-repo-credentials", managedFields=[{"manager": writer}])
    assert bool(failures(*velero(), key)) is is_named


@pytest.mark.parametrize(
    "backup",
    [
        resource("ReplicationSource.volsync.backube", "shop/files", "{restic: {repository: mail}}"),
        resource(
            "Schedule.k8up.io",
            "shop/files",
            "{backend: {repoPasswordSecretRef: {name: mail, key: password}}}",
        ),
    ],
)
def test_a_backup_password_from_a_vault_in_the_cluster_is_a_problem(backup):
    vault = workload("vault/vault", labels=FLUX)
    assert failures(backup, *vault, *from_vault("http://vault.vault:3000")) == {
        ("Secret shop/mail", "backup-key", PROBLEM),
        ("StatefulSet vault/vault", "server-in-cluster", SUGGESTION),
    }


@pytest.mark.parametrize("copy", [dict, redact])
@pytest.mark.parametrize("url", ["http://gitea.git.svc:3000/a/b.git", "ssh://git@gitea.git/a/b"])
def test_a_git_server_that_is_deployed_from_itself_is_a_problem(url, copy):
    repository = resource("GitRepository.source.toolkit.fluxcd.io", "flux/apps", {"url": url})
    objects = [kustomization(), repository, *workload("git/gitea", labels=FLUX)]
    assert failures(*map(copy, objects)) == {
        ("StatefulSet git/gitea", "server-in-cluster", PROBLEM)
    }


def test_a_registry_behind_an_ingress_of_the_cluster_is_named():
    backend = "{backend: {service: {name: harbor, port: {number: 3000}}}}"
    ingress = resource(
        "Ingress.networking.k8s.io",
        "harbor/harbor",
        f"rules: [{{host: images.example.com, http: {{paths: [{backend}]}}}}]",
    )
    web = workload("shop/web", image="images.example.com/web:1")
    found = failures(ingress, *workload("harbor/harbor"), *web)
    assert found == {("StatefulSet harbor/harbor", "server-in-cluster", SUGGESTION)}


def test_the_list_of_secrets_keeps_no_annotation_with_their_values():
    annotations = {"kubectl.kubernetes.io/last-applied-configuration": "hunter2"}
    page = [resource("Secret", "shop/mail", annotations=annotations)]

    data_keys._keep_keys(page)

    assert "hunter2" not in str(page)


def test_a_resource_of_an_application_may_have_no_name():
    assert failures(*WEB, SECRET, application({"kind": "Job", "hook": True})) == HAND_MADE


def test_a_secret_whose_generator_may_not_be_listed_is_not_reported():
    objects = [*WEB, kustomization(), *from_vault("https://vault.example.com")]
    assert not failures(*objects, forbidden="Secret ExternalSecret")


def test_routes_that_may_not_be_listed_leave_the_workloads_judged():
    route = resource("Route.route.openshift.io", "shop/web")
    assert failures(*WEB, SECRET, application(), route, forbidden="Route") == HAND_MADE


def test_the_check_does_not_pass_without_knowing_of_a_sealing_key():
    def check(*arguments):
        with pytest.raises(NotEvaluated):
            check_recreation(*arguments)

    found = sample.findings(check, *WEB, *sealed_secrets(), forbidden="SealedSecret Secret")

    assert any(finding.is_passed for finding in found)
