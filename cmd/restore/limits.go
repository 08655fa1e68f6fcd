package restore

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/restore"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/internal/xmaps"
	"github.com/warrenmq/warren/internal/xslices"
)

// ErrLimit means that the restore was refused up front, because it would have hit a cluster limit midway, possibly after deleting queues.
var ErrLimit = errors.New("the backup exceeds a limit of the cluster")

// checkLimits returns an error if the cluster would refuse to import the definitions of a plan.
func (p *plan) checkLimits(c cluster) error {
	before, after := p.imports()
	for _, list := range [][]definition{before, after} {
		file, err := encodeDefinitions(list, c.savedNodes)
		if err != nil {
			return err
		}
		if c.maxImportBytes > 0 && int64(len(file)) > c.maxImportBytes {
			return fmt.Errorf("%w: its definitions take %d bytes, and the node accepts %d; raise management.http.max_body_size, "+
				"or restore one virtual host at a time", ErrLimit, len(file), c.maxImportBytes)
		}
	}
	if err := p.checkClusterLimits(c); err != nil {
		return err
	}
	return p.checkQueueLimits(c)
}

// checkClusterLimits checks the cluster-wide limits on virtual hosts, exchanges and queues. An already exceeded limit is an error only if
// the restore declares an object of the limited kind. A log or event exchange that the import creates for a binding is not counted.
func (p *plan) checkClusterLimits(c cluster) error {
	removed, existing := p.removed(c), make(map[string]bool)
	for _, d := range c.definitions {
		if name, named := d.name(); d.list == "vhosts" || (named && !removed[name]) {
			existing[d.String()] = true
		}
	}
	declared, change := make(map[string]int), make(map[string]int)
	for _, d := range p.definitions {
		if !existing[d.String()] && !d.isSkippedExchange() {
			declared[d.list]++
		}
	}
	for name := range removed {
		if name.Exchange {
			change["exchanges"]--
		} else {
			change["queues"]--
		}
	}
	change["exchanges"] += declared["vhosts"] * topology.PredeclaredExchanges
	for _, kind := range []struct{ list, noun, key string }{
		{"vhosts", "virtual hosts", "vhost_max"}, {"exchanges", "exchanges", "cluster_exchange_limit"}, {"queues", "queues", "cluster_queue_limit"},
	} {
		limit, limited := c.limits[kind.list]
		total := max(0, int(limit.Used)+change[kind.list]+declared[kind.list])
		if limited && declared[kind.list] > 0 && uint64(total) > limit.Max {
			return fmt.Errorf("%w: the cluster would have %d %s, and %s is %d; raise the limit or delete unused %[3]s, and run the restore again",
				ErrLimit, total, kind.noun, kind.key, limit.Max)
		}
	}
	return nil
}

// removed returns the queues and exchanges that the plan deletes, plus the auto-delete exchanges that may be deleted
// as a result. The plan redeclares those exchanges.
func (p *plan) removed(c cluster) map[restore.Name]bool {
	return withAutoDeleted(namesOf(p.deletions), c.definitions)
}

func namesOf(queues []restore.Queue) map[restore.Name]bool {
	return xmaps.SetOf(xslices.Map(queues, func(q restore.Queue) restore.Name { return q.Name }))
}

// isSkippedExchange reports whether d is an exchange that an import does not declare.
func (d definition) isSkippedExchange() bool {
	name := d.text("name")
	return d.list == "exchanges" && (name == "" || strings.HasPrefix(name, "amq."))
}

// checkQueueLimits fails if the new queues would exceed max-queues, because the import would then create none of them. It checks only
// virtual hosts that already have a limit. In any other virtual host, the import sets the backup's limit after creating the queues.
func (p *plan) checkQueueLimits(c cluster) error {
	limits, queues, existing := make(map[string]int64), make(map[string]int64), make(map[string]bool)
	deleted := namesOf(p.deletions)
	for _, d := range c.definitions {
		if limit, ok := d.queueLimit(); ok {
			limits[d.vhost()] = limit
		} else if name, _ := d.name(); d.list == "queues" && !deleted[name] {
			existing[d.String()] = true
			queues[d.vhost()]++
		}
	}
	growing := make(map[string]bool)
	for _, d := range p.definitions {
		if _, limited := limits[d.vhost()]; !limited {
			continue
		}
		if d.list == "queues" && !existing[d.String()] {
			queues[d.vhost()]++
			growing[d.vhost()] = true
		} else if d.list == "vhosts" && len(d.limits()) > 0 { // a vhost entry's limits replace all current limits
			limits[d.vhost()], _ = d.queueLimit()
		}
	}
	for _, vhost := range slices.Sorted(maps.Keys(growing)) {
		if limit := limits[vhost]; limit >= 0 && queues[vhost] > limit {
			return fmt.Errorf("%w: virtual host %q would have %d queues, and its max-queues limit is %d; remove the limit with "+
				"clear_vhost_limits and run the restore again", ErrLimit, vhost, queues[vhost], limit)
		}
	}
	return nil
}

func (d definition) limits() map[string]any {
	limits, _ := d.fields["limits"].(map[string]any)
	return limits
}

// queueLimit returns the max-queues limit of a virtual host. A negative value means unlimited.
func (d definition) queueLimit() (limit int64, set bool) {
	number, _ := d.limits()["max-queues"].(json.Number)
	limit, err := number.Int64()
	if err != nil || d.list != "vhosts" {
		return -1, false
	}
	return limit, true
}
