# A unit test for promtool. Each job is one cluster.
rule_files: [../../../deploy/prometheus/warren-rules.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'warren_standby_lag_seconds{job="following"}', values: 2x20}
      - {series: 'warren_standby_role{job="following",role="standby"}', values: 1x20}
      - {series: 'warren_node_serving{job="following"}', values: 0x20}
      - {series: 'warren_oldest_message_age_seconds{job="following"}', values: 100000x20}
      - {series: 'warren_standby_lag_seconds{job="copying"}', values: 0+60x20}
      - {series: 'warren_standby_state{job="copying",state="copying"}', values: 1x20}
      - {series: 'warren_standby_lag_seconds{job="unknown"}', values: +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf +Inf}
      - {series: 'warren_standby_lag_seconds{job="lagging"}', values: 0+60x20}
      - {series: 'warren_standby_state{job="lagging",state="copying"}', values: 0x20}
      - {series: 'warren_standby_lag_alarm{job="lagging"}', values: 1x20}
      - {series: 'warren_standby_state{job="diverged",state="diverged"}', values: 1x20}
      - {series: 'warren_node_serving{job="unpaired"}', values: 0x20}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertstate="firing",severity="critical",alertname="WarrenStandbyLagging",job="unknown"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing",severity="critical",alertname="WarrenStandbyLagging",job="lagging"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing",severity="critical",alertname="WarrenStandbyBlocksPublishers",job="lagging"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing",severity="critical",alertname="WarrenStandbyNotFollowing",job="diverged",state="diverged"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing",severity="critical",alertname="WarrenNoNodeServes",job="unpaired"}'}
