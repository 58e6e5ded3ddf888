"""Instance attributes and dataclass fields of earlier releases that were renamed."""

FIELDS = {
    "disaster_recovery.multicluster.overview": {
        "Remark.grave": "is_error",
        "Overview.sights": "statuses",
    },
    "disaster_recovery.multicluster.cluster_status": {
        "ClusterStatus.serves": "certificate_expiry",
        "ClusterStatus.ends": "credentials_expiry",
        "ClusterStatus.sort": "credentials_type",
        "ClusterStatus.addressless": "pending_balancers",
    },
    "faults.chaos.runner": {"Trial.hand": "manual_abort", "Trial.tell": "on_phase"},
    "faults.chaos.experiment": {"Experiment.order": "spec"},
    "plugin.fixture_support.chaos_fixture": {"Chaos.wanted": "requested"},
    "rules.tenancy.tenant": {"Tenant.order": "spec"},
    "disaster_recovery.failover.scenarios.environment": {
        "DrillEnvironment.no_ledger": "read_only_reason"
    },
    "faults.probes.target": {"Target.held": "keep_alive", "Target.unseen": "blind_spot"},
    "clusters.fleet": {"Fleet.orders": "entries"},
    "suites.availability.stateful.storage": {
        "Storage.wrong": "problems",
        "Storage.applies": "skip_reason",
    },
    "systems.haproxy.example.service": {"Service.door": "barrier"},
}
"""By current module: each earlier attribute, and its current name. If the constructor takes it, it also needs a row in
`pytest_k8sha._compat.parameters`."""
