{{- $name := include "etcd.name" . }}
{{- $domain := include "etcd.domain" . }}
{{- $client := include "etcd.scheme" .Values.tls.client }}
{{- $peer := include "etcd.scheme" .Values.tls.peer }}
{{- $hasTmpdir := false }}
{{- range .Values.env }}
{{- $hasTmpdir = or $hasTmpdir (eq .name "TMPDIR") }}
{{- end }}
{{- $backup := .Values.backup -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "etcd.labels" . | nindent 4 }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $name }}-headless
  # No member is ready without the others, so all must start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{- include "etcd.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "etcd.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: 60
      {{- include "etcd.pod" . | nindent 6 }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "etcd.selector" . | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "etcd.selector" . | nindent 20 }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "etcd.selector" . | nindent 14 }}
      containers:
        - name: etcd
          {{- include "etcd.container" . | nindent 10 }}
          command:
            - etcd
            - --name=$(POD_NAME)
            - --data-dir=/var/lib/etcd/data
            - --initial-cluster-state=auto
            {{- if gt (int .Values.replicas) 1 }}
            - --db-file-interval=0
            {{- end }}
            - --initial-cluster-token={{ $name }}.{{ .Release.Namespace }}
            - --listen-peer-urls={{ $peer }}://0.0.0.0:2380
            - --initial-advertise-peer-urls={{ $peer }}://$(POD_NAME).{{ $domain }}:2380
            - --listen-client-urls={{ $client }}://0.0.0.0:2379
            - --advertise-client-urls={{ $client }}://$(POD_NAME).{{ $domain }}:2379
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- if eq $client "https" }}
            - --cert-file=/etc/etcd/client/tls.crt
            - --key-file=/etc/etcd/client/tls.key
            {{- if .Values.tls.client.requireCertificate }}
            - --trusted-ca-file=/etc/etcd/client/ca.crt
            - --client-cert-auth=true
            {{- end }}
            {{- end }}
            {{- if eq $peer "https" }}
            - --peer-cert-file=/etc/etcd/peer/tls.crt
            - --peer-key-file=/etc/etcd/peer/tls.key
            - --peer-trusted-ca-file=/etc/etcd/peer/ca.crt
            - --peer-client-cert-auth=true
            # Only the peer certificate has this name, so other certificates of the same CA are refused.
            # The source address is not compared with it: reverse DNS lags behind a pod's address, and proxies change it.
            - --peer-cert-allowed-hostname={{ include "etcd.peerName" . }}
            - --peer-skip-client-san-verification=true
            {{- end }}
            {{- if $backup.url }}
            - {{ printf "--backup-url=%s" $backup.url | quote }}
            - {{ printf "--backup-keep=%s" $backup.keep | quote }}
            {{- if $backup.keySecret }}
            - --backup-key-file=/etc/etcd/backup/keys
            {{- end }}
            {{- end }}
            {{- range $flag, $value := .Values.flags }}
            {{- /* toJson prints a large number without an exponent. */}}
            - {{ printf "--%s=%s" $flag (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: ETCD_INITIAL_CLUSTER
              valueFrom:
                configMapKeyRef: {name: {{ quote $name }}, key: initial-cluster}
            # Keeps a pod with other peer URLs from starting, which stops the rolling update; see guards.yaml.
            - name: PEER_URLS_GUARD
              valueFrom:
                configMapKeyRef: {name: {{ $name }}-peer-urls, key: {{ include "etcd.peerUrlsKey" . }}}
            # An operator creates this ConfigMap for one start, after a majority of the volumes is lost.
            - name: ETCD_FORCE_NEW_CLUSTER
              valueFrom:
                configMapKeyRef: {name: {{ $name }}-recover, key: force-new-cluster, optional: true}
            {{- with .Values.auth.existingSecret }}
            # A new cluster serves no client without a login, also if it is founded again after all volumes are lost.
            - name: ETCD_ROOT_PASSWORD
              valueFrom:
                secretKeyRef: {name: {{ quote . }}, key: {{ quote $.Values.auth.passwordKey }}}
            {{- end }}
            {{- if not $hasTmpdir }}
            # Not an emptyDir, which would make `kubectl drain` refuse the pod.
            - {name: TMPDIR, value: /var/lib/etcd}
            {{- end }}
            - name: ETCDCTL_ENDPOINTS
              value: {{ $client }}://$(POD_NAME).{{ $domain }}:2379
            {{- include "etcd.ctlCredentials" (list . false) | indent 12 }}
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          {{- with $backup.credentialsSecret }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # Up to 30 minutes, for a member that must rebuild its index or import a database.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            # Two new pods cannot connect while DNS has the old addresses of both, so a member is ready only once the others have
            # dialed it. That paces evictions too, which ignore minReadySeconds.
            httpGet: {path: "/readyz?peers", port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/etcd}
            {{- if eq $client "https" }}
            - {name: client-tls, mountPath: /etc/etcd/client, readOnly: true}
            {{- end }}
            {{- if eq $peer "https" }}
            - {name: peer-tls, mountPath: /etc/etcd/peer, readOnly: true}
            {{- end }}
            {{- if $backup.existingClaim }}
            - {name: backup, mountPath: /backup}
            {{- end }}
            {{- if $backup.keySecret }}
            - {name: backup-keys, mountPath: /etc/etcd/backup, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      {{- if or (eq $client "https") (eq $peer "https") $backup.existingClaim $backup.keySecret .Values.extraVolumes }}
      volumes:
        {{- if eq $client "https" }}
        {{- include "etcd.tlsVolume" (list . "client" false) | nindent 8 }}
        {{- end }}
        {{- if eq $peer "https" }}
        {{- include "etcd.tlsVolume" (list . "peer" false) | nindent 8 }}
        {{- end }}
        {{- with $backup.existingClaim }}
        - name: backup
          persistentVolumeClaim: {claimName: {{ quote . }}}
        {{- end }}
        {{- with $backup.keySecret }}
        - name: backup-keys
          secret:
            secretName: {{ quote . }}
            defaultMode: 288  # 0440
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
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
          requests: {storage: {{ .Values.storage.size }}}
