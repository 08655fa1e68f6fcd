package topology

// ChangesNothing reports whether c declares or binds something that exists, or unbinds or deletes something that does not. Apply only
// reads the definitions for such a command, although it may still refuse the command.
func (t *Topology) ChangesNothing(c Command) bool {
	switch c := c.(type) {
	case DeclareExchange:
		return t.Exchange(c.Exchange.VHost, c.Exchange.Name) != nil
	case DeleteExchange:
		return t.Exchange(c.VHost, c.Name) == nil
	case DeclareQueue:
		return t.LiveQueue(c.Queue.VHost, c.Queue.Name) != nil
	case DeleteQueue:
		q := t.Queue(c.VHost, c.Name)
		return q == nil || (c.ID != 0 && c.ID != q.ID)
	case DeleteOwned:
		return len(t.QueuesOf(c.Owner)) == 0
	case Bind:
		b := &c.Binding
		return t.Bound(b) && (b.ToExchange || t.LiveQueue(b.VHost, b.Destination) != nil)
	case Unbind:
		return !t.Bound(&c.Binding)
	}
	return false
}
