{{- /* Renders nothing. The built-in role `view` reads ConfigMaps and CronJobs, so neither may hold a credential. */}}
{{- $reference := `env:\w+|file:/[\w./-]+|\$\(\w+\)|\$\{\w+\}|\[redacted\]|\b(true|false|null)\b` }}
{{- $name := `[\w-]*(token|password|passphrase|client-key-data|client.?secret|api.?key|secret.?(access.?)?key)` }}
{{- $field := printf `(^|[{,\r])[ \t-]*["']?%s["']?[ \t]*[:=][ \t]*["']?[^\s"',}]{2}` $name }}
{{- $variable := printf `name["']?: *["']?%s["']?,?\s*["']?value["']?:` $name }}
{{- $format := `PRIVATE KEY-----|\beyJ[\w-]{4,}\.[\w-]{4}|://[^\s/@:]+:[^\s/@]{2,}@|hooks\.slack\.com/services/` }}
{{- $credential := printf `(?im)%s|%s|%s` $field $variable $format }}
{{- range $file, $text := .Values.files }}
{{- $literal := regexReplaceAll $reference (toString $text) "-" }}
{{- if or (regexMatch $credential $literal) (regexMatch (printf `(?i)^%s(\.txt)?$` $name) $file) }}
{{- fail (printf "files.%q seems to have a credential, which a ConfigMap would expose. Put the file into the Secret %s-files, whose keys appear in the job's folder" $file $.Release.Name) }}
{{- end }}
{{- end }}
{{- $arguments := regexReplaceAll $reference (join "\n" .Values.args) "-" }}
{{- if or (regexMatch $credential $arguments) (regexMatch `--notify(-team)?[=\s]\S*://` $arguments) }}
{{- fail (printf "args has a credential or the URL of a receiver. Put it into the Secret %s, and refer to its key as $(KEY)" .Release.Name) }}
{{- end }}
