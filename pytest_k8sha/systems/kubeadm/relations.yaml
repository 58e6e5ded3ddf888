ClusterConfiguration.kubeadm.k8s.io:
  quorums:
  - at: etcd.external.endpoints
    effect: etcd needs a majority
    remedy: add one member to the etcd cluster if it has an even number, and list the endpoints of all members
    rule: LNT-056
    code: even-etcd
  limits:
  - &election
    at: "{controllerManager,scheduler}[!extraArgs.leader-elect=false].extraArgs"
    less: &renew "{leader-elect-renew-deadline,[name=leader-elect-renew-deadline].value}"
    than: "{leader-elect-lease-duration,[name=leader-elect-lease-duration].value}"
    defaults: [10s, 15s]
    effect: the component exits
    severity: error
    rule: LNT-056
    code: election-times
  - <<: *election
    less: "{leader-elect-retry-period,[name=leader-elect-retry-period].value}"
    factor: 1.2
    than: *renew
    defaults: [2s, 10s]
