# Cases for `promtool test rules`. Each asks for all firing alerts, so one that fires wrongly fails the case too.
rule_files: [../../packaging/monitoring/alerts.yml]
tests:
  - name: all members are down in one namespace, and one of three in another
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", namespace="a", instance="a0"}', values: 1 0+0x9}
      - {series: 'up{job="etcd", namespace="a", instance="a1"}', values: 1 0+0x9}
      - {series: 'up{job="etcd", namespace="a", instance="a2"}', values: 1 0+0x9}
      - {series: 'up{job="etcd", namespace="b", instance="b0"}', values: 1x10}
      - {series: 'up{job="etcd", namespace="b", instance="b1"}', values: 1x10}
      - {series: 'up{job="etcd", namespace="b", instance="b2"}', values: 1 0+0x9}
    promql_expr_test:
      - {eval_time: 3m, expr: &firing 'count by (alertname, severity, namespace) (ALERTS{alertstate="firing"})', exp_samples: []}
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdInsufficientMembers", severity="critical", namespace="a"}', value: 1}
          - {labels: '{alertname="EtcdMemberDown", severity="warning", namespace="a"}', value: 3}
          - {labels: '{alertname="EtcdMemberDown", severity="warning", namespace="b"}', value: 1}

  - name: half of the members are no majority, also outside Kubernetes
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="m0"}', values: 1x10}
      - {series: 'up{job="etcd", instance="m1"}', values: 0+0x10}
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdInsufficientMembers", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdMemberDown", severity="warning"}', value: 1}

  - name: a cluster that is behind its backup raises one alert
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="m0"}', values: 1x10}
      - {series: 'etcd_server_backup_rewound{job="etcd", instance="m0"}', values: 0 0 1x8}
      - {series: 'etcd_server_backup_rewound{job="etcd", instance="m1"}', values: 0 0 1x8}
      - {series: 'etcd_server_backup_healthy{job="etcd", instance="m0"}', values: 1 1 0+0x8}
    promql_expr_test:
      - {eval_time: 1m, expr: *firing, exp_samples: []}
      - eval_time: 4m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdClusterBehindBackup", severity="critical"}', value: 1}

  - name: the only member is healthy, and then its target disappears
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="m0"}', values: 1x5 stale}
      - {series: 'up{job="other", instance="x"}', values: 1x10}
    promql_expr_test:
      - {eval_time: 5m, expr: *firing, exp_samples: []}
      - eval_time: 10m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdNoMembers", severity="critical"}', value: 1}

  - name: a leader in another namespace does not hide a lost quorum
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", namespace="a", instance="m0"}', values: 1x10}
      - {series: 'etcd_server_has_leader{job="etcd", namespace="a", instance="m0"}', values: 0+0x10}
      - {series: 'etcd_server_health_finding{job="etcd", namespace="a", instance="m0", check="no_quorum"}', values: 1x10}
      - {series: 'etcd_server_health_finding{job="etcd", namespace="a", instance="m0", check="member_down"}', values: 1x10}
      - {series: 'etcd_server_has_leader{job="etcd", namespace="b", instance="m0"}', values: 1x10}
      - {series: 'etcd_server_health_finding{job="etcd", namespace="b", instance="m0", check="no_space"}', values: 1x10}
    promql_expr_test:
      - eval_time: 5m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdNoQuorum", severity="critical", namespace="a"}', value: 1}
          - {labels: '{alertname="EtcdAlarm", severity="critical", namespace="b"}', value: 1}

  - name: two of three machines are lost
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'up{job="etcd", instance="m1"}', values: 0+0x30}
      - {series: 'up{job="etcd", instance="m2"}', values: 0+0x30}
      - {series: 'etcd_server_has_leader{job="etcd", instance="m0"}', values: 0+0x30}
      - {series: 'etcd_server_health_finding{job="etcd", instance="m0", check="no_quorum"}', values: 1x30}
      - {series: 'etcd_server_health_finding{job="etcd", instance="m0", check="member_down", member="m1"}', values: 1x30}
      - {series: 'etcd_server_health_finding{job="etcd", instance="m0", check="member_down", member="m2"}', values: 1x30}
      - {series: 'etcd_server_failures_tolerated{job="etcd", instance="m0"}', values: '-1+0x30'}
      - {series: 'etcd_server_backup_healthy{job="etcd", instance="m0"}', values: 0+0x30}
      - {series: 'etcd_server_backup_rewound{job="etcd", instance="m0"}', values: 0+0x30}
      - {series: 'etcd_server_backup_behind_seconds{job="etcd", instance="m0"}', values: 0+60x30}
      - {series: 'etcd_server_proposals_failed_total{job="etcd", instance="m0"}', values: 0+60x30}
      - {series: 'grpc_server_handled_total{job="etcd", instance="m0", grpc_code="Unavailable"}', values: 0+60x30}
    promql_expr_test:
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdNoQuorum", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdMemberDown", severity="warning"}', value: 2}

  - name: Go members have no findings, so the other alerts for a lost quorum stay
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'up{job="etcd", instance="m1"}', values: 0+0x30}
      - {series: 'up{job="etcd", instance="m2"}', values: 0+0x30}
      - {series: 'etcd_server_has_leader{job="etcd", instance="m0"}', values: 0+0x30}
    promql_expr_test:
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdInsufficientMembers", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdNoLeader", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdMemberDown", severity="warning"}', value: 2}

  - name: one machine is lost, and the backup fails too
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'up{job="etcd", instance="m1"}', values: 1x30}
      - {series: 'up{job="etcd", instance="m2"}', values: 0+0x30}
      - {series: 'etcd_server_has_leader{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'etcd_server_health_finding{job="etcd", instance="m0", check="member_down", member="m2"}', values: 1x30}
      - {series: 'etcd_server_failures_tolerated{job="etcd", instance="m0"}', values: 0+0x30}
      - {series: 'etcd_server_backup_healthy{job="etcd", instance="m0"}', values: 0+0x30}
      - {series: 'etcd_server_backup_rewound{job="etcd", instance="m0"}', values: 0+0x30}
      - {series: 'etcd_server_backup_behind_seconds{job="etcd", instance="m0"}', values: 0+60x30}
    promql_expr_test:
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdOneFailureFromNoQuorum", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdBackupNotRestorable", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdMemberDown", severity="warning"}', value: 1}

  - name: more members are down than targets
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'up{job="etcd", instance="m1"}', values: 1x30}
      - {series: 'up{job="etcd", instance="m2"}', values: 1x30}
      - {series: 'up{job="etcd", instance="m3"}', values: 0+0x30}
      - {series: 'etcd_server_has_leader{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'etcd_server_health_finding{job="etcd", instance="m0", check="member_down", member="m3"}', values: 1x30}
      - {series: 'etcd_server_health_finding{job="etcd", instance="m0", check="member_down", member="m4"}', values: 1x30}
    promql_expr_test:
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdMemberUnavailable", severity="warning"}', value: 2}
          - {labels: '{alertname="EtcdMemberDown", severity="warning"}', value: 1}

  - name: the backup of a cluster that is behind it also lags
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'etcd_server_backup_healthy{job="etcd", instance="m0"}', values: 0+0x30}
      - {series: 'etcd_server_backup_rewound{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'etcd_server_backup_behind_seconds{job="etcd", instance="m0"}', values: 0+60x30}
    promql_expr_test:
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdClusterBehindBackup", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdBackupBehind", severity="critical"}', value: 1}

  - name: a full store raises one alert
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'etcd_server_health_finding{job="etcd", instance="m0", check="no_space"}', values: 1x30}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="etcd", instance="m0"}', values: 950+1x30}
      - {series: 'etcd_server_quota_backend_bytes{job="etcd", instance="m0"}', values: 1000x30}
      - {series: 'grpc_server_handled_total{job="etcd", instance="m0", grpc_code="ResourceExhausted"}', values: 0+60x30}
    promql_expr_test:
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdAlarm", severity="critical"}', value: 1}

  - name: a diverged member raises one alert, and hides no other history
    interval: 1m
    input_series:
      - {series: 'up{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'etcd_server_data_diverged{job="etcd", instance="m0"}', values: 1x30}
      - {series: 'etcd_server_health_finding{job="etcd", instance="m1", check="data_mismatch", member="m0"}', values: 1x30}
      - {series: 'etcd_server_health_finding{job="etcd", instance="m1", check="other_history", member="m2"}', values: 1x30}
    promql_expr_test:
      - eval_time: 25m
        expr: *firing
        exp_samples:
          - {labels: '{alertname="EtcdMemberDiverged", severity="critical"}', value: 1}
          - {labels: '{alertname="EtcdDataMismatch", severity="critical"}', value: 1}

  - name: a client's certificate is named once for all members
    interval: 1m
    input_series:
      - series: 'etcd_server_client_certificate_expiry_timestamp_seconds{job="etcd", instance="m0", common_name="app"}'
        values: 7200x10
      - series: 'etcd_server_client_certificate_expiry_timestamp_seconds{job="etcd", instance="m1", common_name="app"}'
        values: 7200x10
    alert_rule_test:
      - eval_time: 10m
        alertname: EtcdClientCertificateExpiring
        exp_alerts:
          - exp_labels: {job: etcd, common_name: app, severity: warning}
            exp_annotations:
              summary: The certificate of app ends at 1970-01-01 02:00:00 +0000 UTC
              action: Renew it, and let the client connect again. etcdctl doctor, run as root, gives its address.
