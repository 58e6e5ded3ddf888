first_of() {
  for name; do
    eval "value=\${$name:-} file=\${${name}_FILE:-}"
    if [ -n "$value" ]; then printf %s "$value"; return; fi
    if [ -r "$file" ]; then cat "$file"; return; fi
  done
}
login_user=$1 login_password=$(first_of $2) login_port=$4 login_host=$5
[ -z "$3" ] || login_password=$(cat < "$3")
shift 5
