"""Runs a user's tests with the plugin, against a read-only API server with fixed objects."""

import json

import pytest

from tests.beside import served
from tests.object_server import KINDS, ObjectServer, resource

POD_KILL = """
apiVersion: chaos-mesh.org/v1alpha1
kind: PodChaos
metadata: {name: kill-one-pod}
spec:
  action: pod-kill
  mode: one
  selector: {labelSelectors: {app: shop}}
"""


@pytest.fixture
def run(pytester, monkeypatch):
    """Runs the tests of a source text. Only the ruler of the namespace shop fails its check."""
    monkeypatch.setitem(KINDS, "monitoring.coreos.com/v1", "ThanosRuler")
    idle = resource("ThanosRuler", "shop/ruler", spec={})
    spec = {"queryEndpoints": ["query"], "ruleSelector": {}}
    server = ObjectServer([idle, resource("ThanosRuler", "bank/ruler", spec=spec)])

    config = {
        "clusters": [{"name": "east", "cluster": {"server": server.url}}],
        "contexts": [{"name": "east", "context": {"cluster": "east", "user": "admin"}}],
        "users": [{"name": "admin", "user": {}}],
    }
    monkeypatch.setenv("KUBECONFIG", str(pytester.makefile(".json", config=json.dumps(config))))
    monkeypatch.setenv("K8SHA_STATE", str(pytester.path / "state"))

    def run(source):
        pytester.makepyfile(source.replace("SERVER", server.url))
        cluster = "--k8sha-cluster=east=context:east,metadata_service=none"
        return pytester.runpytest_subprocess(cluster, "-v", timeout=120)

    with served(server):
        yield run


def test_a_check_evaluates_the_namespace_that_it_is_given(run):
    result = run("""
        import pytest

        @pytest.fixture
        def namespaces():
            return ["bank"]

        def test_shop(cluster):
            with pytest.raises(AssertionError, match="shop/ruler"):
                cluster.check("FLT-THA-001", namespace="shop")

        def test_bank(cluster):
            cluster.check("FLT-THA-001", namespace="bank")
    """)

    result.assert_outcomes(passed=2)


def test_a_chaos_marker_that_a_fixture_adds_is_not_ignored(run, pytester):
    pytester.makefile(".yaml", kill=POD_KILL)

    result = run("""
        import pytest

        @pytest.fixture(autouse=True)
        def marker(request):
            request.applymarker(pytest.mark.chaos("kill.yaml", objective="downtime <= 2s"))

        def test_without_traffic(cluster):
            pass

        def test_with_the_fixture(chaos):
            print("the objective is", chaos.objective)
    """)

    assert "passed" not in result.parseoutcomes()
    assert "kill-one-pod of the marker chaos never ran" in result.stdout.str()
    assert "the objective is downtime <= 2s" in result.stdout.str()


@pytest.mark.slow
def test_traffic_without_a_fault_does_not_pass(run):
    result = run("""
        import pytest
        from pytest_k8sha import Inconclusive

        def test_url(cluster):
            with pytest.raises(Inconclusive, match="no fault or change reached"):
                with cluster.traffic("SERVER/version", objective="error_rate <= 50%"):
                    pass
    """)

    result.assert_outcomes(passed=1)


def test_a_check_evaluates_the_namespaces_of_a_shared_set_up_in_every_test(run):
    result = run("""
        import pytest

        @pytest.fixture(scope="module")
        def shop(cluster):
            cluster.note_namespace("shop")

        @pytest.fixture(autouse=True)
        def bank(cluster):
            cluster.note_namespace("bank")

        @pytest.mark.parametrize("number", [1, 2])
        def test_fixture(cluster, shop, number):
            with pytest.raises(AssertionError, match="shop/ruler"):
                cluster.check("FLT-THA-001")

        @pytest.mark.parametrize("number", [1, 2])
        def test_once(cluster, number):
            assert cluster.once("shop", lambda: cluster.note_namespace("shop") or 7) == 7
            with pytest.raises(AssertionError, match="shop/ruler"):
                cluster.check("FLT-THA-001")

        def test_without_the_fixture(cluster):
            cluster.check("FLT-THA-001")
    """)

    result.assert_outcomes(passed=5)


def test_a_check_that_returns_a_finding_does_not_pass(run):
    result = run("""
        from pytest_k8sha import Finding, check

        @check("APP-OWN-001", "All is well", severity="high", impact="observe")
        def test_returns(cluster, judge):
            judge.passed("bank")
            return [Finding.failed("shop", "it is down")]
    """)

    assert "passed" not in result.parseoutcomes()
    assert "the check returned a value" in result.stdout.str()
