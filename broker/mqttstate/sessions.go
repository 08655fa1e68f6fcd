package mqttstate

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/lineage"
	"github.com/warrenmq/warren/internal/xmaps"
)

func (o Open) apply(c *change) (Result, error) {
	if err := o.validate(c); err != nil {
		return Result{}, err
	}
	s := c.find(o.Key)
	if s != nil && o.IfAbsent {
		return Result{}, fmt.Errorf("%w: client %q has connected again", ErrFenced, o.ClientID)
	}
	if err := c.checkSessionLimits(s, o.Will); err != nil {
		return Result{}, err
	}
	owner := Owner{c.Process, o.Connection}
	switch {
	case s != nil:
		s = c.takeOver(s, owner, o.CleanStart)
	case o.CleanStart:
		c.deleteQueue(o.VHost, QueueName(o.ClientID))
	}
	resumed := s != nil
	if !resumed {
		s = &Session{Key: o.Key, Producer: c.newProducer(), NextNumber: 1}
		c.sessions.ReplaceOrInsert(s)
		c.countRecord(s.Key, 1)
	}
	c.modify(s, func() {
		s.Generation, s.Owner, s.User = c.nextSerial(), owner, o.User
		if c.level >= level.Seventh {
			// A flow record can go back in time while queues remember its stamps, so each connection starts above all earlier ones. The time
			// covers a revert of the record's group alone. The serial number is added, because its skips can be ahead of the clock.
			s.NextNumber = max(s.NextNumber, c.serial+lineage.Floor(c.Now.UnixNano()))
		}
		s.Expiry, s.Disconnected, s.Will = o.Expiry, time.Time{}, o.Will
	})
	return Result{Session: s.Clone(), Resumed: resumed}, nil
}

func (o Open) validate(c *change) error {
	if o.ClientID == "" || len(o.ClientID) > MaxClientIDLength {
		return fmt.Errorf("%w: the client ID has %d bytes; use 1 to %d", ErrInvalid, len(o.ClientID), MaxClientIDLength)
	}
	if o.Connection == "" {
		return fmt.Errorf("%w: the connection has no name", ErrInvalid)
	}
	if o.Will != nil {
		if err := o.Will.validate(c.level); err != nil {
			return err
		}
	}
	return c.checkVHost(o.VHost)
}

// checkSessionLimits checks that the limits allow a session with the given will message. old is the session being replaced, or nil. Wills
// waiting to be published count toward the session limit, or they could pile up without bound while publishing fails.
func (c *change) checkSessionLimits(old *Session, will *Will) error {
	count := int64(c.sessions.Len() + c.wills.Len())
	if old != nil && (old.Will == nil || !c.HasPendingWill(old.Key)) {
		count = 0 // a reconnect is exempt from the limit, unless it could give this client a second unpublished will
	}
	if count >= c.Limits.Sessions {
		return fmt.Errorf("%w: the cluster has %d sessions and pending wills; delete unused sessions", ErrLimit, count)
	}
	if will != nil && c.willBytes+int64(will.Size()) > c.Limits.WillBytes {
		return fmt.Errorf("%w: wills would exceed %d bytes in total; use smaller wills", ErrLimit, c.Limits.WillBytes)
	}
	return nil
}

// takeOver disconnects s from its previous connection. It returns s, or nil if the session ends through expiry or a clean start.
func (c *change) takeOver(s *Session, by Owner, cleanStart bool) *Session {
	switch {
	case s.Owner == by: // a repeated Open from the same connection, which must not evict it or publish its will
		c.dropWill(s)
		c.disconnect(s)
	case s.Connected():
		c.evict(s, TakenOver)
		c.disconnect(s)
	}
	if c.advance(s) {
		return nil
	}
	if cleanStart {
		c.end(s)
		return nil
	}
	return s
}

func (cl Close) apply(c *change) (Result, error) {
	s, err := c.fenced(cl.Key, cl.Generation)
	if err != nil {
		return Result{}, err
	}
	if cl.Expiry != nil {
		c.modify(s, func() { s.Expiry = *cl.Expiry })
	}
	if cl.DropWill {
		c.dropWill(s)
	}
	c.disconnect(s)
	c.advance(s)
	return Result{}, nil
}

func (a Abort) apply(c *change) (Result, error) {
	if s := c.find(a.Key); s != nil && s.Connected() && s.Owner == (Owner{c.Process, a.Connection}) {
		return Close{Key: a.Key, Generation: s.Generation, DropWill: true}.apply(c)
	}
	return Result{}, nil
}

func (r Remove) apply(c *change) (Result, error) {
	s := c.find(r.Key)
	if s == nil {
		c.deleteQueue(r.VHost, QueueName(r.ClientID))
		return Result{}, nil
	}
	c.evict(s, Removed)
	c.end(s)
	return Result{Removed: true}, nil
}

func (a Abandon) apply(c *change) (Result, error) {
	for _, s := range slices.SortedFunc(maps.Keys(c.owned[a.Process]), func(a, b *Session) int { return a.Compare(b.Key) }) {
		c.evict(s, Abandoned)
		c.disconnect(s)
		c.advance(s)
	}
	return Result{}, nil
}

// fenced returns the session if the connection with the given generation still owns it. Otherwise it returns ErrFenced.
func (s *State) fenced(k Key, generation uint64) (*Session, error) {
	session := s.find(k)
	if session == nil || !session.Connected() || session.Generation != generation {
		return nil, fmt.Errorf("%w: client %q, generation %d", ErrFenced, k.ClientID, generation)
	}
	return session, nil
}

