# Alerts on a cluster of Warren, for Prometheus's rule_files. critical: messages are not taken, not
# delivered, or may be lost with the next failure. warning: somebody should look in working hours.
groups:
  - name: warren
    rules:
      - alert: WarrenNodeDown
        expr: max by (job) (warren_nodes{state="down"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} of the cluster's nodes are down"
          description: Queues go on while a majority of their replicas runs. Start the node again, or remove it with forget_cluster_node.
      - alert: WarrenNobodyAnswers
        expr: group by (job) (last_over_time(warren_nodes[1d])) unless group by (job) (warren_nodes)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} answers Prometheus"
          description: All of them are down, or Prometheus does not reach them. What was confirmed is on their disks.
      - alert: WarrenNoMetaLeader
        expr: warren_meta_leader_known == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader of the meta group"
          description: Nothing can be declared or changed through it. It may be cut off from the majority of the nodes.
      - alert: WarrenGroupsLeaderless
        expr: warren_groups_leaderless > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} queue groups have no leader that {{ $labels.instance }} knows"
          description: Their queues neither take nor deliver messages there. A majority of the replicas must run and reach each other.
      - alert: WarrenGroupsDegraded
        expr: warren_groups_degraded > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} queue groups that {{ $labels.instance }} leads lack a replica"
          description: They work, and one more loss may stop them. Start the node that is missing; where there are others, its replicas are rebuilt on them.
      - alert: WarrenReplicaDamaged
        expr: increase(warren_log_damages_total[1h]) > 0 or warren_replicas_damaged > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has read damaged data from its disk"
          description: The replicas concerned are rebuilt from the others. The disk should not be trusted any more.
      - alert: WarrenFollowerBehind
        expr: max by (instance, group, follower) (warren_raft_follower_lag_entries) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.follower }} is {{ $value }} entries behind in group {{ $labels.group }}"
          description: While it catches up, the loss of another replica stops the group. Look at the disk, the processors and the network of that node.
      - alert: WarrenManyElections
        expr: sum by (instance) (increase(warren_raft_elections_total[10m])) > 50
        labels: {severity: warning}
        annotations:
          summary: "Leaders change often, as {{ $labels.instance }} sees it"
          description: The network between the nodes loses packets, or a node is overloaded.
      - alert: WarrenSlowDisk
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(warren_log_commit_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes to the log of {{ $labels.instance }} take {{ $value | humanizeDuration }}"
          description: Every confirm waits for them. If the disk stalls for 1 s, leadership moves to other nodes. After 60 s the node exits.
      - alert: WarrenMemoryAlarm
        expr: rabbitmq_alarms_memory_used_watermark == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is short of memory: publishers to its queues wait"
          description: Consumers go on. Look for consumers that do not acknowledge and for large transient queues, or give the node more memory.
      - alert: WarrenDiskAlarm
        expr: rabbitmq_alarms_free_disk_space_watermark == 1 or warren_log_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is short of disk: it leads nothing, and publishers may wait"
          description: Other nodes lead what it led; where all are short, publishers wait. Consume, purge or make room; it recovers by itself.
      - alert: WarrenDiskFillsUp
        expr: predict_linear(rabbitmq_disk_space_available_bytes[6h], 24 * 3600) < rabbitmq_disk_space_available_limit_bytes
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full within a day if this goes on"
          description: Look for queues that nobody consumes, limit their length with a policy, or give the node a larger disk.
      - alert: WarrenFewFileDescriptors
        expr: rabbitmq_process_open_fds > 0.9 * rabbitmq_process_max_fds
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has few file descriptors left for clients"
          description: Without any, clients cannot connect and the log waits for its next file. Look for clients that do not close their connections, or allow more (LimitNOFILE).
      - alert: WarrenUnroutableMessages
        expr: sum by (job) (rate(rabbitmq_global_messages_unroutable_dropped_total[5m]) + rate(rabbitmq_global_messages_unroutable_returned_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Messages are published that no queue is bound for
          description: They are dropped, or returned to publishers that ask for it. Look for a binding that is missing or a routing key that is misspelt.
      - alert: WarrenQueuesGrow
        expr: sum by (job) (rabbitmq_queue_messages_ready) > 100000 and deriv(sum by (job) (rabbitmq_queue_messages_ready)[30m:1m]) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} messages wait, and there are ever more: consumers do not keep up"
          description: Start more consumers, or find out why those that are there are slow or stuck. A policy can limit the length of queues.
      - alert: WarrenOldMessages
        expr: warren_oldest_message_age_seconds > 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A message in a queue that {{ $labels.instance }} leads is {{ $value | humanizeDuration }} old"
          description: Nobody consumes it, or whoever has it never answers. `list_queues name oldest_message_age` finds the queue.
