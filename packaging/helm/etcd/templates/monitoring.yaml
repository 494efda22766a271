{{- if .Values.monitoring.enabled }}
{{- $name := include "etcd.name" . }}
{{- /* Some rules aggregate by job, so each release needs its own. */}}
{{- $job := printf "%s/%s" .Release.Namespace $name }}
{{- $labels := merge (include "etcd.labels" . | fromYaml) .Values.monitoring.labels -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "etcd.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: metrics
      interval: {{ .Values.monitoring.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ quote $job }}}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson $labels }}
{{- /* files/alerts.yml is a link to the rules that the packages install. */}}
{{- $rules := .Files.Get "files/alerts.yml" | replace "job=\"etcd\"" (printf "job=%q" $job) | fromYaml }}
spec:
  groups: {{- required "files/alerts.yml has no rules: copy the chart with cp -rL" $rules.groups | toYaml | nindent 4 }}
{{- end }}
