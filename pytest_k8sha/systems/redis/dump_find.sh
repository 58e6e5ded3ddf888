file=$DUMP
[ -f "$file" ] || file=$(find "$DUMP" -type f -name '*.rdb' ! -name '*.base.rdb' ! -name 'temp-*')
[ -f "$file" ] || exit @UNSUPPORTED@
