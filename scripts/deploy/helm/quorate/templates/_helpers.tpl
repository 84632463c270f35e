{{/* The limit leaves room for what Kubernetes appends to the name of a StatefulSet in a label. */}}
{{- define "quorate.cluster" -}}
{{- $cluster := .Values.cluster | default .Release.Name -}}
{{- range list .Release.Name $cluster -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" .) -}}
{{- fail (printf "The name of a release or cluster must be a DNS label of at most 52 characters that starts with a letter (got %q)." .) -}}
{{- end -}}
{{- end -}}
{{- $cluster -}}
{{- end -}}

{{/* Selects the pods of the whole cluster, in every zone. */}}
{{- define "quorate.members" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/part-of: {{ include "quorate.cluster" . | quote }}
{{- end -}}

{{/* Selects the pods of this release. */}}
{{- define "quorate.labels" -}}
{{ include "quorate.members" . }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The ports for clients, by name. */}}
{{- define "quorate.ports" -}}
{{ ternary "http" "https" (empty .Values.secrets.tls) }}: 7480
{{- if .Values.redis.enabled }}
redis: 7482
{{- if .Values.redis.sentinel }}
sentinel: 26379
{{- end }}
{{- end }}
{{- end -}}

{{/* The environment of a node, as a map. */}}
{{- define "quorate.settings" -}}
{{- $cluster := include "quorate.cluster" . -}}
{{- $domain := printf "%s.svc.%s" .Release.Namespace .Values.clusterDomain -}}
{{- $ports := include "quorate.ports" . | fromYaml -}}
QUORATE_CLUSTER: {{ $cluster | quote }}
QUORATE_JOIN: {{ $cluster }}-peers.{{ $domain }}
# A name instead of an address, because a certificate can cover it, and Sentinels hand it to clients.
QUORATE_ADVERTISE: $(QUORATE_NAME).{{ $cluster }}-peers.{{ $domain }}
# The node ignores QUORATE_URL and QUORATE_TLS_CA. They are for commands that are run in the pod.
QUORATE_URL: {{ ternary "http" "https" (empty .Values.secrets.tls) }}://$(QUORATE_NAME).{{ $cluster }}-peers.{{ $domain }}:7480
{{- if .Values.ipv6 }}
# These also accept IPv4, which the startup probe uses on loopback. They are no default, because a kernel without IPv6 refuses them.
QUORATE_HOST: '::'
QUORATE_PEER_HOST: '::'
{{- end }}
{{- with .Values.zone }}
QUORATE_ZONE: {{ quote . }}
{{- end }}
{{- with $ports.redis }}
QUORATE_RESP_PORT: {{ . }}
{{- end }}
{{- with $ports.sentinel }}
QUORATE_SENTINEL_PORT: {{ . }}
{{- end }}
{{- if .Values.secrets.peer }}
QUORATE_SECRET_FILE: /etc/quorate/peer/secret
{{- end }}
{{- if .Values.secrets.auth }}
QUORATE_AUTH_FILE: /etc/quorate/auth/auth.json
{{- end }}
{{- if .Values.secrets.tls }}
QUORATE_TLS_CERT: /etc/quorate/tls/tls.crt
QUORATE_TLS_KEY: /etc/quorate/tls/tls.key
QUORATE_TLS_CA: /etc/quorate/tls/ca.crt
{{- end }}
{{- end -}}

{{/* Fails before a rollout would stop at a pod that refuses to run open. It takes a map of settings. */}}
{{- define "quorate.refuseOpenPods" -}}
{{- if not (or (and .QUORATE_AUTH_FILE .QUORATE_SECRET_FILE) .QUORATE_INSECURE .QUORATE_CONFIG) -}}
{{- fail "Without secrets.auth or secrets.peer, any pod could read all data. Name both Secrets, or add --set settings.QUORATE_INSECURE=true." -}}
{{- end -}}
{{- end -}}

{{/* The drain time in whole seconds, from a map of settings. It reads a duration as the node does. */}}
{{- define "quorate.drainSeconds" -}}
{{- $given := .QUORATE_DRAIN_MS -}}
{{- $text := kindIs "string" $given | ternary $given (toJson $given) | trim | trimAll "\"'" | trim | lower -}}
{{- if or (kindIs "invalid" $given) (empty $text) -}}
{{- /* The chart cannot read a file that may set it, so it then allows for the longest time that a node accepts. */ -}}
{{- $text = or .QUORATE_DRAIN_MS_FILE .QUORATE_CONFIG | empty | ternary "10s" "10m" -}}
{{- end -}}
{{- $units := dict "(ms|msec|milliseconds?)?" 1 "s|secs?|seconds?" 1000 "m|mins?|minutes?" 60000 "h|hrs?|hours?" 3600000 "d|days?" 86400000 -}}
{{- $seconds := "" -}}
{{- range $spellings, $unitMs := $units -}}
{{- if regexMatch (printf `^\d+(\.\d+)?\s*(%s)$` $spellings) $text -}}
{{- $seconds = divf (mulf (regexFind `^[\d.]+` $text) $unitMs) 1000 | ceil | int | toString -}}
{{- end -}}
{{- end -}}
{{- required (printf "settings.QUORATE_DRAIN_MS must be a duration, such as 45000 or 45s (got %q)." $text) $seconds -}}
{{- end -}}
