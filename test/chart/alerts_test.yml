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
          - {labels: '{alertname="EtcdNoLeader", severity="critical", namespace="a"}', value: 1}
          - {labels: '{alertname="EtcdNoQuorum", severity="critical", namespace="a"}', value: 1}
          - {labels: '{alertname="EtcdAlarm", severity="critical", namespace="b"}', value: 1}
