package stats

import "sync/atomic"

// Connection counts the traffic on a client's socket. The numbers of reads and writes stand in for RabbitMQ's packet counts.
type Connection struct {
	ReceivedBytes, Reads atomic.Uint64
	SentBytes, Writes    atomic.Uint64
}

// Received counts a read.
func (c *Connection) Received(bytes int) {
	c.ReceivedBytes.Add(uint64(bytes))
	c.Reads.Add(1)
}

// Sent counts a write.
func (c *Connection) Sent(bytes int) {
	c.SentBytes.Add(uint64(bytes))
	c.Writes.Add(1)
}

// ConnectionSchema lists the sampled metrics of a connection.
var ConnectionSchema = Schema{{Name: "recv_oct", Family: Data}, {Name: "send_oct", Family: Data}}

// Row returns the current values in ConnectionSchema order.
func (c *Connection) Row() []uint64 { return []uint64{c.ReceivedBytes.Load(), c.SentBytes.Load()} }
