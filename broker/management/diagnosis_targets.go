package management

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/broker/management/internal/doctor"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topology"
)

const (
	targetScanAlways   = 1000 // number of queues up to which every report scans all queues
	targetScanInterval = 15 * time.Second
	targetScanBatch    = 1000 // queues per read lock, so that a scan does not hold up changes to the definitions
)

// targetScanner finds the queues whose dead-letter target does not exist. That needs every queue's effective settings, so with many queues
// it remembers the result of a scan, and only checks those queues again.
type targetScanner struct {
	mu        sync.Mutex
	scannedAt time.Time
	found     map[string][]queue.ID // by virtual host; at most maxStuck each
}

// missing returns the missing targets in the given virtual hosts.
func (s *targetScanner) missing(defs api.Catalog, vhosts []string) (list []doctor.MissingTarget) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var queues int
	defs.View(func(t *topology.Topology) { queues = t.QueueCount() })
	if queues <= targetScanAlways || time.Since(s.scannedAt) >= targetScanInterval {
		s.scan(defs)
	}
	defs.View(func(t *topology.Topology) {
		for _, vhost := range vhosts {
			for _, id := range s.found[vhost] {
				q := t.QueueByID(id)
				if target := missingTarget(t, q); target != "" {
					list = append(list, doctor.MissingTarget{VHost: q.VHost, Queue: q.Name, Target: target})
				}
			}
		}
	})
	return list
}

func (s *targetScanner) scan(defs api.Catalog) {
	s.scannedAt, s.found = time.Now(), make(map[string][]queue.ID)
	for _, vhost := range defs.VHosts(func(string) bool { return true }) {
		var ids []queue.ID
		defs.View(func(t *topology.Topology) {
			for _, q := range t.Queues(vhost) {
				ids = append(ids, q.ID)
			}
		})
		for batch := range slices.Chunk(ids, targetScanBatch) {
			defs.View(func(t *topology.Topology) {
				for _, id := range batch {
					if len(s.found[vhost]) < maxStuck && missingTarget(t, t.QueueByID(id)) != "" {
						s.found[vhost] = append(s.found[vhost], id)
					}
				}
			})
		}
	}
}

// missingTarget describes the exchange or queue that q's dead-letter settings name, if it does not exist. q may be nil.
func missingTarget(t *topology.Topology, q *topology.Queue) string {
	if q == nil || q.Hidden() {
		return ""
	}
	if _, isTail := q.Tails(); isTail { // its target is missing on purpose, so that copies reach no other queue
		return ""
	}
	switch s := t.Settings(q); {
	case !s.DeadLetters:
	case s.DeadLetterExchange != "" && t.Exchange(q.VHost, s.DeadLetterExchange) == nil:
		return fmt.Sprintf("exchange %q", s.DeadLetterExchange)
	case s.DeadLetterExchange == "" && s.HasDeadLetterKey && t.Queue(q.VHost, s.DeadLetterKey) == nil:
		return fmt.Sprintf("queue %q", s.DeadLetterKey)
	}
	return ""
}
