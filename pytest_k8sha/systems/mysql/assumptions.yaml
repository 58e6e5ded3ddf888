system: MySQL, MariaDB and Percona Server
source: https://dev.mysql.com/doc/
versions: []
groups: []
page: databases.md
read: the role, replication state and tables of each server, with `mysql` or `mariadb` in its pod
levels: [manifests, state, behaviour]
ran: "MySQL 9, MariaDB 10.11"
assumed:
  read_only:
    is: [read_only, super_read_only]
    says: an administrator can write despite `read_only`, but not despite `super_read_only`, which MariaDB lacks; seen on MySQL 9.6.0 and MariaDB 10.11.19
  channels:
    is: [SHOW REPLICA STATUS, SHOW SLAVE STATUS, SHOW ALL SLAVES STATUS]
    says: lists the sources of a replica in MySQL 8.0.22 and later, in earlier releases, and in MariaDB; the second was not run
  group:
    is: performance_schema.replication_group_members
    says: lists the members of a replication group; one that cannot reach a majority commits nothing; seen on MySQL 9.6.0
  component:
    is: [wsrep_cluster_status, wsrep_cluster_size]
    says: a Galera member accepts writes only in a primary component, and all members of a component report the same size; seen on Galera 26.4.23
  end_of_response:
    is: DELIMITER
    says: without an argument, the client prints an error with the line number and sends nothing; seen with the clients of MySQL 9.6.0 and MariaDB 10.11.19
  end_of_dump:
    is: ["-- Dump completed", SQL_MODE=@OLD_SQL_MODE]
    says: ends a complete dump, with comments and without; seen with `mysqldump` 9.6.0 and `mariadb-dump` 10.11.19
  update_time:
    is: UPDATE_TIME
    says: in MariaDB, when the last transaction that changed an InnoDB table began (`trx_t::commit_tables`)
  bitnami_password:
    is: [MYSQL_ROOT_PASSWORD, MYSQL_MASTER_ROOT_PASSWORD]
    at: https://github.com/bitnami/charts/blob/0210dd7576227cbd749076a48dedc70ca672758f/bitnami/mysql/templates/secondary/statefulset.yaml
    says: the root password on a primary and on a replica; with the suffix `_FILE`, its file; MariaDB's names start with `MARIADB_`
  percona_password:
    is: /etc/mysql/mysql-users-secret/root
    says: the root password in the pods of Percona's operators
  moco_credentials:
    is: /mysql-credentials/moco-admin-my.cnf
    text: MyCnfSecretPath
    at: https://github.com/cybozu-go/moco/blob/0b6f626402a65d5567139fc301ee6348ee1bdea3/cmd/kubectl-moco/cmd/mysql.go
    says: the client's option file in the pods of MOCO
  oracle_user:
    is: localroot
    at: https://github.com/mysql/mysql-operator/blob/011aa80bcd0de140ce0c69c13ce565248704f6c6/mysqloperator/controller/innodbcluster/cluster_objects.py
    says: an administrator that needs no password on the socket, in the pods of Oracle's operator
  lint_image_options:
    is: /etc/mysql/conf.d/
    at: https://github.com/docker-library/mysql/blob/7f30fdb0738041fc5125e8218e393e0a891243e9/8.4/Dockerfile.oracle
    says: the directory of option files in the official image, which has no upload client
  lint_image_hostname:
    is: hostname
    at: https://github.com/kubernetes/website/issues/35432
    says: a program that the official image lacks since it is based on Oracle Linux
  lint_image_renamed:
    is: mysqldump
    at: https://github.com/MariaDB/mariadb-docker/issues/519
    says: MariaDB's image has no programs with MySQL's names from 11.0 on
  lint_replica_login:
    is: caching_sha2_password
    at: https://dev.mysql.com/doc/refman/8.0/en/replication-howto-repuser.html
    says: a replica needs TLS or the source's public key to log in with this plugin
  lint_old_xtrabackup:
    is: '2.4'
    at: https://github.com/percona/percona-xtrabackup/pull/724
    says: the series of XtraBackup that refuses MySQL 8
  galera_size:
    is: replicasAllowEvenNumber
    at: https://github.com/mariadb-operator/mariadb-operator/blob/8970edf8368c74178e521f3dc2e9df4131888c77/api/v1alpha1/mariadb_types.go
    says: without it, the API server refuses a MariaDB with an even number of Galera members
  xtradb_size:
    is: unsafeFlags.pxcSize
    at: https://github.com/percona/percona-xtradb-cluster-operator/blob/b3b0b10a7c2af9e7f8c61a1810fb51a10a12c631/pkg/apis/pxc/v1/pxc_types.go
    says: without it, Percona's operator runs only 3 or 5 members
not_judged:
- servers whose image has no shell or no client
- replicas that filter out the test schemas, and servers whose every member replicates from another database
- physical backups, encrypted dumps, and the formats of mydumper and MySQL Shell
- MySQL 5.7 and 8, Percona Server, and the images and operators above were not run
