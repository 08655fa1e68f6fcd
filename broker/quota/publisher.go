package quota

import "time"

// Publisher checks one connection's publishes against the quotas. It is not safe for concurrent use. The zero value has no quotas.
type Publisher struct {
	limiter *Limiter
	tenants [2]Tenant // user, then vhost; in this order, a publish that waits for its user's quota does not hold up the whole vhost

	version  uint64
	accounts [2]*account // nil for a tenant without quotas

	// State of the publish that is being admitted.
	paid int           // number of accounts already charged
	turn chan struct{} // the publish's place in line for the rate quota that it is waiting for; nil if it is not waiting
}

// Publisher returns the Publisher for a connection. l may be nil.
func (l *Limiter) Publisher(vhost, user string) Publisher {
	return Publisher{limiter: l, tenants: [2]Tenant{{User: true, Name: user}, {Name: vhost}}}
}

// Limited reports whether any quota applies. Call it before each publish. It costs one atomic load.
func (p *Publisher) Limited() bool {
	if p.limiter != nil && p.limiter.version.Load() != p.version {
		p.refresh()
	}
	return p.accounts != [2]*account{}
}

func (p *Publisher) refresh() {
	l := p.limiter
	l.mu.RLock()
	defer l.mu.RUnlock()
	p.version = l.version.Load()
	for i, t := range p.tenants {
		p.accounts[i] = l.accounts[t]
	}
}

// UserStorageLimited reports whether the user has a storage quota, in which case messages must record their owner.
func (p *Publisher) UserStorageLimited() bool {
	return p.accounts[0] != nil && p.accounts[0].limitsStorage.Load()
}

// Wait describes a delayed publish: the cause and the time to retry. A nil Cause means that the publish was admitted.
type Wait struct {
	Cause *Cause
	Ready <-chan struct{}
	Retry time.Duration // if not 0, retry after this time even if Ready is not signaled
}

// Admit tries to admit a message, given its body size and number of destination queues. It never blocks. The caller must
// retry until the message is admitted, or call Cancel.
func (p *Publisher) Admit(bytes, queues int) Wait {
	for ; p.paid < len(p.accounts); p.paid++ {
		if a := p.accounts[p.paid]; a != nil {
			if w := a.takeRate(bytes, &p.turn); w.Cause != nil {
				return w
			}
		}
	}
	if queues > 0 {
		if w := p.takeStorage(uint64(bytes) * uint64(queues)); w.Cause != nil {
			return w
		}
	}
	p.paid = 0
	return Wait{}
}

// takeStorage charges the bytes to the storage quotas of both the user and the virtual host, or to neither.
func (p *Publisher) takeStorage(bytes uint64) Wait {
	var taken *account
	for _, a := range p.accounts {
		if a == nil || !a.limitsStorage.Load() {
			continue
		}
		if w := a.takeStorage(bytes); w.Cause != nil {
			if taken != nil {
				taken.refundStorage(bytes)
			}
			return w
		}
		taken = a
	}
	return Wait{}
}

// Cancel abandons a publish that is still waiting for admission. Tokens already taken are not refunded.
func (p *Publisher) Cancel() {
	if p.turn != nil {
		p.accounts[p.paid].leave(&p.turn)
	}
	p.paid = 0
}
