// Package bucketclaim decides whether a cluster owns the objects below its ID in the object store. A copy of the data directories has the
// same ID and the same state, so the decision rests on what a copy does not share with its original.
//
// Each node keeps a claim in the store: a random token that it replaces regularly, after saving the new one in its data directory. A node
// holds its claim if the store has one of its tokens, and the data directory is the one that saved the token (see Location). A copy of the
// files therefore never holds a claim, and a copy of the disk holds none once the original has renewed it. On another disk or after a
// reboot, a node first watches its claim, because the original may be about to renew it.
//
// The cluster owns the objects if more of its responding nodes hold their claims than have lost or still watch them, or if the store has no
// claim at all. Each node of an owning cluster then writes its claim, so new and moved nodes need no operator. The protocol uses no
// conditional writes. If two copies write a claim at the same time, one of them finds the other's token at its next check.
//
// Two starts prove nothing, because a copy looks the same: one that finds objects but no claims, and one in which every claim was only
// watched. The cluster then uploads as usual, but deletes no object for keepTime, or until Take. That includes later objects, because an
// original without claims may upload to the same keys.
//
// Ownership.writing is taken before Ownership.mu.
package bucketclaim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/log"
	"github.com/warrenmq/warren/internal/backoff"
	"github.com/warrenmq/warren/internal/nodepb"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/wait"
)

const (
	// renewEvery is the time between two renewals of a claim.
	renewEvery = 30 * time.Second
	// watchTime is how long a node looks for a renewal by another process. It misses a process that is stopped or cannot write to the store.
	watchTime = 75 * time.Second
	// maxTokenBytes limits what is read of a claim.
	maxTokenBytes = 256
)

type standing = nodepb.ClaimStanding

const (
	none      = nodepb.ClaimStanding_CLAIM_NONE
	held      = nodepb.ClaimStanding_CLAIM_HELD
	watched   = nodepb.ClaimStanding_CLAIM_WATCHED
	copied    = nodepb.ClaimStanding_CLAIM_COPIED
	overtaken = nodepb.ClaimStanding_CLAIM_OVERTAKEN
)

// ErrWaiting means that the ownership will be known shortly.
var ErrWaiting = errors.New("the node is still checking that no other process renews its cluster's claims in the object store")

// DoubtError means that the cluster may be a copy. Only Take ends that.
type DoubtError struct{ Reason string }

func (e *DoubtError) Error() string {
	return "this cluster may not own its objects, because " + e.Reason + "; run warrenctl doctor"
}

// Peers reaches the other nodes of the cluster, by their ServerIDs.
type Peers interface {
	Members() []string // all nodes, including this one
	Running() []string // without this one
	// Standing calls Ownership.report on a node. A node that has no Ownership has no claim.
	Standing(ctx context.Context, node string, fresh bool) (report, error)
	// Take calls Ownership.takeOwn on a node, if that has an Ownership.
	Take(ctx context.Context, node string) error
}

// Config configures an Ownership. All fields are required.
type Config struct {
	Store     objectstore.Store
	Self      string        // ServerID
	ClusterID func() string // known once Run is called, and read only then
	Peers     Peers
	Disk      log.FS
	Path      string // of the file with the node's tokens
	Location  Location
	Logger    *slog.Logger
}

// Ownership renews a node's claim, and checks whether its cluster owns the objects.
type Ownership struct {
	cfg     Config
	loaded  chan struct{} // closed when cluster and record are set
	cluster string        // the ID at the start; a forced recovery changes it before the process exits
	writing chan struct{} // full while the record or a claim is being written
	pruned  []string      // the members at the latest removal of other claims; guarded by writing
	former  formerWatch   // guarded by writing

	mu           sync.Mutex
	record       record
	watching     bool      // whether the claim may belong to a process that still runs
	watchedSince time.Time // the first of an unbroken series of reads
	latest       standing
	stored       string            // the token that the latest read has found
	reported     map[string]report // the latest response of each other node
	doubt        string            // the reason of the latest DoubtError, until the cluster owns the objects
	keepUntil    int64             // as in record, but as of the latest check
	foundEmpty   bool              // whether a check since the latest renewal has found neither claims nor objects
}

// New returns an Ownership. Call Run as well.
func New(cfg Config) *Ownership {
	return &Ownership{cfg: cfg, loaded: make(chan struct{}), writing: make(chan struct{}, 1), reported: make(map[string]report)}
}

