skipped='FLUSH PRIVILEGES|CHANGE (MASTER|REPLICATION)|START (SLAVE|REPLICA)|(CREATE|CREATE OR REPLACE|ALTER) USER|GRANT'
files | while read -r file; do
  name=$(schema "$file")
  [ -d "$DUMP" ] && [ -n "$name" ] || name=${DATABASE:-${name:-unnamed}}
  quoted=$(printf %s "$name" | sed 's/`/``/g')
  "$client" @SCRATCH@ --binary-mode --execute="CREATE DATABASE IF NOT EXISTS \`$quoted\`"
  content "$file" | grep -avE "^(/\*M?![0-9]* )?($skipped) " |
    "$client" @SCRATCH@ --binary-mode --force --max-allowed-packet=1G --database="$name" > /dev/null
done
"$client" @SCRATCH@ --execute='DO 0' || exit @KILLED@
