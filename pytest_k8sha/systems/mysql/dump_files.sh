export LC_ALL=C
files() { if [ -d "$DUMP" ]; then find "$DUMP" -name '*.sql' -o -name '*.sql.gz' | sort; else echo "$DUMP"; fi; }
content() { case $1 in *.gz) gzip -dc "$1" ;; *) cat "$1" ;; esac; }
schema() { content "$1" | head -c 2000 | sed -n 's/^-- Host: .* Database: //p'; }