// Run renews the node's claim while its cluster owns the objects, until ctx ends.
func (o *Ownership) Run(ctx context.Context) error {
	logged, pauses := "", backoff.Exponential{First: time.Second, Limit: renewEvery}
	for pause := time.Duration(0); wait.Sleep(ctx, pause) && ctx.Err() == nil; {
		err := o.step(ctx)
		if pause = pauses.Next(); err == nil {
			pause, logged = renewEvery, ""
			pauses.Reset()
		} else if errors.Is(err, ErrWaiting) {
			pause = min(pause, 5*time.Second)
		} else if ctx.Err() == nil && objectstore.CauseOf(err) == "" && err.Error() != logged { // the monitor logs the store's failures
			logged = err.Error()
			o.cfg.Logger.Warn("cannot renew the claim to the objects of tiered streams", "error", err)
		}
	}
	return nil
}

func (o *Ownership) step(ctx context.Context) error {
	return o.write(ctx, func() error {
		var saveErr error
		if !o.isLoaded() {
			saveErr = o.load()
		}
		if err := o.Check(ctx); err != nil {
			return cmp.Or(saveErr, err)
		}
		o.mu.Lock()
		keepUntil := o.keepUntil
		o.mu.Unlock()
		if err := o.renew(ctx, keepUntil); err != nil {
			return err
		}
		if members := slices.Sorted(slices.Values(o.cfg.Peers.Members())); slices.Contains(members, o.cfg.Self) && !slices.Equal(members, o.pruned) {
			// An old copy of removed nodes would otherwise hold their claims forever.
			if err := o.deleteClaims(ctx, members); err != nil {
				return err
			}
			o.pruned = members
		}
		return o.revokeFormer(ctx)
	})
}

func (o *Ownership) write(ctx context.Context, f func() error) error {
	if !wait.Send(ctx, o.writing, struct{}{}) {
		return context.Cause(ctx)
	}
	defer func() { <-o.writing }()
	return f()
}

func (o *Ownership) isLoaded() bool {
	return wait.Closed(o.loaded)
}

