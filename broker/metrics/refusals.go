package metrics

import "github.com/warrenmq/warren/broker/internal/refusal"

func (f *Families) refusals(r *refusal.Record) {
	add := func(kind refusal.Kind, name, help string) {
		r.Totals(kind, func(reason refusal.Reason, n uint64) { f.Counter(name, help, n, "reason", string(reason)) })
	}
	add(refusal.Publish, "warren_publishes_refused_total", "Published messages that were refused or matched no binding, by reason.")
	add(refusal.Request, "warren_requests_refused_total", "Logins, connections and other client requests that were refused, by reason.")
	add(refusal.Delivery, "warren_deliveries_skipped_total", "Messages that a stream consumer or a subscriber without a queue did not get, by reason.")
}
