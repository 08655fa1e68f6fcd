package message

import (
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
)

// FullKey returns the long routing key in the header wire.FullKeyHeader, if the given key is that key or its shortened form.
func (v *View) FullKey(key string) (full string, ok bool) {
	if len(key) < wire.MinShortenedBytes {
		return "", false
	}
	value, _ := v.Header(wire.FullKeyHeader)
	full, _ = value.(string)
	short := wire.Shorten(full)
	return full, short != full && len(full) <= topology.MaxTopicKey && (key == full || key == short)
}
