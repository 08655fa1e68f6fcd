package wire10

import "cmp"

// The expiry policies of a terminus. The default is ExpirySessionEnd.
const (
	ExpiryLinkDetach      Symbol = "link-detach"
	ExpirySessionEnd      Symbol = "session-end"
	ExpiryConnectionClose Symbol = "connection-close"
	ExpiryNever           Symbol = "never"
)

// The distribution modes of a source.
const (
	DistributionMove Symbol = "move"
	DistributionCopy Symbol = "copy"
)

// The capabilities of a transaction coordinator.
const (
	LocalTransactions       Symbol = "amqp:local-transactions"
	DistributedTransactions Symbol = "amqp:distributed-transactions"
	PromotableTransactions  Symbol = "amqp:promotable-transactions"
	MultiTxnsPerSession     Symbol = "amqp:multi-txns-per-ssn"
	MultiSessionsPerTxn     Symbol = "amqp:multi-ssns-per-txn"
)

// Source is the terminus from which a link takes messages.
type Source struct {
	Address                Optional[string]
	Durable                uint32 // terminus durability: 0 = none, 1 = configuration, 2 = unsettled-state
	ExpiryPolicy           Symbol
	Timeout                uint32 // in seconds
	Dynamic                bool
	DynamicNodeProperties  Map
	DistributionMode       Symbol
	Filter                 Map
	DefaultOutcome         DeliveryState
	Outcomes, Capabilities []Symbol
}

// Append appends the encoded source, or null if s is nil.
func (s *Source) Append(dst []byte) []byte {
	if s == nil {
		return AppendNull(dst)
	}
	w := beginComposite(dst, CodeSource)
	w.terminus(&Target{s.Address, s.Durable, s.ExpiryPolicy, s.Timeout, s.Dynamic, s.DynamicNodeProperties, nil})
	w.symbol(s.DistributionMode)
	w.entries(s.Filter)
	w.put(appendState(w.b, s.DefaultOutcome))
	w.symbols(s.Outcomes)
	w.symbols(s.Capabilities)
	return w.end()
}

func (f *fields) source() *Source {
	code, outer, ok := f.enter()
	if !ok {
		return nil
	}
	defer f.leave(outer)
	f.expect(code == CodeSource, "a source")
	t := f.terminus()
	return &Source{
		Address: t.Address, Durable: t.Durable, ExpiryPolicy: t.ExpiryPolicy, Timeout: t.Timeout,
		Dynamic: t.Dynamic, DynamicNodeProperties: t.DynamicNodeProperties,
		DistributionMode: f.symbol(),
		Filter:           f.entries(),
		DefaultOutcome:   f.outcome(),
		Outcomes:         f.symbols(),
		Capabilities:     f.symbols(),
	}
}

// Target is the terminus that receives a link's messages.
type Target struct {
	Address               Optional[string]
	Durable               uint32 // terminus durability: 0 = none, 1 = configuration, 2 = unsettled-state
	ExpiryPolicy          Symbol
	Timeout               uint32 // in seconds
	Dynamic               bool
	DynamicNodeProperties Map
	Capabilities          []Symbol
}

// Append appends the encoded target, or null if t is nil.
func (t *Target) Append(dst []byte) []byte {
	if t == nil {
		return AppendNull(dst)
	}
	w := beginComposite(dst, CodeTarget)
	w.terminus(t)
	w.symbols(t.Capabilities)
	return w.end()
}

// Coordinator is the target of a link that controls transactions.
type Coordinator struct{ Capabilities []Symbol }

// Append appends the encoded coordinator.
func (c *Coordinator) Append(dst []byte) []byte {
	w := beginComposite(dst, CodeCoordinator)
	w.symbols(c.Capabilities)
	return w.end()
}

func (f *fields) target() (*Target, *Coordinator) {
	code, outer, ok := f.enter()
	if !ok {
		return nil, nil
	}
	defer f.leave(outer)
	if code == CodeCoordinator {
		return nil, &Coordinator{f.symbols()}
	}
	f.expect(code == CodeTarget, "a target or coordinator")
	t := f.terminus()
	t.Capabilities = f.symbols()
	return t, nil
}

// terminus writes the leading fields common to Source and Target.
func (w *composite) terminus(t *Target) {
	w.optionalString(t.Address)
	w.nonzeroUint(t.Durable)
	w.symbol(t.ExpiryPolicy)
	w.nonzeroUint(t.Timeout)
	w.flag(t.Dynamic)
	w.entries(t.DynamicNodeProperties)
}

func (f *fields) terminus() *Target {
	return &Target{
		Address:               f.optionalString(),
		Durable:               readUnsigned[uint32](f, 2, "terminus durability").Value,
		ExpiryPolicy:          cmp.Or(f.symbol(), ExpirySessionEnd),
		Timeout:               f.uint().Value,
		Dynamic:               f.flag(),
		DynamicNodeProperties: f.entries(),
	}
}
