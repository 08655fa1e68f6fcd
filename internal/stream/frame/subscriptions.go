package frame

// Subscribe adds a subscription. Its credit counts chunks.
type Subscribe struct {
	Subscription uint8
	Stream       string
	Start        OffsetSpec
	Credit       uint16
	Properties   map[string]string
}

func (*Subscribe) Key() Key { return KeySubscribe }

func (m *Subscribe) fields(c *coder) {
	number(c, &m.Subscription)
	text(c, &m.Stream)
	m.Start.fields(c)
	number(c, &m.Credit)
	optionalProperties(c, &m.Properties)
}

// Unsubscribe removes a subscription.
type Unsubscribe struct{ Subscription uint8 }

func (*Unsubscribe) Key() Key          { return KeyUnsubscribe }
func (m *Unsubscribe) fields(c *coder) { number(c, &m.Subscription) }

// Credit allows more chunks.
type Credit struct {
	Subscription uint8
	Credit       int16
}

func (*Credit) Key() Key { return KeyCredit }

func (m *Credit) fields(c *coder) {
	number(c, &m.Subscription)
	signed[uint16](c, &m.Credit)
}

// CreditResponse is sent only for an error, and has no correlation ID.
type CreditResponse struct {
	Code         Code
	Subscription uint8
}

func (*CreditResponse) Key() Key { return KeyCredit | ResponseBit }

func (m *CreditResponse) fields(c *coder) {
	number(c, &m.Code)
	number(c, &m.Subscription)
}

// StoreOffset stores a consumer's offset. It has no response.
type StoreOffset struct {
	Reference string
	Stream    string
	Offset    uint64
}

func (*StoreOffset) Key() Key { return KeyStoreOffset }

func (m *StoreOffset) fields(c *coder) {
	text(c, &m.Reference)
	text(c, &m.Stream)
	number(c, &m.Offset)
}

// QueryOffset asks for a stored offset.
type QueryOffset struct {
	Reference string
	Stream    string
}

func (*QueryOffset) Key() Key { return KeyQueryOffset }

func (m *QueryOffset) fields(c *coder) {
	text(c, &m.Reference)
	text(c, &m.Stream)
}

// QueryOffsetResponse has a stored offset.
type QueryOffsetResponse struct {
	Code   Code
	Offset uint64
}

func (*QueryOffsetResponse) Key() Key { return KeyQueryOffset | ResponseBit }

func (m *QueryOffsetResponse) fields(c *coder) {
	number(c, &m.Code)
	number(c, &m.Offset)
}

// ConsumerUpdate is the server's request to activate or deactivate a single active consumer.
type ConsumerUpdate struct {
	Subscription uint8
	Active       bool
}

func (*ConsumerUpdate) Key() Key { return KeyConsumerUpdate }

func (m *ConsumerUpdate) fields(c *coder) {
	number(c, &m.Subscription)
	boolean(c, &m.Active)
}

// ConsumerUpdateResponse says where an activated consumer starts.
type ConsumerUpdateResponse struct {
	Code  Code
	Start OffsetSpec
}

func (*ConsumerUpdateResponse) Key() Key { return KeyConsumerUpdate | ResponseBit }

func (m *ConsumerUpdateResponse) fields(c *coder) {
	number(c, &m.Code)
	if !c.omitted(false) {
		m.Start.fields(c)
	}
	if m.Start.Type < OffsetAbsolute { // the Python client sends an offset with every type
		c.ignoreRest()
	}
}

// ResolveOffsetSpec asks for the offset at which a subscription would start.
type ResolveOffsetSpec struct {
	Stream     string
	Start      OffsetSpec
	Properties map[string]string
}

func (*ResolveOffsetSpec) Key() Key { return KeyResolveOffsetSpec }

func (m *ResolveOffsetSpec) fields(c *coder) {
	text(c, &m.Stream)
	m.Start.fields(c)
	optionalProperties(c, &m.Properties)
}

// ResolveOffsetSpecResponse has a Start of type OffsetAbsolute.
type ResolveOffsetSpecResponse struct {
	Code  Code
	Start OffsetSpec
}

func (*ResolveOffsetSpecResponse) Key() Key { return KeyResolveOffsetSpec | ResponseBit }

func (m *ResolveOffsetSpecResponse) fields(c *coder) {
	number(c, &m.Code)
	m.Start.fields(c)
}

// OffsetType is the kind of an OffsetSpec.
type OffsetType uint16

// The positions at which a subscription can start.
const (
	OffsetNone OffsetType = iota // only in ConsumerUpdateResponse: start as subscribed
	OffsetFirst
	OffsetLast // the last chunk
	OffsetNext
	OffsetAbsolute
	OffsetTimestamp
)

// OffsetSpec is a position in a stream.
type OffsetSpec struct {
	Type      OffsetType
	Offset    uint64 // with OffsetAbsolute
	Timestamp int64  // with OffsetTimestamp, in Unix milliseconds
}

func (o *OffsetSpec) fields(c *coder) {
	number(c, &o.Type)
	switch {
	case o.Type == OffsetAbsolute:
		number(c, &o.Offset)
	case o.Type == OffsetTimestamp:
		signed[uint64](c, &o.Timestamp)
	case o.Type > OffsetTimestamp:
		c.bad = true
	}
}
