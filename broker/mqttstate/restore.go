package mqttstate

import (
	"fmt"
	"slices"
	"time"
)

// RestoreRetained stores a retained message from a backup, with its original time. It needs cluster level 3.
type RestoreRetained struct {
	VHost     string
	Retained  Retained
	Overwrite bool // replace the topic's existing retained message if it differs
}

// RestoreSession creates a disconnected session from a backup. It needs cluster level 3. The session gets a new producer ID. With the old
// ID, it could reuse message numbers issued after the backup, and queues would drop its new messages as duplicates.
type RestoreSession struct {
	Key
	User         string
	Expiry       uint32
	Disconnected time.Time // zero means now
	HasQueue     bool
	Shares       []Share
	Overwrite    bool // replace an existing session and disconnect its client; if false, an existing session is kept

	Exchanges *Exchanges // optional; needs cluster level 4
}

// Restores reports whether the batch restores a retained message or a session from a backup.
func (b *Batch) Restores() bool {
	return slices.ContainsFunc(b.Commands, func(c Command) bool {
		kind := kindOf(c)
		return kind == kindRestoreRetained || kind == kindRestoreSession || kind == kindRestoreExchanges
	})
}

func (r RestoreRetained) apply(c *change) (Result, error) {
	m := r.Retained.Message
	if err := m.validate(c.level); err != nil {
		return Result{}, err
	}
	if err := c.checkVHost(r.VHost); err != nil {
		return Result{}, err
	}
	if err := ValidateRetained(r); err != nil {
		return Result{}, err
	}
	if old := c.findRetained(r.VHost, m.Topic); old != nil && !r.Overwrite {
		return Result{Kept: !old.SameContent(&m)}, nil
	}
	past := change{State: c.State, Header: c.Header}
	past.Now = r.Retained.Stored
	return past.retain(r.VHost, m)
}

func (r RestoreSession) apply(c *change) (Result, error) {
	if err := (Open{Key: r.Key, Connection: "restore"}).validate(c); err != nil {
		return Result{}, err
	}
	join := Update{Join: r.Shares}
	if err := join.validateShares(c.level); err != nil {
		return Result{}, err
	}
	if len(r.Shares) > MaxShares {
		return Result{}, fmt.Errorf("%w: client %q has %d shared subscriptions, and %d are allowed", ErrLimit, r.ClientID, len(r.Shares), MaxShares)
	}
	if err := r.Exchanges.Validate(); err != nil {
		return Result{}, err
	}
	s := c.find(r.Key)
	if s != nil && !r.Overwrite {
		return Result{Kept: s.User != r.User || s.Expiry != r.Expiry || !slices.Equal(s.Shares, join.editShares(nil)) || r.Exchanges.unknownTo(s)}, nil
	}
	if err := c.checkSessionLimits(s, nil); err != nil {
		return Result{}, err
	}
	if s == nil {
		s = &Session{Key: r.Key}
		c.sessions.ReplaceOrInsert(s)
		c.countRecord(s.Key, 1)
	}
	c.evict(s, Removed)
	c.releaseWill(s)
	c.setShares(s, join.editShares(nil))
	c.modify(s, func() {
		*s = Session{
			Key: r.Key, Generation: c.nextSerial(), Producer: c.newProducer(), NextNumber: 1, Shares: s.Shares,
			User: r.User, Expiry: r.Expiry, Disconnected: r.Disconnected, HasQueue: r.HasQueue,
		}
		r.Exchanges.addTo(s)
		if s.Disconnected.IsZero() {
			s.Disconnected = c.Now
		}
	})
	return Result{}, nil
}

func (c *coder) restoreRetained(v *RestoreRetained) {
	text(c, &v.VHost)
	c.retained(&v.Retained)
	c.flag(&v.Overwrite)
}

func (c *coder) restoreSession(v *RestoreSession) {
	c.key(&v.Key)
	text(c, &v.User)
	number(c, &v.Expiry)
	c.time(&v.Disconnected)
	c.flag(&v.HasQueue)
	list(c, &v.Shares, (*coder).subscription)
	c.flag(&v.Overwrite)
}
