package core

import "github.com/warrenmq/warren/internal/budget"

// ResizeReadAhead reports whether the connection may fill a read buffer of the given size with input that it does not need yet.
// The front end must also call it after the buffer has shrunk, so that other connections can use the memory.
func (c *Client) ResizeReadAhead(size int) bool { return c.readAhead.Resize(size) }

// NewResponseShare returns the share that limits the connection's unread responses. The front end's writer owns it.
func (c *Client) NewResponseShare() budget.Share {
	return c.cfg.Memory.Share(budget.Responses, c.startedVHost)
}

// startedVHost returns the client's virtual host, or "" before Start. Any goroutine may call it.
func (c *Client) startedVHost() string {
	if !c.started.Load() {
		return ""
	}
	return c.Info.VHost
}

// ShortOfMemory reports whether the budget has yet to grant the client's latest reservation.
func (c *Client) ShortOfMemory() bool { return c.buffer.short }
