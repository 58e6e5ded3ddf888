L2Advertisement.metallb.io BGPAdvertisement.metallb.io:
  references:
  - {at: "spec.ipAddressPools[]", to: IPAddressPool.metallb.io, together: true, effect: it announces no address of that pool}
BGPAdvertisement.metallb.io:
  references:
  - {at: "spec.peers[]", to: BGPPeer.metallb.io, together: true, effect: that peer gets no route}
BGPPeer.metallb.io:
  references:
  - {at: spec.bfdProfile, to: BFDProfile.metallb.io, together: true, effect: &rejected MetalLB rejects the configuration}
  limits:
  - {at: spec, less: keepaliveTime, than: holdTime, or_equal: true, zero_is_limit: true, severity: error, effect: *rejected}
  - {at: spec, less: 3s, than: holdTime, or_equal: true, severity: error, effect: *rejected}
