package mqttstate

import "time"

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
	if s.Connected() || (s.Will == nil && s.Expiry == NeverExpires) {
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
