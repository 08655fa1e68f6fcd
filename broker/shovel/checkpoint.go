package shovel

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/topology"
)

// checkpointPrefix identifies a JSON checkpoint. A JSON checkpoint survives changes to the shovel's runtime parameter. The older checkpoint
// format is just the remaining message count in decimal.
const checkpointPrefix = "{"

// checkpoint is the replicated progress of a shovel.
type checkpoint struct {
	Remaining   *int64   `json:"remaining,omitempty"`    // messages left for src-delete-after; nil until known
	Revision    uint64   `json:"revision,omitempty"`     // the parameter revision that Remaining belongs to
	QueueLength bool     `json:"queue_length,omitempty"` // Remaining was initialized from the source queue's length
	Position    position `json:"position,omitzero"`
}

// usesJSON reports whether the checkpoint can be saved as JSON. Releases before level 4 cannot parse JSON, but they read checkpoints only
// for shovels with src-delete-after. Below level 4, those shovels therefore keep the older format.
func (d *Definition) usesJSON(clusterLevel uint64) bool {
	return d.deleteAfter == never || clusterLevel >= level.Fourth
}

// loadCheckpoint decodes a stored checkpoint and drops any parts that no longer apply to d.
func (d *Definition) loadCheckpoint(stored []byte) (c checkpoint, err error) {
	if bytes.HasPrefix(stored, []byte(checkpointPrefix)) {
		err = json.Unmarshal(stored, &c)
	} else if len(stored) > 0 {
		c.Revision, c.Remaining = d.revision, new(int64)
		*c.Remaining, err = strconv.ParseInt(string(stored), 10, 64)
	}
	if err == nil && ((c.Remaining != nil && *c.Remaining < 0) || c.Position.Next < 0) {
		err = errors.New("negative count or offset")
	}
	if err != nil {
		return checkpoint{}, fmt.Errorf("invalid progress checkpoint; delete the shovel and create it again: %w", err)
	}
	if c.Position.Source != d.sourceFingerprint() {
		c.Position = position{}
	}
	if c.Position.Protocol != "" && c.Position.Protocol != d.source.protocol {
		c.Position.Digest, c.Position.Properties = 0, 0
	}
	// Editing the shovel normally resets its count of remaining messages. Keep the count for a stream with src-delete-after=queue-length.
	// Forwarded messages stay in a stream, so measuring its length again would count them a second time.
	continuesStream := c.QueueLength && d.deleteAfter == queueLength && c.Position.State == atOffset
	if c.Revision != d.revision && !continuesStream {
		c.Remaining = nil
	}
	return c, nil
}

// saveCheckpoint replicates the progress if it has changed. Calls must not overlap.
func (a *attempt) saveCheckpoint(ctx context.Context, remaining *int64, at position) (err error) {
	c := checkpoint{Position: at}
	if remaining != nil {
		c.Remaining, c.Revision, c.QueueLength = remaining, a.revision, a.deleteAfter == queueLength
	}
	var encoded []byte
	if c != (checkpoint{}) && (a.provider.Level == nil || a.usesJSON(a.provider.Level())) {
		encoded, err = json.Marshal(c)
	} else if remaining != nil {
		encoded = strconv.AppendInt(nil, *remaining, 10)
	}
	if err != nil || bytes.Equal(encoded, a.handle.Checkpoint()) {
		return err
	}
	return a.handle.Save(ctx, encoded)
}

// MoveCheckpoint converts the checkpoint of shovel p for use in another cluster or a backup. Two of its values are specific to a cluster.
// The revision of the shovel's parameter is changed from the first given number to the second (a backup uses 0). The source stream's
// identity, if any, is translated by the callback. MoveCheckpoint returns nil if nothing in the checkpoint applies to p.
func MoveCheckpoint(p topology.Parameter, stored []byte, from, to uint64, stream func(identity string) string) ([]byte, error) {
	d, err := Parse(p.Name, p.Value)
	if err != nil {
		return nil, err
	}
	d.revision = from
	c, err := d.loadCheckpoint(stored)
	if err != nil || (c.Remaining == nil && c.Position == (position{})) {
		return nil, err
	}
	c.Revision, c.Position.Seen = 0, 0 // the other cluster has its own clock
	if c.Remaining != nil {
		c.Revision = to
	}
	if c.Position.Stream != "" {
		c.Position.Stream = stream(c.Position.Stream)
	}
	return json.Marshal(c)
}
