# A unit test for promtool. Each job is one cluster.
rule_files: [../../../deploy/prometheus/warren-rules.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'warren_nodes{job="rolling",state="down"}', values: 0x6 1x5}
      - {series: 'warren_node_finding{job="rolling",kind="node_down",member="n1"}', values: 0x6 1 1 0 0 0 0}
      - {series: 'warren_node_finding{job="rolling",kind="node_down",member="n2"}', values: 0x6 0 0 1 1 0 0}
      - {series: 'warren_node_finding{job="rolling",kind="node_down",member="n3"}', values: 0x6 0 0 0 0 1 1}
      - {series: 'warren_planned_restart{job="rolling"}', values: 1 0 0 1 0 0 0 1x5}
      - {series: 'warren_groups_degraded{job="rolling"}', values: 4x12}
      - {series: 'warren_raft_elections_total{job="rolling"}', values: 0+30x12}
      - {series: 'warren_raft_elections_total{job="restarted at once"}', values: 0x8 200x3}
      - {series: 'warren_raft_elections_total{job="flapping"}', values: 0+30x12}
      - {series: 'warren_planned_restart{job="not back"}', values: 0x8 1 1 0 0}
      - {series: 'warren_node_finding{job="not back",kind="node_down",member="n1"}', values: 0x8 1x3}
      - {series: 'warren_nodes{job="older release",state="down"}', values: 1x12}
      # n3 receives nothing, so it considers n1 down. The majority knows better.
      - {series: 'warren_node_finding{job="one way",instance="n3",kind="node_down",member="n1"}', values: 1x12}
      - {series: 'warren_node_finding{job="one way",instance="n1",kind="node_down",member="n1"}', values: 0x12}
      - {series: 'warren_node_finding{job="one way",instance="n1",kind="node_unreachable",member="n3"}', values: 1x12}
      - {series: 'warren_node_finding{job="one way",instance="n3",kind="node_unreachable",member="n2"}', values: 1x12}
      - {series: 'warren_node_finding{job="one way",instance="n1",kind="node_unreachable",member="n2"}', values: 0x12}
      - {series: 'warren_meta_leader_known{job="one way",instance="n1"}', values: 1x12}
      - {series: 'warren_node_finding{job="lossy",kind="degraded_link",member="n2"}', values: 1x12}
      - {series: 'warren_node_flapping{job="flapping",instance="n1",member="n3"}', values: 0x3 1x8}
      - {series: 'warren_node_flapping{job="flapping",instance="n3",member="n3"}', values: 0x3 1 0 1 0 1 0 1 0 1}
      - {series: 'warren_node_flapping{job="flapping",instance="n3",member="n1"}', values: 0x12}
      - {series: 'warren_groups_leaderless{job="closed port",instance="n3"}', values: 1x12}
      - {series: 'warren_raft_leading{job="closed port",instance="n3",group="1"}', values: 0x12}
      - {series: 'warren_raft_leading{job="closed port",instance="n1",group="1"}', values: 1x12}
      - {series: 'warren_groups_leaderless{job="no majority",instance="n3"}', values: 1x12}
      - {series: 'warren_raft_leading{job="no majority",instance="n3",group="1"}', values: 0x12}
      - {series: 'warren_groups_leaderless{job="one group",instance="n3"}', values: 1x12}
      - {series: 'warren_raft_leading{job="one group",instance="n3",group="1"}', values: 0x12}
      - {series: 'warren_raft_leading{job="one group",instance="n1",group="1"}', values: 1x12}
      - {series: 'warren_raft_leading{job="one group",instance="n3",group="2"}', values: 0x12}
      - {series: 'warren_raft_leading{job="one group",instance="n1",group="2"}', values: 0x12}
    promql_expr_test:
      - expr: count by (alertname, job, member) (max_over_time(ALERTS{alertstate="firing"}[12m]))
        eval_time: 12m
        exp_samples:
          - {value: 1, labels: '{alertname="WarrenGroupsLeaderless",job="no majority"}'}
          - {value: 1, labels: '{alertname="WarrenGroupsLeaderless",job="one group"}'}
          - {value: 1, labels: '{alertname="WarrenManyElections",job="flapping"}'}
          - {value: 1, labels: '{alertname="WarrenNodeDown",job="not back",member="n1"}'}
          - {value: 1, labels: '{alertname="WarrenNodeDown",job="older release"}'}
          - {value: 1, labels: '{alertname="WarrenNodeUnreachable",job="one way",member="n3"}'}
          - {value: 1, labels: '{alertname="WarrenNodeFlapping",job="flapping",member="n3"}'}
          - {value: 1, labels: '{alertname="WarrenNodeImpaired",job="lossy",member="n2"}'}
  - interval: 1m
    input_series:
      - {series: 'warren_planned_restart{job="keeps restarting"}', values: 1x100}
      - {series: 'warren_groups_degraded{job="keeps restarting"}', values: 4x100}
      - {series: 'warren_raft_elections_total{job="keeps restarting"}', values: 0+30x100}
      - {series: 'warren_cluster_health{job="keeps restarting",verdict="healthy"}', values: 0x100}
    promql_expr_test:
      - expr: count(ALERTS{alertstate="firing",job="keeps restarting"})
        eval_time: 100m
        exp_samples: [{value: 3}]
