set -- --host=127.0.0.1 --stopOnError --bypassDocumentValidation
[ -d "$DUMP" ] || exec mongorestore "$@" --archive="$DUMP"
@FIND_ROOT@
case $first in *.gz) set -- "$@" --gzip ;; esac
[ ! -f "$root/oplog.bson" ] || set -- "$@" --oplogReplay
exec mongorestore "$@" --dir="$root"
