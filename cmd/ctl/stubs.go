package ctl

import (
	"slices"
)

// unsupported returns the error for an operation that Warren does not support.
func unsupported(why string) error { return &failure{code: exitUsage, text: why} }

// stubCommands returns stubs for the RabbitMQ commands that do not apply to Warren. Each stub prints one line with the reason and an
// alternative. The exit code is 0 if the command's goal is already met, and 64 otherwise. As in RabbitMQ, a stub succeeds only if
// a node runs, because scripts use some of these commands to wait for one.
func stubCommands() []*command {
	const erlang = "Warren has no Erlang runtime"
	const sources = "source tracking cannot be changed at runtime; set track_auth_attempt_source and restart the node"
	const keys = "signing keys cannot be added at runtime; set auth_oauth2.signing_keys or auth_oauth2.jwks_uri"
	const mirrors = "Warren has no mirrored classic queues, because every durable queue is replicated"
	const advanced = "Warren decrypts no Erlang terms; use encrypt_conf_value and decrypt_conf_value for warren.conf and rabbitmq.conf"
	refused := func(of programs, use, why string) *command {
		return &command{
			use: use, maxArgs: -1, section: notSupported, tools: of, offline: true, short: "Not supported: " + why,
			run: func(*call, []string) error { return unsupported("Not supported: " + why) },
		}
	}
	done := func(of programs, use, why string) *command {
		return &command{
			use: use, maxArgs: -1, section: noEffect, tools: of, short: "Nothing to do: " + why,
			run: func(c *call, _ []string) error {
				local := use == "erlang_cookie_sources" || (use == "erlang_version" && slices.Contains(c.tool.typedArgs, "--offline"))
				if !local {
					if err := requireStarted(c); err != nil {
						return err
					}
				}
				return c.out.result("Nothing to do: %s", why)
			},
		}
	}
	return []*command{
		evalCommand(),
		refused(inCtl, "force_boot", "nodes start without waiting for their peers, and serve queues as soon as a majority is running"),
		refused(inCtl, "rename_cluster_node <oldnode1> <newnode1> [oldnode2] [newnode2] ...",
			"nodes cannot be renamed; add a node with the new name, then remove the old node"),
		refused(inCtl, "eval_file <file path>", erlang),
		refused(inCtl, "exec <expression> [--offline]", erlang),
		refused(inCtl, "encode value passphrase", advanced), refused(inCtl, "decode value passphrase", advanced),
		refused(inCtl, "set_channel_interceptor_priorities <interceptor> <priority>", "Warren has no channel interceptors"),
		refused(inCtl, "change_cluster_node_type <disc | ram>", "every node stores its metadata on disk"),
		refused(inCtl, "add_signing_key <name>", keys), refused(inCtl, "add_uaa_key <name>", keys),
		refused(inCtl, "clear_auth_backend_cache", "cached results expire after auth_cache.cache_ttl; to drop them sooner, restart the node"),
		refused(inDiagnostics, "consistent_hash_exchange_ring_state <exchange>", "use warrenctl explain_route to see which queue gets a routing key"),
		refused(inDiagnostics, "remote_shell", erlang), refused(inBoth, "schema_info", "Warren has no Mnesia tables"),
		refused(inDiagnostics, "runtime_thread_stats [--sample-interval <interval>]",
			erlang+"; Go profiles are available at /debug/pprof on the node's control socket"),
		refused(inDiagnostics, "enable_auth_attempt_source_tracking", sources), refused(inDiagnostics, "disable_auth_attempt_source_tracking", sources),
		refused(inDiagnostics, "resolver_info", "Warren uses the operating system's resolver and has no resolver settings"),
		refused(inStreams|inDiagnostics, "coordinator_status", "streams have no coordinator; use stream_status to see a stream's replicas"),
		done(inCtl, "update_cluster_nodes <seed_node>", "nodes exchange their addresses automatically"),
		done(inCtl, "restart_vhost [--vhost <vhost>]", "virtual hosts are always running"),
		done(inCtl, "reconcile_vhosts", "virtual hosts are always consistent across nodes"),
		done(inCtl, "remove_classic_queue_mirroring_from_policies", mirrors),
		done(inBoth, "activate_free_disk_space_monitoring", "free disk space is always monitored"),
		refused(inBoth, "deactivate_free_disk_space_monitoring", "free disk space is always monitored; use set_disk_free_limit 0 to remove the limit"),
		done(inBoth, "list_channel_interceptors [--no-table-headers]", "Warren has no channel interceptors"),
		done(inDiagnostics, "maybe_stuck", "Warren has no Erlang processes; use list_unresponsive_queues to find stuck queues"),
		done(inDiagnostics, "erlang_version", erlang), done(inDiagnostics, "erlang_cookie_hash",
			"Warren has no Erlang cookie; nodes authenticate each other with the cluster secret"),
		done(inDiagnostics, "erlang_cookie_sources", "Warren has no Erlang cookie; nodes authenticate each other with the cluster secret"),
		done(inQueues|inDiagnostics, "check_if_node_is_mirror_sync_critical", mirrors),
		done(inQueues|inDiagnostics, "list_policies_with_classic_queue_mirroring [--no-table-headers]", mirrors),
		done(inQueues|inDiagnostics, "list_operator_policies_with_classic_queue_mirroring [--no-table-headers]", mirrors),
		done(inQueues|inDiagnostics, "reclaim_quorum_memory [--vhost <vhost>] <quorum queue>",
			"memory is not reclaimed per queue; use force_gc to run garbage collection on the node"),
		done(inQueues, "force_checkpoint [--vhost-pattern <pattern>] [--queue-pattern <pattern>]", "snapshots are taken automatically as the log grows"),
		done(inStreams, "restart_stream [--vhost <vhost>] <stream> [--preferred-leader-node <node>]",
			"streams do not need restarts; use transfer_leadership to move a stream's leader"),
		done(inUpgrade, "post_upgrade", "queue leaders are balanced automatically"),
	}
}
