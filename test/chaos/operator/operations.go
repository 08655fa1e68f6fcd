package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/test/chaos/promotion"
)

// choice is a number from which an operation takes its decisions.
type choice int

// pick returns the zero value if there are no options. A choice of 0 picks the first option every time.
func pick[T any](ch *choice, options []T) (picked T) {
	if len(options) > 0 {
		picked = options[int(*ch)%len(options)]
		*ch = *ch/choice(len(options)) + *ch%7
	}
	return picked
}

type operation struct {
	run           func(k *campaign, ctx context.Context, c *cluster, ch choice) error
	onStandby     bool // is usually run on the cluster that is not the primary
	duringUpgrade bool // is run while nodes have the earlier release
}

// operations holds the faults, and the commands under their own names. It is set in init, because following advice refers to it.
var operations map[string]operation

func init() {
	operations = map[string]operation{
		"kill": {run: (*campaign).kill, duringUpgrade: true}, "stop": {run: (*campaign).stop, duringUpgrade: true},
		"start": {run: (*campaign).start, duringUpgrade: true}, "wait": {run: (*campaign).wait, duringUpgrade: true},
		"cut_link": {run: (*campaign).cutLink, duringUpgrade: true}, "heal_link": {run: (*campaign).reconnect, duringUpgrade: true},
		"upgrade": {run: (*campaign).upgrade, duringUpgrade: true}, "add": {run: (*campaign).add},
		"lose": {run: (*campaign).lose}, "replace": {run: (*campaign).replace},
		"lose_majority": {run: (*campaign).loseMajority}, "kill_majority": {run: (*campaign).killMajority},
		"lose_cluster": {run: (*campaign).loseCluster}, "rebuild": {run: (*campaign).rebuild, onStandby: true},
		"advice": {run: (*campaign).takeAdvice},

		"backup": {run: (*campaign).backup, duringUpgrade: true}, "restore": {run: (*campaign).restore},
		"follow": {run: (*campaign).follow, onStandby: true, duringUpgrade: true},
		"reset":  {run: (*campaign).reset}, "set_policy": {run: (*campaign).tier},
	}
	for name, forms := range plainCommands {
		operations[name] = operation{
			run: func(k *campaign, ctx context.Context, c *cluster, ch choice) error {
				return k.plain(ctx, c, ch, name, forms)
			},
			onStandby:     slices.Contains([]string{"promote", "switchover", "failback"}, name),
			duringUpgrade: slices.Contains([]string{"drain", "revive", "stop_app", "start_app", "rebalance", "transfer_leadership"}, name),
		}
	}
}

// Kinds returns the names of all operations.
func Kinds() []string { return slices.Sorted(maps.Keys(operations)) }

// plainCommands lists the forms of the commands that need no preparation. MEMBER is any member, and DOWN one that is down if there is one.
var plainCommands = map[string][]string{
	"drain": {""}, "revive": {""}, "stop_app": {""}, "start_app": {""}, "suspend_listeners": {""}, "resume_listeners": {""},

	"forget_cluster_node": {"DOWN --force", "DOWN", "MEMBER --replaced --force", "MEMBER --replaced"},
	"remove_node":         {"DOWN", "MEMBER", "MEMBER --cancel"},

	"move_queue": {
		"QUEUE MEMBER", "QUEUE MEMBER --separate", "QUEUE MEMBER --no-wait", "QUEUE --cancel",
		"QUEUE MEMBER --replicas 1", "QUEUE MEMBER --replicas 2", "QUEUE MEMBER --replicas 3", "QUEUE MEMBER --replicas 5",
	},
	"rebalance": {"all"}, "transfer_leadership": {"QUEUE MEMBER"},
	"add_member": {"QUEUE MEMBER"}, "delete_member": {"QUEUE DOWN"}, "add_replica": {"events MEMBER"}, "delete_replica": {"events DOWN"},
	"grow": {"MEMBER all", "MEMBER even"}, "grow_to_count": {"3 all", "5 even"}, "shrink": {"DOWN"},

	"recover_queues":               {"--force"},
	"force_standalone_khepri_boot": {"--force", "--force", ""},
	"give_up_messages":             {"QUEUE --force"},
	"give_up_stream_messages":      {"events --force"},
	"claim_objects":                {"--force"},

	"promote":         {"--force", "--force", "--force --allow-incomplete"},
	"switchover":      {"--yes", "--yes", "--yes --force", "--abort"},
	"failback":        {"--yes", "--yes", "--yes --accept-duplicates"},
	"forget_standby":  {"--yes", "--yes --former"},
	"suspend_max_lag": {""}, "resume_max_lag": {""},
}

