package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/internal/standby"
)

// ErrCannotAppend means that the options or the cluster's queues do not permit the restore of a backup of unreplicated messages.
var ErrCannotAppend = errors.New("the backup has only unreplicated messages, which must be appended to their queues")

// maxAppendImportBytes limits one import before an append, because a fail-back's new primary inspects it in memory. Such a plan lists
// each object after those that it needs.
const maxAppendImportBytes = 512 << 10

// planAppend completes the result of makeAppendPlan with what depends on the cluster's pair and its MQTT sessions.
func (r *run) planAppend(ctx context.Context, saved export, c cluster) (plan, error) {
	// A deleted queue is not declared again for its deduplication IDs alone.
	deleted := func(q restore.Queue) bool { return q.Messages == 0 && r.status[q.Name].State == restore.Missing }
	r.queues, r.summary = slices.DeleteFunc(r.queues, deleted), new(*r.summary)
	r.summary.Queues = slices.DeleteFunc(slices.Clone(r.summary.Queues), func(q backup.QueueSummary) bool { return deleted(restore.QueueOf(&q.Queue)) })
	p := makeAppendPlan(saved, r.queues, c)
	var pair standby.Status
	if err := r.get(ctx, control.Path("standby"), &pair); err != nil {
		return p, err
	}
	if err := r.planSubscriptions(ctx, &p, saved, c.export, pair.DivergedAt); err != nil {
		return p, err
	}
	p.after = newModel(c.definitions, p.definitions)
	p.warnOfExpiringQueues()
	p.warnOfRepeats(saved.overlapping)
	r.result.Differences = differences(saved, c.export, p.definitions, pair.LocalUsers)
	if n := r.unflagged(); n > 0 && r.summary.Header.Level < level.Sixth { // a newer source adds a header to possible duplicates
		p.warnings = append(p.warnings, fmt.Sprintf("%d message(s) may be duplicates without the redelivered flag, "+
			"because they are in streams, scheduled, delayed or waiting to be dead-lettered", n))
	}
	return p, p.checkLimits(c)
}

// warnOfRepeats names the queues whose messages the cluster may have received as a standby.
func (p *plan) warnOfRepeats(overlapping []string) {
	const maxNamed = 100
	var names []string
	slices.Sort(overlapping)
	for _, q := range p.queues {
		if _, found := slices.BinarySearch(overlapping, standby.QueueKey(q.VHost, q.Name.Name, q.Exchange)); found && q.Messages > 0 {
			names = append(names, fmt.Sprintf("%v (up to %d message(s))", q.Name, q.Messages))
		}
	}
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	if len(names) > 0 {
		p.warnings = append(p.warnings, "appended messages may repeat copied ones, which consumers may have processed: "+strings.Join(names, ", ")+
			". The new primary cannot tell which of them it has received. Possible reasons: the queue was deleted or replaced there (as by restore "+
			"--overwrite), it or a queue that it feeds has lost messages there, or a cluster was recovered by force or from a copy of its disks")
	}
}

// warnOfExpiringQueues warns about the queues that can be deleted with their messages before the append has ended.
func (p *plan) warnOfExpiringQueues() {
	for _, q := range p.queues {
		if q.Exchange {
			continue
		}
		if expires := p.after.settings(q.Name).Expires; expires.Set && expires.N < lossHorizon.Milliseconds() {
			p.warnings = append(p.warnings, fmt.Sprintf("%v expires with its messages if it is unused for %d ms, which can happen before its "+
				"messages are appended; start its consumers first", q.Name, expires.N))
		}
	}
}

// unflagged counts the selected messages that cannot have the redelivered flag.
func (r *run) unflagged() (n uint64) {
	for _, q := range r.summary.Queues {
		if name := restore.NameOf(&q.Queue); r.scope.has(name) && r.status[name].State != restore.Complete {
			if n += q.Messages(); q.Kind == backup.KindQueue {
				n -= q.Queued
			}
		}
	}
	return n
}

func (r *run) get(ctx context.Context, path string, into any) error {
	text, err := r.node.Exchange(ctx, http.MethodGet, path, nil, nil)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("invalid response from the node: %w", err)
	}
	return nil
}

// makeAppendPlan plans the restore of a backup of unreplicated messages. The cluster's definitions are newer than the backup's, so the plan
// only declares the queues that are missing, and their virtual hosts. It adds no bindings.
func makeAppendPlan(saved export, queues []restore.Queue, c cluster) (p plan) {
	missing, vhosts := make(map[restore.Name]bool), make(map[string]bool)
	for _, q := range queues {
		switch status := c.queues[q.Name]; {
		case status.State == restore.Complete:
			p.complete++
			continue
		case status.State == restore.Missing && q.Exchange: // without its bindings, a delayed exchange would discard the messages
			p.warnings = append(p.warnings, fmt.Sprintf("%v does not exist; declare and bind it, and then run the command again", q.Name))
		case status.State == restore.Missing:
			if missing[q.Name], vhosts[q.VHost] = true, true; !isMQTTQueue(q.Name) {
				p.warnings = append(p.warnings, fmt.Sprintf("%v does not exist, so it is declared without bindings", q.Name))
			}
		case status.State != restore.Empty && status.State != restore.Partial:
			p.conflicts = append(p.conflicts, fmt.Sprintf("%v %s", q.Name, status.Reason))
		case status.Reason != "":
			p.warnings = append(p.warnings, fmt.Sprintf("%v %s", q.Name, status.Reason))
		}
		p.queues = append(p.queues, q)
	}
	for _, d := range c.definitions {
		if d.list == "vhosts" {
			delete(vhosts, d.vhost())
		}
	}
	for _, d := range saved.definitions {
		if name, named := d.name(); (named && missing[name]) || (d.list == "vhosts" && vhosts[d.vhost()]) {
			p.definitions = append(p.definitions, d)
		}
		if d.list == "vhosts" && vhosts[d.vhost()] {
			p.warnings = append(p.warnings, fmt.Sprintf("%v does not exist, so it is created without permissions and policies", d))
		}
	}
	p.risks = findRisks(&p, saved, c.export)
	p.passes = loadPasses(newModel(c.definitions, p.definitions), p.queues)
	return p
}
