package mqttstate

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/topicfilter"
	"github.com/warrenmq/warren/internal/ordered"
	"github.com/warrenmq/warren/internal/xmaps"
)

const treeDegree = 16

// State is the state machine. Concurrent reads are safe; a change needs exclusive access.
type State struct {
	serial       uint64           // last number assigned to a session generation, will message or claim
	willProducer queue.ProducerID // producer ID in the deduplication stamps of all wills
	sessions     ordered.Tree[*Session]
	shares       map[shareKey]*share
	wills        ordered.Tree[*PendingWill]                // by ID
	retained     map[string]*topicfilter.Topics[*Retained] // by virtual host
	moved        retainedMove

	revision uint64 // see Revision

	// The remaining fields are derived from those above.
	owned         map[Process]map[*Session]struct{}
	timers        ordered.Tree[timer]
	pendingWills  map[Key]int
	sessionBytes  map[string]int64 // by virtual host
	offline       map[string]int   // number of disconnected sessions, by virtual host
	flowGroups    map[uint64]int   // number of sessions, by the queue group that stores their flows
	willBytes     int64
	retainedCount int64
	retainedBytes int64
}

// New returns an empty state.
func New() *State {
	return &State{
		sessions:     ordered.NewTree(treeDegree, func(a, b *Session) bool { return a.Compare(b.Key) < 0 }),
		shares:       make(map[shareKey]*share),
		wills:        ordered.NewTree(treeDegree, func(a, b *PendingWill) bool { return a.ID < b.ID }),
		retained:     make(map[string]*topicfilter.Topics[*Retained]),
		owned:        make(map[Process]map[*Session]struct{}),
		timers:       ordered.NewTree(treeDegree, timer.less),
		sessionBytes: make(map[string]int64),
		offline:      make(map[string]int),
		pendingWills: make(map[Key]int),
		flowGroups:   make(map[uint64]int),
	}
}

// change wraps a State while a batch is applied.
type change struct {
	*State
	Header
	level    uint64
	hasVHost func(string) bool
	effects  Effects
}

// Apply applies a batch and returns one outcome for each command. hasVHost reports whether a virtual host exists.
func (s *State) Apply(b *Batch, hasVHost func(string) bool) ([]Outcome, Effects) {
	c := change{State: s, Header: b.Header, level: b.Level, hasVHost: hasVHost}
	s.revision++
	outcomes := make([]Outcome, len(b.Commands))
	for i, command := range b.Commands {
		outcomes[i].Result, outcomes[i].Err = command.apply(&c)
	}
	return outcomes, c.effects
}

func (c *change) checkVHost(name string) error {
	if !c.hasVHost(name) {
		return fmt.Errorf("%w: %q", ErrNoVHost, name)
	}
	return nil
}

func (c *change) nextSerial() uint64 {
	c.serial++
	return c.serial
}

// newProducer returns an unused producer ID for deduplication. A forced recovery can lose log entries that issued IDs, so the batch's
// random seed is mixed in to avoid issuing the same ID again.
func (c *change) newProducer() queue.ProducerID {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64(c.Seed[:], c.nextSerial()))
	return queue.ProducerID(sum[:])
}

// DeleteVHost removes everything in a virtual host, including its wills, and returns the evicted connections.
func (s *State) DeleteVHost(name string) []Eviction {
	s.revision++
	c := change{State: s}
	for _, session := range slices.Collect(s.Sessions(Key{VHost: name})) {
		c.discard(session.Key)
	}
	for _, w := range slices.Collect(s.PendingWills(0)) {
		if w.VHost == name {
			s.removeWill(w.ID)
		}
	}
	for _, r := range slices.Collect(s.Retained(name, "")) {
		s.removeRetained(name, r.Topic)
	}
	if s.moved.group != 0 {
		c.forward(queue.RetainedDeleteVHost, name, new(Retained))
	}
	return c.effects.Evictions
}

// Recover advances all counters after a forced recovery. Queues may still remember numbers issued by the lost log entries. If a new message
// reused one of these numbers, it would be dropped as a duplicate.
func (s *State) Recover() {
	if s.serial == 0 {
		return
	}
	s.revision++
	s.serial += recoveryJump
	s.sessions.Ascend(func(session *Session) bool {
		session.NextNumber += recoveryJump
		return true
	})
}

