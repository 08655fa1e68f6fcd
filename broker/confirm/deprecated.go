package confirm

// Deprecated: Use Listener.
type Hearer = Listener

// Deprecated: Use Notify.
func (r Receipt) Tell(err error) { r.Notify(err) }
