package stats

import "sync/atomic"

// Exchange counts an exchange's messages on this node.
type Exchange struct {
	In  atomic.Uint64 // published to the exchange
	Out atomic.Uint64 // routed messages, counted once per destination queue

	History History // uses ExchangeSchema
}

// ExchangeSchema lists the sampled metrics of an exchange.
var ExchangeSchema = Schema{{Name: "publish_in", Family: Rates}, {Name: "publish_out", Family: Rates}}

// Row returns the current values in ExchangeSchema order.
func (x *Exchange) Row() []uint64 { return []uint64{x.In.Load(), x.Out.Load()} }

// ExchangeName identifies an exchange.
type ExchangeName struct{ VHost, Name string }

// Exchanges holds counters for each exchange that has received a publish.
type Exchanges struct {
	registry[ExchangeName, Exchange]
}

// Each calls f for every exchange that has received a publish, in no particular order.
func (x *Exchanges) Each(f func(name ExchangeName, in, out uint64)) {
	x.All(func(name ExchangeName, e *Exchange) { f(name, e.In.Load(), e.Out.Load()) })
}
