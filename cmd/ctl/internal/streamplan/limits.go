package streamplan

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/internal/objectstore/manifest"
)

// lossHorizon is the assumed time to finish the restore and start the consumers. A message that expires sooner counts as lost.
const lossHorizon = time.Hour

// Loss describes a limit of the target stream that is stricter than the former one and would remove restored messages, or returns "".
func Loss(former manifest.Settings, target queue.Settings, messages *manifest.Report, now time.Time) string {
	const text = "its %s of %v in this cluster is stricter than in the lost one, and would remove restored messages"
	if l := target.MaxLengthBytes; l.Set && messages.BodyBytes > uint64(l.N) && (former.MaxBytes == nil || l.N < *former.MaxBytes) {
		return fmt.Sprintf(text, "max-length-bytes", l.N)
	}
	formerAge, limited := policy.Age(former.MaxAge)
	oldest := now.Add(lossHorizon).Sub(messages.Oldest)
	if l := target.MaxAge; l.Set && oldest.Milliseconds() > l.N && (!limited || l.N < formerAge.Milliseconds()) {
		return fmt.Sprintf(text, "max-age", time.Duration(l.N)*time.Millisecond)
	}
	return ""
}
