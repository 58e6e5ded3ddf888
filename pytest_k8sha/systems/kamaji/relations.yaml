TenantControlPlane.kamaji.clastix.io:
  references:
  - at: spec.dataStore
    to: DataStore.kamaji.clastix.io
    any_namespace: true
    built_in: [default]
    effect: the control plane is not created
