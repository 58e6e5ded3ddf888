if [ "$kind" = database ] && [ "$DATABASE" != postgres ] && ! opening | grep -q '^CREATE DATABASE '; then
  encoding=$(opening | sed -n "s/^SET client_encoding = '\(.*\)';/\1/p" | head -n 1)
  createdb --template=template0 --encoding="${encoding:-UTF8}" -- "$DATABASE" || exit
  export PGDATABASE="$DATABASE"
fi
PGOPTIONS="$PGOPTIONS -c timescaledb.restoring=on"
{
  statements | sed '/^CREATE DATABASE /s/ TABLESPACE = [^ ;]*//' |
    psql --no-psqlrc --quiet --echo-errors --set=VERBOSITY=verbose --output=/dev/null --file=-
  echo "psql exited with code $?"
} 2>&1 | sed -n -e '/^psql:[^ ]* ERROR: /{x;/./p;d;}' -e '/^psql:[^ ]* STATEMENT: /{H;s/.*//;x;s/\n/ /;p;d;}' \
  -e '/^psql exited /{x;/./p;x;p;d;}' -e '/^pg_restore: error/p' -e '/No space left on device/p'
