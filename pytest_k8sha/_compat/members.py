"""Renamed methods and properties, and functions whose signature has changed."""

MEMBERS = {
    "core.runtime.signals": {
        "Interruption.heed": "install_handlers",
        "Interruption.let_go": "restore_handlers",
    },
    "cli.drills.drill_keyboard": {
        f"Keyboard.{name}": f":keyboard_{name}" for name in ("answer", "error", "line")
    },
    "core.add_ons": {"SingletonProgram.runs_in": ":runs_in"},
    "disaster_recovery.failover.scenarios.trial": {"Trial.felt": "affected_users"},
    "core.finding": {
        **{
            f"Finding.{name}": f":finding_{name}"
            for name in ("field", "observation", "ok", "open", "text")
        },
        **{
            f"Finding.{name}": f":finding_{name}"
            for name in ("message", "effective_severity", "file", "line", "node")
        },
        **{
            f"Location.{name}": f":location_{name}"
            for name in ("obj", "path", "container", "node", "at_line")
        },
    },
    "rules.lint.declarations": {
        "Declaration.__init__": ":declaration",
        "Declaration.is_for_set": ":declaration_is_for_set",
    },
    "rules.lint.engine.finding": {"FieldPath.source": ":field_path_source"},
    "disaster_recovery.databases.concurrent_writes": {
        "ConcurrentWrites.await_heard": "await_answers"
    },
    "clusters.verbs.failures": {"Failure.patience": ":timeout"},
    "plugin.session": {"Session.__init__": ":session", "Session.told": ":session_told"},
    "clusters.providers.local.build": {"Builder.build": ":build"},
    "reports.html": {
        "Row.__init__": ":row",
        "Row.clusters": ":row_clusters",
        "Row.verdicts": ":row_verdicts",
    },
    "reports.sections.timeline": {
        **{f"{name}.__init__": f":{name.lower()}" for name in ("Clause", "Window")},
        "Timeline.demands": ":timeline_demands",
    },
    "faults.probes.traffic_thresholds": {
        "TrialThreshold.__init__": ":trial_fields",
        "TrialThreshold.felt": ":objective_text",
    },
    "suites.availability.disruptions.draining": {
        "DrainResult.__init__": ":trial_fields",
        "DrainResult.demand": ":threshold",
    },
    "suites.availability.disruptions.node_loss": {
        "NodeLossResult.__init__": ":trial_fields",
        "NodeLossResult.demand": ":threshold",
        "NodeLossResult.film": ":recorder",
    },
    "suites.availability.control_plane.loss_measurement": {
        "LossMeasurement.unsteady": "judge_unsteady"
    },
    "suites.availability.disruptions.pod_loss": {"PodTarget.see": "record_pod"},
    "suites.availability.disruptions.pod_rescheduling": {
        "AffectedWorkload.stays": "tolerates_loss"
    },
    "suites.availability.disruptions.rollouts": {
        "Rollout.hanging": "pods_without_image",
        "RolloutManager.strand": "roll_out_unpullable_image",
        "RolloutManager.take_back": "roll_back",
    },
    "systems.alertmanager.alert_watch": {
        "AlertWatch.told": "time_to_notify",
        "Look.told": ":notified",
    },
    "systems.chaos_mesh.status": {"Status.told": "describe"},
    "systems.chaos_mesh.forced_recovery": {"ForcedRecovery.climb": "force_recovery"},
    "systems.etcd.gateway": {"Gateway.__init__": ":gateway", "Gateway.on": ":gateway_on"},
    "systems.haproxy.example.settings": {"Settings.patience": ":timeout"},
    "systems.haproxy.arbiter": {"Arbiter.hear": "record_health", "Arbiter.heir": "next_leader"},
    "systems.postgres.database": {
        "Postgres.led": "await_leader",
        "Postgres.way_back": "drop_tables_undo",
    },
    "suites.restore.coverage": {"check_coverage": ":check_coverage"},
    "suites.tenancy.fair_share.fairness": {"Sample.told": "is_conclusive"},
    "rules.judge": {
        "Judge.ok": "passed",
        "Judge.bad": "failed",
        "Judge.unsure": "inconclusive",
        "Judge.skip": "skipped",
    },
    "rules.tenancy.permissions.access": {"Pair.everybodys": "granted_to_everybody"},
    "rules.tenancy.network.admin": {
        "AdminPort.holds": ":admin_port_holds",
        "PodsIn.holds": ":pods_in_holds",
        "Subject.holds": ":subject_holds",
    },
    "suites.tenancy.network_isolation.connectivity_table": {"Table.saw": "result_of"},
    "rules.tenancy.network.tenant_connections": {
        "TenantConnections.__init__": ":tenant_connections"
    },
    "rules.workloads.model": {"Inventory.whereabouts": "domains_by_node"},
    "rules.workloads.admission.webhooks": {"Hook.shuts_itself_out": "blocks_own_pods"},
    "faults.calls.agent.calls": {
        "Caller.__init__": "call_agent:caller_init",
        "Caller.expired": "call_agent:caller_expired",
        "Caller.hold": "call_agent:caller_hold",
    },
    "faults.calls.agent.http2": {
        "frames": "call_agent:frames",
        "window_update": "call_agent:window_update",
    },
    "rules.lint.containers.scripts": {"replaced_variables": ":rule_with_substitutions"},
    "rules.lint.tenants.limits": {"refused_pods": ":rule_with_scope"},
    "rules.lint.tenants.peers": {
        "separate_selectors": ":rule_with_scope",
        "service_ports": ":rule_with_scope",
    },
    "whatif.change.patches": {"PatchRehearsal.__init__": ":patch_rehearsal"},
    "disaster_recovery.multicluster.cluster_status": {
        "ClusterStatus.answers": "is_reachable",
        "ClusterStatus.spoken": "served_version",
        "ClusterStatus.speaks": "served_minor",
        "ClusterStatus.misfits": "unsupported_kubelets",
    },
    "faults.chaos.experiment": {"Experiment.over": "mark_undone"},
    "disaster_recovery.failover.scenarios.environment": {
        "DrillEnvironment.first": "primary",
        "DrillEnvironment.second": "standby",
        "DrillEnvironment.alarm": "alert_watcher",
        "DrillEnvironment.served": "under_traffic",
        "DrillEnvironment.ready": "await_ready",
        "DrillEnvironment.fit": "await_standby",
        "DrillEnvironment.back": "fail_back",
    },
    "faults.probes.interval": {"Interval.off": "min_magnitude"},
    "faults.probes.clients.protocols": {
        "DnsClient.ask": "send",
        "TcpClient.ask": "send",
        "HttpClient.ask": "send",
    },
    "faults.probes.clients.keepalive": {
        "KeepAliveClient.ask": "send",
        "PipelinedConnection.ask": "send",
    },
    "faults.probes.clients.apicalls": {"ApiProbeClient.ask": "send"},
    "faults.probes.sender": {
        "Sender.__init__": ":sender",
        "ProbeClient.ask": "send",
        "WithStandby.ask": "send",
    },
    "faults.probes.clients.grpc_client": {"GrpcClient.ask": "send"},
    "faults.probes.clients.pod_client": {"PodProbeClient.ask": "send"},
    "clusters.cluster": {
        "Cluster.only_read": "is_read_only",
        "Cluster.remains": "deletion_blockers",
    },
}
"""By current module: each earlier member, and its current name or an adapter. That is ``:NAME`` in
`pytest_k8sha._compat.calls`, or ``MODULE:NAME`` in another module of this package. If the member or function still
exists, the adapter handles the calls that fit its earlier signature."""
