files > files
[ -s files ] || exit @UNSUPPORTED@
begins() { content "$file" | head -c 4000 | grep -aEq "$1"; }
while read -r file; do
  if begins '^-- (MySQL|MariaDB) dump|^(Usage: )?(mysqldump|mariadb-dump)[: ]'; then end='^-- Dump completed'
  elif begins '@OLD_SQL_MODE='; then end='SQL_MODE=@OLD_SQL_MODE'
  elif [ ! -d "$DUMP" ] && begins '^(CREATE (TABLE|DATABASE)|INSERT INTO) .*`'; then
    content "$file" | tail -c 2 | grep -q ';' || exit @INCOMPLETE@
    continue
  elif [ -z "$(content "$file" | head -c 1)" ]; then exit @INCOMPLETE@
  else exit @UNSUPPORTED@
  fi
  content "$file" | tail -c 1000 | grep -aq "$end" || exit @INCOMPLETE@
done < files
if [ -z "$DATABASE" ] && [ -f "$DUMP" ] && [ "$(grep -a '^USE `' "$DUMP" | sort -u | wc -l)" -le 1 ]; then
  schema "$DUMP" | sed -n 's/^./database=&/p'
fi
