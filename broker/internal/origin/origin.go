// Package origin encodes a consumer's start position, which Warren reports to shovels. AMQP itself offers no way to
// learn a stream's identity, or to resolve the offset "next" before a message arrives.
//
// In AMQP 0-9-1, the origin is the suffix of a server-generated consumer tag. In AMQP 1.0, it is a link property.
package origin

import (
	"path"
	"strconv"
	"strings"
)

// Property is the key of the link property that holds the origin in the server's attach frame.
const Property = "warren:origin"

const marker = "~origin:"

// Origin is a consumer's start position. It is zero if the queue is not a stream.
type Origin struct {
	Stream string // identity of the stream; differs between clusters and changes if the stream is re-created
	Offset int64
}

// StreamIdentity builds the string that identifies a stream across clusters (Origin.Stream) from its cluster ID and queue ID.
func StreamIdentity(cluster string, queue uint64) string {
	return cluster + "." + strconv.FormatUint(queue, 10)
}

// QueueOf extracts the queue ID from a result of StreamIdentity. It returns 0 if the stream belongs to another cluster.
func QueueOf(identity, cluster string) uint64 {
	number, ok := strings.CutPrefix(identity, cluster+".")
	queue, err := strconv.ParseUint(number, 10, 64)
	if !ok || err != nil {
		return 0
	}
	return queue
}

// SameQueueID reports whether two results of StreamIdentity differ at most in their cluster.
func SameQueueID(a, b string) bool { return path.Ext(a) == path.Ext(b) }

// SameBeforeForcedBoot reports whether two results of StreamIdentity name one stream. A forced boot changes only the first half of a cluster ID.
func SameBeforeForcedBoot(a, b string) bool {
	const half = 16
	return min(len(a), len(b)) > 2*half && a[half:] == b[half:]
}

// String returns the encoded form.
func (o Origin) String() string { return marker + strconv.FormatInt(o.Offset, 10) + ":" + o.Stream }

// Parse decodes the Origin at the end of text. ok is false if there is none.
func Parse(text string) (o Origin, ok bool) {
	const maxStreamBytes = 100
	_, report, _ := strings.Cut(text, marker)
	number, stream, ok := strings.Cut(report, ":")
	offset, err := strconv.ParseUint(number, 10, 63)
	if !ok || err != nil || len(stream) > maxStreamBytes {
		return Origin{}, false
	}
	return Origin{stream, int64(offset)}, true
}
