"""The options with which the programs of a backup job keep all data. Any other option may leave some out.

Each list has shell patterns. One that ends in ``=`` takes a value, and one that ends in ``:`` takes a value only in
the same argument. The lists follow the ``--help`` and the manual of each program.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

_POSTGRES = "-[dhpU]= -[vwW] --dbname= --host= --port= --username= --no-password --password --verbose --no-sync"
_POSTGRES_DUMP = f"""{_POSTGRES} -c -E= -f= -O -S= -x --clean --encoding= --file= --no-owner --superuser= --no-acl
    --no-privileges --role= --lock-wait-timeout= --binary-upgrade --*inserts --disable-dollar-quoting --if-exists
    --disable-triggers --extra-float-digits= --load-via-partition-root --no-comments --no-publications --no-statistics
    --no-security-labels --no-subscriptions --no-table-access-method --no-tablespaces --no-toast-compression
    --on-conflict-do-nothing --quote-all-identifiers --restrict-key= --rows-per-insert= --statistics
    --use-set-session-authorization"""
PG_DUMP = f"""{_POSTGRES_DUMP} -b -C -F= -j= -Z= --blobs --large-objects --create --format= --jobs= --compress=
    --include-foreign-data= --serializable-deferrable --snapshot= --strict-names --sync-method="""
PG_DUMPALL = f"{_POSTGRES_DUMP} -l= --database= --no-role-passwords"
PG_BASEBACKUP = f"""{_POSTGRES} -[cDFlrsSTXZ]= -[CnNPRz] --pgdata= --format= --max-rate= --write-recovery-conf --gzip
    --tablespace-mapping= --waldir= --wal-method= --compress= --checkpoint= --create-slot --label= --no-clean --slot=
    --progress --manifest-checksums= --manifest-force-encode --no-estimate-size --no-manifest --no-slot
    --no-verify-checksums --status-interval="""
_MYSQL = """-[hPSu]= -p: --host= --port= --socket= --user= --password --protocol= --defaults-*file= --no-defaults
    --login-path= --ssl --skip-ssl* --ssl-verify-server-cert --ssl-*= --tls-*= --get-server-public-key
    --default-auth="""
MYSQLDUMP = f"""{_MYSQL} -[aABcCeEFiKlnqQRvxyY] -r= --all-databases --databases --result-file= --single-transaction
    --add-drop-* --add-locks --all-tablespaces --allow-keywords --apply-*-statements --column-statistics --comments
    --compact --complete-insert --compress --compression-algorithms= --create-options --default-character-set=
    --disable-keys --dump-date --dump-replica --dump-slave --events --extended-insert --flush-logs --flush-privileges
    --gtid --hex-blob --insert-ignore --lock-all-tables --lock-tables --log-error= --master-data --source-data
    --max-allowed-packet= --net-buffer-length= --no-autocommit --no-create-db --no-tablespaces --opt --order-by-primary
    --quick --quote-names --replace --routines --set-charset --set-gtid-purged= --triggers --tz-utc --verbose
    --skip-add-* --skip-column-statistics --skip-comments --skip-disable-keys --skip-dump-date --skip-extended-insert
    --skip-lock-tables --skip-opt --skip-quick --skip-set-charset --skip-tz-utc"""
XTRABACKUP = f"""{_MYSQL} --backup --target-dir= --datadir= --stream= --parallel= --compress --compress-*= --encrypt*=
    --galera-info --slave-info --safe-slave-backup --throttle= --extra-lsndir="""
MONGODUMP = """-[dhjopu]= -v --host= --port= --uri= --username= --password= --authentication*= --db= --out= --archive
    --gzip --oplog --quiet --verbose --config= --ssl --tls --tlsInsecure --sslAllowInvalid* --ssl*= --tls*=
    --readPreference= --numParallelCollections= --dumpDbUsersAndRoles --forceTableScan"""
REDIS = "-[ahpsu]= -e --rdb= --user= --pass= --no-auth-warning --tls --insecure --sni= --cacert*= --cert= --key="
ETCDCTL = (
    "--endpoints= --cacert= --cert= --key= --user= --password= --*-timeout= --insecure-* --debug"
)

COMPRESSOR = """-[0-9cfknNqvz] -T= -p= --best --fast --force --keep --no-name --quiet --rsyncable --stdout --verbose
    --threads= --processes="""
XZ = f"{COMPRESSOR} -e --extreme"
ZSTD = f"{COMPRESSOR} -o= --adapt --long --rm --ultra --no-progress"
GPG = """-[aceqsv] -[oruz]= --armor --batch --yes --encrypt --symmetric --sign --quiet --no-tty --always-trust --output=
    --recipient*= --local-user= --passphrase*= --pinentry-mode= --*-algo= --compress-level= --trust-model= --homedir="""
AGE = "-[aep] -[iorR]= --armor --encrypt --passphrase --identity= --output= --recipient*="
OPENSSL = "-aes* -chacha20 -a -base64 -e -salt -pbkdf2 -iter= -md= -k= -kfile= -pass= -in= -out="
TAR = """-[achjJpPSvz] -[bCfHI]= --create --file= --directory= --gzip --bzip2 --xz --zstd --lzma --auto-compress --acls
    --use-compress-program= --verbose --preserve-permissions --same-permissions --numeric-owner --xattrs --selinux
    --xattrs-include= --sparse --dereference --absolute-names --format= --posix --totals --checkpoint --warning= --sort=
    --owner= --group= --atime-preserve --blocking-factor= --recursion"""
ZIP = "-[0-9eqrvyX] -P= --recurse-paths --quiet --symlinks --password="
COPY = (
    "-[aLfpPrRTuv] --archive --force --preserve --recursive --sparse= --reflink --update --verbose"
)
RSYNC = """-[aAcDEgHhilLoOpPqrRStuvWXz] -e= --archive --recursive --compress --verbose --quiet --progress --partial
    --stats --info= --human-readable --delete --delete-after --delete-before --delete-delay --delete-during --inplace
    --numeric-ids --checksum --hard-links --acls --xattrs --sparse --no-owner --no-group --no-perms --omit-dir-times
    --rsh= --rsync-path= --bwlimit= --timeout= --port= --password-file= --link-dest= --log-file= --mkpath --chown="""
SCP = "-[BCOpqrv] -[FilJoP]="

AWS = """--endpoint*= --region= --profile= --ca-bundle= --no-verify-ssl --cli-*-timeout= --color= --output= --debug
    --no-cli-pager --recursive --quiet --only-show-errors --no-progress --acl= --sse --sse-*= --storage-class=
    --content-*= --cache-control= --expires= --metadata*= --expected-size= --checksum-algorithm= --follow-symlinks
    --no-guess-mime-type --exact-timestamps --delete --bucket= --key= --body= --server-side-encryption="""
S3CMD = """-[efPqrv] -c= --config= --access_key= --secret_key= --host*= --region= --ssl --no-ssl --recursive --quiet
    --no-check-certificate --*progress --verbose --force --encrypt --storage-class= --server-side-encryption --acl-*
    --multipart-chunk-size-mb= --delete-removed --preserve --*mime-type --no-mime-magic"""
S5CMD = """-[cpr]= --endpoint-url= --profile= --credentials-file= --no-verify-ssl --numworkers= --retry-count= --log=
    --json --stat --concurrency= --part-size= --storage-class= --sse*= --acl= --delete"""
GSUTIL = "-[cdmqrRZ] -[ahosuz]="
GCLOUD = """-[qrRZ] --recursive --quiet --project= --billing-project= --storage-class= --content-type= --verbosity=
    --gzip-* --delete-unmatched-destination-objects --no-user-output-enabled"""
AZ = """-[cdfnos]= --account-*= --auth-mode= --connection-string= --sas-token= --container*= --name= --file= --source=
    --destination*= --overwrite --tier= --no-progress --only-show-errors --output= --max-connections="""
AZCOPY = """--recursive --from-to= --put-md5 --log-level= --output-*= --block-*= --blob-type= --cap-mbps=
    --delete-destination= --overwrite"""
MC = """-[aqr] -C= --config-dir= --insecure --quiet --json --no-color --debug --recursive --preserve --overwrite --md5
    --remove --storage-class= --attr= --tags= --enc-*= --disable-multipart --limit-upload= --retry"""
RCLONE = """-[cLlMPquv] --config= --verbose --quiet --progress --stats-one-line* --stats*= --log-*= --use-json-log
    --transfers= --checkers= --checksum --update --fast-list --links --copy-links --metadata --bwlimit= --tpslimit*=
    --*retries*= --*timeout= --buffer-size= --multi-thread-*= --no-check-certificate --no-check-dest --no-traverse
    --ca-cert= --create-empty-src-dirs --backup-dir= --suffix= --delete-after --delete-before --delete-during
    --s3-no-* --*-env-auth --s3-*= --b2-hard-delete --b2-*= --azureblob-*= --gcs-bucket-policy-only --gcs-*=
    --sftp-host= --sftp-port= --sftp-user= --sftp-pass= --sftp-key-file="""
RESTIC = """-[fqv] -[Hopr]= --repo= --repository-file= --password-*= --option= --cacert= --insecure-tls --cache-dir=
    --no-cache --cleanup-cache --compression= --pack-size= --limit-*= --retry-lock= --json --quiet --verbose --host=
    --tag= --force --group-by= --parent= --no-scan --read-concurrency= --ignore-ctime --ignore-inode --with-atime
    --skip-if-unchanged --stdin --stdin-filename= --exclude-caches"""
BORG = """-[psv] -[cC]= --stats --progress --verbose --info --list --filter= --json --show-rc --compression= --comment=
    --checkpoint-interval= --lock-wait= --remote-path= --rsh= --files-cache= --numeric-ids --stdin-name=
    --exclude-caches"""
KOPIA = "--config-file= --password= --description= --tags= --parallel= --*progress --json --log-*= --override-source="
CURL = """-[fkLsSv] -[HmouTX]= --upload-file= --fail* --silent --show-error --location --insecure --user= --header=
    --request= --output= --retry-all-errors --retry*= --max-time= --connect-timeout= --cacert= --netrc --aws-sigv4=
    --ftp-create-dirs --ssl-reqd"""

_NOT_DATA = "lost+found"
"""The directory in which a file system keeps what its repair finds. Jobs exclude it because only root may read it."""


@dataclass
class Arguments:
    values: dict[str, str] = field(default_factory=dict)
    """The known options. One without a value has an empty one."""
    operands: list[str] = field(default_factory=list)
    unknown: list[str] = field(default_factory=list)
    """The names of the other options. Their values, which may be secrets, can be among the operands."""

    def value(self, *names: str) -> str:
        return next((self.values[name] for name in names if self.values.get(name)), "")

    def has(self, *names: str) -> bool:
        return any(name in self.values for name in names)


def read_arguments(words: Sequence[str], known: str) -> Arguments:
    """Divides the arguments of a program, given one of the lists of this module."""
    patterns = known.split()
    arguments = Arguments()
    rest = iter(words)
    for word in rest:
        if word == "--":
            arguments.operands += rest
        elif word == "-" or not word.startswith("-"):
            arguments.operands.append(word)
        elif word.startswith("--") or _ending(word, patterns) is not None:
            _read_option(word, rest, patterns, arguments)
        else:
            _read_letters(word, rest, patterns, arguments)
    return arguments


def _read_option(word: str, rest: Iterator[str], patterns: list[str], found: Arguments) -> None:
    name, equals, value = word.partition("=")
    ending = _ending(name, patterns)
    if not equals and (ending == "=" or name == "--exclude"):
        value = next(rest, "")

    if ending is not None:
        found.values[name] = value
    elif name != "--exclude" or not value.rstrip("/*").endswith(_NOT_DATA):
        found.unknown.append(name)


def _read_letters(word: str, rest: Iterator[str], patterns: list[str], found: Arguments) -> None:
    """Reads short options that share one argument, such as ``-czf``."""
    for position, letter in enumerate(word[1:], start=2):
        name = f"-{letter}"
        ending = _ending(name, patterns)
        if ending is None:
            found.unknown.append(name)
            return

        if ending:
            attached = word[position:]
            found.values[name] = attached if attached or ending == ":" else next(rest, "")
            return
        found.values[name] = ""


def _ending(name: str, patterns: list[str]) -> str | None:
    """Returns the ``=`` or ``:`` of the first pattern that matches, or else an empty text. None if none matches."""
    for pattern in patterns:
        bare = pattern.rstrip("=:")
        if fnmatchcase(name.replace("_", "-"), bare.replace("_", "-")):
            return pattern.removeprefix(bare)
    return None
