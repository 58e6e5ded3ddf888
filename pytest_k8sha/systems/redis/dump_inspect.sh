hex() { od -An -v -tx1 | tr -d ' \n'; }
case $(head -c 5 "$file") in REDIS | VALKE) ;; *) exit @UNSUPPORTED@ ;; esac
case $(tail -c 9 "$file" | hex) in ff*) ;; *) exit @INCOMPLETE@ ;; esac
time=$(head -c 200 "$file" | hex | sed -n 's/.*056374696d65c2\(..\)\(..\)\(..\)\(..\).*/\4\3\2\1/p')
[ -z "$time" ] || echo "taken=$((0x$time))"
