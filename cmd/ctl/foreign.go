package ctl

import (
	"strings"

	"github.com/warrenmq/warren/broker/management"
)

// foreignCommands are those of RabbitMQ's that have no work to do here. Each says in a
// line why, and what to do instead. Those that were there to fail do, with 64; those
// whose end is reached already do not.
func foreignCommands() []*command {
	return append([]*command{
		{
			use: "eval <expression>", most: -1, section: foreign, of: inCtl, short: "Evaluates Erlang, of which there is none here",
			run: func(c *call, args []string) error {
				if strings.HasPrefix(strings.Join(args, ""), "rabbit_nodes:reached_target_cluster_size(") { // of the operator for Kubernetes
					ok, _, err := c.healthy("reached-target-cluster-size")
					if err != nil {
						return err
					}
					return c.tell(term(ok), ok)
				}
				return unsupported("Warren runs no Erlang: there is nothing to evaluate an expression with")
			},
		},
	}, explained()...)
}

// unsupported is what a command says that cannot be had.
func unsupported(why string) error { return &failure{code: exitUsage, text: why} }

// explained are commands that only say something.
func explained() []*command {
	const erlang = "Warren runs no Erlang"
	const sources = "track_auth_attempt_source, or --track-auth-attempt-source, says at the node's start whether attempts are counted by source"
	const mirrors = "there are no mirrored classic queues: every durable queue is replicated"
	const advanced = "it is for advanced.config, which is not read; encrypt_conf_value and decrypt_conf_value are for warren.conf and rabbitmq.conf"
	refused := func(of programs, use, why string) *command {
		return &command{
			use: use, most: -1, section: foreign, of: of, offline: true, short: "Not to be had: " + why,
			run: func(*call, []string) error { return unsupported("Not to be had in Warren: " + why) },
		}
	}
	done := func(of programs, use, why string) *command {
		return &command{
			use: use, most: -1, section: foreign, of: of, offline: true, short: "Nothing to do: " + why,
			run: func(c *call, _ []string) error { return c.result("Nothing to do: %s", why) },
		}
	}
	return []*command{
		refused(inCtl, "force_boot", "a node starts whether the others run or not, and serves its queues as soon as a majority does"),
		refused(inCtl, "rename_cluster_node <oldnode1> <newnode1> [oldnode2] [newnode2] ...", "a node keeps its name; a new one joins under another"),
		refused(inCtl, "eval_file <file path>", erlang),
		refused(inCtl, "exec <expression> [--offline]", erlang),
		refused(inCtl, "encode value passphrase", advanced), refused(inCtl, "decode value passphrase", advanced),
		refused(inCtl, "trace_on [--vhost <vhost>]", management.NoTracer),
		refused(inCtl, "set_channel_interceptor_priorities <interceptor> <priority>", "there are no interceptors"),
		refused(inDiagnostics, "remote_shell", erlang),
		refused(inDiagnostics, "runtime_thread_stats [--sample-interval <interval>]", erlang+"; `go tool pprof` reads /debug/pprof on the node's socket"),
		refused(inDiagnostics, "enable_auth_attempt_source_tracking", sources), refused(inDiagnostics, "disable_auth_attempt_source_tracking", sources),
		refused(inDiagnostics, "resolver_info", "the system's resolver is used as it is"),
		refused(inStreams, "coordinator_status", "streams have no coordinator; quorum_status shows their replicas"),
		done(inCtl, "update_cluster_nodes <seed_node>", "the nodes tell each other who they are"),
		done(inCtl, "restart_vhost [--vhost <vhost>]", "virtual hosts are always up"),
		done(inCtl, "reconcile_vhosts", "virtual hosts are the same on all nodes"),
		done(inCtl, "trace_off [--vhost <vhost>]", "nothing is traced"),
		done(inCtl, "remove_classic_queue_mirroring_from_policies", mirrors),
		done(inBoth, "activate_free_disk_space_monitoring", "free disk space is always watched"),
		refused(inBoth, "deactivate_free_disk_space_monitoring", "free disk space is always watched; set_disk_free_limit 0 lifts the limit"),
		done(inBoth, "list_channel_interceptors [--no-table-headers]", "there are no interceptors"),
		done(inDiagnostics, "maybe_stuck", "Go's scheduler leaves no process behind; queues that do not answer are in list_unresponsive_queues"),
		done(inDiagnostics, "erlang_version", erlang), done(inDiagnostics, "erlang_cookie_hash", "nodes know each other by the cluster's secret"),
		done(inDiagnostics, "erlang_cookie_sources", "nodes know each other by the cluster's secret"),
		done(inQueues, "check_if_node_is_mirror_sync_critical", mirrors),
		done(inQueues, "list_policies_with_classic_queue_mirroring [--no-table-headers]", mirrors),
		done(inQueues, "list_operator_policies_with_classic_queue_mirroring [--no-table-headers]", mirrors),
		done(inQueues, "reclaim_quorum_memory [--vhost <vhost>] <quorum queue>", "force_gc is for the whole node"),
		done(inQueues, "force_checkpoint [--vhost-pattern <pattern>] [--queue-pattern <pattern>]", "snapshots are taken as the log grows"),
		done(inStreams, "restart_stream [--vhost <vhost>] <stream> [--preferred-leader-node <node>]", "a stream needs no restart; transfer_leadership moves its leader"),
		done(inUpgrade, "post_upgrade", "queues are balanced without being told"),
	}
}