// SkipSerial passes the serial number through skip, which must not lower it. Queues and flow records may remember the numbers of an
// abandoned history.
func (s *State) SkipSerial(skip func(uint64) uint64) {
	s.revision++
	s.serial = skip(s.serial)
}

// Stats are the sizes of the state.
type Stats struct {
	Sessions, Connected, Shares, PendingWills int
	RetainedMessages, RetainedBytes           int64
}

// Stats counts the sessions, shared subscriptions, pending wills and retained messages.
func (s *State) Stats() Stats {
	stats := Stats{
		Sessions: s.sessions.Len(), Shares: len(s.shares), PendingWills: s.wills.Len(),
		RetainedMessages: s.retainedCount, RetainedBytes: s.retainedBytes,
	}
	for _, sessions := range s.owned {
		stats.Connected += len(sessions)
	}
	return stats
}

// Processes lists the processes that own sessions, in no particular order.
func (s *State) Processes() []Process { return slices.Collect(maps.Keys(s.owned)) }

// EvictedSince lists the connections of process p that own a session in old but not in s. A node that installs a snapshot skips the log
// entries that would have reported these evictions, so it finds them by comparing the two states.
func (s *State) EvictedSince(old *State, p Process) (evictions []Eviction) {
	for before := range old.owned[p] {
		reason := Removed
		switch now := s.find(before.Key); {
		case now == nil:
		case now.Owner == before.Owner:
			continue
		case now.Connected():
			reason = TakenOver
		default:
			reason = Abandoned
		}
		evictions = append(evictions, Eviction{before.Key, p, before.Owner.Connection, reason})
	}
	return evictions
}

// recordOverhead estimates the memory of a session record with its index entries, in bytes.
const recordOverhead = 640

func recordBytes(k Key) int { return recordOverhead + len(k.VHost) + len(k.ClientID) }

// SessionBytes estimates the memory of a virtual host's session records and wills.
func (s *State) SessionBytes(vhost string) int64 { return s.sessionBytes[vhost] }

// Growth estimates how much SessionBytes would grow if o were applied, and reports whether o creates a record.
func (s *State) Growth(o Open) (bytes int64, isNew bool) {
	if o.Will != nil {
		bytes = int64(o.Will.Size())
	}
	if s.find(o.Key) != nil {
		return bytes, false
	}
	return bytes + int64(recordBytes(o.Key)), true
}

func (s *State) addSessionBytes(vhost string, bytes int) {
	xmaps.Add(&s.sessionBytes, vhost, int64(bytes))
}

func (s *State) addWillBytes(vhost string, bytes int) {
	s.willBytes += int64(bytes)
	s.addSessionBytes(vhost, bytes)
}

// maxExpire bounds the work of one Expire command.
const maxExpire = 1024

// timer is the next deadline of a disconnected session, or the expiry of a retained message.
type timer struct {
	at       int64 // Unix milliseconds
	retained bool
	key      Key // for a retained message, ClientID holds the topic
}

func (t timer) less(other timer) bool {
	switch {
	case t.at != other.at:
		return t.at < other.at
	case t.retained != other.retained:
		return other.retained
	}
	return t.key.Compare(other.key) < 0
}

func sessionTimer(s *Session) (timer, bool) {
	if s.Connected() || s.Disconnected.IsZero() || (s.Will == nil && s.Expiry == NeverExpires) {
		return timer{}, false
	}
	seconds := s.Expiry
	if s.Will != nil {
		seconds = min(seconds, s.Will.Delay)
	}
	return timer{at: after(s.Disconnected, seconds).UnixMilli(), key: s.Key}, true
}

func retainedTimer(vhost string, r *Retained) (timer, bool) {
	return timer{at: r.ExpiresAt().UnixMilli(), retained: true, key: Key{vhost, r.Topic}}, r.Expiry != 0
}

// Due reports whether an Expire command would change anything at the given time.
func (s *State) Due(now time.Time) bool {
	t, ok := s.timers.Min()
	return ok && t.at <= now.UnixMilli()
}

func (Expire) apply(c *change) (Result, error) {
	for n := 0; n < maxExpire && c.Due(c.Now); n++ {
		if t, _ := c.timers.Min(); t.retained {
			c.removeRetained(t.key.VHost, t.key.ClientID)
		} else {
			c.advance(c.find(t.key))
		}
	}
	return Result{}, nil
}
