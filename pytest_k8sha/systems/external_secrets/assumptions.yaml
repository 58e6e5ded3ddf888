system: External Secrets Operator
source: https://external-secrets.io/latest/api/externalsecret/
versions: []
groups: [external-secrets.io]
page: lint.md
read: the store and the target of an ExternalSecret; the server of a store, and the names of its Secrets
levels: [manifests, state]
assumed:
  default_store:
    is: SecretStore
    says: the kind of a store that a reference names without a kind
  owner:
    is: creationPolicy
    at: https://github.com/external-secrets/external-secrets/blob/cc5bfbc2234ace9cb0caff4ea89c435cf517b27b/pkg/controllers/externalsecret/externalsecret_controller.go
    says: with the default, `Owner`, only one ExternalSecret can write a Secret
not_judged:
- whether the provider has the keys
- not run against the real program