func (k *campaign) plain(ctx context.Context, c *cluster, ch choice, name string, forms []string) error {
	n := pick(&ch, c.survivors())
	if n == nil {
		return nil
	}
	args := append([]string{name}, strings.Fields(pick(&ch, forms))...)
	for i, arg := range args {
		down := c.where(func(n *node) bool { return n.member && !n.Running() })
		switch {
		case arg == "QUEUE":
			args[i] = pick(&ch, queues).name
		case arg == "DOWN" && len(down) > 0:
			args[i] = pick(&ch, down).Name()
		case arg == "DOWN" || arg == "MEMBER":
			args[i] = pick(&ch, c.members()).Name()
		}
	}
	_, err := k.command(ctx, c, n, args...)
	return err
}

func (k *campaign) backup(ctx context.Context, c *cluster, ch choice) error {
	n := pick(&ch, c.survivors())
	if n == nil {
		return nil
	}
	file := filepath.Join(k.TempDir, fmt.Sprintf("%d.backup", k.stats["operations"]))
	r, err := k.command(ctx, c, n, "backup", file)
	if r.code == 0 {
		k.backups = append(k.backups, file)
	}
	return err
}

func (k *campaign) restore(ctx context.Context, c *cluster, ch choice) error {
	if len(k.backups) == 0 {
		return nil
	}
	flags := pick(&ch, []string{"--overwrite", "", "--overwrite --vhost / --queue " + pick(&ch, queues).name})
	_, err := k.command(ctx, c, pick(&ch, c.survivors()), append([]string{"restore", pick(&ch, k.backups), "--formatter", "json"}, strings.Fields(flags)...)...)
	return err
}

func (k *campaign) follow(ctx context.Context, c *cluster, ch choice) error {
	flags := pick(&ch, []string{"", "--overwrite", "--overwrite --max-lag 10", "--recopy"})
	_, err := k.followWith(ctx, c, pick(&ch, c.survivors()), strings.Fields(flags))
	return err
}

// followWith creates the user of the link on the other cluster, and makes c its standby.
func (k *campaign) followWith(ctx context.Context, c *cluster, n *node, flags []string) (result, error) {
	primary := k.other(c)
	primary.addLinkUser(ctx)
	r := c.Site.FollowRequest(primary.Site)
	r.URLs[0] = strings.Replace(r.URLs[0], "//", "//"+r.User+":"+r.Password+"@", 1)
	args := []string{"follow", strings.Join(r.URLs, ","), "--own-url", strings.Join(r.OwnURLs, ","), "--allow-plaintext", "--yes"}
	return k.command(ctx, c, n, append(args, flags...)...)
}

// addLinkUser does nothing if the cluster cannot change. The command that needs the user then shows it.
func (c *cluster) addLinkUser(ctx context.Context) {
	if on := c.survivors(); len(on) > 0 {
		on[0].ctl(ctx, "add_user", promotion.User, promotion.Password) // fails if the user exists
		if on[0].ctl(ctx, "set_user_tags", promotion.User, standby.Tag).code == 0 {
			c.mayLackUsers = false
		}
	}
}

// reset empties a node as RabbitMQ's users do. It then joins its cluster again.
func (k *campaign) reset(ctx context.Context, c *cluster, ch choice) error {
	n := pick(&ch, c.survivors())
	if n == nil || !k.RealDirs {
		return nil
	}
	if _, err := k.command(ctx, c, n, "stop_app"); err != nil {
		return err
	}
	n.empty = true // so that its absence from the members does not retire it
	r, err := k.command(ctx, c, n, "reset")
	if r.code == 0 {
		c.forgetReplicas(n)
	}
	err = errors.Join(err, k.pause(ctx, detectionTime))
	_, started := k.command(ctx, c, n, "start_app")
	return errors.Join(err, started)
}

// tier starts or ends the offloading of the stream.
func (k *campaign) tier(ctx context.Context, c *cluster, ch choice) error {
	if !k.Tiered {
		return nil
	}
	args := pick(&ch, [][]string{
		{"set_policy", "tiering", "events", `{"local-max-length-bytes": 0}`, "--apply-to", "streams"},
		{"set_policy", "tiering", "events", `{"local-max-length-bytes": 20000}`, "--apply-to", "streams"},
		{"clear_policy", "tiering"},
	})
	_, err := k.command(ctx, c, pick(&ch, c.survivors()), args...)
	return err
}
