package frame

// Create creates a stream.
type Create struct {
	Stream    string
	Arguments map[string]string
}

func (*Create) Key() Key { return KeyCreate }

func (m *Create) fields(c *coder) {
	text(c, &m.Stream)
	properties(c, &m.Arguments)
}

// Delete deletes a stream.
type Delete struct{ Stream string }

func (*Delete) Key() Key          { return KeyDelete }
func (m *Delete) fields(c *coder) { text(c, &m.Stream) }

// Metadata asks where streams are served.
type Metadata struct{ Streams []string }

func (*Metadata) Key() Key          { return KeyMetadata }
func (m *Metadata) fields(c *coder) { uncounted(c, &m.Streams, text) }

// MetadataResponse has no code of its own. Each stream has one.
type MetadataResponse struct {
	Brokers []Broker
	Streams []StreamMetadata
}

func (*MetadataResponse) Key() Key { return KeyMetadata | ResponseBit }

func (m *MetadataResponse) fields(c *coder) {
	list(c, &m.Brokers, MaxElements, broker)
	list(c, &m.Streams, MaxElements, streamMetadata)
}

// MetadataUpdate says that the connection's publishers and subscriptions of a stream have been removed.
type MetadataUpdate struct {
	Code   Code
	Stream string
}

func (*MetadataUpdate) Key() Key { return KeyMetadataUpdate }

func (m *MetadataUpdate) fields(c *coder) {
	number(c, &m.Code)
	text(c, &m.Stream)
}

// StreamStats asks for the bounds of a stream.
type StreamStats struct{ Stream string }

func (*StreamStats) Key() Key          { return KeyStreamStats }
func (m *StreamStats) fields(c *coder) { text(c, &m.Stream) }

// StreamStatsResponse has offsets by name, such as first_chunk_id.
type StreamStatsResponse struct {
	Code  Code
	Stats map[string]int64
}

func (*StreamStatsResponse) Key() Key { return KeyStreamStats | ResponseBit }

func (m *StreamStatsResponse) fields(c *coder) {
	number(c, &m.Code)
	table(c, &m.Stats, signed[uint64, int64])
}

// CreateSuperStream creates an exchange and its partitions.
type CreateSuperStream struct {
	SuperStream string
	Partitions  []string
	BindingKeys []string
	Arguments   map[string]string
}

func (*CreateSuperStream) Key() Key { return KeyCreateSuperStream }

func (m *CreateSuperStream) fields(c *coder) {
	text(c, &m.SuperStream)
	texts(c, &m.Partitions)
	texts(c, &m.BindingKeys)
	properties(c, &m.Arguments)
}

// DeleteSuperStream deletes an exchange and its partitions.
type DeleteSuperStream struct{ SuperStream string }

func (*DeleteSuperStream) Key() Key          { return KeyDeleteSuperStream }
func (m *DeleteSuperStream) fields(c *coder) { text(c, &m.SuperStream) }

// Route asks for the partitions that a routing key selects.
type Route struct {
	RoutingKey  string
	SuperStream string
}

func (*Route) Key() Key { return KeyRoute }

func (m *Route) fields(c *coder) {
	text(c, &m.RoutingKey)
	text(c, &m.SuperStream)
}

// RouteResponse lists the selected partitions.
type RouteResponse struct {
	Code    Code
	Streams []string
}

func (*RouteResponse) Key() Key { return KeyRoute | ResponseBit }

func (m *RouteResponse) fields(c *coder) {
	number(c, &m.Code)
	texts(c, &m.Streams)
}

// Partitions asks for the partitions of a super stream.
type Partitions struct{ SuperStream string }

func (*Partitions) Key() Key          { return KeyPartitions }
func (m *Partitions) fields(c *coder) { text(c, &m.SuperStream) }

// PartitionsResponse lists the partitions in order.
type PartitionsResponse struct {
	Code    Code
	Streams []string
}

func (*PartitionsResponse) Key() Key { return KeyPartitions | ResponseBit }

func (m *PartitionsResponse) fields(c *coder) {
	number(c, &m.Code)
	texts(c, &m.Streams)
}

// NoLeader is the broker reference of a stream without a leader.
const NoLeader = 0xFFFF

// Broker is an address that StreamMetadata refers to.
type Broker struct {
	Reference uint16
	Host      string
	Port      uint32
}

func broker(c *coder, b *Broker) {
	number(c, &b.Reference)
	text(c, &b.Host)
	number(c, &b.Port)
}

// StreamMetadata says where one stream is served.
type StreamMetadata struct {
	Stream   string
	Code     Code
	Leader   uint16
	Replicas []uint16
}

func streamMetadata(c *coder, s *StreamMetadata) {
	text(c, &s.Stream)
	number(c, &s.Code)
	number(c, &s.Leader)
	list(c, &s.Replicas, MaxElements, number[uint16])
}
