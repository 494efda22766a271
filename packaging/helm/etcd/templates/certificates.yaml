{{- $name := include "etcd.name" . }}
{{- range $port, $tls := .Values.tls }}
{{- if $tls.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $port }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "etcd.labels" $ | nindent 4 }}
spec:
  secretName: {{ $name }}-{{ $port }}-tls
  issuerRef: {{ toJson $tls.issuerRef }}
  # No common name: with authentication on, it would be a user name.
  dnsNames:
    - "*.{{ include "etcd.domain" $ }}"
    {{- if eq $port "client" }}
    - {{ include "etcd.service" $ }}
    - {{ $name }}.{{ $.Release.Namespace }}.svc
    - {{ $name }}.{{ $.Release.Namespace }}
    - {{ $name }}
    - localhost
    {{- end }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
{{- end }}
{{- end }}
