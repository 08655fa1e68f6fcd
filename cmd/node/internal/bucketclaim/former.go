package bucketclaim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/objectstore"
)

const (
	// revoked replaces the token of a claim. No node has it, so the claim's node finds itself overtaken.
	revoked = "revoked by a forced recovery"
	// maxFormerClaims limits the memory and the requests for the claims below a former ID.
	maxFormerClaims = 1024
)

// formerClaim is a node's claim below the ID that its cluster had before a forced recovery.
type formerClaim struct {
	Cluster string   `json:"cluster"`
	Tokens  []string `json:"tokens"`
}

// formerWatch is the start of an unbroken series of reads of the claims below the former ID.
type formerWatch struct {
	tokens map[string]string // by node; nil before the first read
	since  time.Time
}

// revokeFormer keeps the lost nodes' disks from deleting the objects below the former ID, which the recovered cluster still reads. It revokes
// the claims there if this node holds its own, and no node renews one during watchTime. Otherwise, this cluster may be a recovered copy.
func (o *Ownership) revokeFormer(ctx context.Context) error {
	o.mu.Lock()
	r := o.record
	o.mu.Unlock()
	if r.Former == nil {
		return nil
	}
	cluster, watch := r.Former.Cluster, o.former
	o.former = formerWatch{} // a failure restarts the watch
	tokens, err := o.readClaims(ctx, cluster)
	if err != nil {
		return err
	}
	if watch.tokens == nil {
		watch = formerWatch{tokens, time.Now()}
	}
	switch own, found := tokens[o.cfg.Self]; {
	case !found || own == revoked:
	case !slices.Contains(r.Former.Tokens, own) || !maps.Equal(tokens, watch.tokens):
		o.cfg.Logger.Warn("another cluster uses the former cluster ID, and can delete the objects below it", "former_id", cluster)
	case time.Since(watch.since) < watchTime:
		o.former = watch
		return nil
	default:
		delete(tokens, o.cfg.Self) // it comes last, so that the node still holds it after a failure
		for _, node := range append(slices.Sorted(maps.Keys(tokens)), o.cfg.Self) {
			if err := objectstore.Write(ctx, o.cfg.Store, claimKey(cluster, node), []byte(revoked)); err != nil {
				return err
			}
		}
		o.cfg.Logger.Info("claims below the former cluster ID revoked", "former_id", cluster)
	}
	r.Former = nil
	o.mu.Lock()
	o.record = r
	o.mu.Unlock()
	return o.save(r)
}

func (o *Ownership) readClaims(ctx context.Context, cluster string) (map[string]string, error) {
	tokens := make(map[string]string)
	for node, err := range o.listClaims(ctx, cluster) {
		if err != nil {
			return nil, err
		}
		if len(tokens) == maxFormerClaims {
			return nil, fmt.Errorf("%s has more than %d claims; delete them", claimKey(cluster, ""), maxFormerClaims)
		}
		token, _, err := objectstore.Read(ctx, o.cfg.Store, claimKey(cluster, node), maxTokenBytes)
		if err != nil {
			return nil, err
		}
		tokens[node] = string(token)
	}
	return tokens, nil
}
