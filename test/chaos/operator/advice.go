package operator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/standby"
)

const (
	advicePeriod = 5 * time.Second
	// patience is how long a finding must last before the operator takes the advice for a lasting state. After twice that time, the
	// operator also makes the choices that the advice leaves open.
	patience = 30 * time.Second
	healTime = 5 * time.Minute
)

// harmless lists the findings that a healthy cluster may have after a history, by kind or by cause, with the reason.
var harmless = map[string]string{
	"no_consumers":  "the campaign leaves most messages in their queues",
	"queue_growing": "the campaign leaves most messages in their queues",

	"unlisted_replica": "it records for a day that a forced recovery has used a replica whose move the meta group had not yet heard of",

	"replica_of_removed_group": "it records for a day that a node has kept a replica, which the check of the messages covers",
}

type finding struct {
	Kind, Cause, Node, Summary, Remedy string
	Evidence                           []string
	Commands                           []remedy.Command
}

func (f finding) key() string { return f.Kind + " " + f.Cause + " " + f.Node }

// diagnose returns the findings of doctor that matter. A node that cannot give a verdict counts as a finding.
func (k *campaign) diagnose(ctx context.Context, n *node) []finding {
	r := n.ctl(ctx, "doctor", "--formatter", "json")
	var report struct {
		Findings []finding
		Unknown  []string
	}
	if err := json.Unmarshal([]byte(r.out), &report); err != nil {
		return []finding{{Kind: "no_report", Summary: r.text()}}
	}
	found := slices.DeleteFunc(report.Findings, func(f finding) bool {
		return harmless[f.Kind]+harmless[f.Cause] != "" || (f.Kind == "promotion_leftovers" && n.keepsOnlyStreams(ctx))
	})
	for i, f := range found {
		var status struct{ Commands []remedy.Command }
		if strings.Contains(f.Remedy, "Run warrenctl standby_status") && json.Unmarshal([]byte(n.ctl(ctx, "standby_status", "--formatter", "json").out), &status) == nil {
			found[i].Commands = append(status.Commands, f.Commands...)
		}
	}
	if len(found) == 0 && len(report.Unknown) > 0 {
		return []finding{{Kind: "unknown", Summary: strings.Join(report.Unknown, " ")}}
	}
	return found
}

// keepsOnlyStreams reports whether all leftovers of a promotion are replaced streams. Those wait for a consumer, because no command can
// move their messages, and the campaign leaves them there for its check.
func (n *node) keepsOnlyStreams(ctx context.Context) bool {
	var status standby.Status
	return n.get(ctx, "/api/standby", &status) == nil && len(status.Leftovers) > 0 &&
		!slices.ContainsFunc(status.Leftovers, func(text string) bool { return !strings.Contains(text, "a stream's messages cannot move") })
}

// holds reports whether the condition of a command holds, for a finding of the given age.
func (k *campaign) holds(c *cluster, condition string, age time.Duration) bool {
	switch condition {
	case "":
		return true
	case remedy.DataLost:
		return c.lostData && age > 0 && len(c.survivors()) == len(c.intact())
	case remedy.OtherClusterLost:
		return k.other(c).gone || k.other(c).pair.Role == "none" // a primary that has forgotten its standby is lost to it
	case remedy.Lasts:
		return age >= patience
	}
	return age >= 2*patience
}

// choose returns the commands of one alternative. The alternatives take turns, in case one does not help.
func (k *campaign) choose(c *cluster, commands []remedy.Command, age time.Duration) []remedy.Command {
	var conditions []string
	for _, command := range commands {
		if k.holds(c, command.If, age) && !slices.Contains(conditions, command.If) {
			conditions = append(conditions, command.If)
		}
	}
	turn := choice(age / advicePeriod)
	chosen := pick(&turn, conditions)
	return slices.DeleteFunc(slices.Clone(commands), func(command remedy.Command) bool { return conditions == nil || command.If != chosen })
}

// advise runs advised commands until one fails. If that one's error advises commands too, it runs those, but not their advice in turn.
func (k *campaign) advise(ctx context.Context, from *cluster, commands []remedy.Command, age time.Duration, nested bool) error {
	for _, command := range k.choose(from, commands, age) {
		c := from
		if command.OtherCluster {
			c = k.other(from)
		}
		n := pick(new(choice(age/advicePeriod)), c.survivors())
		if command.Node != "" {
			n = c.named(command.Node)
		}
		if n == nil || !n.Running() {
			return nil
		}
		if command.If == "" && allowsLoss(command.Args) {
			return fmt.Errorf("%v can discard data, but is advised without a condition", command.Args)
		}
		k.stats["advised "+command.Args[0]]++
		r, err := k.runAdvised(ctx, c, n, command.Args)
		if err != nil {
			return err
		}
		if r.code == 0 {
			continue
		}
		if primary := k.other(c); primary.mayLackUsers && strings.Contains(r.err, "refused the login of user") {
			k.stats["advised add_user"]++ // an error cannot have this command, because it needs the password
			primary.addLinkUser(ctx)
		}
		if nested {
			return nil
		}
		return k.advise(ctx, c, r.commands(), age, true)
	}
	return nil
}

