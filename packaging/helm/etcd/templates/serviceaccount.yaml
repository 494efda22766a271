# It has no permissions in Kubernetes. It exists for the cloud role of a backup.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "etcd.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "etcd.labels" . | nindent 4 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
automountServiceAccountToken: false
