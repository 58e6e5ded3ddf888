if [ -f "$DUMP" ]; then
  [ "$(head -c 4 "$DUMP" | od -An -tx1)" = ' 6d e2 99 81' ] || exit @UNSUPPORTED@
  [ "$(tail -c 4 "$DUMP" | od -An -tx1)" = ' ff ff ff ff' ] || exit @INCOMPLETE@
  exit
fi
@FIND_ROOT@
[ -n "$first" ] || exit @UNSUPPORTED@
if command -v gzip > /dev/null; then find "$root" -name '*.gz' -exec gzip -t {} + || exit @INCOMPLETE@; fi
set -- "$root"/*/
if [ $# = 1 ] && [ -z "$DATABASE" ] && [ "$1" != "$root/admin/" ]; then echo "database=$(basename "$1")"; fi
