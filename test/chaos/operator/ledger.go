package operator

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/test/chaos/promotion"
)

// message is a confirmed message that no client has received.
type message struct {
	id, queue string
	confirmed time.Time
	// since has, for each cluster that must keep the message, a time at which the cluster had it. It is zero for the others.
	since [2]time.Time
}

// ledger tracks which cluster must keep which message.
type ledger struct {
	mu        sync.Mutex
	published int
	confirmed int
	pending   map[string]*message
	received  map[string]bool
}

func newLedger() *ledger { return &ledger{pending: map[string]*message{}, received: map[string]bool{}} }

func (l *ledger) nextID(queue string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.published++
	return queue + "-" + strconv.Itoa(l.published)
}

func (l *ledger) confirm(id, queue string, cluster int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := &message{id: id, queue: queue, confirmed: time.Now()}
	m.since[cluster] = m.confirmed
	if l.confirmed++; !l.received[id] {
		l.pending[id] = m
	}
}

func (l *ledger) receive(id string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.received[id] = true
	delete(l.pending, id)
}

func (l *ledger) each(do func(*message)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range l.pending {
		do(m)
	}
}

// excuse allows a cluster to lose the messages for which mayGo returns true. It returns their number.
func (l *ledger) excuse(cluster int, mayGo func(*message) bool) (count int) {
	l.each(func(m *message) {
		if !m.since[cluster].IsZero() && mayGo(m) {
			m.since[cluster] = time.Time{}
			count++
		}
	})
	return count
}

// require makes a cluster responsible for the messages that it was seen to have.
func (l *ledger) require(cluster int, contents promotion.Contents) {
	has := ids(contents)
	l.each(func(m *message) {
		if has[m.id] && m.since[cluster].IsZero() {
			m.since[cluster] = time.Now()
		}
	})
}

// copied makes a standby responsible for the messages that its primary had at the recovery point.
func (l *ledger) copied(standby int, point time.Time) {
	l.each(func(m *message) {
		if had := m.since[1-standby]; !had.IsZero() && had.Before(point) && m.since[standby].IsZero() {
			m.since[standby] = time.Now()
		}
	})
}

// handOver makes a cluster responsible for the messages of the other one, which has become its standby.
func (l *ledger) handOver(to int) {
	l.each(func(m *message) {
		if !m.since[1-to].IsZero() && m.since[to].IsZero() {
			m.since[to] = time.Now()
		}
		m.since[1-to] = time.Time{}
	})
}

func ids(contents promotion.Contents) map[string]bool {
	has := map[string]bool{}
	for _, messages := range contents {
		for _, m := range messages {
			has[m.ID] = true
		}
	}
	return has
}

// check returns an error if a required message is in none of the clusters that serve clients.
func (l *ledger) check(began time.Time, serving []promotion.Contents) (checked int, err error) {
	has, lost := map[string]bool{}, map[string][]*message{}
	for _, contents := range serving {
		maps.Copy(has, ids(contents))
	}
	l.each(func(m *message) {
		if !m.since[0].IsZero() || !m.since[1].IsZero() {
			if checked++; !has[m.id] {
				lost[m.queue] = append(lost[m.queue], m)
			}
		}
	})
	var texts []string
	for _, queue := range slices.Sorted(maps.Keys(lost)) {
		list := slices.SortedFunc(slices.Values(lost[queue]), func(a, b *message) int { return a.confirmed.Compare(b.confirmed) })
		first, last := list[0], list[len(list)-1]
		texts = append(texts, fmt.Sprintf("%d of %s, from %s at %.1f s to %s at %.1f s", len(list), queue,
			first.id, first.confirmed.Sub(began).Seconds(), last.id, last.confirmed.Sub(began).Seconds()))
	}
	if texts != nil {
		return checked, fmt.Errorf("%w: %s", ErrLost, strings.Join(texts, "; "))
	}
	return checked, nil
}