// Doubt returns the reason why the cluster may not own its objects, or "". A nil Ownership has none.
func (o *Ownership) Doubt() string {
	if o == nil {
		return ""
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.doubt
}

// Check returns nil if the cluster owns its objects now. It reads the node's claim, asks the other nodes, and writes nothing.
func (o *Ownership) Check(ctx context.Context) error {
	if !o.isLoaded() {
		return ErrWaiting
	}
	own, err := o.standing(ctx, true)
	if err != nil {
		return err
	}
	claimed := true
	if own == none { // before the poll, so that it covers every claim in the listing
		if claimed, err = o.othersHaveClaims(ctx); err != nil {
			return err
		}
	}
	if !claimed {
		if err := o.noteIfEmpty(ctx); err != nil {
			return err
		}
	}
	// If this node's claim is gone, another cluster may just have taken all of them, which the other nodes have yet to notice.
	count := o.poll(ctx, own != held)
	count[own]++
	err = verdict(count, claimed)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.doubt = ""
	if doubt, ok := errors.AsType[*DoubtError](err); ok {
		o.doubt = doubt.Reason
	} else if err == nil {
		o.updateKeepUntilLocked(own)
	}
	return err
}

// verdict decides from the number of nodes in each standing.
func verdict(count map[standing]int, claimed bool) error {
	lost := count[copied] + count[overtaken]
	switch {
	case count[held] > lost+count[watched], !claimed && lost+count[watched] == 0:
		return nil
	case count[held]+count[watched] > lost:
		return ErrWaiting
	case count[overtaken] > 0:
		return &DoubtError{"another copy of its data directories has used the object store since this one was made"}
	case count[copied] > 0:
		return &DoubtError{"its data directories were copied or moved"}
	}
	return &DoubtError{"only other nodes with its cluster ID have claims in the object store"}
}

// poll counts the other nodes by their standing. Silence never helps a copy: a node that does not respond keeps its latest standing, unless
// it held its claim, which it may have lost since.
func (o *Ownership) poll(ctx context.Context, fresh bool) map[standing]int {
	running, members := o.cfg.Peers.Running(), o.cfg.Peers.Members()
	reports, failures := make([]report, len(running)), make([]error, len(running))
	var asking sync.WaitGroup
	for i, node := range running {
		asking.Go(func() {
			if reports[i], failures[i] = o.cfg.Peers.Standing(ctx, node, fresh); failures[i] != nil {
				o.cfg.Logger.Debug("node did not report on its claim to the objects", "node", node, "error", failures[i])
			}
		})
	}
	asking.Wait()
	o.mu.Lock()
	defer o.mu.Unlock()
	maps.DeleteFunc(o.reported, func(node string, r report) bool {
		return r.standing == held || r.unaware || (!slices.Contains(members, node) && !slices.Contains(running, node))
	})
	for i, node := range running {
		if failures[i] == nil {
			o.reported[node] = reports[i]
		}
	}
	count := make(map[standing]int)
	for _, r := range o.reported {
		count[r.standing]++
	}
	return count
}

// report responds to another node's poll.
func (o *Ownership) report(ctx context.Context, fresh bool) (report, error) {
	s, err := o.standing(ctx, fresh)
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.ownReportLocked(s), err
}

// standing returns the node's standing. Unless it is fresh, it is that of the latest read.
func (o *Ownership) standing(ctx context.Context, fresh bool) (standing, error) {
	if !fresh || !o.isLoaded() {
		o.mu.Lock()
		defer o.mu.Unlock()
		return o.latest, nil
	}
	token, found, err := objectstore.Read(ctx, o.cfg.Store, claimKey(o.cluster, o.cfg.Self), maxTokenBytes)
	o.mu.Lock() // after the read, so that the record has the token of a concurrent renewal
	defer o.mu.Unlock()
	if err != nil { // the store may also have kept the original from renewing the claim
		o.watchedSince = time.Time{}
		return none, err
	}
	if o.watchedSince.IsZero() {
		o.watchedSince = time.Now()
	}
	o.stored = string(token)
	switch {
	case found && !o.record.knows(o.stored):
		o.latest = overtaken
	case o.record.Location.Directory != o.cfg.Location.Directory:
		o.latest = copied
	case !found:
		o.latest = none
	case o.watching && time.Since(o.watchedSince) < watchTime:
		o.latest = watched
	default:
		o.latest = held
	}
	return o.latest, nil
}

func claimKey(cluster, node string) string { return cluster + "/claims/" + node }

// listClaims yields the nodes that have a claim below a cluster ID.
func (o *Ownership) listClaims(ctx context.Context, cluster string) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		prefix := claimKey(cluster, "")
		for object, err := range o.cfg.Store.List(ctx, prefix) {
			if !yield(strings.TrimPrefix(object.Key, prefix), err) {
				return
			}
		}
	}
}

// othersHaveClaims ignores this node's claim, because Run may just have written the first one.
func (o *Ownership) othersHaveClaims(ctx context.Context) (bool, error) {
	for node, err := range o.listClaims(ctx, o.cluster) {
		if err != nil || node != o.cfg.Self {
			return err == nil, err
		}
	}
	return false, nil
}

func (o *Ownership) deleteClaims(ctx context.Context, except []string) error {
	for node, err := range o.listClaims(ctx, o.cluster) {
		if err == nil && !slices.Contains(except, node) {
			err = o.cfg.Store.Delete(ctx, claimKey(o.cluster, node))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Take makes this cluster the owner, on an operator's word, and ends the delay of deletions. Any other cluster with the same ID loses its claims.
func (o *Ownership) Take(ctx context.Context) error {
	nodes := o.cfg.Peers.Running()
	results := make([]error, len(nodes))
	var taking sync.WaitGroup // all at once, so that a running owner has no time to take single claims back
	for i, node := range nodes {
		taking.Go(func() {
			if err := o.cfg.Peers.Take(ctx, node); err != nil {
				results[i] = fmt.Errorf("node %s: %w", node, err)
			}
		})
	}
	err := o.takeOwn(ctx)
	taking.Wait()
	if err = cmp.Or(err, errors.Join(results...)); err == nil {
		err = o.deleteClaims(ctx, append(nodes, o.cfg.Self))
	}
	if err == nil {
		err = o.Check(ctx)
	}
	if err != nil {
		return fmt.Errorf("claim the objects: %w", err)
	}
	return nil
}

func (o *Ownership) takeOwn(ctx context.Context) error {
	if !o.isLoaded() {
		return ErrWaiting
	}
	return o.write(ctx, func() error {
		o.mu.Lock()
		o.stored = o.record.newest() // an unconfirmed token may be known to another copy
		clear(o.reported)
		o.mu.Unlock()
		return o.renew(ctx, 0)
	})
}
