//go:build system

package ctl

import (
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/node"
	"github.com/warrenmq/warren/test/live"
)

// observed returns the state of a node that the commands in these tests can change.
func (n realNode) observed(t *testing.T) string {
	t.Helper()
	var b strings.Builder
	for _, args := range []string{"export_definitions -", "list_queues name messages", "list_vhosts name tracing"} {
		b.WriteString(n.do(t, strings.Fields(args)...))
	}
	role, _, _ := strings.Cut(n.do(t, "standby_status"), "\n")
	return b.String() + role
}

// compareDryRuns runs each line with --dry-run and then without. The line starts with "!" if the command must fail. Both runs must have
// the same exit code, and the dry run must change neither the node nor the others.
func compareDryRuns(t *testing.T, n realNode, lines string, others ...realNode) {
	t.Helper()
	observe := func() (state string) {
		for _, one := range append(others, n) {
			state += one.observed(t)
		}
		return state
	}
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		line, fails := strings.CutPrefix(strings.TrimSpace(line), "! ")
		before := observe()
		dry := run(t, n.dir, append(strings.Fields(line), "--dry-run")...)
		if after := observe(); after != before {
			t.Fatalf("the dry run of %s changed\n%s\nto\n%s", line, before, after)
		}
		if actual := run(t, n.dir, strings.Fields(line)...); dry.code != actual.code || (actual.code != 0) != fails {
			t.Errorf("%s\ndry run: %+v\ncommand: %+v", line, dry, actual)
		}
	}
}

