package roles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

const (
	followTimeout = 45 * time.Second
	// maxOffers limits how often Follow starts over because a client has declared a queue meanwhile.
	maxOffers = 5
)

var errQueueDeclared = errors.New("clients keep declaring queues on this cluster; stop them, and run follow again")

var errOvertaken = standby.Conflict("another command has made this cluster the standby meanwhile; check standby_status")

// Follow implements standby.Operator. It changes two clusters, so it continues if ctx ends.
func (r *Roles) Follow(ctx context.Context, request standby.FollowRequest, caller string) (standby.Status, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), followTimeout)
	defer cancel()
	request.OwnCACert = cmp.Or(request.OwnCACert, request.CACert)
	s, err := r.follow(ctx, &request, caller)
	for offers := 1; errors.Is(err, errQueueDeclared) && offers < maxOffers; offers++ {
		s, err = r.follow(ctx, &request, caller)
	}
	return s, err
}

func (r *Roles) follow(ctx context.Context, request *standby.FollowRequest, caller string) (standby.Status, error) {
	s, err := r.current(ctx)
	if err != nil {
		return standby.Status{}, err
	}
	return r.followFrom(ctx, s, request, caller)
}

// followFrom fails if the cluster's role or generation is no longer that of s when it would begin to follow.
func (r *Roles) followFrom(ctx context.Context, s pair.State, request *standby.FollowRequest, caller string) (standby.Status, error) {
	o, err := r.newOffer(ctx, &s, request, caller)
	if err != nil {
		return standby.Status{}, err
	}
	var accepted acceptance
	primary := pair.Peer{URLs: request.URLs, User: request.User, Password: request.Password, CACert: request.CACert}
	err = r.call(ctx, primary, standby.CallPair, o, &accepted)
	if dryrun.Active(ctx) && errors.Is(err, standby.ErrUnknownCall) {
		dryrun.Unchecked(ctx, "whether the primary accepts the user and this standby, because it runs an older release or the URL's path is wrong")
		err = nil
	} else if err != nil {
		err = remedy.With(err, s.Remedy(err.Error())...)
	}
	if err == nil && !dryrun.Active(ctx) {
		s, err = r.storeAcceptance(ctx, o, accepted.Acceptance, request)
	}
	status, err := r.describe(s, err)
	for _, c := range accepted.Checks {
		status.Checks = append(status.Checks, check(standby.SubjectReplicas, standby.Printable(c.Result), "%s", c.Text))
	}
	return status, err
}

func (r *Roles) storeAcceptance(ctx context.Context, o *offer, accepted pair.Acceptance, request *standby.FollowRequest) (pair.State, error) {
	accepted.Name = clip(accepted.Name)
	overtaken := false
	s, err := r.update(ctx, func(s *pair.State) (bool, error) {
		if overtaken = s.Role == pair.Standby && s.ID == accepted.Primary.ID && (o.Standby.Role != pair.Standby || o.Standby.ID != s.ID); overtaken {
			return false, nil
		}
		if _, last := r.cfg.Cluster.Queues(); o.NewCopy && last != o.Standby.Shift {
			return false, errQueueDeclared
		}
		if request.Recopy && len(s.Progress.Behind.Held) > 0 {
			s.Recopy = s.Progress.Behind.HeldAt
		}
		return true, s.Follow(o.Offer, accepted, request.CACert, r.cfg.Cluster.Now())
	})
	if overtaken {
		return s, errOvertaken
	}
	if err != nil {
		return s, fmt.Errorf("the primary has accepted this standby, but this cluster could not store that; "+
			"run follow again, or forget_standby on the primary: %w", err)
	}
	return s, nil
}

// newOffer checks everything that can be checked without the primary.
func (r *Roles) newOffer(ctx context.Context, s *pair.State, request *standby.FollowRequest, caller string) (*offer, error) {
	c := r.cfg.Cluster
	maxLag, err := maxLagOf(request.MaxLagSeconds)
	if err != nil {
		return nil, err
	}
	queues, last := c.Queues() // before the check for data, so that a queue declared after that check is noticed
	o := &offer{Level: c.Level(), Nodes: r.cfg.Checker.Nodes(), AllowPlaintext: request.AllowPlaintext, Offer: pair.Offer{
		Standby: s.Report(c.ID()), Name: clip(c.Name()), HasQueues: queues > 0, MaxLag: maxLag,
		PrimaryURLs: request.URLs, URLs: request.OwnURLs, User: request.User, Password: request.Password,
		CACert: request.OwnCACert,
	}}
	if len(o.URLs) == 0 {
		if o.URLs = s.URLs; len(o.URLs) == 0 {
			o.URLs = c.URLs(ctx)
			o.URLs = o.URLs[:min(len(o.URLs), maxURLs)]
		}
	}
	if o.NewCopy, err = s.CheckFollow(request.Overwrite); err != nil {
		return nil, standby.Conflict("%w", err)
	}
	if o.NewCopy {
		o.Standby.Shift, o.LocalUsers, o.NewPairUsers = last, r.existingUsers(s.LocalUsers...), r.existingUsers(r.cfg.DefaultUser, caller)
	}
	if err := cmp.Or(checkCert("the primary", request.CACert), o.validate()); err != nil {
		return nil, err
	}
	if err := level.Require("a standby", level.Fifth, o.Level); err != nil {
		return nil, standby.Conflict("%w", err)
	}
	if s.Role != pair.None || request.Overwrite {
		return o, nil
	}
	data, err := c.ReplacedData(ctx, o.NewPairUsers)
	if err == nil && data != "" {
		err = remedy.With(standby.Conflict("this cluster is not empty: it has %s; it may have the last copy of its messages, so run backup first, "+
			"and then use --overwrite to replace all its data with the primary's", data), pair.BackUpAndOverwrite()...)
	}
	return o, err
}

// existingUsers returns the names that belong to users of this cluster, sorted and without duplicates.
func (r *Roles) existingUsers(names ...string) []string {
	sorted := slices.Compact(slices.Sorted(slices.Values(names)))
	return slices.DeleteFunc(sorted, func(name string) bool { return !r.cfg.Cluster.HasUser(name) })
}
