package pair

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/remedy"
)

// Offer is a cluster's request to be a primary's standby. Both clusters derive their states from it.
type Offer struct {
	// Standby is the requester's report. For a new copy, its Shift is the requester's last queue ID.
	Standby Report `json:"standby"`
	Name    string `json:"name"`
	// NewCopy is false if the offer only updates the settings of an existing pair.
	NewCopy   bool `json:"new_copy"`
	HasQueues bool `json:"has_queues"`

	PrimaryURLs []string      `json:"primary_urls"`
	URLs        []string      `json:"urls"`
	User        string        `json:"user"`
	Password    string        `json:"password"`
	CACert      string        `json:"ca_cert"` // verifies the standby
	MaxLag      time.Duration `json:"max_lag"`

	// A new copy has LocalUsers as its local users if the requester is already part of the primary's pair, and otherwise NewPairUsers.
	LocalUsers   []string `json:"local_users"`
	NewPairUsers []string `json:"new_pair_users"`
}

// Acceptance is the primary's response to an Offer.
type Acceptance struct {
	Primary Report `json:"primary"`
	Name    string `json:"name"`
	// PastIDs is the highest ID below all of the primary's present and future queues. The shift need not make room for those IDs. If it
	// did, each new copy would add the last IDs of both clusters, which would then grow exponentially.
	PastIDs int64 `json:"past_ids"`
}

// CheckFollow returns an error if the cluster may not follow a primary. Otherwise it reports whether a new copy must begin. The caller
// must check that an unpaired cluster is empty, unless overwrite is set.
func (s *State) CheckFollow(overwrite bool) (newCopy bool, err error) {
	switch {
	case s.Role == Primary:
		return false, remedy.With(fmt.Errorf("this cluster is the primary of %q; to make it a standby, run switchover on that cluster, "+
			"or run forget_standby here first", s.Peer.Name),
			remedy.Run(remedy.Intended, "switchover --yes").OnOther(true), remedy.Run(remedy.OtherClusterLost, "forget_standby --yes"))
	case s.Role == Fenced && !overwrite:
		return false, remedy.With(errors.New("this cluster is fenced, and may have the last copy of some messages; "+
			"run failback, or save them with backup --unreplicated and then run follow with --overwrite"), remedy.Run("", "failback --yes"))
	case s.Role == Standby && s.Switchover.Active:
		return false, remedy.With(errors.New("a switchover is in progress; wait for it, or run switchover --abort"), remedy.Run(remedy.Lasts, "switchover --abort"))
	}
	return overwrite || s.Role == None, nil
}

// Accept makes the cluster the primary of the offering one. The ID is used if that begins a new pair.
func (s *State) Accept(o Offer, id string, hasQueues bool, now time.Time) error {
	if err := s.checkOffer(&o, hasQueues); err != nil {
		return err
	}
	local := s.LocalUsers
	if o.NewCopy {
		local = o.localUsers(cmp.Or(s.ID, id))
	}
	if slices.Contains(local, o.User) {
		return fmt.Errorf("the user %q is one of the standby's local users, which are not copied, so it cannot be the user of the link; "+
			"create a user with another name and the tag \"standby\" on the primary", o.User)
	}
	if o.NewCopy && o.Standby.ID == s.Former.ID {
		s.Former = Former{}
	}
	if s.Role == None { // a later shift is taken from the standby's reports, because the copy that it offers may never begin
		s.ID, s.Role, s.Generation, s.Odd, s.Shift = id, Primary, 1, true, -o.Standby.Shift
	}
	s.Peer = Peer{
		ClusterID: o.Standby.ClusterID, Name: o.Name, URLs: o.URLs, User: o.User, Password: o.Password, CACert: o.CACert,
		Role: s.Peer.Role, Generation: s.Peer.Generation,
	}
	s.URLs, s.MaxLag, s.MaxLagSuspended = o.PrimaryURLs, o.MaxLag, s.MaxLagSuspended && o.MaxLag == s.MaxLag
	if o.Standby.ID == s.ID { // the offering cluster has ended its attempts, so a late report of one must not fence this cluster
		s.Switchover = Switchover{Attempt: max(s.Switchover.Attempt, o.Standby.Attempt)}
	}
	if o.NewCopy {
		s.LocalUsers = local
		s.Progress = Progress{Since: now, Reported: now}
	}
	return nil
}

