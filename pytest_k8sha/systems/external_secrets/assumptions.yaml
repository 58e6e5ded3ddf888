system: External Secrets Operator
source: https://external-secrets.io/latest/api/externalsecret/
versions: []
groups: [external-secrets.io]
page: lint.md
read: the store and the target of an ExternalSecret
levels: [manifests]
assumed:
  default_store:
    is: SecretStore
    says: the kind of a store that a reference names without a kind
not_judged:
- whether the provider has the keys
- not run against the real program
