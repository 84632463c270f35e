{{- $cluster := include "quorate.cluster" . -}}
{{- $scheme := ternary "HTTP" "HTTPS" (empty .Values.secrets.tls) -}}
{{- $owned := list "NAME" "EXPECT" "CLUSTER" "ZONE" "ADVERTISE" "HOST" "PORT" "PEER_HOST" "PEER_PORT" "RESP_PORT" "SENTINEL_PORT" "PROCESSES" "DATA" "MEMORY" "SECRET" -}}
{{- $settings := include "quorate.settings" . | fromYaml -}}
{{- range $name, $value := .Values.settings -}}
{{- if has (trimPrefix "QUORATE_" $name) $owned -}}
{{- fail (printf "settings.%s cannot be set, because the chart controls it. See values.yaml for the value to use instead, if there is one." $name) -}}
{{- end -}}
{{- $_ := set $settings $name $value -}}
{{- end -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{- include "quorate.refuseOpenPods" $settings -}}
# This is apart from the pod template, so that removing the value after the first installation restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-formation
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
data:
  expect: {{ .Values.expect | default "" | quote }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
spec:
  serviceName: {{ $cluster }}-peers
  replicas: {{ .Values.replicas }}
  # In order, the second pod would wait for the first to be ready, which waits for the second: to form the cluster, or for a quorum
  # after a power cut.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "quorate.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "quorate.labels" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The drain time, the pause of 5 seconds before the signal, and 15 seconds for a slow machine.
      terminationGracePeriodSeconds: {{ add (include "quorate.drainSeconds" $settings) 5 15 }}
      securityContext:
        # The image names its user, and Kubernetes can only verify a number.
        runAsUser: 1000
        runAsGroup: 1000
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- $zone := empty .Values.zone | ternary (dict) (dict "topology.kubernetes.io/zone" .Values.zone) }}
      {{- with merge (dict) (.Values.nodeSelector | default dict) $zone }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "quorate.members" . | fromYaml)) }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "preferred" }}
          preferredDuringSchedulingIgnoredDuringExecution: {{- list (dict "weight" 100 "podAffinityTerm" $apart) | toYaml | nindent 12 }}
          {{- else }}
          requiredDuringSchedulingIgnoredDuringExecution: {{- list $apart | toYaml | nindent 12 }}
          {{- end }}
      containers:
        - name: quorate
          image: {{ printf "%s:%s" .Values.image.repository $tag | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          # The root of the volume belongs to root, so the node could not make it private.
          args: [start, --data, /data/quorate]
          env:
            # The member has the pod's name, so a pod with a new volume rebuilds its data.
            - name: QUORATE_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: QUORATE_EXPECT
              valueFrom: { configMapKeyRef: { name: {{ .Release.Name }}-formation, key: expect } }
            {{- range $name, $value := $settings }}
            {{- if not (kindIs "invalid" $value) }}
            - name: {{ $name }}
              {{- /* Helm would print a large number with an exponent. */}}
              value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
            {{- end }}
            {{- end }}
          ports:
            - { name: peer, containerPort: 7481 }
            {{- range $name, $port := include "quorate.ports" . | fromYaml }}
            - { name: {{ $name }}, containerPort: {{ $port }} }
            {{- end }}
          # This passes once the write-ahead log is replayed, which may take 30 minutes.
          startupProbe:
            exec: { command: [node, --no-warnings, --disable-sigusr1, /app/health-check.js] }
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 360
          livenessProbe:
            httpGet: { path: /healthz, port: 7480, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          # "joined" stops a rollout at a pod that reaches no majority, and "complete" keeps a rollout or a drain from stopping a second replica
          # during a rebuild. "quorum" is left out, because it can fail on every pod at once, while they could still serve with fallbacks.
          readinessProbe:
            httpGet: { path: '/readyz?joined=true&complete=true', port: 7480, scheme: {{ $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 5
            # Time to rejoin and receive hints before the next pod stops. A Parallel rollout does not wait for minReadySeconds in every
            # version of Kubernetes.
            successThreshold: 3
          lifecycle:
            # The node serves until the Service has stopped sending it connections. It stays a member.
            preStop: { exec: { command: [sleep, '5'] } }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - { name: data, mountPath: /data }
            {{- range $name, $secret := .Values.secrets }}
            {{- if $secret }}
            - { name: {{ $name }}, mountPath: /etc/quorate/{{ $name }}, readOnly: true }
            {{- end }}
            {{- end }}
      {{- if values (.Values.secrets | default dict) | compact }}
      volumes:
        {{- range $name, $secret := .Values.secrets }}
        {{- if $secret }}
        - name: {{ $name }}
          secret: { secretName: {{ quote $secret }}, defaultMode: 288 } # 0440
        {{- end }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ quote .Values.storage.size }} }
