# A unit test for promtool. Each instance is one node.
rule_files: [../../../deploy/prometheus/warren-rules.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'warren_certificate_problems{instance="fine",kind="certificate_expiring"}', values: 0x20}
      - {series: 'warren_certificate_problems{instance="renewing",kind="certificate_reload_failing"}', values: 0x10 1x9}
      - {series: 'warren_certificate_problems{instance="unreadable",kind="certificate_reload_failing"}', values: 1x20}
      - {series: 'warren_certificate_problems{instance="soon",kind="certificate_expiring"}', values: 1x20}
      - {series: 'warren_certificate_problems{instance="stale",kind="revocation_list_expired"}', values: 1x20}
      - {series: 'warren_certificate_problems{instance="empty",kind="revocation_list_missing"}', values: 1x20}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {value: 1, labels: '{alertname="WarrenCertificateReloadFailing",instance="unreadable"}'}
          - {value: 1, labels: '{alertname="WarrenCertificateExpiring",instance="soon"}'}
          - {value: 1, labels: '{alertname="WarrenCertificateInvalid",instance="stale"}'}
          - {value: 1, labels: '{alertname="WarrenCertificateInvalid",instance="empty"}'}
