{{- /*
Refuses what values.schema.json cannot express. Rendering comes before all hooks, so a refusal changes nothing. The checks that
need `lookup` pass without it; guards.yaml has the guards for that case.
*/}}
{{- $name := include "etcd.name" . }}
{{- $peer := include "etcd.scheme" .Values.tls.peer }}
{{- $backup := .Values.backup }}
{{- if and .Values.auth.existingSecret (ne $peer "https") (not .Values.auth.allowPlainPeers) }}
{{- fail "auth needs tls.peer: without peer certificates, the peer port gives access to all data without a login" }}
{{- end }}
{{- if and (not $backup.url) (or $backup.existingClaim $backup.credentialsSecret $backup.keySecret) }}
{{- fail "backup.url is empty, so the other backup values would have no effect" }}
{{- end }}

{{- $installed := include "etcd.installedMembers" . | splitList "," | compact }}
{{- $first := printf "%s-0=%s://%s-0.%s:2380" $name $peer $name (include "etcd.domain" .) }}
{{- if and $installed (ne (first $installed) $first) }}
{{- fail (printf "the peer URLs cannot change (tls.peer, clusterDomain): %s would become %s" (first $installed) $first) }}
{{- end }}
{{- if and .Release.IsInstall (gt (len $installed) (int .Values.replicas)) }}
{{- fail (printf "the volumes belong to a cluster of %d: install that many replicas, then scale down" (len $installed)) }}
{{- end }}

{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "volumeClaimTemplates" list }}
{{- $old := include "etcd.storage" (list .spec.resources.requests.storage .spec.storageClassName) }}
{{- $new := include "etcd.storage" (list $.Values.storage.size $.Values.storage.className) }}
{{- if ne $old $new }}
{{- fail (printf "storage.size and storage.className cannot change: %q would become %q" (trim $old) (trim $new)) }}
{{- end }}
{{- end }}

{{- if lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-recover" $name) }}
{{- fail (printf "delete the ConfigMap %s-recover first: each member that restarts would force a new cluster" $name) }}
{{- end }}
