# A unit test for promtool. Each instance is one node.
rule_files: [../../../deploy/prometheus/warren-rules.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'warren_object_store_state{instance="without",state="none"}', values: 1x20}
      - {series: 'warren_object_store_state{instance="without",state="denied"}', values: 0x20}
      - {series: 'warren_object_store_state{instance="working",state="working"}', values: 1x20}
      - {series: 'warren_object_store_state{instance="brief",state="slow"}', values: 0x9 1x10}
      - {series: 'warren_object_store_state{instance="silent",state="unknown"}', values: 1x20}
      - {series: 'warren_object_store_state{instance="changing",state="slow"}', values: 1x9 0x10}
      - {series: 'warren_object_store_state{instance="changing",state="unreachable"}', values: 0x9 1x10}
      - {series: 'warren_tiering_upload_delay_seconds{instance="working"}', values: 30x20}
      - {series: 'warren_tiering_upload_delay_seconds{instance="behind"}', values: 600+60x20}
    promql_expr_test:
      - expr: ALERTS{alertstate="firing"}
        eval_time: 12m
        exp_samples:
          - {value: 1, labels: 'ALERTS{alertstate="firing",severity="critical",alertname="WarrenObjectStoreFailing",instance="silent"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing",severity="critical",alertname="WarrenObjectStoreFailing",instance="changing"}'}
          - {value: 1, labels: 'ALERTS{alertstate="firing",severity="warning",alertname="WarrenUploadsOverdue",instance="behind"}'}