func writeFiles(t *testing.T, files map[string]string) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range files {
		must(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

// comparedCommands has the lines for compareDryRuns. The queue "private" is exclusive.
const comparedCommands = `
	add_user u secret
	set_user_tags u management
	set_permissions u ^private$ ^$ .*
	! set_permissions u ( .* .*
	! set_permissions nobody .* .* .*
	! delete_user nobody
	! authenticate_user u wrong
	! set_user_limits u {"max-things":1}
	set_user_limits u {"max-channels":9}
	declare_queue q
	declare_queue s --type stream
	! declare_queue q --transient
	! declare_queue r --arguments {"x-max-length":-1}
	! declare_exchange x --type none
	declare_exchange x
	! declare_binding x none
	declare_binding x q
	! delete_exchange x --if-unused
	! AS_U purge_queue private
	! AS_U delete_queue private
	! AS_U delete_queue q
	! AS_U delete_exchange x
	! AS_U publish q a
	! AS_U publish q a --count 2
	! AS_U add_vhost v
	! purge_queue s
	publish q a
	publish --jsonl --file routed.jsonl
	! publish none a
	! publish --exchange none q a
	! publish --exchange none q a --count 2
	! publish q a --properties {"expiration":"soon"}
	publish q a --properties {"user_id":"other"} --count 2
	! AS_GUEST publish q a --properties {"user_id":"other"} --count 2
	! publish --jsonl --file unrouted.jsonl
	! publish q --file large
	! delete_queue q --if-empty
	! tail none
	! reschedule q --number 1 --at +9999999h
	pause_queue q
	! pause_queue none
	purge_queue q
	purge_queue private
	delete_queue private
	import_definitions valid.json
	! import_definitions invalid.json
	! import_definitions orphan.json
	! import_definitions too-many.json
	! import_definitions valid.json --only-vhost none
	! add_vhost v
	delete_vhost i
	set_vhost_limits {"max-queues":2}
	! declare_queue r
	! add_super_stream super
	clear_vhost_limits
	add_super_stream super
	! add_super_stream super
	delete_super_stream super
	! set_parameter shovel s {"src-uri":"amqp://"}
	! clear_parameter shovel none
	! restart_shovel none
	! pause_shovel none
	set_global_parameter g 1
	trace_on
	! trace_on -p none
	! enable_feature_flag none
	! forget_cluster_node none
	! add_member q none
	! transfer_leadership none n1
	! transfer_leadership --group 999 n1
	! delete_stream_offset --stream s --reference none
	! activate_stream_consumer --stream none --reference r
	! delete_retained_message none
	! delete_mqtt_session none
	! claim_objects --force
	! finish_stream_copy none
	! suspend_max_lag
	! force_reset
	delete_queue q --if-empty --if-unused
	delete_user u
	close_all_connections test`

func TestDryRunsEndLikeTheirCommands(t *testing.T) {
	writeFiles(t, map[string]string{
		"valid.json": `{"vhosts":[{"name":"i"}],"users":[{"name":"i","password":"p","tags":""}],"queues":[{"vhost":"i","name":"i","durable":true}],
			"permissions":[{"vhost":"i","user":"i","configure":"","write":"","read":""}],
			"bindings":[{"vhost":"i","source":"amq.direct","destination":"i","destination_type":"queue","routing_key":""}]}`,
		"invalid.json":   `{"queues":[{"vhost":"/","name":"bad","durable":true,"arguments":{"x-max-length":-1}}]}`,
		"orphan.json":    `{"permissions":[{"vhost":"/","user":"nobody","configure":"","write":"","read":""}]}`,
		"too-many.json":  `{"vhosts":[{"name":"x1"},{"name":"x2"},{"name":"x3"}]}`,
		"routed.jsonl":   `{"routing_key":"q","payload":"a","properties":{"headers":{"n":1.0}}}` + "\n" + `{"routing_key":"q","payload":"bb"}`,
		"unrouted.jsonl": `{"routing_key":"q","payload":"a"}` + "\n" + `{"routing_key":"none","payload":""}`,
		"large":          strings.Repeat("x", 2048),
	})
	started := live.Start(t, node.Config{ClusterLimits: topology.Limits{VHosts: 3}, MaxMessageBytes: 1024}, "n1")[0]
	conn, err := amqp.Dial("amqp://guest:guest@" + started.AMQP)
	must(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	_, err = ch.QueueDeclare("private", false, false, true, false, nil)
	must(t, err)
	users := strings.NewReplacer("AS_U", "--url http://u:secret@"+started.HTTP, "AS_GUEST", "--url http://guest:guest@"+started.HTTP)
	compareDryRuns(t, realNode{started.Dir, started.AMQP}, users.Replace(comparedCommands))
}

func TestDryRunsOfAPairEndLikeTheirCommands(t *testing.T) {
	t.Chdir(t.TempDir())
	east, west := live.Start(t, node.Config{}, "east")[0], live.Start(t, node.Config{}, "west")[0]
	primary, standby := realNode{east.Dir, east.AMQP}, realNode{west.Dir, west.AMQP}
	for _, n := range []realNode{primary, standby} {
		n.do(t, "add_user", "link", "secret")
		n.do(t, "set_user_tags", "link", "standby")
		n.do(t, "declare_queue", "q")
	}
	addresses := strings.NewReplacer("EAST", east.HTTP, "WEST", west.HTTP)
	compareDryRuns(t, standby, addresses.Replace(`
		! follow http://link:secret@EAST
		! follow http://link:wrong@EAST --overwrite -y
		! follow http://guest:guest@EAST --overwrite -y
		! follow http://link:secret@WEST --overwrite -y
		follow http://link:secret@EAST --overwrite -y`), primary)
	standby.until(t, "following", "standby_status")
	compareDryRuns(t, standby, addresses.Replace(`
		! purge_queue q
		! delete_queue q
		! add_vhost v
		! publish q a
		! consume q
		! migrate --from http://guest:guest@EAST --definitions-only
		promote --force`))
}

func TestMigrationDryRunReportsWhatTheNodeWouldRefuse(t *testing.T) {
	t.Chdir(t.TempDir())
	source := live.Start(t, node.Config{}, "old")[0]
	target := startNodesWith(t, node.Config{ClusterLimits: topology.Limits{VHosts: 1}}, "new")[0]
	realNode{source.Dir, source.AMQP}.do(t, "add_vhost", "v")
	r := run(t, target.dir, "migrate", "--from", "http://guest:guest@"+source.HTTP, "--dry-run")
	expectExit(t, r, 0, "vhost limit of 1 is reached")
	expectExit(t, r, 0, "Dry run: not checked: ")
	if users := target.do(t, "-s", "list_users"); strings.Contains(users, "migrate") {
		t.Errorf("the dry run has created a user: %s", users)
	}
}
