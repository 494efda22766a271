{{- $name := include "etcd.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $installed := include "etcd.installedReplicas" . | int }}
{{- $shrinks := gt $installed $replicas }}

{{- /* Checks have negative weights: they run before the list of members changes, and before any member is removed. */}}
{{- if $shrinks }}
{{- $pod := (include (print .Template.BasePath "/statefulset.yaml") . | fromYaml).spec.template }}
{{- $_ := set $pod.metadata.labels "app.kubernetes.io/component" "validation" }}
{{- $_ := set $pod.spec "volumes" (append ($pod.spec.volumes | default list) (dict "name" "data" "emptyDir" dict)) }}
---
# Has the API server validate the new pod template. It starts no pod.
apiVersion: apps/v1
kind: ReplicaSet
metadata:
  name: {{ $name }}-validation
  namespace: {{ quote .Release.Namespace }}
  labels: {{- include "etcd.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  replicas: 0
  selector:
    matchLabels: {{ toJson $pod.metadata.labels }}
  template: {{ toJson $pod }}
{{- end }}

{{- /*
A rolling update restarts the highest pod first, and waits for each pod that it has restarted. It does not look at the lower pods,
so it would stop the highest one even if the quorum depends on it. Before a scale-down, can-stop would count the members that
are about to leave, so all that stay must be healthy instead.
*/}}
{{- if and .Release.IsUpgrade .Values.upgradeCheck }}
{{- $hooks := list "pre-upgrade" }}
{{- if $shrinks }}
{{- $command := list "etcdctl" "endpoint" "health" }}
---
{{ include "etcd.job" (dict "root" . "name" "health" "hooks" $hooks "weight" -1 "command" $command) }}
{{- else if ge $installed 3 }}
{{- $command := list "etcdctl" "member" "can-stop" (printf "%s-%d" $name (sub $installed 1)) }}
---
{{ include "etcd.job" (dict "root" . "name" "can-stop" "hooks" $hooks "weight" -1 "command" $command) }}
{{- end }}
{{- end }}

{{- /*
Surplus members are removed while their pods still run; stopped members would still count for the quorum. A second run, after
the pods were deleted, removes a member that was just joining. Retiring a name that is no member does nothing.
*/}}
{{- $replicasMax := 7 }}
{{- if lt $replicas $replicasMax }}
{{- $retire := list "etcdctl" "member" "retire" }}
{{- $surplus := list }}
{{- range untilStep $replicas $replicasMax 1 | reverse }}
{{- $surplus = append $surplus (printf "%s-%d" $name .) }}
{{- end }}
{{- $hooks := list "post-rollback" }}
{{- $blindHooks := list "pre-rollback" }}
{{- if $shrinks }}
{{- $hooks = concat $hooks (list "pre-upgrade" "post-upgrade") }}
{{- else if eq $installed 0 }}
{{- /* Argo CD renders each change as an installation, and runs the hooks of an upgrade. */}}
{{- $hooks = append $hooks "post-upgrade" }}
{{- $blindHooks = append $blindHooks "pre-upgrade" }}
{{- end }}
---
{{ include "etcd.job" (dict "root" . "name" "scale-down" "hooks" $hooks "weight" 1 "command" (concat $retire $surplus)) }}

{{- /*
The first run where the running size is unknown at rendering: without `lookup`, and in a rollback, whose hooks were rendered for
its target. Unless that size is larger, the Job must succeed without a cluster, which may be broken or not yet exist. The image
has no shell for that condition, so the running release supplies an argument (guards.yaml). "--" ends the flags, which turns
--help into the name of no member. With any other value, or none, etcdctl only prints its help.
*/}}
{{- $command := concat $retire (list "$(IF_LARGER)" "--help") $surplus }}
{{- $key := include "etcd.sizeKey" (list . $replicas) }}
---
{{ include "etcd.job" (dict "root" . "name" "if-larger" "hooks" $blindHooks "weight" 1 "command" $command "sizeKey" $key) }}
{{- end }}

{{- /* The members enable authentication only in a new cluster. This Job does it in one that has data. */}}
{{- if .Values.auth.existingSecret }}
{{- $command := list "etcdctl" "auth" "enable" "--create-root" }}
---
{{ include "etcd.job" (dict "root" . "name" "auth" "hooks" (list "post-install" "post-upgrade") "weight" 0 "command" $command) }}
{{- end }}
