package stats

import "slices"

// Family is a group of figures whose samples are asked for together.
type Family uint8

// The families, as the HTTP API names them: lengths_age, msg_rates_age, data_rates_age, node_stats_age.
const (
	Lengths Family = iota
	Rates
	Data
	NodeStats
	Families
)

// Schema names the figures of a kind of object, in the order of their rows.
type Schema []Column

// Column is one figure. Its name is RabbitMQ's.
type Column struct {
	Name   string
	Family Family
	Falls  bool // it is no counter
}

// MessageSchema is message_stats, as Row makes it of a Tally.
var MessageSchema = Schema{
	{Name: "publish", Family: Rates}, {Name: "confirm", Family: Rates}, {Name: "return_unroutable", Family: Rates}, {Name: "drop_unroutable", Family: Rates},
	{Name: "deliver", Family: Rates}, {Name: "deliver_no_ack", Family: Rates}, {Name: "deliver_get", Family: Rates},
	{Name: "get", Family: Rates}, {Name: "get_no_ack", Family: Rates}, {Name: "get_empty", Family: Rates}, {Name: "redeliver", Family: Rates}, {Name: "ack", Family: Rates},
}

// Row is a tally by MessageSchema.
func (t *Tally) Row() []uint64 {
	return []uint64{
		t[Publish], t[Confirm], t[Return], t[Drop],
		t[Deliver], t[DeliverNoAck], t.DeliverGet(),
		t[Get], t[GetNoAck], t[GetEmpty], t[Redeliver], t[Ack],
	}
}

// Row is how things stand, by MessageSchema.
func (m *Messages) Row() []uint64 {
	t := m.Read()
	return t.Row()
}

// LengthSchema is what there is in queues.
var LengthSchema = Schema{{"messages", Lengths, true}, {"messages_ready", Lengths, true}, {"messages_unacknowledged", Lengths, true}}

// QueueSchema is what is sampled of a queue: its length, then what happened to its messages,
// of which those that concern publishers alone are left out, and its dead letters.
var QueueSchema = slices.Concat(LengthSchema, MessageSchema[:1], MessageSchema[ofPublishers:], Schema{{Name: "disk_reads", Family: Rates}, {"messages_dlx", Lengths, true}})

// ofPublishers is how many columns of MessageSchema come before those of deliveries.
const ofPublishers = 4

// Publishes is the column of QueueSchema that counts what has come to a queue.
var Publishes = len(LengthSchema)

// DeadLetters is the column of QueueSchema that says how many wait to leave.
var DeadLetters = len(QueueSchema) - 1

// AppendQueueRow appends to a row how a queue stands, by QueueSchema.
func AppendQueueRow(row []uint64, ready, unacked, deadLetters uint64, t *Tally) []uint64 {
	return append(row,
		ready+unacked, ready, unacked, t[Publish],
		t[Deliver], t[DeliverNoAck], t.DeliverGet(), t[Get], t[GetNoAck], t[GetEmpty], t[Redeliver], t[Ack], t[DiskRead], deadLetters)
}

// ChurnSchema is churn_rates, in the order of Churn.
var ChurnSchema = func() (s Schema) {
	for _, name := range churnNames {
		s = append(s, Column{Name: name, Family: Lengths}) // as in RabbitMQ
	}
	return s
}()
