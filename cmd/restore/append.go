package restore

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/restore"
)

// ErrCannotAppend means that the options or the cluster's queues do not permit the restore of a backup of unreplicated messages.
var ErrCannotAppend = errors.New("the backup has only unreplicated messages, which must be appended to their queues")

// makeAppendPlan plans the restore of a backup of unreplicated messages. The cluster's definitions are newer than the backup's, so the plan
// only declares the queues that are missing, without their bindings.
func makeAppendPlan(saved export, queues []restore.Queue, c cluster) (p plan) {
	missing := make(map[restore.Name]bool)
	for _, q := range queues {
		switch status := c.queues[q.Name]; {
		case status.State == restore.Complete:
			p.complete++
			continue
		case status.State == restore.Missing && q.Exchange: // without its bindings, a delayed exchange would discard the messages
			p.warnings = append(p.warnings, fmt.Sprintf("%v does not exist; declare and bind it, and then run the restore again", q.Name))
		case status.State == restore.Missing:
			missing[q.Name] = true
			p.warnings = append(p.warnings, fmt.Sprintf("%v does not exist, so the restore declares it, without bindings", q.Name))
		case status.State != restore.Empty && status.State != restore.Partial:
			p.conflicts = append(p.conflicts, fmt.Sprintf("%v %s", q.Name, status.Reason))
		}
		p.queues = append(p.queues, q)
	}
	for _, d := range saved.definitions {
		if name, named := d.name(); named && missing[name] {
			p.definitions = append(p.definitions, d)
		}
	}
	p.risks = findRisks(&p, saved, c.export)
	p.passes = loadPasses(newModel(c.definitions, p.definitions), p.queues)
	return p
}
