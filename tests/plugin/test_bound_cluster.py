"""`Cluster.in_namespace` in a user's tests, on a local cluster."""

from pathlib import Path


def test_a_module_shares_its_applications(real):
    real.write((Path(__file__).parent / "data" / "bound_cluster.py").read_text())

    real.run(apart=True).assert_outcomes(passed=8)