func (c *change) evict(s *Session, reason Reason) {
	if s.Connected() {
		c.effects.Evictions = append(c.effects.Evictions, Eviction{s.Key, s.Owner.Process, s.Owner.Connection, reason})
	}
}

func (c *change) disconnect(s *Session) {
	c.modify(s, func() { s.Owner, s.Disconnected = Owner{}, c.Now })
}

// advance handles a disconnected session's deadlines. If the will delay has elapsed, it queues the will message for publishing. If the
// session has expired, advance ends it and returns true.
func (c *change) advance(s *Session) (ended bool) {
	// Treat a zero interval as due without comparing times. Clock skew between nodes can put this batch before the disconnect.
	due := func(seconds uint32) bool { return seconds == 0 || !c.Now.Before(after(s.Disconnected, seconds)) }
	if s.Expiry != NeverExpires && due(s.Expiry) {
		c.end(s)
		return true
	}
	if s.Will != nil && due(s.Will.Delay) {
		c.releaseWill(s)
	}
	return false
}

// end removes a session along with its queue and shared subscriptions. It queues the session's will message for publishing.
func (c *change) end(s *Session) {
	c.releaseWill(s)
	for _, sub := range s.Shares {
		c.leave(s.VHost, sub)
	}
	c.unindex(s)
	c.sessions.Delete(s)
	c.countRecord(s.Key, -1)
	c.deleteQueue(s.VHost, QueueName(s.ClientID))
}

func (c *change) deleteQueue(vhost, name string) {
	c.effects.Delete = append(c.effects.Delete, QueueRef{vhost, name})
}

// modify calls edit and then updates the indexes. The callback may change the session's owner, expiry, will message or flow location.
func (s *State) modify(session *Session, edit func()) {
	s.unindex(session)
	edit()
	s.index(session)
}

func (s *State) index(session *Session) {
	s.countFlows(session, 1)
	if session.Will != nil {
		s.addWillBytes(session.VHost, session.Will.Size())
	}
	if t, ok := sessionTimer(session); ok {
		s.timers.ReplaceOrInsert(t)
	}
	if p := session.Owner.Process; session.Connected() {
		if s.owned[p] == nil {
			s.owned[p] = make(map[*Session]struct{})
		}
		s.owned[p][session] = struct{}{}
		xmaps.Add(&s.offline, session.VHost, -1)
	}
}

func (s *State) unindex(session *Session) {
	s.countFlows(session, -1)
	if session.Will != nil {
		s.addWillBytes(session.VHost, -session.Will.Size())
	}
	if t, ok := sessionTimer(session); ok {
		s.timers.Delete(t)
	}
	if session.Connected() {
		xmaps.Add(&s.offline, session.VHost, 1)
	}
	p := session.Owner.Process
	delete(s.owned[p], session)
	if len(s.owned[p]) == 0 {
		delete(s.owned, p)
	}
}

func (s *State) find(k Key) *Session {
	session, _ := s.sessions.Get(&Session{Key: k})
	return session
}

// countRecord counts a record that was added (n is 1) or removed (n is -1). The record counts as disconnected while it is not indexed.
func (s *State) countRecord(k Key, n int) {
	s.addSessionBytes(k.VHost, n*recordBytes(k))
	xmaps.Add(&s.offline, k.VHost, n)
}

// OfflineSessions returns the number of a virtual host's sessions that have no connection.
func (s *State) OfflineSessions(vhost string) int { return s.offline[vhost] }

// Has reports whether a session has a record.
func (s *State) Has(k Key) bool { return s.find(k) != nil }

// Session returns a copy of a session's record.
func (s *State) Session(k Key) (*Session, bool) {
	if session := s.find(k); session != nil {
		return session.Clone(), true
	}
	return nil, false
}

// Sessions iterates in order over the sessions in from.VHost, starting at from.ClientID. The caller must not retain a yielded
// record without calling Clone.
func (s *State) Sessions(from Key) iter.Seq[*Session] {
	return func(yield func(*Session) bool) {
		s.sessions.AscendGreaterOrEqual(&Session{Key: from}, func(session *Session) bool {
			return session.VHost == from.VHost && yield(session)
		})
	}
}

// Clone returns a copy of s. Later commands do not affect the copy.
func (s *Session) Clone() *Session {
	c := *s
	c.Inbound, c.Released, c.Shares = slices.Clone(s.Inbound), slices.Clone(s.Released), slices.Clone(s.Shares)
	c.Pinned, c.Replay = slices.Clone(s.Pinned), slices.Clone(s.Replay)
	return &c
}

// CheckOpen returns the error that o would get at the given cluster level, after the session's current connection has ended. It does not
// check the virtual host, and changes nothing. The "ends" result reports whether the stored record ends with that connection.
func (s *State) CheckOpen(o Open, limits Limits, level uint64) (ends bool, err error) {
	c := &change{State: s, Header: Header{Limits: limits}, level: level, hasVHost: func(string) bool { return true }}
	if err := o.validate(c); err != nil {
		return false, err
	}
	old := s.find(o.Key)
	if ends = old != nil && old.Expiry == 0; ends {
		if old.Will == nil {
			c.Limits.Sessions++ // the record makes room for the new one, unless it leaves a pending will
		}
		old = nil
	}
	return ends, c.checkSessionLimits(old, o.Will)
}
