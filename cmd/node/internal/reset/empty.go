package reset

import "context"

// UserData describes the data that a reset would delete, or returns "" if there is none.
func (r *Resetter) UserData(ctx context.Context) (string, error) { return r.userData(ctx) }

// EmptyAfterStop reports whether a stopped node is alone and still has no user data. UserData must have returned "" before the stop.
func (r *Resetter) EmptyAfterStop() bool {
	return r.definitions() == "" && r.cfg.Retained.EmptyAfterStop() && r.alone()
}
