apiVersion: v1
kind: Service
metadata:
  name: {{ include "etcd.name" . }}-headless
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "etcd.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Members must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{- include "etcd.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "etcd.name" . }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "etcd.labels" . | nindent 4 }}
spec:
  selector: {{- include "etcd.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
