package standby

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// unreplicatedPrefix starts the definitions of a backup that has only the messages that a fenced cluster's standby lacked. It wraps them
// in an array, so that an earlier release of warrenctl rejects the file instead of replacing live queues with it.
const unreplicatedPrefix = `["unreplicated",`

// MarkUnreplicated returns the definitions of a backup with the mark of unreplicated messages.
func MarkUnreplicated(definitions []byte) []byte {
	return slices.Concat([]byte(unreplicatedPrefix), definitions, []byte("]"))
}

// CutUnreplicated returns the definitions of a backup without the mark of MarkUnreplicated, and reports whether they had it.
func CutUnreplicated(definitions []byte) (plain []byte, marked bool) {
	if plain, marked = bytes.CutPrefix(definitions, []byte(unreplicatedPrefix)); marked {
		plain = bytes.TrimSuffix(bytes.TrimSuffix(plain, []byte("]")), []byte(wholeQueuesMark))
	}
	return plain, marked
}

// wholeQueuesMark follows the definitions if the new primary could not tell which messages it has.
const wholeQueuesMark = `,"whole queues"`

// MarkWholeQueues is like MarkUnreplicated, for a backup that has all messages of its queues.
func MarkWholeQueues(definitions []byte) []byte {
	return MarkUnreplicated(slices.Concat(definitions, []byte(wholeQueuesMark)))
}

// HasWholeQueues reports whether the definitions of a backup have the mark of MarkWholeQueues.
func HasWholeQueues(definitions []byte) bool {
	return bytes.HasSuffix(definitions, []byte(wholeQueuesMark+"]"))
}

// MarkOverlapping adds to marked definitions the QueueKey of each queue whose messages may repeat copied ones.
func MarkOverlapping(definitions []byte, keys []string) []byte {
	list, _ := json.Marshal(keys) // cannot fail
	return slices.Insert(definitions, bytes.LastIndexByte(definitions, '}'), append([]byte(`,"overlapping":`), list...)...)
}

// QueueKey identifies a queue, or the hidden queue of an exchange, in valid UTF-8.
func QueueKey(vhost, name string, hidden bool) string {
	return fmt.Sprintf("%x %x %t", vhost, name, hidden)
}

const retainedSinceField = `{"retained_since":%d,`

// MarkRetainedSince is like MarkUnreplicated, for a backup whose retained MQTT messages from before a time were probably copied. A restore
// skips those, because the new primary may have cleared them.
func MarkRetainedSince(definitions []byte, since time.Time) []byte {
	return MarkUnreplicated(append(fmt.Appendf(nil, retainedSinceField, since.UnixMilli()), definitions[1:]...))
}

// RetainedSince returns the time of MarkRetainedSince, or zero.
func RetainedSince(definitions []byte) time.Time {
	var ms int64
	if _, err := fmt.Fscanf(bytes.NewReader(definitions), unreplicatedPrefix+retainedSinceField, &ms); err != nil {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}
