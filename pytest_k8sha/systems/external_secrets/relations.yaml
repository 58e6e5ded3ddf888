ExternalSecret.external-secrets.io:
  references:
  - at: spec.{secretStoreRef,data[].sourceRef.storeRef,dataFrom[].sourceRef.storeRef}.name
    to: &stores SecretStore.external-secrets.io ClusterSecretStore.external-secrets.io
    effect: the Secret is not created
  claims:
  - at: spec.target{[!creationPolicy],[creationPolicy=Owner]}.name
    resource: the Secret {name}
    effect: only one of them can write it
PushSecret.external-secrets.io:
  references:
  - {at: "spec.secretStoreRefs[].name", to: *stores, effect: nothing is pushed}
