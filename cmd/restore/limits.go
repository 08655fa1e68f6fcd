package restore

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ErrLimit means that a limit of the cluster would stop the restore, possibly after it has deleted queues.
var ErrLimit = errors.New("the backup exceeds a limit of the cluster")

// checkLimits returns an error if the cluster would refuse to import the definitions of a plan.
func (p *plan) checkLimits(c cluster) error {
	for _, list := range [][]definition{p.definitions, p.bindings} {
		file, err := encodeDefinitions(list)
		if err != nil {
			return err
		}
		if c.maxImportBytes > 0 && int64(len(file)) > c.maxImportBytes {
			return fmt.Errorf("%w: its definitions take %d bytes, and the node accepts %d; raise management.http.max_body_size, "+
				"or restore one virtual host at a time", ErrLimit, len(file), c.maxImportBytes)
		}
	}
	return p.checkQueueLimits(c)
}

// checkQueueLimits follows the import. A virtual host without a limit gets the backup's limit only after its queues,
// and one that would exceed its limit gets none of its new queues.
func (p *plan) checkQueueLimits(c cluster) error {
	limits, queues, existing := make(map[string]int64), make(map[string]int64), make(map[string]bool)
	deleted := make(map[[2]string]bool)
	for _, q := range p.deletions {
		if !q.Exchange {
			deleted[[2]string{q.VHost, q.Name.Name}] = true
		}
	}
	for _, d := range c.definitions {
		if limit, ok := d.queueLimit(); ok {
			limits[d.vhost()] = limit
		} else if d.list == "queues" && !deleted[[2]string{d.vhost(), d.text("name")}] {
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
		} else if d.list == "vhosts" && len(d.limits()) > 0 { // they replace all current limits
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

// queueLimit returns the max-queues limit of a virtual host. A negative limit means none.
func (d definition) queueLimit() (limit int64, set bool) {
	number, _ := d.limits()["max-queues"].(json.Number)
	limit, err := number.Int64()
	if err != nil || d.list != "vhosts" {
		return -1, false
	}
	return limit, true
}
