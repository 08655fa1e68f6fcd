package stats

import "slices"

// Family is a group of metrics whose samples are requested together.
type Family uint8

// The families correspond to the HTTP API parameters lengths_age, msg_rates_age, data_rates_age and node_stats_age.
const (
	Lengths Family = iota
	Rates
	Data
	NodeStats
	Families
)

// Schema lists the metrics of one kind of object, in column order.
type Schema []Column

// Column describes one metric, using RabbitMQ's name for it.
type Column struct {
	Name   string
	Family Family
	Falls  bool // whether the value is a gauge and can therefore decrease
}

// MessageSchema lists the fields of message_stats; see Tally.Row.
var MessageSchema = Schema{
	{Name: "publish", Family: Rates}, {Name: "confirm", Family: Rates}, {Name: "return_unroutable", Family: Rates}, {Name: "drop_unroutable", Family: Rates},
	{Name: "deliver", Family: Rates}, {Name: "deliver_no_ack", Family: Rates}, {Name: "deliver_get", Family: Rates},
	{Name: "get", Family: Rates}, {Name: "get_no_ack", Family: Rates}, {Name: "get_empty", Family: Rates},
	{Name: "redeliver", Family: Rates}, {Name: "ack", Family: Rates},
}

// Row returns the tally in MessageSchema order.
func (t *Tally) Row() []uint64 {
	return []uint64{
		t[Publish], t[Confirm], t[Return], t[Drop],
		t[Deliver], t[DeliverNoAck], t.DeliverGet(),
		t[Get], t[GetNoAck], t[GetEmpty], t[Redeliver], t[Ack],
	}
}

// Row returns the current values in MessageSchema order.
func (m *Messages) Row() []uint64 {
	t := m.Read()
	return t.Row()
}

// LengthSchema lists the queue length metrics.
var LengthSchema = Schema{{"messages", Lengths, true}, {"messages_ready", Lengths, true}, {"messages_unacknowledged", Lengths, true}}

// QueueSchema lists the sampled metrics of a queue: lengths, message events and pending dead letters. It omits publisher-specific events.
var QueueSchema = slices.Concat(LengthSchema, MessageSchema[:1], MessageSchema[publisherColumns:],
	Schema{{Name: "disk_reads", Family: Rates}, {"messages_dlx", Lengths, true}})

// publisherColumns is the number of columns at the start of MessageSchema that count publish events rather than deliveries.
const publisherColumns = 4

// Publishes is the index of the publish counter in QueueSchema.
var Publishes = len(LengthSchema)

// DeadLetters is the index of the pending dead letter count in QueueSchema.
var DeadLetters = len(QueueSchema) - 1

// AppendQueueRow appends a queue's values to row, in QueueSchema order.
func AppendQueueRow(row []uint64, ready, unacked, deadLetters uint64, t *Tally) []uint64 {
	return append(row,
		ready+unacked, ready, unacked, t[Publish],
		t[Deliver], t[DeliverNoAck], t.DeliverGet(), t[Get], t[GetNoAck], t[GetEmpty], t[Redeliver], t[Ack], t[DiskRead], deadLetters)
}

// ChurnSchema lists the fields of churn_rates, indexed by Churn.
var ChurnSchema = func() (s Schema) {
	for _, name := range churnNames {
		s = append(s, Column{Name: name, Family: Lengths}) // churn is not a length, but RabbitMQ selects its samples with lengths_age
	}
	return s
}()
