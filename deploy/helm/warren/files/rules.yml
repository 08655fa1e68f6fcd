# Prometheus alerting rules for a Warren cluster. Add this file to rule_files. docs/operate/monitoring.md explains each alert.
# critical: messages are not being accepted or delivered, or the next failure could lose messages.
# warning: can wait until working hours.
groups:
  - name: warren
    rules:
      # Each member has its own alert, so that the outages of a rolling restart do not add up. The last line covers releases before 0.5.0.
      # A node that is cut off finds fault with all the others, so a node that knows the meta group's leader overrules it.
      - alert: WarrenNodeDown
        expr: |
          max by (job, member) (warren_node_finding{kind="node_down"}) > 0
          unless on (job, member) (warren_node_finding{kind="node_down"} == 0 and on (job, instance) warren_meta_leader_known == 1)
          or (max by (job) (warren_nodes{state="down"}) > 0 unless on (job) warren_node_finding)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "A node of {{ $labels.job }} is down{{ with $labels.member }}: {{ . }}{{ end }}"
          description: Each queue stays available while a majority of its replicas is running. warrenctl doctor shows the evidence. Start the node, repair its network, or remove it with warrenctl remove_node.
      - alert: WarrenNodeUnreachable
        expr: |
          max by (job, member) (warren_node_finding{kind=~"node_unreachable|broken_link|address_gone"} > 0
          unless on (job, member, kind) (warren_node_finding{kind="node_unreachable"} == 0 and on (job, instance) warren_meta_leader_known == 1))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.member }} runs, but has no working connection with other nodes"
          description: warrenctl doctor names the direction, the port and the cause, such as a firewall, the MTU or a different secret.
      - alert: WarrenNodeImpaired
        expr: max by (job, member, kind) (avg_over_time(warren_node_finding{kind=~"relayed_link|degraded_link|slow_node|cpu_throttled|open_files"}[2m])) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} has the finding {{ $labels.kind }}"
          description: The node's network, CPU, disk or open file limit holds it back. warrenctl doctor gives the cause and the remedy.
      # Outages that are each too short for WarrenNodeDown. A scrape of the flapping node itself can fail, so any node's report counts.
      - alert: WarrenNodeFlapping
        expr: max by (job, member) (warren_node_flapping) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} has failed repeatedly"
          description: Its clients wait or reconnect each time. Check its log and its machine for crashes, freezes, disk stalls and network faults. warrenctl drain moves its clients. The alert ends after 10 minutes without an outage.
      - alert: WarrenNobodyAnswers
        expr: group by (job) (last_over_time(warren_nodes[1d])) unless group by (job) (warren_nodes)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot scrape any node of {{ $labels.job }}"
          description: All nodes are down, or Prometheus cannot reach them. Confirmed messages are safe on disk. Start the nodes, or check access to the metrics port.
      - alert: WarrenNoMetaLeader
        expr: warren_meta_leader_known == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no meta group leader"
          description: Clients of this node cannot declare or change anything, and get no publisher confirms. Check that a majority of the nodes is running and that this node can reach them.
      # A node that is cut off knows no leaders, so the alert also requires that no node leads one of its groups.
      - alert: WarrenGroupsLeaderless
        expr: warren_groups_leaderless > 0 and on (job, instance) (warren_raft_leading unless on (job, group) warren_raft_leading == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} queue groups on {{ $labels.instance }} have no known leader"
          description: Clients of this node cannot publish to or consume from the queues in these groups. warrenctl doctor says which nodes are down or unreachable.
      # Planned restarts silence this alert and two others, but not once they have gone on for an hour.
      - alert: WarrenGroupsDegraded
        expr: warren_groups_degraded > 0 unless on (job) (max_over_time(warren_planned_restart[5m]) == 1 unless on (job) max_over_time(warren_planned_restart[1h] offset 1h) == 1)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} queue groups led by {{ $labels.instance }} are missing a working replica"
          description: The groups are available, but one more failure may stop them. warrenctl doctor names the replica and the reason.
      - alert: WarrenNoNodeServes
        expr: max by (job) (warren_node_serving) == 0 unless on (job) warren_standby_role{role!="primary"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No node of {{ $labels.job }} accepts clients"
          description: The nodes run, but are starting, in maintenance mode, at their connection limits or without a majority. warrenctl doctor gives the reason for each node.
      - alert: WarrenClusterNotHealthy
        expr: max by (job) (warren_cluster_health{verdict="healthy"}) == 0 unless on (job) (max_over_time(warren_planned_restart[5m]) == 1 unless on (job) max_over_time(warren_planned_restart[1h] offset 1h) == 1)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.job }} has not been healthy for 30 minutes"
          description: A node or a replica is degraded, or its state is unknown. warrenctl doctor gives the reasons and the remedies.
      - alert: WarrenReplicaDamaged
        expr: increase(warren_log_corruptions_total[1h]) > 0 or warren_replicas_corrupt > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} read corrupt data from its disk"
          description: The data is repaired from other nodes if they have it. Replace the disk.
      - alert: WarrenFollowerBehind
        expr: max by (instance, group, follower) (warren_raft_follower_lag_entries) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.follower }} is {{ $value }} entries behind in group {{ $labels.group }}"
          description: If another replica fails before this one catches up, the group stops. Check the disk, CPU and network of the lagging node.
      # The alert waits longer than its window, so a single burst of elections does not fire it.
      - alert: WarrenManyElections
        expr: sum by (job, instance) (increase(warren_raft_elections_total[5m])) > 25 unless on (job) (max_over_time(warren_planned_restart[5m]) == 1 unless on (job) max_over_time(warren_planned_restart[1h] offset 1h) == 1)
        for: 6m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports frequent leader elections"
          description: Check for packet loss between the nodes, and for an overloaded node.
      - alert: WarrenSlowDisk
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(warren_log_commit_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "p99 disk write latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}"
          description: Slow writes delay publisher confirms. Use SSDs, and check what else uses the disk. If the disk stalls for 1 s, leadership moves to other nodes. After stall_timeout (60 s by default), the node exits.
      - alert: WarrenMemoryAlarm
        expr: rabbitmq_alarms_memory_used_watermark == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Memory alarm on {{ $labels.instance }}: publishers to its queues are blocked"
          description: Consumers continue. Look for consumers with many unacknowledged messages and for large non-durable queues, or add memory.
      - alert: WarrenDiskAlarm
        expr: rabbitmq_alarms_free_disk_space_watermark == 1 or warren_log_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Disk alarm on {{ $labels.instance }}: publishers may be blocked"
          description: Leadership moves to other nodes. Publishers are blocked if a majority of a queue's replicas have an alarm. Add disk space, or run warrenctl doctor to see what holds the space. The alarm clears automatically.
      - alert: WarrenDiskFillsUp
        expr: predict_linear(rabbitmq_disk_space_available_bytes[6h], 24 * 3600) < rabbitmq_disk_space_available_limit_bytes
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is predicted to run out of disk space within a day"
          description: Look for queues without consumers, limit queue length with a policy, or use a larger disk.
      - alert: WarrenClockSkew
        expr: warren_clock_skew_seconds > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} measures more than 1 s of clock skew between nodes"
          description: Find the node with the largest offset in warrenctl cluster_status, and fix its time synchronization.
      - alert: WarrenCertificateExpiring
        expr: warren_certificate_problems{kind=~"certificate_expiring|revocation_list_expiring"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses a certificate or revocation list that expires soon"
          description: Renew the file that warrenctl doctor names. The node loads it without a restart.
      - alert: WarrenCertificateInvalid
        expr: warren_certificate_problems{kind=~"certificate_expired|certificate_not_yet_valid|revocation_list_expired|revocation_list_missing"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} needs a certificate or revocation list that is expired, missing or not valid yet"
          description: New connections can fail. Replace the file that warrenctl doctor names, and do not restart a node until then.
      - alert: WarrenCertificateReloadFailing
        expr: warren_certificate_problems{kind="certificate_reload_failing"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reload its TLS files"
          description: The node still uses the previous files. Correct the error that warrenctl doctor shows before the next restart.
      - alert: WarrenTransientSpillStalled
        expr: warren_transient_spill_stalled == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot spill non-durable queues to disk"
          description: The disk is full or failing, so the messages stay in memory. Free disk space, and check the node's log for write errors.
      - alert: WarrenStorageQuotaNearlyFull
        expr: max without (instance, pod) (warren_quota_usage{quota="max-stored-bytes"} / (warren_quota_limit{quota="max-stored-bytes"} > 0)) > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.scope }} {{ $labels.name }} uses more than 90% of its storage quota"
          description: At 100%, its publishers are blocked. Consume or purge its queues, or raise max-stored-bytes.
      - alert: WarrenFewFileDescriptors
        expr: rabbitmq_process_open_fds > 0.9 * rabbitmq_process_max_fds
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 90% of its file descriptors"
          description: At the limit, clients cannot connect and publishes can stall. Look for clients that leak connections, or raise the limit (LimitNOFILE, ulimit -n).
      - alert: WarrenLinkDown
        expr: warren_links_down > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} shovels or federation links on {{ $labels.instance }} are down"
          description: Their messages wait at the source. Find the reason with `warrenctl shovel_status` or `warrenctl federation_status`. Pause a link that is meant to be down.
      # In MQTT, it is normal to publish to a topic that has no subscribers.
      - alert: WarrenUnroutableMessages
        expr: sum by (job) (rate(rabbitmq_global_messages_unroutable_dropped_total{protocol!~"mqtt.*"}[5m]) + rate(rabbitmq_global_messages_unroutable_returned_total[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Published messages match no queue"
          description: The messages are dropped, or returned if they are mandatory. Look for a missing binding or a misspelled routing key.
      - alert: WarrenMessagesDiscarded
        expr: sum by (job, reason) (increase(warren_messages_discarded_total{reason=~"delivery_limit|corrupt"}[15m]) or increase(warren_messages_not_stored_total{reason="unroutable_after_delay"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Messages were discarded, with the reason {{ $labels.reason }}"
          description: The log names the queues. A dead-letter exchange keeps messages that exceed the delivery limit.
      - alert: WarrenDeadLettersDropped
        expr: sum by (job, reason) (increase(warren_dead_letters_dropped_total{reason!~"operator|forced_recovery"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Dead-lettered messages reached no queue, with the reason {{ $labels.reason }}"
          description: The log names the queues. Look for a missing dead-letter exchange or binding, or for a cycle.
      - alert: WarrenQueuesGrow
        expr: |
          sum by (job) (rabbitmq_queue_messages_ready - warren_stream_messages or rabbitmq_queue_messages_ready) > 100000
          and deriv(sum by (job) (rabbitmq_queue_messages_ready - warren_stream_messages or rabbitmq_queue_messages_ready)[30m:1m]) > 0
          unless on (job) warren_standby_role{role!="primary"} == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} messages are ready, and the backlog is growing"
          description: Consumers are not keeping up. Add consumers, or find out why they are slow or stuck. A policy can limit queue length.
      - alert: WarrenOldMessages
        expr: warren_oldest_message_age_seconds > 86400 unless on (job) warren_standby_role{role!="primary"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A queue led by {{ $labels.instance }} has a message that is {{ $value | humanizeDuration }} old"
          description: No consumer has received the message, or its consumer has not acknowledged it. Find the queue with `warrenctl list_queues name oldest_message_age`.
      - alert: WarrenStandbyLagging
        expr: max by (job) (warren_standby_lag_seconds) > 60 unless on (job) warren_standby_state{state=~"copying|diverged"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} reports a standby lag of {{ $value | humanizeDuration }} (+Inf means unknown)"
          description: A promotion now would lose the messages of that period. warrenctl standby_status shows the last error. Check that both clusters run and reach each other's management port.
      - alert: WarrenStandbyNotFollowing
        expr: max by (job, state) (warren_standby_state{state=~"stopped|switching|diverged"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The pair of {{ $labels.job }} is in the state {{ $labels.state }}"
          description: No standby follows the primary, and an operator must act. warrenctl doctor gives the remedy.
      - alert: WarrenStandbyBlocksPublishers
        expr: max by (job) (warren_standby_lag_alarm) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.job }} blocks publishers, because its standby's lag exceeds max-lag"
          description: Repair the standby or its link. To unblock the publishers until then, run warrenctl suspend_max_lag on the primary.
      - alert: WarrenObjectStoreFailing
        expr: sum without (state) (warren_object_store_state{state!~"none|working"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use its object store"
          description: Old stream data stays on the local disks, and consumers of remote messages may wait. warrenctl doctor gives the cause and the remedy.
      - alert: WarrenUploadsOverdue
        expr: warren_tiering_upload_delay_seconds > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Stream segments on {{ $labels.instance }} have waited {{ $value | humanizeDuration }} for their upload"
          description: They stay on the replicas' disks, which can fill up. warrenctl doctor shows the last error. Check the node's permissions and its bandwidth to the store.
