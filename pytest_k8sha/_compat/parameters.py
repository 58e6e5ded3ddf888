"""Parameters of earlier releases that were renamed."""

PARAMETERS = {
    "core.files": "socket_address(place=path)",
    "core.runtime.processes": "processes_by_path(words=programs)",
    "disaster_recovery.backup.helper_pod": "temporary_object(wanted=manifest) running(wanted=pod_manifest)",
    "disaster_recovery.backup.manifests.completeness": "Completeness.of(wanted=selected) "
    "compare(wanted=expected,seen=actual) report(found=completeness)",
    "disaster_recovery.backup.volumes.file_digests": "differences(wanted=expected,found=restored) "
    "parse(said=output) read(place=pod)",
    "faults.chaos.effects.meters": "Usage(what=resource) effect_absent,effect_present,effect_unknown(seen=description)",
    "faults.chaos.preflight": "explain_no_match,fitting_pods,unmatched_names(wanted=selection) plan(found=candidates)",
    "cli.console": "working(what=title)",
    "cli.production.fleet": "show(seen=result)",
    "cli.checks.run": "select(what=arguments)",
    "disaster_recovery.databases.failover_trial": "Case.order(demand=threshold)",
    "disaster_recovery.multicluster.propagation": "missing(wanted=expected,seen=actual)",
    "disaster_recovery.multicluster.table": "rights,rows(seen=overview)",
    "disaster_recovery.failover.mechanisms.base": "status_of(who=source)",
    "disaster_recovery.failover.scenarios.traffic": "forget(patience=timeout)",
    "disaster_recovery.failover.scenarios.scenarios": "ordered(word=action)",
    "disaster_recovery.failover.tcp_forwarder": "TcpForwarder.change(there=forward)",
    "clusters.verbs.failures": "Failure(patience=timeout)",
    "clusters.verbs.port_forward": "PortForward(patience=timeout)",
    "clusters.run": "RunFolder.join(who=worker)",
    "clusters.kube.streaming.exec_session": "CommandEnded(said=stderr)",
    "clusters.kube.normalize": "differences(wanted=expected,seen=actual) changed_after_backup(there=in_backup)",
    "core.kubernetes.pod_status": "has_started(one=pod)",
    "rules.lint.engine.structure": "nearest(known=candidates)",
    "plugin.fixture_support.chaos_fixture": "Chaos(wanted=requested)",
    "plugin.output.progress": "Progress.during(what=activity)",
    "plugin.session": "Session.unpromised(words=requirements)",
    "faults.probes.cluster_health.control_plane": "answers,judge_identities,judge_number(found=servers) "
    "judge_health(found=servers,said=responses) reachable(said=responses)",
    "faults.probes.clients.protocols": "Conversation,talk(whole=is_complete)",
    "faults.probes.thresholds": "check_age(made=created)",
    "faults.probes.clients.tls_handshake": "Certificate.of(found=certificate)",
    "faults.probes.traffic_thresholds": "read(told=overrides)",
    "clusters.providers.local.layout": "Layout.of,files_that_go,folders_that_go(place=folder) "
    "plan_file,socket_file,supervisor_log(place=folder)",
    "clusters.providers.local.links": "join(ways=directions)",
    "clusters.providers.local.ports": "reserve(wanted=first)",
    "clusters.providers.local.supervisor": "Supervisor,main(place=folder)",
    "reports.labels": "plural(one=singular)",
    "reports.sections.timeline": "Timeline(demands=objective)",
    "suites.availability.control_plane.certificates": "ask(found=listeners) lasting(wanted=minimum)",
    "suites.availability.control_plane.control_plane_loss": "quorum(ways=actions) "
    "api_servers,store_members(bench=loss_measurement) "
    "cut_off,check_quorum_loss(bench=loss_measurement) "
    "quorum,election(bench=loss_measurement)",
    "suites.availability.control_plane.control_plane_thresholds": "read(given=overrides)",
    "suites.availability.stateful.data_persistence": "DataFolder.run(word=marker) remove_marker(way=undo_entry) "
    "check_data_after_restart(demand=threshold) "
    "check_data_persistence(present=current_inventory) "
    "check_data_persistence(demands=thresholds)",
    "suites.availability.stateful.database_replication": "found(more=plugins)",
    "suites.availability.disruptions.draining": "judge_drain(seen=drained) drain(demand=threshold) "
    "check_cordon(present=current_inventory)",
    "suites.availability.control_plane.etcd": "judge_voters(found=looks)",
    "suites.availability.networking.ingress_certificates": "judged(wanted=minimum)",
    "suites.availability.control_plane.leader_election": "replace,silence(found=leaders) restart(found=replaced)",
    "suites.availability.control_plane.loss_measurement": "LossMeasurement.unsteady(seen=outage,told=observation)",
    "suites.availability.disruptions.node_loss": "judge_names(seen=loss) kubelet(demand=threshold)",
    "suites.availability.disruptions.pod_loss": "experiment(taken=targets,demand=threshold) "
    "report_untouched(taken=targets) "
    "confirmed_targets(taken=selected) remove,unready(demand=threshold) "
    "check_pod_deletion,check_container_kill(present=current_inventory) "
    "check_unresponsive_pod(present=current_inventory) "
    "check_pod_deletion,check_container_kill(demands=thresholds) "
    "check_unresponsive_pod(demands=thresholds)",
    "suites.availability.disruptions.pod_rescheduling": "lose(place=domain)",
    "suites.availability.disruptions.replica_loss": "ReplicaFault.order(taken=pods,demand=threshold) "
    "lose_replicas(asked=observed,demand=threshold)",
    "suites.availability.disruptions.rollouts": "remove_init_container(way=undo_entry) "
    "RolloutManager.restart,RolloutManager.roll_out_unpullable_image(film=recorder) "
    "RolloutManager.roll_back,RolloutManager.strand,RolloutManager.take_back,RolloutManager.wait(film=recorder)",
    "suites.failover.endpoints": "query_endpoints(seen=fleet_state) "
    "query_endpoints(leads=resolved_names) "
    "judge_health,judge_latency(visits=endpoint_replies)",
    "suites.failover.fleet": "addressed,alike,answers,balanced,certified(seen=fleet_state) "
    "distinct,healthy,lasting,quick,ready(seen=fleet_state)",
    "suites.failover.fleet_versions": "current,fitting(seen=fleet_state)",
    "suites.failover.fleet_drift": "without_drift(seen=fleet_state)",
    "suites.failover.service_dns": "addresses(place=reference) judge_leads(seen=fleet_state) "
    "check_dns,judge_leads(leads=resolved_names)",
    "faults.probes.traffic": "Traffic(demand=threshold) fitting(felt=objective_text)",
    "suites.availability.control_plane.admission": "lose_replica(demand=threshold) "
    "check_replica_loss(demands=thresholds)",
    "suites.availability.disruptions.baseline": "probe_services(demand=threshold) "
    "check_services(present=current_inventory) "
    "check_services(demands=thresholds)",
    "suites.availability.networking.cluster_dns": "dns_probe,lose_pod,lose_node(demand=threshold) "
    "check_pod_loss,check_node_loss(demands=thresholds)",
    "suites.availability.stateful.database_leader_loss": "lose(demand=threshold) "
    "check_killed_leader,check_frozen_leader(demands=thresholds) "
    "check_drained_primary,check_partition_from_replicas(demands=thresholds) "
    "check_partition_from_api,check_isolated_primary(demands=thresholds)",
    "suites.availability.disruptions.eviction": "evict(patience=deadline)",
    "suites.availability.networking.ingress_controllers": "lose_replica(demand=threshold)",
    "suites.availability.networking.node_network_agents": "check_agent_replacement(demand=threshold) "
    "check_network_agents(demands=thresholds)",
    "suites.availability.disruptions.power_loss": "PowerLosses.judge_requests(demand=threshold) "
    "check_zone_outage,check_node_rescheduling(present=current_inventory) "
    "check_zone_rescheduling(present=current_inventory) "
    "check_zone_outage(demands=thresholds)",
    "suites.availability.disruptions.rolling_update": "update,roll_out_unpullable_image(demand=threshold) "
    "check_rollout,check_unpullable_image(present=current_inventory) "
    "check_rollout,check_unpullable_image(demands=thresholds)",
    "suites.availability.disruptions.scaling": "scale(demand=threshold) "
    "check_autoscaling(present=current_inventory) "
    "check_autoscaling(demands=thresholds)",
    "suites.availability.networking.sessions": "delete_session_pods(demand=threshold) "
    "check_session_affinity(present=current_inventory) "
    "check_session_affinity(demands=thresholds)",
    "suites.availability.stateful.volume_provisioning": "judge_classes(demand=threshold) "
    "check_claims(demands=thresholds)",
    "suites.availability.disruptions.zones": "lose(demand=threshold)",
    "suites.restore.backup_cronjobs": "report(found=cronjob) plans_to_check,succeeding(named=plans)",
    "suites.restore.dumps": "check_newest_dump(found=latest)",
    "suites.restore.manifests": "accepted,complete,current,readable,restores(seen=inspection)",
    "suites.restore.volumes": "compare(found=restored_tree,taken=backup_time) restored(named=plans)",
    "suites.tenancy.forbidden_requests": "positive_control(who=requester)",
    "suites.tenancy.takeover.hijacking": "lifecycle_attempts(found=existing)",
    "suites.tenancy.network_isolation.network_findings": "judge_pairs(ways=cells,wanted=expected)",
    "suites.tenancy.admission.podsecurity": "judge_fields(places=container_kinds)",
    "systems.alertmanager.alert_watch": "Look(told=notified)",
    "systems.alertmanager.checks": "judge_notifications(given=restored)",
    "systems.chaos_mesh.leftovers": "MeshLeftovers.sweep(felt=injected)",
    "systems.chaos_mesh.effects": "meters_of(found=experiments)",
    "systems.chaos_mesh.forced_recovery": "take_back(way=undo_spec)",
    "systems.chaos_mesh.manifest": "MeshObject.pinned(taken=targets)",
    "systems.chaos_mesh.recovery_steps": "RecoverySteps.add(said=outcome) RecoverySteps.change(what=subject)",
    "systems.chaos_mesh.selection": "Selection.of(own=namespace)",
    "systems.csi_snapshots.snapshots": "snapshots(named=volume_plans)",
    "systems.csi_snapshots.trial_restore": "restore(named=plans)",
    "systems.etcd.content": "compare(wanted=expected,seen=actual)",
    "systems.etcd.member_checks": "answered,judge_members,judge_space(found=looks)",
    "systems.etcd.restore_checks": "agreeing,ahead,converging,equal,little_lost,soon_back(found=drill) "
    "current,intact(taken=snapshot)",
    "systems.haproxy.arbiter": "Arbiter.grant(word=nonce)",
    "systems.haproxy.example.environment": "ExampleEnvironment(told=plan_patches,words=service_args)",
    "systems.haproxy.example.settings": "Settings(patience=timeout)",
    "systems.haproxy.example.service": "Service.answer(asked=request) ConfigMapRecords(patience=timeout)",
    "systems.istio.routes": "gateway(_=scope)",
    "systems.kind.engine": "Engine.find(wanted=preferred)",
    "systems.kind.logs": "Logs(place=cluster_folder)",
    "systems.mcs_api.checks": "judge_exports(found=survey) judge_imports,look(seen=fleet_state)",
    "systems.postgres.database": "Postgres.prepare,Postgres.way_back(places=tables) "
    "Postgres.read,Postgres.seat,PostgresConnection(place=table)",
    "_compat.postgres_scratch": "Scratch(place=pod)",
    "systems.postgres.tables": "Table.lacks(wanted=expected)",
    "systems.velero.hooks": "judge_restore_hooks(said=status)",
    "systems.velero.policies": "Source.fit(seen=source)",
    "systems.velero.server": "Server(words=command)",
    "systems.velero.trial_restore": "restore_duration(said=velero_status)",
    "systems.velero.volumes": "compared(found=restored)",
    "rules.tenancy.permissions.access": "rules_of(one=scan)",
    "rules.tenancy.escape_pods": "agent,call,events,read(one=pod) await_ready,remove(made=pods) "
    "running,serving(wanted=manifests)",
    "suites.tenancy.provisioning.leftovers": "refers_to(words=identifiers)",
    "rules.tenancy.network.admin": "EgressPeer.holds,Subject.holds(place=endpoint)",
    "rules.tenancy.network.probing.agnhost": "Agent.batch(patience=timeout)",
    "suites.tenancy.network_isolation.connectivity_table": "holds(wanted=expected) Table.add(seen=observations)",
    "suites.tenancy.network_isolation.convergence": "probe_timeout_after(seen=observations) "
    "settle,stopwatch(patience=probe_timeout)",
    "rules.tenancy.network.probing.dial": "ConnectivityProber.look(patience=timeout)",
    "rules.tenancy.network.evaluate": "host_of,is_peer,is_subject_to_policies,node_of,selects(place=endpoint)",
    "suites.tenancy.network_isolation.survey": "Rules.promises(ways=connections) Survey.tenant(place=endpoint) "
    "clear(found=survey)",
    "rules.tenancy.failure_state.object_summary": "binding,claim,endpoints,event,keys(found=obj) "
    "limits,namespace,node,pod(found=obj) "
    "policy,quota,restarts,role,service,without_messages(found=obj)",
    "suites.tenancy.admission.pod_violations": "Violation.into(made=manifest,place=find_container) "
    "variants(places=positions)",
    "rules.tenancy.resource_usage.resource_limits": "left(found=quotas)",
    "rules.tenancy.template": "persona(who=persona_order) already_exists(what=kind)",
    "_compat.results": "report(found=findings)",
    "suites.availability.networking.ingress_replica_loss": "check_replica_loss(present=current_inventory) "
    "check_replica_loss(demands=thresholds) "
    "check_replica_loss(finders=ingress_finders)",
    "suites.availability.networking.network_replica_loss": "check_replica_loss,check_relay_loss(demands=thresholds)",
    "suites.availability.stateful.volume_node_loss": "check_volume_node_loss(demands=thresholds)",
    "systems.minio.server_loss": "check_server_loss(demands=thresholds)",
    "suites.failover.propagation": "check_removal,judge_arrival(course=propagation_trial) "
    "judge_exactness,judge_steadiness(course=propagation_trial)",
    "disaster_recovery.multicluster.overview": "Overview,remarks(sights=statuses) "
    "Remark(grave=is_error)",
    "disaster_recovery.multicluster.cluster_status": (
        "ClusterStatus(serves=certificate_expiry,ends=credentials_expiry,"
        "sort=credentials_type,addressless=pending_balancers)"
    ),
    "faults.chaos.runner": "Trial(hand=manual_abort,tell=on_phase)",
    "faults.chaos.experiment": "Experiment(order=spec,hand=manual_abort,tell=on_phase)",
    "faults.chaos.engines.registry": "engine_for(order=experiment,more=extra_engines)",
    "clusters.cleanup.undo": "begin(way=undo_spec,apart=outlives_cluster)",
    "rules.tenancy.tenant": "Tenant(order=spec)",
    "faults.probes.target": "Target(held=keep_alive,unseen=blind_spot)",
    "faults.probes.api": "ApiTarget(held=keep_alive,unseen=blind_spot)",
    "faults.probes.node_tunnel": "TunnelTarget(held=keep_alive,unseen=blind_spot)",
    "faults.probes.pod_target": "PodTarget(held=keep_alive,unseen=blind_spot)",
    "rules.denial": "expect_denied(naming=policy)",
    "clusters.fleet": "Fleet(orders=entries)",
    "suites.availability.stateful.storage": "Storage(wrong=problems,applies=skip_reason)",
    "clusters.cluster": "Cluster(ends=ephemeral)",
}
"""By current module: entries such as ``function,Class,Class.method(earlier=current)``, separated by spaces."""
