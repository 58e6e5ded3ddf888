PATH="$PATH:$(ls -d /usr/lib/postgresql/*/bin /usr/pgsql-*/bin 2> /dev/null | sort -V | tail -n 1)"
unset PGPORT PGDATABASE PGHOSTADDR
export PGHOST=$HOME PGUSER=postgres PGOPTIONS='-c client_min_messages=error' LC_ALL=C
archive=
if [ -d "$DUMP" ]; then
  archive=$(find "$DUMP" -name toc.dat | head -n 1)
  archive=${archive%/toc.dat}
elif [ "$(head -c 5 "$DUMP")" = PGDMP ] || [ "$(head -c 7 "$DUMP")" = toc.dat ]; then
  archive=$DUMP
fi
statements() {
  if [ -z "$archive" ]; then cat "$DUMP"; else pg_restore --no-owner --no-acl --no-tablespaces -f - "$archive"; fi
}
opening() { statements 2> /dev/null | head -c 8192; }
kind=database
case $(opening | head -n 3) in *'database cluster dump'*) kind='database cluster' ;; esac
