if [ -n "$archive" ]; then
  command -v pg_restore > /dev/null || pg_restore || exit
  if ! pg_restore -f /dev/null "$archive" 2> inspect.log; then
    grep -q -e 'unsupported version' -e 'does not support' inspect.log && exit @UNSUPPORTED@
    exit @INCOMPLETE@
  fi
  name=$(pg_restore --list "$archive" | sed -n '1,9s/^; *dbname: //p')
elif [ -d "$DUMP" ]; then
  [ -z "$(find "$DUMP" -name '[0-9]*.dat*')" ] || exit @INCOMPLETE@
  exit @UNSUPPORTED@
else
  case $(head -c 7 "$DUMP") in
    '-- MySQ' | '-- Mari') exit @UNSUPPORTED@ ;;
    --* | pg_dump) ;;
    *) exit @UNSUPPORTED@ ;;
  esac
  tail -c 300 "$DUMP" | grep -q "^-- PostgreSQL $kind dump complete" || exit @INCOMPLETE@
  name=$(opening | sed -n 's/^\\connect \([A-Za-z0-9_]*\)$/\1/p' | head -n 1)
fi
[ -n "$DATABASE" ] || [ "$kind" != database ] || echo "database=${name:-postgres}"
