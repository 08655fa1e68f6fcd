package roles

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// Rejoin makes a fenced cluster the standby of its peer, with the pair's stored addresses and credentials. The new copy replaces the
// cluster's data, so Rejoin refuses if that may have changed since the given state. Like Follow, it continues if ctx ends.
// An empty ownCACert selects the system's authorities.
func (r *Roles) Rejoin(ctx context.Context, fenced pair.State, ownCACert, caller string) (standby.Status, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), followTimeout)
	defer cancel()
	s, err := r.current(ctx)
	switch {
	case err != nil, s.Role == pair.Standby: // a concurrent fail-back has finished
		return r.describe(s, err)
	case !s.SameFencing(&fenced):
		return standby.Status{}, standby.Conflict("this cluster's role has changed meanwhile; check standby_status on both")
	}
	status, err := r.followFrom(ctx, s, &standby.FollowRequest{
		URLs: s.Peer.URLs, User: s.Peer.User, Password: s.Peer.Password, CACert: s.Peer.CACert, OwnCACert: ownCACert,
		MaxLagSeconds: s.MaxLag.Seconds(), Overwrite: true,
		AllowPlaintext: true, // the operator has permitted these URLs before
	}, caller)
	if errors.Is(err, errOvertaken) {
		return r.describe(r.current(ctx))
	}
	return status, err
}
