# The community operator and Percona's operator. An arbiter also votes.
MongoDBCommunity.mongodbcommunity.mongodb.com:
  references:
  - {at: "spec.users[].passwordSecretRef.name", to: Secret, effect: the user is not created}
  quorums:
  - {at: "spec[!arbiters][!memberConfig].members", effect: a primary needs a majority}
PerconaServerMongoDB.psmdb.percona.com:
  schedules:
  - {at: "spec.backup[enabled].tasks[enabled].schedule", effect: the task makes no backup}
  quorums:
  - at: spec[!unsafeFlags.replsetSize][!allowUnsafeConfigurations].{replsets,sharding[enabled].configsvrReplSet}[!arbiter.enabled][!externalNodes].size
    effect: the operator does not run an even number
PerconaServerMongoDBBackup.psmdb.percona.com PerconaServerMongoDBRestore.psmdb.percona.com:
  references:
  - {at: spec.clusterName, to: PerconaServerMongoDB.psmdb.percona.com, together: true, effect: it fails}
