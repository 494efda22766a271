{{- $name := include "etcd.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $installed := include "etcd.installedReplicas" . | int }}

{{- /*
Removes surplus members while their pods still run; stopped members would still count for the quorum. The second run, after the
pods were deleted, removes a member that was just joining. Retiring a name that is no member does nothing.

An upgrade has this hook only if it scales down. A rollback runs the hooks that were rendered for its target, when the later size
was unknown, so it always has the hook, and the hook covers all sizes.
*/}}
{{- $replicasMax := 7 }}
{{- if lt $replicas $replicasMax }}
{{- $command := list "etcdctl" "member" "retire" }}
{{- range untilStep $replicas $replicasMax 1 | reverse }}
{{- $command = append $command (printf "%s-%d" $name .) }}
{{- end }}
{{- $hooks := printf "%spre-rollback,post-rollback" (gt $installed $replicas | ternary "pre-upgrade,post-upgrade," "") }}
---
{{ include "etcd.job" (dict "root" . "name" "scale-down" "hooks" $hooks "weight" 1 "command" $command) }}
{{- end }}

{{- /*
A rolling update restarts the highest pod first, and waits for each pod that it has restarted. It does not look at the lower pods,
so it would stop the highest one even if the quorum depends on it.
*/}}
{{- $staying := min $installed $replicas }}
{{- if and .Release.IsUpgrade .Values.upgradeCheck (ge $staying 3) }}
{{- $command := list "etcdctl" "member" "can-stop" (printf "%s-%d" $name (sub $staying 1)) }}
---
{{ include "etcd.job" (dict "root" . "name" "can-stop" "hooks" "pre-upgrade" "weight" 2 "command" $command) }}
{{- end }}

{{- if .Values.auth.existingSecret }}
{{- $command := list "etcdctl" "auth" "enable" "--create-root" }}
---
{{ include "etcd.job" (dict "root" . "name" "auth" "hooks" "post-install,post-upgrade" "weight" 0 "command" $command) }}
{{- end }}