func (s *State) checkOffer(o *Offer, hasQueues bool) error {
	if err := o.Standby.check(); err != nil {
		return err
	}
	known := s.Role != None && o.Standby.ID == s.ID // a forced recovery changes only the cluster's ID
	switch {
	case s.Role == Standby:
		return fmt.Errorf("the cluster to follow is itself a standby of %q; follow a primary", s.Peer.Name)
	case s.Role == Fenced:
		return fmt.Errorf("the cluster to follow is fenced; follow its peer %q, or promote it first", s.Peer.Name)
	case s.Role == Primary && !known && o.Standby.ClusterID != s.Peer.ClusterID:
		return fmt.Errorf("the cluster to follow already has the standby %q; to replace it, run forget_standby on the primary first. "+
			"The forgotten cluster keeps its data and receives no more; an old primary is still fenced if it returns", s.Peer.Name)
	case !known && o.HasQueues && !hasQueues:
		return errors.New("the cluster to follow has no queues and is not this cluster's primary, so following it would " +
			"delete all queues here; check the address, or run promote --force if the primary is lost")
	case !known && !o.NewCopy:
		return errors.New("the cluster to follow is not this standby's primary, or has forgotten it; check the address. " + unpairedAdvice)
	case known && o.Standby.Generation > s.Generation, known && !o.NewCopy && o.Standby.Generation != s.Generation:
		return errors.New("one of the clusters has been promoted, and the other has not learned of it yet; " +
			"check standby_status on both")
	}
	return nil
}

// Follow makes the cluster the standby of the primary that has accepted its offer. caCert verifies the primary.
func (s *State) Follow(o Offer, a Acceptance, caCert string, now time.Time) error {
	p := a.Primary
	if err := p.check(); err != nil {
		return err
	}
	if p.Role != Primary || p.ID == "" || p.Generation == 0 || a.PastIDs < 0 || a.PastIDs > maxID ||
		(!o.NewCopy && (p.ID != s.ID || p.Generation != s.Generation)) {
		return errors.New("the primary's response does not match the request; check that both clusters run the same release")
	}
	was, is := o.Standby, s.Report(o.Standby.ClusterID)
	if was.Shift = is.Shift; was != is {
		return errors.New("this cluster's role changed while it contacted the primary; check standby_status, and try again")
	}
	s.Switchover = Switchover{Attempt: max(s.Switchover.Attempt, p.Attempt)}
	s.Peer = Peer{
		ClusterID: p.ClusterID, Name: a.Name, URLs: o.PrimaryURLs, User: o.User, Password: o.Password, CACert: caCert,
		Role: Primary, Generation: p.Generation,
	}
	s.URLs, s.MaxLag = o.URLs, o.MaxLag
	if !o.NewCopy {
		return nil
	}
	s.ID, s.Role, s.Generation, s.Odd = p.ID, Standby, p.Generation, p.Generation%2 == 0
	s.UsedIDs, s.Shift = o.Standby.Shift, o.Standby.Shift-a.PastIDs
	s.LocalUsers, s.Promotion = o.localUsers(p.ID), Promotion{}
	s.Closed, s.Frozen, s.ClosedAt = true, true, now
	s.Epoch++
	s.CopyEpoch = s.Epoch
	s.Progress = Progress{Since: now, Reported: now}
	return nil
}

// localUsers returns the local users of a new copy in the pair with the given ID.
func (o *Offer) localUsers(pairID string) []string {
	if o.Standby.ID == pairID {
		return o.LocalUsers
	}
	return o.NewPairUsers
}
