package budget

// Use is a purpose for which a node holds memory.
type Use uint8

// Receiving through Unacked, and Queries, count as traffic. Traffic waits for memory. The remaining values count as long-lived data.
// Long-lived data never waits, and it reduces the memory available for traffic.
const (
	Receiving    Use = iota // messages that are being read from clients
	Transactions            // messages of open transactions
	Publishing              // batches that wait for their commit
	Reading                 // bodies on a queue's leader, on their way to an edge
	Delivering              // deliveries that are not yet written to their client
	Replaying               // retained MQTT messages on their way to a new subscription
	Unacked                 // records of unacknowledged messages
	Caches                  // cached log entries
	Queued                  // messages of transient queues, and indexes of stored messages
	Definitions             // queues, exchanges, bindings and MQTT sessions
	Connections             // client connections, with their channels and consumers
	Queries                 // listings, reports and exports of the HTTP API, and per-object metrics

	numUses
)

var useNames = [numUses]string{
	"receiving", "transactions", "publishing", "reading", "delivering", "replaying", "unacked", "caches", "queued", "definitions", "connections",
	"queries",
}

// String returns the name of the use in metrics and in the HTTP API.
func (u Use) String() string { return useNames[u] }

func (u Use) isTraffic() bool { return u <= Unacked || u == Queries }
