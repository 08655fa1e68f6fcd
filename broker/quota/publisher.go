package quota

import "time"

// Publisher admits the publishes of one connection, one at a time. It is for one goroutine. The zero value has no quotas.
type Publisher struct {
	limiter *Limiter
	tenants [2]Tenant // the user comes first, so that its waits do not hold up the other users of the virtual host

	version  uint64
	accounts [2]*account // nil for a tenant without quotas

	// State of the publish that is being admitted.
	paid int           // how many of the accounts have taken their tokens
	turn chan struct{} // its place in line at accounts[paid], or nil
}

// Publisher returns the Publisher for a connection. l may be nil.
func (l *Limiter) Publisher(vhost, user string) Publisher {
	return Publisher{limiter: l, tenants: [2]Tenant{{User: true, Name: user}, {Name: vhost}}}
}

// Limited reports whether any quota applies, and must precede each publish. It costs one atomic load.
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

// UserStorageLimited reports whether the user has a quota on stored bytes, so that its messages need an owner.
func (p *Publisher) UserStorageLimited() bool {
	return p.accounts[0] != nil && p.accounts[0].limitsStorage.Load()
}

// Wait says why a publish is not admitted yet, and when to try again. Cause is nil if it is admitted.
type Wait struct {
	Cause *Cause
	Ready <-chan struct{}
	Retry time.Duration // if not 0, retry after this time even if Ready is not signaled
}

// Admit tries to admit a message with a body of this size that goes to a number of queues. It never blocks.
// The caller repeats the call until the message is admitted, or calls Cancel.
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

// takeStorage takes the bytes from both accounts or from neither.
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

// Cancel abandons the publish that Admit has not admitted. Tokens that it has taken stay spent.
func (p *Publisher) Cancel() {
	if p.turn != nil {
		p.accounts[p.paid].leave(&p.turn)
	}
	p.paid = 0
}
