{{/*
A hook that repeats an etcdctl command until it succeeds. Its endpoints are the members that the release is to have. Takes a dict:
  root, name     the chart's context, and the suffix of the Job's name
  hooks, weight  when Helm runs it
  command        a list
*/}}
{{- define "etcd.job" -}}
{{- $root := .root }}
{{- $name := include "etcd.name" $root }}
{{- $scheme := include "etcd.scheme" $root.Values.tls.client }}
{{- $endpoints := list }}
{{- range until (int $root.Values.replicas) }}
{{- $endpoints = append $endpoints (printf "%s://%s-%d.%s:2379" $scheme $name . (include "etcd.domain" $root)) }}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ .name }}
  namespace: {{ quote $root.Release.Namespace }}
  labels: {{- include "etcd.labels" $root | nindent 4 }}
  annotations:
    helm.sh/hook: {{ .hooks }}
    helm.sh/hook-weight: {{ quote .weight }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # Shorter than Helm's default timeout, so that the Job does not go on after Helm has reported a failure.
  activeDeadlineSeconds: 280
  backoffLimit: 100
  template:
    metadata:
      labels:
        {{- include "etcd.labels" $root | nindent 8 }}
        app.kubernetes.io/component: {{ .name }}
    spec:
      restartPolicy: OnFailure
      {{- include "etcd.pod" $root | nindent 6 }}
      containers:
        - name: etcdctl
          {{- include "etcd.container" $root | nindent 10 }}
          command: {{ toJson .command }}
          env:
            - {name: ETCDCTL_ENDPOINTS, value: {{ join "," $endpoints | quote }}}
            - {name: ETCDCTL_DIAL_TIMEOUT, value: 30s}
            - {name: ETCDCTL_COMMAND_TIMEOUT, value: 60s}
            {{- include "etcd.ctlCredentials" $root | indent 12 }}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
      {{- if eq $scheme "https" }}
          volumeMounts:
            - {name: client-tls, mountPath: /etc/etcd/client, readOnly: true}
      volumes: {{- include "etcd.tlsVolume" (list $root "client") | nindent 8 }}
      {{- end }}
{{- end }}
