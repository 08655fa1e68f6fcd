// Package streamimport reads the remote messages of tiered streams from a bucket, without their cluster, and presents each stream as a
// backup. It only lists and reads objects, and trusts none of them.
//
// A backup states its number of messages in advance, so a stream is read twice: Scan finds the intact messages, and Backup reads exactly
// those again.
package streamimport

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/cluster/internal/streamfile"
	"github.com/warrenmq/warren/internal/objectstore"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
)

// These limit the memory for the contents of a bucket. A million objects of the default size hold 64 TiB.
const (
	maxManifests     = 100_000
	maxManifestBytes = 256 << 20 // of all manifests together
	maxObjects       = 4 << 20   // of one stream
)

// Bucket reads the streams below one prefix.
type Bucket struct {
	Store objectstore.Store
	// SkipUnreadable makes Scan record a gap instead of failing with manifest.ErrUnreadable.
	SkipUnreadable bool
}

// Manifests reads the manifests of one cluster, or of all if cluster is "". An invalid manifest is an entry with an error, and so is a
// stream whose objects no manifest describes.
func (b Bucket) Manifests(ctx context.Context, cluster string) ([]manifest.Entry, error) {
	entries, uploaded, err := b.listStreams(ctx, cluster)
	if err != nil {
		return nil, err
	}
	size := 0
	for i := range entries {
		e := &entries[i]
		content, _, err := objectstore.Read(ctx, b.Store, e.Key(), manifest.MaxBytes+1)
		if isOutage(ctx, err) {
			return nil, err
		}
		if size += len(content); size > maxManifestBytes {
			return nil, fmt.Errorf("the manifests in %s are larger than %d bytes", b.Store.URL(), maxManifestBytes)
		}
		if e.Err = err; err == nil {
			e.Manifest, e.Err = manifest.Decode(content)
		}
		delete(uploaded, e.Location)
		for _, former := range e.FormerClusters {
			delete(uploaded, manifest.Location{Cluster: former, Group: e.Group, Stream: e.Stream})
		}
	}
	for l, written := range uploaded {
		err := fmt.Errorf("the objects below %s have no manifest; it was deleted, or no node of version 0.5.0 or later has led the stream",
			streamfile.StreamPrefix(l.Cluster, l.Group, l.Stream))
		entries = append(entries, manifest.Entry{Location: l, Written: written, Err: err})
	}
	slices.SortFunc(entries, func(x, y manifest.Entry) int {
		return cmp.Or(cmp.Compare(x.Cluster, y.Cluster), cmp.Compare(x.Group, y.Group), cmp.Compare(x.Stream, y.Stream))
	})
	return entries, nil
}

// listStreams returns an unread entry for each manifest, and the time of the latest upload of each stream that has objects.
func (b Bucket) listStreams(ctx context.Context, cluster string) (entries []manifest.Entry, uploaded map[manifest.Location]time.Time, err error) {
	prefix := ""
	if cluster != "" {
		prefix = cluster + "/"
	}
	uploaded = make(map[manifest.Location]time.Time)
	for o, err := range b.Store.List(ctx, prefix) {
		if err != nil {
			return nil, nil, err
		}
		uploader, _, _ := strings.Cut(o.Key, "/")
		if l, ok := manifest.ParseKey(o.Key); ok {
			entries = append(entries, manifest.Entry{Location: l, Written: o.Modified})
		} else if id, ok := streamfile.ParseObjectKey(uploader, o.Key); ok {
			if l := (manifest.Location{Cluster: uploader, Group: id.Group, Stream: uint64(id.Queue)}); !o.Modified.Before(uploaded[l]) {
				uploaded[l] = o.Modified
			}
		}
		if max(len(entries), len(uploaded)) > maxManifests {
			return nil, nil, fmt.Errorf("%s has more than %d streams", b.Store.URL(), maxManifests)
		}
	}
	return entries, uploaded, nil
}

// isOutage reports whether a failure concerns more than the object that was requested.
func isOutage(ctx context.Context, err error) bool {
	cause := objectstore.CauseOf(err)
	return err != nil && (ctx.Err() != nil || cause == objectstore.Unreachable || cause == objectstore.Slow || cause == objectstore.NoBucket)
}

