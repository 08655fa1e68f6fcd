package core

// bufferUse counts the bytes of a client's partial messages and open transactions.
type bufferUse struct {
	bytes    uint64
	reported int64 // the byte count already added to Broker.buffered
}

// bufferStep is how much a client's buffered bytes must change before the node-wide counter is updated. Small messages therefore do not
// contend on that counter.
const bufferStep = 64 << 10

// Reserve accounts for bytes buffered for the client, such as a partial message. It fails if the client would exceed its own limit. While
// the node-wide limit is exceeded, it also fails if the client would hold more than an equal share of that limit.
func (c *Client) Reserve(bytes uint64) error {
	if c.buffer.bytes+bytes > c.cfg.AssemblyBytes {
		return errorf(ResourceError, "more than %d bytes of unfinished messages on one connection", c.cfg.AssemblyBytes)
	}
	c.buffer.bytes += bytes
	if total := c.reportBuffered(); total > int64(c.cfg.AssemblyTotal) && c.buffer.bytes > c.cfg.AssemblyTotal/uint64(max(1, c.b.Open())) {
		c.Unreserve(bytes)
		return errorf(ResourceError, "more than %d bytes of unfinished messages on all connections", c.cfg.AssemblyTotal)
	}
	return nil
}

// Unreserve undoes Reserve.
func (c *Client) Unreserve(bytes uint64) {
	c.buffer.bytes -= bytes
	c.reportBuffered()
}

// reportBuffered adds the change in this client's buffered bytes to the node-wide total, and returns that total. If the change is smaller
// than bufferStep, it does nothing and returns 0.
func (c *Client) reportBuffered() (total int64) {
	change := int64(c.buffer.bytes) - c.buffer.reported
	if -bufferStep < change && change < bufferStep {
		return 0
	}
	c.buffer.reported += change
	return c.b.buffered.Add(change)
}
