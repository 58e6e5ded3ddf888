system: S3
source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/
versions: []
groups: []
page: backups.md
read: the list of objects in a bucket, and its encryption, versioning and Object Lock settings; the retention of the newest backup
levels: [manifests, state, behaviour]
ran: "MinIO, RELEASE.2025-01-20"
assumed:
  times:
    is: [Last-Modified, Date]
    at: https://github.com/awsdocs/amazon-s3-userguide/blob/09fc221250750bcd294995a7e904d8b648ef66ff/doc_source/UsingMetadata.md
    says: the time when an object was last written, and the current time; the service sets both, and a user cannot
  pages:
    is: [IsTruncated, NextContinuationToken]
    at: https://github.com/aws/aws-sdk-go-v2/blob/097f26683415a560375dd19d9e0b96bc0af4e1b2/service/s3/api_op_ListObjectsV2.go
    says: the fields that show that a list is incomplete, and how to continue it; a response has at most 1,000 objects
  encryption:
    is: ServerSideEncryptionConfiguration
    at: https://github.com/aws/aws-sdk-go-v2/blob/097f26683415a560375dd19d9e0b96bc0af4e1b2/service/s3/api_op_GetBucketEncryption.go
    says: the default encryption of a bucket; on Amazon S3, every bucket has one
  retention:
    is: DefaultRetention
    text: default retention period
    at: https://github.com/awsdocs/amazon-s3-userguide/blob/09fc221250750bcd294995a7e904d8b648ef66ff/doc_source/object-lock-overview.md
    says: how long new objects are locked, in days or years; without it, Object Lock protects no object automatically
  no_encryption:
    is: ServerSideEncryptionConfigurationNotFoundError
    at: https://github.com/hashicorp/terraform-provider-aws/blob/01692da6fdcc7421a189e44b2c113c1760109875/internal/service/s3/errors.go
    says: the error code for a bucket without default encryption
  no_lock:
    is: ObjectLockConfigurationNotFoundError
    at: https://github.com/minio/minio/blob/002ddea906777e0dbe76e23d1e7b107249c8b3c2/cmd/api-errors.go
    says: the error code for a bucket without Object Lock
  no_object_lock:
    is: NoSuchObjectLockConfiguration
    at: https://github.com/minio/minio/blob/827004cd6d3da8f49a5320c94ae74ae128156ed6/cmd/api-errors.go
    says: the error code for an object without a retention
  governance:
    is: BypassGovernanceRetention
    at: https://github.com/awsdocs/amazon-s3-userguide/blob/09fc221250750bcd294995a7e904d8b648ef66ff/doc_source/object-lock-overview.md
    says: the permission that lets a user delete an object that is locked in governance mode
not_judged:
- the locks of backups other than the newest, and legal holds
- who has the permission `s3:BypassGovernanceRetention`
- noncurrent versions of objects
- Amazon S3 itself was not tested; the tests use MinIO and the simulator moto
