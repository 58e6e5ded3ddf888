command -v mc > /dev/null || exit 127
url=$1 limit=$2 content=$3; shift 3
secret() { for file in "$1" "/run/secrets/$1"; do [ -f "$file" ] && cat "$file" && return; done; printf %s "$2"; }
user=$(secret "$MINIO_ROOT_USER_FILE" "${MINIO_ROOT_USER:-${MINIO_ACCESS_KEY:-minioadmin}}")
password=$(secret "$MINIO_ROOT_PASSWORD_FILE" "${MINIO_ROOT_PASSWORD:-${MINIO_SECRET_KEY:-minioadmin}}")
[ -f "$MINIO_CONFIG_ENV_FILE" ] && while read -r line || [ -n "$line" ]; do
  value=${line#*=}
  case $value in \"*\" | \'*\') value=${value#?}; value=${value%?} ;; esac
  case ${line#export } in MINIO_ROOT_USER=*) user=$value ;; MINIO_ROOT_PASSWORD=*) password=$value ;; esac
done < "$MINIO_CONFIG_ENV_FILE"
escape() {
  text=$1
  while [ -n "$text" ]; do
    rest=${text#?}
    case $text in \"* | \\*) printf '\\' ;; esac
    printf %s "${text%"$rest"}"
    text=$rest
  done
}
folder=$(mktemp -d /dev/shm/k8sha.XXXXXX 2> /dev/null || mktemp -d) && cd "$folder" || exit
trap 'rm -rf "$folder"' EXIT
printf '{"version":"10","aliases":{"k8sha":{"url":"%s","accessKey":"%s","secretKey":"%s","api":"S3v4","path":"on"}}}' \
  "$url" "$(escape "$user")" "$(escape "$password")" > config.json
printf '%s\n' "$content" > content
MC_UPDATE=off NO_PROXY='*' mc --config-dir "$folder" --quiet --no-color --insecure "$@" &
client=$!
(trap 'kill $!; wait; exit' TERM; sleep "$limit" & wait; kill -9 "$client") > /dev/null 2>&1 &
wait "$client" 2> /dev/null
code=$?
kill $! 2> /dev/null
wait
exit "$code"
