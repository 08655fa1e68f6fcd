package core

// bufferUse counts the bytes of a client's partial messages and open transactions.
type bufferUse struct {
	bytes    uint64
	reported int64 // the part that Broker.buffered includes
}

// bufferStep is how far a client's usage may differ from the reported value, so that small messages do not touch the
// shared counter.
const bufferStep = 64 << 10

// Reserve accounts for bytes buffered for the client, such as a partial message. It fails if the per-client limit is
// exceeded, or if the node-wide limit is exceeded and this client is using more than its share.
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

// reportBuffered adds a large change to the node's total and returns that total. It returns 0 for a small change.
func (c *Client) reportBuffered() (total int64) {
	change := int64(c.buffer.bytes) - c.buffer.reported
	if -bufferStep < change && change < bufferStep {
		return 0
	}
	c.buffer.reported += change
	return c.b.buffered.Add(change)
}
