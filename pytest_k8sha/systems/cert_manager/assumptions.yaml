system: cert-manager
source: https://github.com/cert-manager/cert-manager
versions: [v1.12.0, v1.21.1]
groups: [cert-manager.io]
page: availability.md
read: the Certificates behind the Secrets of Ingresses
assumed:
  retried:
    is: 1h
    text: time.Hour
    at: pkg/apis/certmanager/v1/types_certificate.go
    says: an issuance that failed is tried again after an hour, then after twice as long
  renewal:
    is: status.renewalTime
    text: json:"renewalTime
    at: pkg/apis/certmanager/v1/types_certificate.go
    says: when the certificate is renewed
  renewal_limits:
    is: renewBefore
    at: https://github.com/cert-manager/cert-manager/blob/2d0d7f7f74241a9cbf79f0e2a7bb247238ee09fd/internal/apis/certmanager/validation/certificate.go
    says: must be at least 5 minutes and less than `duration`, which must be at least 1 hour
not_judged:
- Issuers, Orders and Challenges
