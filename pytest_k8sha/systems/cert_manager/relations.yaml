Certificate.cert-manager.io:
  references:
  - at: spec.issuerRef.name
    to: Issuer.cert-manager.io ClusterIssuer.cert-manager.io
    effect: &none no certificate is issued
  claims:
  - {at: spec.secretName, resource: "the Secret {name}", effect: only one of the certificates is stored}
  limits:
  - {at: "spec[secretName]", less: renewBefore, than: duration, defaults: [null, 2160h], severity: error, effect: &refused cert-manager refuses it}
  - {at: spec, less: 1h, than: duration, or_equal: true, zero_is_limit: true, severity: error, effect: *refused}
  - {at: spec, less: 5m, than: renewBefore, or_equal: true, zero_is_limit: true, severity: error, effect: *refused}
Issuer.cert-manager.io:
  references:
  - {at: spec.ca.secretName, to: Secret, effect: *none}
  - at: spec.acme.solvers[].dns01.{cloudflare.apiTokenSecretRef,route53.secretAccessKeySecretRef}.name
    to: Secret
    effect: *none
Ingress.networking.k8s.io Gateway.gateway.networking.k8s.io:
  references:
  - at: metadata.annotations[!'cert-manager.io/issuer-kind'][!'cert-manager.io/issuer-group'].'cert-manager.io/issuer'
    to: Issuer.cert-manager.io
    confused_with: ClusterIssuer.cert-manager.io
    effect: *none
  - at: metadata.annotations.'cert-manager.io/cluster-issuer'
    to: ClusterIssuer.cert-manager.io
    confused_with: Issuer.cert-manager.io
    together: true
    effect: *none
ValidatingWebhookConfiguration.admissionregistration.k8s.io MutatingWebhookConfiguration.admissionregistration.k8s.io APIService.apiregistration.k8s.io CustomResourceDefinition.apiextensions.k8s.io:
  references:
  - at: metadata.annotations.'cert-manager.io/inject-ca-from'
    to: Certificate.cert-manager.io
    together: true
    effect: the API server does not trust the server