// runAdvised fills in the placeholders of a command.
func (k *campaign) runAdvised(ctx context.Context, c *cluster, n *node, advised []string) (result, error) {
	args := slices.Concat(advised[:1], []string{"--formatter", "json"}, advised[1:])
	for i, arg := range args {
		switch arg {
		case "NAME":
			args[i] = fmt.Sprint("recovered", k.stats["advised "+args[0]])
		case "FILE":
			args[i] = filepath.Join(k.TempDir, fmt.Sprint("advised", k.stats["advised "+args[0]]))
			if args[0] == "restore" {
				args[i] = k.restoring
			}
		case "VHOST":
			args[i] = "/"
		}
	}
	if args[0] == "follow" {
		return k.followWith(ctx, c, n, slices.DeleteFunc(args[1:], func(arg string) bool { return arg == "URL" || arg == "--own-url" }))
	}
	return k.command(ctx, c, n, args...)
}

// takeAdvice follows doctor once, in the middle of a history.
func (k *campaign) takeAdvice(ctx context.Context, c *cluster, ch choice) error {
	n := pick(&ch, c.survivors())
	if n == nil {
		return nil
	}
	for _, f := range k.diagnose(ctx, n) {
		if err := k.advise(ctx, c, f.Commands, pick(&ch, []time.Duration{advicePeriod, patience, 2 * patience}), false); err != nil {
			return err
		}
	}
	return nil
}

// heal ends the faults, and follows the advice until neither cluster has a finding.
func (k *campaign) heal(ctx context.Context) error {
	k.Logf("the faults end")
	if err := k.finishUpgrade(ctx); err != nil {
		return err
	}
	seen := map[string]time.Time{}
	for began := time.Now(); ; {
		var remaining []string
		for _, c := range k.clusters {
			found, err := k.healOnce(ctx, c, seen)
			if err != nil {
				return err
			}
			for _, f := range found {
				remaining = append(remaining, fmt.Sprintf("%s on %s: %s %v %s %v", f.key(), c.Site.Name, f.Summary, f.Evidence, f.Remedy, f.Commands))
			}
		}
		if remaining == nil {
			return k.observe(ctx)
		}
		if time.Since(began) > healTime {
			return fmt.Errorf("%w:\n%s", ErrUnhealthy, strings.Join(remaining, "\n"))
		}
		if err := k.pause(ctx, advicePeriod); err != nil {
			return err
		}
	}
}

// healOnce does what needs no command, and takes the advice of each finding. It returns the findings from before.
func (k *campaign) healOnce(ctx context.Context, c *cluster, seen map[string]time.Time) ([]finding, error) {
	members := len(c.members())
	if members == 0 {
		return nil, nil
	}
	err := k.start(ctx, c, 0)
	if members < min(c.Size, 3) || members == 2 { // doctor asks for three nodes
		err = errors.Join(err, k.add(ctx, c, 0))
	}
	n := pick(new(choice(0)), c.survivors())
	if err != nil || n == nil {
		return []finding{{Kind: "no_node", Summary: "no running node has data"}}, err
	}
	found := k.diagnose(ctx, n)
	if len(found) == 0 && c.pair.Role != "none" && k.holds(c, remedy.OtherClusterLost, 0) {
		return []finding{{Kind: "unnoticed", Summary: "the other cluster is lost"}}, nil
	}
	for _, f := range found {
		key := c.Site.Name + f.key()
		if seen[key].IsZero() {
			k.Logf("%s finds %s: %s %v %v", n.Name(), f.key(), f.Summary, f.Evidence, f.Commands)
			seen[key] = time.Now()
		}
		if err := k.advise(ctx, c, f.Commands, time.Since(seen[key]), false); err != nil {
			return nil, err
		}
		if n := c.discardedAfterOutage(f, found); n != nil && time.Since(seen[key]) >= patience {
			k.Logf("%s restarts to end that finding", n.Name())
			k.stats["restarts after an outage"]++
			n.sawOutage = false // the finding must not return
			return found, k.restart(ctx, n)
		}
	}
	return found, nil
}

// discardedAfterOutage returns the node of a finding whose remedy, a restart, has no command. A node that returns late from the crash of
// a majority discards its uncommitted entries, and cannot tell that from a restored majority (docs/internals/history.md). The campaign
// restores no disk, so it has no remedy for that finding without an outage, or beside another sign of a revert, which a restart would erase.
func (c *cluster) discardedAfterOutage(f finding, all []finding) *node {
	another := slices.ContainsFunc(all, func(o finding) bool { return o.Kind == f.Kind && o.Node == f.Node && o.Cause != f.Cause })
	if n := c.named(f.Node); f.Cause == "entries_discarded" && n != nil && n.sawOutage && !another {
		return n
	}
	return nil
}
