ExternalSecret.external-secrets.io:
  references:
  - at: spec.secretStoreRef.name
    to: SecretStore.external-secrets.io ClusterSecretStore.external-secrets.io
    effect: the Secret is not created
  claims:
  - at: spec.target[!creationPolicy=Merge][!creationPolicy=None][!creationPolicy=Orphan].name
    resource: the Secret {name}
    effect: only one of them can write it