// object is a listed object of a stream.
type object struct {
	streamfile.ID
	uploader string
	size     int64 // as listed
	rank     int   // of overlapping objects, the one with the highest rank is restored
}

func (o *object) key() string { return o.ObjectKey(o.uploader) }

// objects lists the distinct objects that have messages of the stream, in descending order of their ends. Those before its start are left
// over from retention.
func (b Bucket) objects(ctx context.Context, e *manifest.Entry) (list []*object, err error) {
	for _, uploader := range slices.Concat([]string{e.Cluster}, e.FormerClusters) {
		for o, err := range b.Store.List(ctx, streamfile.StreamPrefix(uploader, e.Group, e.Stream)) {
			if err != nil {
				return nil, err
			}
			id, ok := streamfile.ParseObjectKey(uploader, o.Key)
			if ok && 0 < id.First && id.First <= id.Last && e.First <= id.Last && id.Last <= manifest.MaxSeq {
				list = append(list, &object{ID: id, uploader: uploader, size: o.Size})
			}
			if len(list) > maxObjects {
				return nil, fmt.Errorf("the stream has more than %d objects", maxObjects)
			}
		}
	}
	slices.SortStableFunc(list, func(x, y *object) int {
		return cmp.Or(cmp.Compare(y.Last, x.Last), cmp.Compare(x.First, y.First), cmp.Compare(x.Checksum, y.Checksum))
	})
	return slices.CompactFunc(list, func(x, y *object) bool { return x.ID == y.ID }), nil
}

// rank ranks the result of Bucket.objects. Objects overlap if a salvage has cut intact parts from one, or if the cluster has gone back to
// an earlier state and continued. Modification times prove nothing, because copying a bucket changes them.
func (s *Stream) rank(ctx context.Context, list []*object, skipUnreadable bool) error {
	const corruptWhole, currentCluster, endsInManifest, intactWhole = -1, 1, 2, 3
	end := s.entry.Last // the stream has an object that ends here, so a single candidate must be that object
	for i, o := range list {
		last := i == len(list)-1
		if o.Last == end && (last || list[i+1].Last < end) && (i == 0 || list[i-1].Last > end) {
			o.rank, end = endsInManifest, o.First-1
		} else if o.uploader == s.entry.Cluster {
			o.rank = currentCluster
		}
		if !last && list[i+1].IsPartOf(o.ID) { // an operator may have put an intact copy back
			trial := &Stream{store: s.store, entry: s.entry}
			if err := trial.scanOrSkip(ctx, o, o.First, skipUnreadable); err != nil {
				return err
			}
			if o.rank = intactWhole; len(trial.Report.Gaps) > 0 {
				o.rank = corruptWhole
			}
		}
	}
	return nil
}

// disjoint returns objects that share no offset, in ascending order, and the keys of the others. It fails if the ranks do not decide.
func disjoint(list []*object) (chosen []*object, superseded []string, err error) {
	var conflicts []string
	slices.SortStableFunc(list, func(x, y *object) int { return cmp.Compare(y.rank, x.rank) })
	for _, o := range list { // chosen is descending, so that the usual insertion is at its end
		at, _ := slices.BinarySearchFunc(chosen, o.Last, func(c *object, last uint64) int { return cmp.Compare(last, c.First) })
		if at == len(chosen) || chosen[at].Last < o.First {
			chosen = slices.Insert(chosen, at, o)
		} else if superseded = append(superseded, o.key()); chosen[at].rank == o.rank {
			conflicts = append(conflicts, chosen[at].key()+" and "+o.key())
		}
	}
	if len(conflicts) > 0 {
		return nil, nil, fmt.Errorf("these objects share offsets, and the bucket does not show which ones the cluster has abandoned: %s; "+
			"move one of each pair out of the prefix (in the original bucket, the abandoned one is older)", strings.Join(conflicts, ", "))
	}
	slices.Reverse(chosen)
	return chosen, superseded, nil
}
