package topology

import (
	"maps"
	"strings"
)

// pendingPrefix starts the temporary name of an exchange. It is not reserved, so that after a promotion the exchange can be exported,
// restored and deleted like any other.
const pendingPrefix = "warren.pending."

// matchPendingExchanges handles the primary's exchanges that have a hidden queue, and whose name the standby still uses for an older
// exchange. The messages that are about to be copied need the new hidden queue and its routes, and the standby's messages may need the old
// routes. Both exchanges therefore exist until the removals, the new one under a temporary name. One step then replaces the old one.
func (p *mirrorPlan) matchPendingExchanges() {
	for _, vhost := range p.want.VHosts() {
		for _, w := range p.want.Exchanges(vhost) {
			if p.err == nil && w.KeepsMessages() {
				p.matchPending(w)
			}
		}
	}
}

func (p *mirrorPlan) matchPending(w *Exchange) {
	id := p.localID(w.DelayQueue | w.HistoryQueue)
	own := p.have.ownerOf(id)
	if own != nil && (own.Name == w.Name || !strings.HasPrefix(own.Name, pendingPrefix) || !sameExchange(own, w)) {
		return // already copied, or a conflict that removeQueues reports
	}
	if !p.Remove && p.have.Exchange(w.VHost, w.Name) != nil {
		pending := *w
		pending.Arguments = pendingArguments(own, w)
		pending.Name = unusedName(pendingPrefix, id, w.Name, func(name string) bool {
			x := p.have.Exchange(w.VHost, name)
			return (x != nil && x != own) || p.want.Exchange(w.VHost, name) != nil
		})
		// With the temporary name in p.want, the other steps copy the exchange and its bindings like any other.
		if _, p.err = (renameExchange{pending}).apply(p.want); p.err != nil {
			return
		}
		w, p.kept = &pending, true
	}
	if s := p.localExchange(w); own != nil && !sameStep(putExchange{exchange: *own}, s) {
		p.add(renameExchange{s.exchange})
	}
}

// pendingArguments makes the alternate exchange of w an argument, because its policy may not match the temporary name. own is the
// standby's copy of w, or nil. If it already has an alternate exchange, a change is postponed, as for other exchanges.
func pendingArguments(own, w *Exchange) Arguments {
	if own != nil {
		if _, has := own.AlternateExchange(); has {
			return own.Arguments
		}
	}
	alternate, has := w.AlternateExchange()
	if !has {
		return w.Arguments
	}
	args := make(Arguments)
	maps.Copy(args, w.Arguments)
	args[alternateExchange] = alternate
	return args
}
