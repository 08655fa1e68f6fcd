package mqttcopy

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/mqttstate"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/cmd/node/internal/standby/setsync"
	"github.com/warrenmq/warren/internal/budget"
	"github.com/warrenmq/warren/internal/standby/pair"
	"github.com/warrenmq/warren/internal/varint"
)

var errMoving = errors.New("the primary is still moving them to a queue group; the next round tries again")

// retained is the set of retained messages. scan.go describes the values.
type retained struct {
	cfg     *Config
	digest  atomic.Pointer[retainedDigests]
	batches atomic.Uint64 // the number of the latest batch that this process has proposed
}

// retainedDigests is immutable. For each bucket, the fingerprints and the hashes come from the same read.
type retainedDigests struct {
	pairID               string
	group                uint64
	version              []byte // the store's version before the tables were brought up to date; nil while they are incomplete
	fingerprints, hashes *setsync.Table
}

type retainedView struct {
	*retained
	pairID string
	group  uint64 // 0 if the cluster has never stored a message
}

// View implements setsync.Store.
func (s *retained) View(ctx context.Context, p pair.State) (setsync.View, error) {
	if err := s.cfg.Current(ctx); err != nil {
		return nil, err
	}
	v := &retainedView{retained: s, pairID: p.ID}
	var inMeta, moving bool
	s.cfg.Store.Read(func(state *mqttstate.State) {
		v.group, inMeta = state.RetainedGroup(), state.Stats().RetainedMessages > 0
		moving = slices.ContainsFunc(state.ForwardsAfter(0), func(f mqttstate.Forward) bool { return f.Action == queue.RetainedMigrate })
	})
	var err error
	switch {
	case p.Role != pair.Standby && (inMeta || moving):
		err = errMoving
	case inMeta: // the move turns the standby's own messages into forwards, which its promotion discards
		v.group, _, err = s.place(ctx, p)
	}
	return v, err
}

// Digests implements setsync.View. It keeps its progress if it fails.
func (v *retainedView) Digests(ctx context.Context) (*setsync.Table, error) {
	if v.group == 0 {
		return new(setsync.Table), nil
	}
	d := retainedDigests{pairID: v.pairID, group: v.group, fingerprints: new(setsync.Table), hashes: new(setsync.Table)}
	if cached := v.digest.Load(); cached != nil && cached.pairID == d.pairID && cached.group == d.group {
		d = *cached
	}
	response, err := v.cfg.Store.Scan(ctx, v.group, append([]byte{scanFingerprints}, d.version...))
	if err != nil {
		return nil, err
	}
	r := varint.NewReader(response)
	version := slices.Clone(r.Bytes())
	if r.Done() && slices.Equal(version, d.version) {
		return d.hashes, nil
	}
	current := setsync.ReadTable(&r)
	if !r.Done() {
		return nil, errScan
	}
	d.version = nil
	for buckets := range current.Differences(d.fingerprints) {
		var fingerprints, hashes setsync.Table
		err := v.scan(ctx, buckets, func(item setsync.Item, fingerprint uint64) error {
			fingerprints.Add(setsync.Bucket(item.Key), fingerprint)
			hashes.Add(setsync.Bucket(item.Key), setsync.Hash(v.pairID, item))
			return nil
		})
		if err != nil {
			return nil, err
		}
		d.fingerprints, d.hashes = d.fingerprints.Replace(buckets, &fingerprints), d.hashes.Replace(buckets, &hashes)
		v.digest.Store(new(d))
	}
	d.version = version
	v.digest.Store(&d)
	return d.hashes, nil
}

// Scan implements setsync.View.
func (v *retainedView) Scan(ctx context.Context, buckets *setsync.Selection, visit func(setsync.Item) error) error {
	if v.group == 0 {
		return nil
	}
	return v.scan(ctx, buckets, func(item setsync.Item, _ uint64) error { return visit(item) })
}

// scan passes each message with its fingerprint.
func (v *retainedView) scan(ctx context.Context, buckets *setsync.Selection, visit func(setsync.Item, uint64) error) error {
	memory := v.cfg.Memory.Account(budget.Replaying, "")
	defer memory.Close()
	for from := appendKey(nil, "", ""); len(from) > 0; {
		page, err := v.cfg.Store.Scan(ctx, v.group, append(buckets.Append([]byte{scanMessages}), from...))
		if err != nil {
			return err
		}
		memory.Set(int64(len(page)))
		r := varint.NewReader(page)
		for from = r.Bytes(); r.Len() > 0; {
			fingerprint, item := r.Uint64(), setsync.ReadItem(&r)
			if r.Failed() {
				break
			}
			if err := visit(item, fingerprint); err != nil {
				return err
			}
		}
		if r.Failed() {
			return errScan
		}
	}
	return nil
}
