{{- /* What all zones share. It belongs to the release after which the cluster is named. */ -}}
{{- $cluster := include "quorate.cluster" . -}}
{{- $ports := include "quorate.ports" . | fromYaml -}}
{{- if eq $cluster .Release.Name -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $cluster | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  selector: {{- include "quorate.members" . | nindent 4 }}
  ports:
    {{- range $name, $port := $ports }}
    - { name: {{ $name }}, port: {{ $port }} }
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $cluster }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # A pod is ready only once it has had a quorum, and for that the pods must find each other first.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.members" . | nindent 4 }}
  ports:
    - { name: peer, port: 7481 }
    {{- range $name, $port := $ports }}
    - { name: {{ $name }}, port: {{ $port }} }
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $cluster | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.members" . | nindent 6 }}
{{- end }}
