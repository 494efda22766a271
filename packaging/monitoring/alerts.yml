# Prometheus alert rules for a cluster. They assume that the job that scrapes the members is named etcd.
# Aggregations keep the label namespace, if there is one: alerts are routed by it, and it tells clusters with one job name apart.
# An alert that only follows from another is excluded by an `unless` with the condition of that one.
# Some expressions and thresholds come from etcd's monitoring mixin (https://github.com/etcd-io/etcd/tree/main/contrib/mixin).
# The mixin is copyright The etcd Authors, under the Apache License 2.0.
groups:
  - name: etcd
    rules:
      - alert: EtcdMemberDown
        expr: up{job="etcd"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: "Read its log, and start it. If its disk or machine is lost, see recovery.md#a-member-is-lost in the manual."
      # Members that are down or waiting to start report nothing, so no other critical alert covers them.
      - alert: EtcdInsufficientMembers
        expr: >-
          sum by (job, namespace) (up{job="etcd"}) <= count by (job, namespace) (up{job="etcd"}) / 2
          unless on (job, namespace) (etcd_server_health_finding{job="etcd", check=~"no_quorum|no_leader"}
          unless on (job, namespace) etcd_server_has_leader == 1)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Only {{ $value }} members of {{ $labels.job }} answer, which is no majority"
          action: "Start the members that are down. If they run, their logs say what they wait for."
      # Pods that cannot be scheduled are no targets. The chart's job name is NAMESPACE/NAME.
      - alert: EtcdNoMembers
        expr: label_replace(absent(up{job="etcd"}), "namespace", "$1", "job", "(.+)/.+")
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus finds no member of {{ $labels.job }}"
          action: "Check that the members exist and are scheduled, and that the job that scrapes them has this name."
      - alert: EtcdNoLeader
        expr: >-
          etcd_server_has_leader{job="etcd"} == 0
          unless on (job, namespace) (etcd_server_health_finding{job="etcd", check=~"no_quorum|no_leader"}
          unless on (job, namespace) etcd_server_has_leader == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader: it serves no writes and no linearizable reads"
          action: "Check that a majority of the members is running and that they can reach each other's peer port."
      - alert: EtcdManyLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total{job="etcd"}[15m]) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} elections within 15 minutes"
          action: "Slow disks, a loaded machine or a bad network; see EtcdSlowDisk, or raise --election-timeout."
      - alert: EtcdSlowDisk
        expr: >-
          histogram_quantile(0.99,
          sum by (job, namespace, instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="etcd"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: a write to the log waits {{ $value }} s for the disk (99th percentile)"
          action: "Give the log a disk of its own (--wal-dir), or a faster one."
      - alert: EtcdProposalsFail
        expr: >-
          rate(etcd_server_proposals_failed_total{job="etcd"}[15m]) * 900 > 5
          unless on (job, namespace, instance) etcd_server_has_leader == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} proposals failed within 15 minutes"
          action: "These writes timed out and their clients got an error. Check EtcdSlowDisk and the network between the members."
      - alert: EtcdRequestsFail
        expr: >-
          100 * sum by (job, namespace, instance, grpc_method) (rate(grpc_server_handled_total{job="etcd",
          grpc_code=~"Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"}[5m]))
          / sum by (job, namespace, instance, grpc_method) (rate(grpc_server_handled_total{job="etcd"}[5m])) > 5
          unless on (job, namespace, instance) etcd_server_has_leader == 0
          unless on (job, namespace) etcd_server_health_finding{job="etcd", check=~"no_space"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value }} % of {{ $labels.grpc_method }} fail"
          action: "The label grpc_code of grpc_server_handled_total says why. Unavailable: no leader, or a slow disk. ResourceExhausted: perhaps a full store, see etcdctl alarm list."
      - alert: EtcdStoreNearlyFull
        expr: >-
          etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd"} / etcd_server_quota_backend_bytes{job="etcd"} > 0.9
          unless on (job, namespace) etcd_server_health_finding{job="etcd", check=~"no_space"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the store uses {{ $value | humanizePercentage }} of its quota; at 100 % the cluster takes no writes"
          action: "See recovery.md#free-space in the manual."
      - alert: EtcdStoreFillsWithinHours
        expr: >-
          predict_linear(etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd"}[4h], 4 * 3600)
          > etcd_server_quota_backend_bytes{job="etcd"}
          unless on (job, namespace) etcd_server_health_finding{job="etcd", check=~"no_space"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: at its current growth, the store will be full within four hours"
          action: "etcdctl du shows what fills the store, and etcdctl top --cluster shows the writes. etcdctl compact now frees the history."
      - alert: EtcdPrefixQuotaNearlyFull
        expr: >-
          max by (job, namespace, prefix, resource) (etcd_server_prefix_quota_used{job="etcd"}
          / ignoring (mode) etcd_server_prefix_quota_limit{job="etcd", mode="enforce"}) > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.prefix }} uses {{ $value | humanizePercentage }} of the {{ $labels.resource }} of its quota"
          action: "etcdctl quota list shows the usage. Compact old revisions, delete keys, or raise the quota."
      - alert: EtcdPrefixQuotaRefusesWrites
        expr: >-
          sum by (job, namespace, prefix, resource) (rate(etcd_server_prefix_quota_exceeded_total{job="etcd", mode="enforce"}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The quota of {{ $labels.prefix }} refuses writes because of its limit on {{ $labels.resource }}"
          action: "etcdctl top --cluster shows the writes. Compact old revisions, delete keys, or raise the quota."
      - alert: EtcdFewFileDescriptors
        expr: process_open_fds{job="etcd"} / process_max_fds{job="etcd"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          action: "Raise LimitNOFILE of the service, or find the client that leaks connections."
      - alert: EtcdAuditLogIncomplete
        expr: increase(etcd_debugging_audit_log_lines_dropped_total{job="etcd"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} could not write some lines of its audit log"
          action: "Check the free space and the permissions of the audit log's directory."
      - alert: EtcdMemberDiverged
        expr: etcd_server_data_diverged{job="etcd"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} holds different data than the majority and refuses clients"
          action: "See recovery.md#a-member-has-different-data in the manual."
      - alert: EtcdRepairStuck
        expr: etcd_server_repairing{job="etcd"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot repair its damaged store"
          action: "Its log gives the reason for each peer. Start a healthy member, or free disk space."
      - alert: EtcdDamagedFiles
        expr: >-
          max by (job, namespace, check, member) (etcd_server_health_finding{job="etcd", check=~"damaged|repeated_repairs"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }} has damaged files ({{ $labels.check }})"
          action: "Check its disk and memory. etcdctl doctor names the file."
      - alert: EtcdDataDisputed
        expr: etcd_server_data_disputed{job="etcd"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} holds different data than another member, and no majority decides"
          action: "See recovery.md#no-majority-agrees in the manual."
      - alert: EtcdBackupNotRestorable
        expr: >-
          etcd_server_backup_healthy{job="etcd"} == 0
          unless on (job, namespace, instance) etcd_server_has_leader == 0
          unless on (job, namespace, instance) etcd_server_backup_rewound == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: a restore from the backup would not give the current data"
          action: "etcdctl doctor shows the error (check backup_failing). Repair the storage, then run etcdutl backup verify."
      - alert: EtcdClusterBehindBackup
        expr: max by (job, namespace) (etcd_server_backup_rewound{job="etcd"}) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The cluster started empty or on old volumes, without data that its backup has"
          action: "etcdctl doctor names the timeline with the data. Restore it, or give it up with etcdutl backup dismiss."
      # A lag makes the backup unhealthy, so this fires only while EtcdClusterBehindBackup hides EtcdBackupNotRestorable.
      - alert: EtcdBackupBehind
        expr: >-
          etcd_server_backup_behind_seconds{job="etcd"} > 30
          and on (job, namespace, instance) etcd_server_backup_rewound == 1
          unless on (job, namespace, instance) etcd_server_has_leader == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: the backup lacks the writes of the last {{ $value | humanizeDuration }}"
          action: "The member's log has the cause: the directory or bucket is full, slow, missing or denies access."
  # These rules use the health model of etcdctl doctor and the console. Each member reports what it sees of the whole cluster.
  # A member without a leader may be the one that is cut off, so its view of the other members is ignored.
  - name: etcd-health-model
    rules:
      - alert: EtcdNoQuorum
        expr: >-
          max by (job, namespace) (etcd_server_health_finding{job="etcd", check=~"no_quorum|no_leader"})
          unless on (job, namespace) etcd_server_has_leader == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no quorum and cannot write"
          action: "Start the members that are down, or repair the network between them. etcdctl doctor names them."
      - alert: EtcdOneFailureFromNoQuorum
        expr: >-
          max by (job, namespace) (etcd_server_failures_tolerated{job="etcd"}) < 1
          and on (job, namespace) etcd_server_health_finding{job="etcd", check=~"member_down|member_not_started|member_isolated|disk_stalled"}
          unless on (job, namespace) (etcd_server_health_finding{job="etcd", check=~"no_quorum|no_leader"}
          unless on (job, namespace) etcd_server_has_leader == 1)
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Too many members are unavailable: the cluster cannot write, or will stop after one more failure"
          action: "Bring the missing members back, or replace them, before anything else."
      # Members and targets have different names, so only their numbers show whether EtcdMemberDown covers all that are down.
      - alert: EtcdMemberUnavailable
        expr: >-
          max by (job, namespace, check, member) (etcd_server_health_finding{job="etcd", check=~"member_down|member_not_started|member_isolated|not_serving|superseded"}
          and on (job, namespace, instance) etcd_server_has_leader == 1)
          unless on (job, namespace, check)
          max by (job, namespace, check) (count by (job, namespace, check, instance) (etcd_server_health_finding{job="etcd", check=~"member_down"})
          and on (job, namespace, instance) etcd_server_has_leader == 1)
          <= on (job, namespace) group_left count by (job, namespace) (up{job="etcd"} == 0)
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} does not take part in the cluster ({{ $labels.check }})"
          action: "Check that it runs, and the network, firewall and peer certificates between the members."
      - alert: EtcdPeerTrouble
        expr: >-
          max by (job, namespace, check, member) (etcd_server_health_finding{job="etcd", check=~"peer_link_down|leader_disagreement|lagging"}
          and on (job, namespace, instance) etcd_server_has_leader == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }}: replication is impaired ({{ $labels.check }})"
          action: "Check the network between the members, and the member's disk and CPU."
      - alert: EtcdDataMismatch
        expr: >-
          max by (job, namespace, check, member)
          (etcd_server_health_finding{job="etcd", check=~"corrupt|data_mismatch|other_history"})
          unless on (job, namespace, check) label_replace(etcd_server_data_diverged{job="etcd"} == 1
          or etcd_server_data_disputed{job="etcd"} == 1, "check", "data_mismatch", "", "")
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }}: the members' data differs ({{ $labels.check }})"
          action: "See recovery.md#a-member-has-different-data in the manual."
      - alert: EtcdAlarm
        expr: >-
          max by (job, namespace, check, member) (etcd_server_health_finding{job="etcd", check=~"no_space|unknown_alarm"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }} raised an alarm ({{ $labels.check }}); the cluster refuses writes"
          action: "For NOSPACE, see recovery.md#free-space in the manual."
      - alert: EtcdDiskStalled
        expr: >-
          max by (job, namespace, check, member) (etcd_server_health_finding{job="etcd", check=~"disk_stalled"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }}: writes to the WAL do not finish"
          action: "Check the disk and the kernel log."
      - alert: EtcdCertificateExpired
        expr: >-
          max by (job, namespace, check, member) (etcd_server_health_finding{job="etcd", check=~"certificate_expired"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }}: a certificate or CA has expired"
          action: "Replace it. etcdctl doctor names the certificate."
      - alert: EtcdCertificateExpiring
        expr: >-
          max by (job, namespace, check, member) (etcd_server_health_finding{job="etcd", check=~"certificate_expiring|certificate_unreadable|reload_failed"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }}: a certificate or CA expires soon, or TLS or JWT files cannot be loaded ({{ $labels.check }})"
          action: "Replace or correct the files. etcdctl doctor names them."
      - alert: EtcdClientCertificateExpiring
        expr: min by (job, namespace, common_name) (etcd_server_client_certificate_expiry_timestamp_seconds{job="etcd"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ or $labels.common_name \"a client\" }} ends at {{ $value | humanizeTimestamp }}"
          action: "Renew it, and let the client connect again. etcdctl doctor, run as root, gives its address."
      - alert: EtcdResourcesLow
        expr: >-
          max by (job, namespace, check, member) (etcd_server_health_finding{job="etcd", check=~"quota_nearly_full|disk_nearly_full|fragmented|slow_disk|file_descriptors|memory_limit"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }}: {{ $labels.check }}"
          action: "etcdctl doctor shows the figures and the remedy."
      - alert: EtcdMisconfigured
        expr: >-
          max by (job, namespace, check, member) (etcd_server_health_finding{job="etcd", check=~"even_voters|mixed_versions|incompatible_release|downgrade_enabled|clock_skew|force_new_cluster|settings_differ|settings_ignored|root_password_ignored|other_data|backup_unencrypted"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }}: {{ $labels.check }}"
          action: "Expected during a migration or an upgrade. Otherwise etcdctl doctor shows the remedy."
