apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "etcd.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "etcd.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "etcd.selector" . | nindent 6 }}
