package removal

import "time"

// The rate at which one shard identifies messages. Removals beyond it become a Gap.
const (
	burstMessages     = 10_000
	messagesPerSecond = 2_000

	messageInterval = time.Second / messagesPerSecond
)

// allowance is a token bucket of messages. The zero value is full.
type allowance struct {
	used uint64
	at   int64 // when used was last reduced, in Unix nanoseconds
}

// take allows up to n messages, and returns their number.
func (a *allowance) take(at time.Time, n uint64) uint64 {
	now := at.UnixNano()
	earned := (now - a.at) / int64(messageInterval)
	switch {
	case earned > 0:
		a.used -= min(a.used, uint64(earned))
		a.at += earned * int64(messageInterval)
	case earned < -burstMessages: // the clock was set back
		a.at = now
	}
	n = min(n, burstMessages-a.used)
	a.used += n
	return n
}
